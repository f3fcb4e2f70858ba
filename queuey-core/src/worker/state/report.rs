//! Report of a worker's shutdown.

use uuid::Uuid;

/// Outcome of the deliveries that were unacknowledged when a worker's shutdown began.
///
/// Each delivery appears in one of the three fields. For the worker's whole lifetime, see
/// [`WorkerHandle::stats`](crate::WorkerHandle::stats).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct RunReport {
    /// Number of runs that ended during the shutdown, with any outcome. A job that has failed or was requeued counts too,
    /// although it will run again, and so does one whose delivery was lost. [`Counts`](crate::Counts) has the outcomes.
    pub finished: u64,
    /// Number of deliveries that were requeued without running.
    pub returned: u64,
    /// Ids of the jobs that were aborted at the deadline while running or settling. They will run again.
    pub aborted: Vec<Uuid>,
}
