//! Tests that run on PostgreSQL and MySQL. SQLite has only one relay, and its open transaction blocks all writers.

mod once_batches;
mod relays;
pub(crate) mod roles;
pub(crate) mod connections;
pub(crate) mod contention;
pub(crate) mod round_trips;
pub(crate) mod until_started;
pub(crate) mod merges;
mod status;
mod signals;
pub(crate) mod concurrency;
pub(crate) mod extra;
