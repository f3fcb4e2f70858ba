//! Claims and marks, which keep a job that is delivered twice from taking effect twice.

pub(crate) mod decide;
pub(crate) mod batch;
pub(crate) mod claim;
pub(crate) mod owned;
pub(crate) mod effects;
