-- Adds the table in which the relays of the same rows choose their leader. Safe to repeat, and beside running programs.
create table if not exists queuey_leaders (
    name varchar(36) character set ascii primary key,
    relay varchar(36) character set ascii not null,
    has_broker bigint not null,
    hears_commits bigint not null,
    expires_at bigint not null,
    delayed_rows longtext not null
) engine = InnoDB, charset = utf8mb4;
insert ignore into queuey_schema values (5);
