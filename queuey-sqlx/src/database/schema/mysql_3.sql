-- Adds the tables of tracked jobs and groups. Safe to repeat, and beside running programs.
create table if not exists queuey_jobs (
    id varchar(36) primary key,
    group_id varchar(36) not null,
    job_type text not null,
    queue text not null,
    state text not null,
    errors text not null,
    answer longtext not null,
    run bigint not null,
    attempt bigint not null,
    replays bigint not null,
    cancelling bigint not null,
    due_at bigint not null,
    done bigint not null,
    total bigint not null,
    updated_at bigint not null,
    expires_at bigint not null,
    index queuey_jobs_expiry (expires_at),
    index queuey_jobs_group (group_id, id)
) engine = InnoDB, charset = utf8mb4;

create table if not exists queuey_groups (
    id varchar(36) primary key,
    name text not null,
    scope text not null,
    state text not null,
    on_success longtext not null,
    on_failure longtext not null,
    on_end longtext not null,
    fired bigint not null,
    total bigint not null,
    waiting bigint not null,
    running bigint not null,
    retrying bigint not null,
    succeeded bigint not null,
    dead bigint not null,
    discarded bigint not null,
    cancelled bigint not null,
    created_at bigint not null,
    deadline_at bigint not null,
    check_at bigint not null,
    expires_at bigint not null,
    index queuey_groups_check (check_at),
    index queuey_groups_expiry (expires_at)
) engine = InnoDB, charset = utf8mb4;

create table if not exists queuey_cursors (
    id varchar(36) primary key,
    run bigint not null,
    saved longtext not null
) engine = InnoDB, charset = utf8mb4;

insert ignore into queuey_schema values (3);
