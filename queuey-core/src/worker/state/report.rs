//! Report of a worker's shutdown.

use uuid::Uuid;

/// Outcome of the deliveries that were unacknowledged when a worker's shutdown began.
///
/// Each delivery appears in one of the three fields. For the worker's whole lifetime, see
/// [`WorkerHandle::stats`](crate::WorkerHandle::stats).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct RunReport {
    /// Number of jobs that finished running and settling during the shutdown. This includes jobs whose
    /// delivery was lost, although they will run again: see [`Counts::settle_failures`](crate::Counts).
    pub finished: u64,
    /// Number of deliveries that were requeued without running.
    pub returned: u64,
    /// Ids of the jobs that were aborted at the deadline while running or settling. They will run again.
    pub aborted: Vec<Uuid>,
}
