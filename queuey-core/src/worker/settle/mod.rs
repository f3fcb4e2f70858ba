//! Settlement of a delivery: judges the outcome, calls the backend, and notifies the observers.

pub(crate) mod judge;
pub(crate) mod context;
pub(crate) mod operations;
