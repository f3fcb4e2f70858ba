-- Adds the pause of a key, and the table of signals, without rewriting a table. Run this once.
alter table queuey_limits
    add paused_until bigint not null default 0,
    add pause_reason text;
