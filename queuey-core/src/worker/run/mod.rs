//! Runs jobs. The executor starts deliveries, and the pipeline takes each delivery to its settlement.

pub(crate) mod attempt;
mod admission;
mod pipeline;
mod requeue;
mod timer;
pub(crate) mod executor;
mod drain;
