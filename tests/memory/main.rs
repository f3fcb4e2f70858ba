//! Tests on the memory backend, one folder per topic.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod fixtures;

#[path = "../conformance/memory.rs"]
mod conformance;
#[path = "../wire/mod.rs"]
mod wire;

mod backend_faults;
mod concurrency;
mod configuration;
mod contracts;
mod control;
mod enqueueing;
mod events;
mod handlers;
mod health;
mod macros;
mod neighbours;
mod observing;
mod order;
mod rates;
mod redelivery;
mod schedules;
mod shutdown;
mod testing;

// The sources that `wire::fleet` includes import these from the root.
use queuey::{BoxFuture, Result, queue_settings::Rate};
mod fleet {
    pub(crate) use queuey_core::control as control_log;
}
