//! Recurring jobs: the schedules of a worker, and the tasks that fire them.

pub(crate) mod table;
pub(crate) mod task;
