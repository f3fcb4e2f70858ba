//! Registration, discovery and lookup of a worker's handlers.

pub(crate) mod registry;
pub(crate) mod batch;
pub(crate) mod discovery;
pub(crate) mod job_names;
pub(crate) mod unhandled;
