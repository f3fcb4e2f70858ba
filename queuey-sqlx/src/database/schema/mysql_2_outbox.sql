-- Run each statement once. Writers wait while a statement waits for open transactions: see lock_wait_timeout.
alter table queuey_outbox add scope varchar(255) collate utf8mb4_bin not null default '';
