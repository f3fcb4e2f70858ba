//! The status of a tracked job: its identity, its rules, and the steps that add, find and read it.

use std::time::Duration;

pub(crate) mod identity;
pub(crate) mod change;
pub(crate) mod verdict;
pub(crate) mod rules;
pub(crate) mod request;
pub(crate) mod adding;
pub(crate) mod locking;
pub(crate) mod copies;
pub(crate) mod reading;
pub(crate) mod recipient;

/// Default time for which an ended job or group keeps its row.
pub(crate) const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);
