//! The states of tracked jobs and of groups, which `queuey-sqlx` stores.

pub use queuey_core::status::{
    Fraction, GroupState, GroupStatus, JobFilter, JobPage, JobState, PageToken, SignalReceipt, Status, Track,
    Tracked,
};
