-- Adds the tables of tracked jobs and groups. Safe to repeat, and beside running programs.
do $lock$ begin perform pg_advisory_xact_lock(x'717565756579'::bigint); end $lock$;

-- Free space lets an update stay on its page, without touching the indexes.
create table if not exists queuey_jobs (
    id text collate "C" primary key,
    group_id text collate "C" not null,
    job_type text not null,
    queue text not null,
    state text not null,
    errors text not null,
    answer text not null,
    run bigint not null,
    attempt bigint not null,
    replays bigint not null,
    cancelling bigint not null,
    due_at bigint not null,
    done bigint not null,
    total bigint not null,
    updated_at bigint not null,
    expires_at bigint not null
) with (fillfactor = 70);
create index if not exists queuey_jobs_expiry on queuey_jobs (expires_at);
create index if not exists queuey_jobs_group on queuey_jobs (group_id, id) where group_id > '';

create table if not exists queuey_groups (
    id text collate "C" primary key,
    name text not null,
    scope text not null,
    state text not null,
    on_success text not null,
    on_failure text not null,
    on_end text not null,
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
    expires_at bigint not null
) with (fillfactor = 50);
create index if not exists queuey_groups_check on queuey_groups (check_at);
create index if not exists queuey_groups_expiry on queuey_groups (expires_at);

create table if not exists queuey_cursors (
    id text collate "C" primary key,
    run bigint not null,
    saved text not null
);

insert into queuey_schema values (3) on conflict do nothing;
