//! Reads the outbox and the statuses in the database of an application.

pub(crate) mod outbox;
pub(crate) mod status;
pub(crate) mod signal;
pub(crate) mod backlog;
pub(crate) mod tagged;
pub(crate) mod moving;
