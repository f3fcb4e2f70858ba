alter table queuey_jobs
    add if not exists queue_set text not null default '',
    add if not exists takes_signals bigint not null default 1,
    add if not exists cancelled_up_to bigint not null default 0,
    add if not exists cancelled_run bigint not null default 0;
