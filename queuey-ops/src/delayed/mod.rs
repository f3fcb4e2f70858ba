//! Lists the delayed jobs of a queue, and runs, moves or removes them.

mod job;
mod matches;
mod places;
mod cancellations;
mod copy;
mod release;
mod whole_move;
mod handle;
mod removal;

pub(crate) use copy::with_delivery_mode;
pub use handle::DelayedJobs;
pub(crate) use job::needs_database;
pub use job::{DelayedJob, Ticket};
pub use matches::{DelayedGroup, DelayedMatches, DueOrder};
pub use places::Gap;
pub(crate) use places::Places;
pub use release::ReleaseReport;
pub use removal::{RemovalMeans, RemovalReport};
pub(crate) use whole_move::{MovedAll, WholeMove};
