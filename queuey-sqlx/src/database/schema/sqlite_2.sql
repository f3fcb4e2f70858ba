-- Run this once, in a transaction.
alter table queuey_outbox add scope text not null default '';
alter table queuey_once add scope text not null default '';
alter table queuey_once add job_type text;
alter table queuey_once add queues text;
alter table queuey_once add key_text text;
alter table queuey_once add due_at integer;
alter table queuey_once add latest_at integer;
alter table queuey_once add key_mode text;
create index queuey_once_holder on queuey_once (job_id) where key_mode is not null;
insert or ignore into queuey_schema values (2);
