//! Recurring jobs.

mod leader_failover;
mod operations_and_deploys;
mod worker_processes;
