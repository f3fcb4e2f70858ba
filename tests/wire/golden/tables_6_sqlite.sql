-- Adds the pause of a key, and the table of signals, without rewriting a table. Run this once, in a transaction.
alter table queuey_limits add paused_until integer not null default 0;
alter table queuey_limits add pause_reason text not null default '';

create table queuey_signals (
    id text primary key,
    job_id text not null,
    owners text not null,
    name text not null,
    outcome text not null,
    sent_value text not null,
    sent_at integer not null,
    deadline integer not null,
    outbox_row integer not null,
    check_at integer not null
);
create index queuey_signals_job on queuey_signals (job_id);
create index queuey_signals_check on queuey_signals (check_at);

insert or ignore into queuey_schema values (6);
