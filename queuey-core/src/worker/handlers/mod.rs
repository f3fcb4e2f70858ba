//! The handlers of a worker, and how a job finds its own.

pub(crate) mod registry;
pub(crate) mod discovery;
pub(crate) mod job_names;
pub(crate) mod unhandled;
