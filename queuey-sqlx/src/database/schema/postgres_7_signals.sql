alter table queuey_signals add if not exists by_operator bigint not null default 0;
