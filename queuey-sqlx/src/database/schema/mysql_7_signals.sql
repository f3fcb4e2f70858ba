alter table queuey_signals add by_operator bigint not null default 0;
insert ignore into queuey_schema values (7);
