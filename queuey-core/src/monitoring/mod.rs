//! The outside view of producers and workers: events, metrics, traces, log spans and health.

pub(crate) mod job_span;
pub mod observe;
pub mod propagator;
pub mod metrics;
pub(crate) mod health;
