//! Decides whether a job starts, is skipped or waits. The [`starter`] applies the rule of [`decide`] to the
//! jobs that the backlog chooses, and takes them through their [`rates`] and [`batches`].

mod moved;
pub(crate) mod breaker;
pub(crate) mod decide;
mod screen;
pub(crate) mod unhandled;
pub(crate) mod skip;
pub(crate) mod run_lock;
mod timer;
mod permit_task;
mod claims;
pub(crate) mod rates;
pub(crate) mod batches;
pub(crate) mod starter;
mod inspect;
