//! The tables `queuey_jobs`, `queuey_groups` and `queuey_cursors`.
//!
//! A change locks its rows, decides in [`job_row`] and [`group_row`], and writes the result. Jobs are locked before
//! groups, and each in the order of their ids. All times are milliseconds of the database's clock.

use std::time::Duration;

pub(crate) mod job_row;
pub(crate) mod group_row;
pub(crate) mod sql;
pub(crate) mod jobs;
pub(crate) mod groups;
pub(crate) mod cursors;
pub(crate) mod changes;
pub(crate) mod sweep;

/// Default time from which a due job reads as overdue.
pub(crate) const OVERDUE_AFTER: Duration = Duration::from_secs(15 * 60);
