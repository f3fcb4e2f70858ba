//! Runs jobs. The executor starts deliveries, and the pipeline takes each delivery to its settlement.

pub(crate) mod attempt;
pub(crate) mod blocking;
pub(crate) mod pipeline;
pub(crate) mod runner;
pub(crate) mod requeue;
pub(crate) mod timer;
pub(crate) mod waiting;
pub(crate) mod executor;
