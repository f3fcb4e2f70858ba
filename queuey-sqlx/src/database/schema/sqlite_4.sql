-- Adds the owner, the tags, the limit and the times of a status, without rewriting a table. Run this once, in a transaction.
alter table queuey_jobs add owner text not null default '';
alter table queuey_jobs add job_id text not null default '';
alter table queuey_jobs add tags text not null default '';
alter table queuey_jobs add enqueued_at integer not null default 0;
alter table queuey_jobs add started_at integer not null default 0;
alter table queuey_jobs add limit_id text not null default '';
alter table queuey_jobs add successor text not null default '';

create table queuey_limits (
    id text primary key,
    scope text not null,
    queue_set text not null,
    name text not null,
    key_text text not null,
    job_limit integer not null,
    own_limit integer not null,
    held_lines text not null,
    patience integer not null,
    places text not null,
    check_at integer not null
);
create index queuey_limits_check on queuey_limits (check_at);

create table queuey_tags (
    tagged text not null,
    tag text not null,
    place text not null,
    tagged_at integer not null,
    check_at integer not null,
    primary key (tagged, tag)
) without rowid;
create index queuey_tags_place on queuey_tags (tag, place);
create index queuey_tags_check on queuey_tags (check_at);

insert or ignore into queuey_schema values (4);
