//! Pauses, cancellations and other messages to running workers.

mod cancel_log;
mod control_log;
pub(crate) mod fixtures;
mod pauses_and_requests;
mod permit_queues;
mod shared_rates;
