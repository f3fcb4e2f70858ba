//! Groups of jobs, and their follow-ups.

mod enqueue;
mod follow_ups;
mod members;
mod cancelling;
mod repairs;
