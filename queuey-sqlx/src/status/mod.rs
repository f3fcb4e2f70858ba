//! The tables `queuey_jobs`, `queuey_groups`, `queuey_cursors`, `queuey_tags` and `queuey_limits`.
//!
//! A change locks its rows, decides in [`job_row`] and [`group_row`], and writes the result. Jobs are locked before
//! keys, keys before groups, and each in the order of their ids. All times are milliseconds of the database's clock.

use std::time::Duration;

use sqlx::Pool;

pub(crate) mod job_row;
pub(crate) mod group_row;
pub(crate) mod identity;
pub(crate) mod ending;
pub(crate) mod sql;
pub(crate) mod tags;
pub(crate) mod jobs;
pub(crate) mod groups;
pub(crate) mod cursors;
pub(crate) mod limits;
pub(crate) mod changes;
pub(crate) mod copies;
mod reading;
mod listing;
mod cancel;
pub(crate) mod sweep;

use crate::{
    Database,
    db::{Table, migration::Version},
};

/// Default time for which an ended job or group keeps its row.
pub(crate) const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// The status tables in a pool, with the options of their user.
#[derive_where::derive_where(Clone)]
pub(crate) struct Statuses<DB: Database> {
    pub(crate) pool: Pool<DB>,
    pub(crate) version: Version,
    /// `None` if the user's scope is unknown.
    pub(crate) scope: Option<String>,
    pub(crate) retention: Duration,
    /// Time from which a due job reads as overdue.
    pub(crate) overdue_after: Duration,
}

impl<DB: Database> Statuses<DB> {
    pub(crate) fn new(pool: Pool<DB>) -> Self {
        let (version, overdue_after) = (Version::new(Table::Tags), Duration::from_secs(15 * 60));
        Statuses { pool, version, scope: None, retention: DEFAULT_RETENTION, overdue_after }
    }
}
