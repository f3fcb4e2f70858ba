//! Recurring jobs.

mod expiry;
mod overlap;
mod restarts_and_missed_runs;
