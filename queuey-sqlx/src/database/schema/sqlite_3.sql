-- Adds the tables of tracked jobs and groups. Safe to repeat, and beside running programs.
create table if not exists queuey_jobs (
    id text primary key,
    group_id text not null,
    job_type text not null,
    queue text not null,
    state text not null,
    errors text not null,
    answer text not null,
    run integer not null,
    attempt integer not null,
    replays integer not null,
    cancelling integer not null,
    due_at integer not null,
    done integer not null,
    total integer not null,
    updated_at integer not null,
    expires_at integer not null
);
create index if not exists queuey_jobs_expiry on queuey_jobs (expires_at);
create index if not exists queuey_jobs_group on queuey_jobs (group_id, id);

create table if not exists queuey_groups (
    id text primary key,
    name text not null,
    scope text not null,
    state text not null,
    on_success text not null,
    on_failure text not null,
    on_end text not null,
    fired integer not null,
    total integer not null,
    waiting integer not null,
    running integer not null,
    retrying integer not null,
    succeeded integer not null,
    dead integer not null,
    discarded integer not null,
    cancelled integer not null,
    created_at integer not null,
    deadline_at integer not null,
    check_at integer not null,
    expires_at integer not null
);
create index if not exists queuey_groups_check on queuey_groups (check_at);
create index if not exists queuey_groups_expiry on queuey_groups (expires_at);

create table if not exists queuey_cursors (
    id text primary key,
    run integer not null,
    saved text not null
);

insert or ignore into queuey_schema values (3);
