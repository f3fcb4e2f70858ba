-- Adds the optional index of the unsuccessful states. Run it outside a transaction.
-- The form of the condition keeps the statements of workers from choosing this index.
create index concurrently if not exists queuey_jobs_state on queuey_jobs (state, id) where state || '' <> 'succeeded';
