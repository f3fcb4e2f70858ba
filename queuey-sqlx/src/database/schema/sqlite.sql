-- Times are milliseconds since the Unix epoch. A job whose due_at is null is set aside.
create table if not exists queuey_outbox (
    -- Without autoincrement, a relay could delete a new row that reuses the id of a published row.
    id integer primary key autoincrement,
    due_at integer,
    tries integer not null default 0,
    envelope text not null,
    error text
);
create index if not exists queuey_outbox_due on queuey_outbox (due_at);

create table if not exists queuey_once (
    name text primary key,
    token text not null,
    job_id text not null,
    expires_at integer not null
) without rowid;
create index if not exists queuey_once_expiry on queuey_once (expires_at);

create table if not exists queuey_schema (version integer primary key);
insert or ignore into queuey_schema values (1);
