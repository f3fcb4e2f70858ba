-- Adds the optional index of the states.
create index queuey_jobs_state on queuey_jobs (state(9), id) lock = none;
