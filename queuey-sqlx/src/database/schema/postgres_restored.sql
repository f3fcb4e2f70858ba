-- A restored schema has its tables, but no version, so the script of version 1 would try to create them again.
do $migration$
begin
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    if exists (select from pg_tables where schemaname = current_schema() and tablename = 'queuey_outbox') then
        create table if not exists queuey_schema (version bigint primary key);
        insert into queuey_schema values (1) on conflict do nothing;
    end if;
end
$migration$;
