-- Adds the queue set of a row, and three facts about signals, without rewriting a table. Run this once, in a transaction.
alter table queuey_jobs add queue_set text not null default '';
alter table queuey_jobs add takes_signals integer not null default 1;
alter table queuey_jobs add cancelled_run integer not null default 0;
alter table queuey_once add queue_set text not null default '';
alter table queuey_signals add by_operator integer not null default 0;

insert or ignore into queuey_schema values (7);
