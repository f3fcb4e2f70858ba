//! Pauses, cancellations and other messages to running workers.

mod handle;
mod cancel_log_lease;
mod following;
mod job_search;
mod pausing;
mod renames;
