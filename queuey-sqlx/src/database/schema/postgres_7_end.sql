
            exit;
        exception when lock_not_available or deadlock_detected then
            tries := tries + 1;
            if tries = 500 then
                raise 'open transactions have kept the tables of queuey in use for ten minutes';
            elsif tries % 10 = 0 then
                raise warning 'the migration waits for open transactions on the tables of queuey';
            end if;
            perform pg_sleep(1);
        end;
    end loop;
    perform set_config('lock_timeout', former_timeout, true);
    insert into queuey_schema values (7) on conflict do nothing;
end
$migration$;
