//! Decides whether a job starts, is skipped or waits.

pub(crate) mod decide;
mod unhandled;
pub(crate) mod skip;
