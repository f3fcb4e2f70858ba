//! Recurring jobs.

mod lapsing_runs;
mod leader_failover;
mod operations_and_deploys;
mod worker_processes;
