alter table queuey_signals add by_operator integer not null default 0;

insert or ignore into queuey_schema values (7);
