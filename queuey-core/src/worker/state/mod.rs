//! The counters, waits and pauses that a worker keeps for health, operators and its report.

pub(crate) mod stats;
pub(crate) mod waits;
pub(crate) mod recent;
pub(crate) mod activity;
pub(crate) mod report;
pub(crate) mod key_pauses;
pub(crate) mod local_pauses;
pub(crate) mod circuits;
pub(crate) mod breakers;
mod missing_handlers;
mod unhandled_job;
pub(crate) mod queue;
