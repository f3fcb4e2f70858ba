//! The rows of the outbox, for a database library that `queuey-sqlx` doesn't support, and the tables for the dashboard.

pub use queuey_core::outbox::{Erasure, OutboxRow, OutboxTables};
