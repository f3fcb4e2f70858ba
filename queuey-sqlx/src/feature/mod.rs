//! The third floor: the rules of each feature, and its transactions.

pub(crate) mod counters;
pub(crate) mod cancellations;
pub(crate) mod job_key;
pub(crate) mod signals;
pub(crate) mod status;
pub(crate) mod merging;
pub(crate) mod duplicates;
pub(crate) mod concurrency;
pub(crate) mod group;
pub(crate) mod tracking;
pub(crate) mod unique;
pub(crate) mod withdrawal;
pub(crate) mod broker_use;
