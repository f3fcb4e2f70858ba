-- Adds the pause of a key, and the table of signals, without rewriting a table. Run this once.
alter table queuey_limits
    add paused_until bigint not null default 0,
    add pause_reason text;
create table if not exists queuey_signals (
    id varchar(36) primary key,
    job_id varchar(36) not null,
    owners text not null,
    name text not null,
    outcome varchar(16) not null,
    sent_value longtext not null,
    sent_at bigint not null,
    deadline bigint not null,
    outbox_row bigint not null,
    check_at bigint not null,
    index queuey_signals_job (job_id),
    index queuey_signals_check (check_at)
) engine = InnoDB, charset = ascii;
insert ignore into queuey_schema values (6);
