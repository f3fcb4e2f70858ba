//! The one way to end without a run, which `Once` and the tracker share.
//!
//! A cancelled or expired job uses no rate, leaves no mark, frees its unique key, and stays cancelled until its delivery
//! is settled. This module has the rule for the marks, and the cancellations that a layer has yet to apply.

use std::sync::Arc;

use parking_lot::Mutex;
use queuey_core::{
    JobContext, JobErrorKind, JobResult,
    status::JobState,
    store::{Application, Cancellation, tracking},
};
use tokio::time::Instant;
use uuid::Uuid;

use crate::db::MAX_ROWS;

/// Maximum number of cancellations that wait for a layer. Further jobs end when they arrive.
const MAX_PENDING: usize = 1 << 20;

/// The tracker's record of a delivery that it has kept from the handler, because the job had ended in this state.
pub(crate) struct Duplicate(pub(crate) JobState);

/// The tracker's record of an unstarted job that it has held, and that expires at this time.
pub(crate) struct HeldUntil(pub(crate) Instant);

/// The meaning of a result for the keys of its job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The same id may have to run again. The hooks of a dead letter or a cancelled job free its unique key.
    Open,
    /// The handler has succeeded or has discarded the job, which gets its mark.
    Handled,
    /// The job has ended without the handler, and leaves no mark.
    Skipped,
}

impl Ending {
    pub(crate) fn of(result: &JobResult, ctx: &JobContext) -> Self {
        match result {
            Err(error) if error.kind() != JobErrorKind::Discard || error.is_cancelled() => Ending::Open,
            _ if tracking(ctx).is_some_and(|it| it.run::<Duplicate>().is_some()) => Ending::Skipped,
            _ => Ending::Handled,
        }
    }
}

/// Up to [`MAX_ROWS`] cancellations that one worker has read.
pub(crate) struct Cancelled {
    /// `None` if a wrapper hides the layer from its worker, which then passes no tags.
    pub(crate) application: Option<Arc<Application>>,
    pub(crate) cancellations: Vec<Cancellation>,
}

/// The cancellations that a layer's task is going to apply. `None` while no such task runs.
#[derive(Clone, Default)]
pub(crate) struct Pending(Arc<Mutex<Option<Vec<Cancelled>>>>);

impl Pending {
    /// Returns `true` if the caller must start the task.
    #[must_use]
    pub(crate) fn add(&self, application: Option<&Arc<Application>>, cancellations: &[Cancellation]) -> bool {
        let mut pending = self.0.lock();
        let (needs_task, batches) = (pending.is_none(), pending.get_or_insert_default());
        let has_room = |batch: &Cancelled| {
            batch.cancellations.len() < MAX_ROWS
                && batch.application.as_ref().map(Arc::as_ptr) == application.map(Arc::as_ptr)
        };
        for cancellation in cancellations {
            if let Some(batch) = batches.last_mut().filter(|batch| has_room(batch)) {
                batch.cancellations.push(*cancellation);
            } else if batches.len() < MAX_PENDING / MAX_ROWS {
                batches.push(Cancelled {
                    application: application.cloned(),
                    cancellations: vec![*cancellation],
                });
            }
        }
        needs_task
    }

    /// Returns the latest cancellations. After `None`, the task must end.
    pub(crate) fn take(&self) -> Option<Cancelled> {
        let mut pending = self.0.lock();
        pending.take_if(|batches| batches.is_empty());
        pending.as_mut()?.pop()
    }
}

/// Returns the cancellations of ids. Their time precedes every tag.
pub(crate) fn of_ids(job_ids: &[Uuid]) -> Vec<Cancellation> {
    job_ids.iter().map(|id| Cancellation { key: *id, at_ms: 0 }).collect()
}
