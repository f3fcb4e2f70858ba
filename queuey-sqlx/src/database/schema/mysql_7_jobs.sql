-- Adds the queue set of a row, and four facts about signals, without rewriting a table. Run this once.
alter table queuey_jobs
    add queue_set text,
    add takes_signals bigint not null default 1,
    add cancelled_up_to bigint not null default 0,
    add cancelled_run bigint not null default 0;
