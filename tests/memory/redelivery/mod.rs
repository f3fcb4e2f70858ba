//! Redelivered jobs and poison jobs.

mod copies_and_isolation;
mod crash_loops;
mod crashes;
mod named_culprits;
mod poison_jobs;
mod stops_under_load;
