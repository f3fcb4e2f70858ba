//! Delayed jobs and retries.

mod delay_levels;
mod hold_queue_expiry;
mod hold_queues;
mod punctuality;
mod retries_in_place;
mod simultaneous_retries;
