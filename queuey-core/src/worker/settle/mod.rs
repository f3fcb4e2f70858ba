//! Settlement of a delivery: judges the outcome, calls the backend, and notifies the observers.

pub(crate) mod judge;
pub(crate) mod context;
mod chain;
pub(crate) mod started;
pub(crate) mod reply;
pub(crate) mod hooks;
pub(crate) mod operations;
pub(crate) mod cancel;
pub(crate) mod stop;
