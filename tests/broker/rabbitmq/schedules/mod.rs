//! Recurring jobs.

mod lapsing_runs;
mod leader_failover;
mod worker_processes;

mod extra {
    mod operations_and_deploys;
}
