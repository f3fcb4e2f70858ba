//! The parts of the SQL outbox that need no database driver. The crate `queuey-sqlx` has the rest.
//!
//! - [`OutboxRow`] has the statement and the values with which any driver enqueues a job.
//! - [`OutboxTables`] is the interface through which operator tools inspect and repair the tables.

pub(crate) mod row;
mod tables;
pub(crate) mod queue_parts;

pub use row::OutboxRow;
pub use tables::{
    Blocker, Erasure, FinishedJob, FollowUpStatus, HeldKey, KeyFilter, KeyMode, KeyPause, LimitedKey,
    OutboxSurvey, OutboxTables, QueueRows, RowFilter, RowState, StateCounts, StoredRow, TablesReply,
};
