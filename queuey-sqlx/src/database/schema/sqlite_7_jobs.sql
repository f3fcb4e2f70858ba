-- Adds the queue set of a row, and four facts about signals, without rewriting a table. Run this once, in a transaction.
alter table queuey_jobs add queue_set text not null default '';
alter table queuey_jobs add takes_signals integer not null default 1;
alter table queuey_jobs add cancelled_up_to integer not null default 0;
alter table queuey_jobs add cancelled_run integer not null default 0;
