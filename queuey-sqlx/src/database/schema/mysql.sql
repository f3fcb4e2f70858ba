-- Times are milliseconds since the Unix epoch. A job whose due_at is null is set aside.
create table if not exists queuey_outbox (
    id bigint auto_increment primary key,
    due_at bigint,
    tries bigint not null default 0,
    envelope longtext not null,
    error longtext,
    index queuey_outbox_due (due_at, id)
) engine = InnoDB, charset = utf8mb4;

create table if not exists queuey_once (
    name varchar(64) primary key,
    token varchar(36) not null,
    job_id varchar(36) not null,
    expires_at bigint not null,
    index queuey_once_expiry (expires_at)
) engine = InnoDB, charset = utf8mb4;

create table if not exists queuey_schema (version bigint primary key) engine = InnoDB;
insert ignore into queuey_schema values (1);
