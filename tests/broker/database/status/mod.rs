//! The status, the progress and the cursor of tracked jobs.

mod enqueue;
mod states;
mod runs;
mod limits;
mod outages;
mod workers;
mod migration;
mod stalls;
