-- Adds the owner, the tags, the limit and the times of a status, without rewriting a table. Run this once.
alter table queuey_jobs
    add owner varchar(256) collate utf8mb4_bin not null default '',
    add job_id varchar(36) not null default '',
    add tags longtext,
    add enqueued_at bigint not null default 0,
    add started_at bigint not null default 0,
    add limit_id varchar(20) character set ascii not null default '',
    add successor longtext;
