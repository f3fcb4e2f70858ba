//! Reads the outbox and the statuses in the database of an application.

pub(crate) mod outbox;
pub(crate) mod status;
