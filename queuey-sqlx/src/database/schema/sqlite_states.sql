-- Adds the optional index of the unsuccessful states.
create index if not exists queuey_jobs_state on queuey_jobs (state, id) where state || '' <> 'succeeded';
