-- Times are milliseconds since the Unix epoch. A job whose due_at is null is set aside.
do $migration$
begin
    -- Several processes may migrate at once. The number is "queuey" in ASCII.
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    create table if not exists queuey_schema (version bigint primary key);
    insert into queuey_schema values (1) on conflict do nothing;
    if found then
        create table queuey_outbox (
            id bigint generated always as identity primary key,
            due_at bigint,
            tries bigint not null default 0,
            envelope text not null,
            error text
        );
        create index queuey_outbox_due on queuey_outbox (due_at, id);

        create table queuey_once (
            name text collate "C" primary key,
            token text not null,
            job_id text not null,
            expires_at bigint not null
        );
        create index queuey_once_expiry on queuey_once (expires_at);

        create or replace function queuey_outbox_notify() returns trigger language plpgsql
            as 'begin notify queuey_outbox; return null; end';
        create trigger queuey_outbox_notify after insert on queuey_outbox
            execute function queuey_outbox_notify();
    end if;
end
$migration$;
