alter table queuey_once
    add scope varchar(255) collate utf8mb4_bin not null default '',
    add job_type text collate utf8mb4_bin,
    add queues text,
    add key_text varchar(255) collate utf8mb4_bin,
    add due_at bigint,
    add latest_at bigint,
    add key_mode varchar(16),
    add index queuey_once_holder (job_id);
insert ignore into queuey_schema values (2);
