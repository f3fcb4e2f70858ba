-- Adds the owner, the tags, the limit and the times of a status, without rewriting a table. Safe to repeat, and beside running programs.
do $migration$
declare
    former_timeout text := current_setting('lock_timeout');
    tries integer := 0;
begin
    perform pg_advisory_xact_lock(x'717565756579'::bigint);
    if not exists (select from pg_attribute where attrelid = 'queuey_jobs'::regclass and attname = 'successor') then
        -- Writers queue up behind a waiting lock, so each try is short.
        perform set_config('lock_timeout', '200ms', true);
        loop
            begin
                alter table queuey_jobs
                    add owner text not null default '',
                    add job_id text not null default '',
                    add tags text not null default '',
                    add enqueued_at bigint not null default 0,
                    add started_at bigint not null default 0,
                    add limit_id text collate "C" not null default '',
                    add successor text not null default '';
                exit;
            exception when lock_not_available or deadlock_detected then
                tries := tries + 1;
                if tries = 500 then
                    raise 'open transactions have kept queuey_jobs in use for ten minutes';
                elsif tries % 10 = 0 then
                    raise warning 'the migration waits for open transactions on queuey_jobs';
                end if;
                perform pg_sleep(1);
            end;
        end loop;
        perform set_config('lock_timeout', former_timeout, true);
    end if;
    if to_regclass('queuey_tags') is null then
        create table queuey_limits (
            id text collate "C" primary key,
            scope text not null,
            queue_set text not null,
            name text not null,
            key_text text not null,
            job_limit bigint not null,
            own_limit bigint not null,
            held_lines text not null,
            patience bigint not null,
            places text not null,
            check_at bigint not null
        ) with (fillfactor = 50);
        alter table queuey_limits alter places set storage external;
        create index queuey_limits_check on queuey_limits (check_at);

        create table queuey_tags (
            tagged text collate "C" not null,
            tag text collate "C" not null,
            place text collate "C" not null,
            tagged_at bigint not null,
            check_at bigint not null,
            primary key (tagged, tag)
        );
        create index queuey_tags_place on queuey_tags (tag, place);
        create index queuey_tags_check on queuey_tags (check_at);

        -- A notification makes commits take turns, so an insert for which a relay polls sends none.
        begin
            create or replace function queuey_outbox_notify() returns trigger language plpgsql as
                $$begin
                    if coalesce(current_query(), '') not like '/* polled */%' then notify queuey_outbox; end if;
                    return null;
                end$$;
        exception when insufficient_privilege then
            raise warning 'another user owns the function queuey_outbox_notify, so each enqueue still notifies';
        end;
    end if;
    insert into queuey_schema values (4) on conflict do nothing;
end
$migration$;
