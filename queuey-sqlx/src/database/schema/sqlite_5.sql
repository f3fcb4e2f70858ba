-- Adds the table in which the relays of the same rows choose their leader. It stays empty, because SQLite has one relay.
create table if not exists queuey_leaders (
    name text primary key,
    relay text not null,
    has_broker integer not null,
    hears_commits integer not null,
    expires_at integer not null,
    delayed_rows text not null
);
insert or ignore into queuey_schema values (5);
