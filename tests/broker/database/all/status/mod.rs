//! The status, the progress and the cursor of tracked jobs.

mod enqueue;
mod states;
mod runs;
mod identity;
mod misleading;
mod neighbours;
pub(crate) mod listing;
mod limits;
mod outages;
mod workers;
mod stalls;
