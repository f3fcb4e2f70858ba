-- Adds the table in which the relays of the same rows choose their leader. Safe to repeat, and beside running programs.
do $migration$
begin
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    create table if not exists queuey_leaders (
        name text collate "C" primary key,
        relay text not null,
        has_broker bigint not null,
        hears_commits bigint not null,
        expires_at bigint not null,
        delayed_rows text not null
    );
    insert into queuey_schema values (5) on conflict do nothing;
end
$migration$;
