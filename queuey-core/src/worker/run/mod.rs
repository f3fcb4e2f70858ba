//! Runs jobs. The executor starts deliveries, and the pipeline takes each delivery to its settlement.

pub(crate) mod attempt;
mod batch_call;
mod mailbox;
mod pipeline;
mod runner;
mod requeue;
mod timer;
mod claims;
pub(crate) mod executor;
mod shared_rates;
pub(crate) mod reconciler;
mod batches;
mod drain;
