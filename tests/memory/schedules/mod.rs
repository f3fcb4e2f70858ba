//! Recurring jobs.

mod expiry;
mod restarts_and_missed_runs;
