//! Order per key.

mod delayed_jobs;
mod keys_and_shards;
mod worker_processes;
