-- Adds the queue set of a row, and four facts about signals, without rewriting a table. Safe to repeat, and beside running programs.
do $migration$
declare
    former_timeout text := current_setting('lock_timeout');
    tries integer := 0;
begin
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    -- Writers queue up behind a waiting lock, so each try is short, and frees all three tables if it fails.
    perform set_config('lock_timeout', '200ms', true);
    loop
        begin

