//! Registration, discovery and lookup of a worker's handlers.

pub(crate) mod warned;
pub(crate) mod fanouts;
pub(crate) mod registry;
pub(crate) mod batch;
pub(crate) mod discovery;
pub(crate) mod job_names;
