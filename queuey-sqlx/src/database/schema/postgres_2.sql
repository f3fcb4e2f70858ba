-- Adds columns without rewriting a table. Safe to repeat, and beside running programs.
do $migration$
declare
    former_timeout text := current_setting('lock_timeout');
    tries integer := 0;
    has_scope boolean :=
        exists (select from pg_attribute where attrelid = 'queuey_outbox'::regclass and attname = 'scope');
begin
    if not exists (select from pg_attribute where attrelid = 'queuey_once'::regclass and attname = 'key_mode') then
        -- Writers queue up behind a waiting lock, so each try is short.
        perform set_config('lock_timeout', '200ms', true);
        loop
            begin
                -- Under load, only the order in which the application uses the tables succeeds.
                if has_scope then
                    lock table queuey_once;
                elsif tries % 2 = 0 then
                    lock table queuey_once, queuey_outbox;
                else
                    lock table queuey_outbox, queuey_once;
                end if;
                exit;
            exception when lock_not_available or deadlock_detected then
                tries := tries + 1;
                if tries = 500 then
                    raise 'open transactions have kept queuey_once or queuey_outbox in use for ten minutes';
                elsif tries % 10 = 0 then
                    raise warning 'the migration waits for open transactions on queuey_once or queuey_outbox';
                end if;
                perform pg_sleep(1);
            end;
        end loop;
        perform set_config('lock_timeout', former_timeout, true);

        if not has_scope then
            alter table queuey_outbox add if not exists scope text not null default '';
        end if;
        alter table queuey_once
            add if not exists scope text not null default '',
            add if not exists job_type text,
            add if not exists queues text,
            add if not exists key_text text,
            add if not exists due_at bigint,
            add if not exists latest_at bigint,
            add if not exists key_mode text;
        -- The index only speeds up cancellations. Writers wait while it is built, which reads the whole table.
        if pg_relation_size('queuey_once') < 256 * 1024 * 1024 then
            create index if not exists queuey_once_holder on queuey_once (job_id) where key_mode is not null;
        else
            raise warning 'queuey_once is large, so run this separately: %',
                'create index concurrently queuey_once_holder on queuey_once (job_id) where key_mode is not null';
        end if;
    end if;
    insert into queuey_schema values (2) on conflict do nothing;
end
$migration$;
