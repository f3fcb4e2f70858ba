//! Recurring jobs: the schedules of a worker, and the tasks that fire them.

pub(crate) mod table;
mod publishes;
pub(crate) mod silent_locks;
mod unserved;
mod seat;
mod stopped;
pub(crate) mod task;
