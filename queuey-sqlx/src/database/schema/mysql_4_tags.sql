create table if not exists queuey_limits (
    id varchar(20) character set ascii primary key,
    scope text not null,
    queue_set text not null,
    name text not null,
    key_text text not null,
    job_limit bigint not null,
    own_limit bigint not null,
    held_lines text not null,
    patience bigint not null,
    places longtext character set ascii not null,
    check_at bigint not null,
    index queuey_limits_check (check_at)
) engine = InnoDB, charset = utf8mb4;

create table if not exists queuey_tags (
    tagged varchar(36) not null,
    tag varchar(36) not null,
    place varchar(36) not null,
    tagged_at bigint not null,
    check_at bigint not null,
    primary key (tagged, tag),
    index queuey_tags_place (tag, place),
    index queuey_tags_check (check_at)
) engine = InnoDB, charset = ascii;
insert ignore into queuey_schema values (4);
