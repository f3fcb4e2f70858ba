//! Deserializers that explore a job type for the test of releases.

pub(crate) mod generate;
pub(crate) mod variants;
