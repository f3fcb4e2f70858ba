//! Runs jobs. The executor starts deliveries, and the pipeline takes each delivery to its settlement.

pub(crate) mod attempt;
mod endable;
mod batch_call;
mod mailbox;
mod pipeline;
mod runner;
mod requeue;
pub(crate) mod executor;
pub(crate) mod reconciler;
mod inspect;
mod drain;
mod start_report;
mod repeated;
