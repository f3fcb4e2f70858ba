-- Transactions that use the two tables in both orders can keep a migration from ever locking both at once. So
-- `migrate` updates the outbox in a transaction of its own.
set local lock_timeout = '200ms';
alter table queuey_outbox add if not exists scope text not null default '';
