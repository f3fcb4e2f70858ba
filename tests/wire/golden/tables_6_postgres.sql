-- Adds the pause of a key, and the table of signals, without rewriting a table. Safe to repeat, and beside running programs.
do $migration$
declare
    former_timeout text := current_setting('lock_timeout');
    tries integer := 0;
begin
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    if not exists (select from pg_attribute where attrelid = 'queuey_limits'::regclass and attname = 'paused_until') then
        -- Writers queue up behind a waiting lock, so each try is short.
        perform set_config('lock_timeout', '200ms', true);
        loop
            begin
                alter table queuey_limits
                    add paused_until bigint not null default 0,
                    add pause_reason text not null default '';
                exit;
            exception when lock_not_available or deadlock_detected then
                tries := tries + 1;
                if tries = 500 then
                    raise 'open transactions have kept queuey_limits in use for ten minutes';
                elsif tries % 10 = 0 then
                    raise warning 'the migration waits for open transactions on queuey_limits';
                end if;
                perform pg_sleep(1);
            end;
        end loop;
        perform set_config('lock_timeout', former_timeout, true);
    end if;
    if to_regclass(quote_ident(current_schema()) || '.queuey_signals') is null then
        create table queuey_signals (
            id text collate "C" primary key,
            job_id text collate "C" not null,
            owners text not null,
            name text not null,
            outcome text not null,
            sent_value text not null,
            sent_at bigint not null,
            deadline bigint not null,
            outbox_row bigint not null,
            check_at bigint not null
        );
        create index queuey_signals_job on queuey_signals (job_id);
        create index queuey_signals_check on queuey_signals (check_at);
    end if;
    insert into queuey_schema values (6) on conflict do nothing;
end
$migration$;
