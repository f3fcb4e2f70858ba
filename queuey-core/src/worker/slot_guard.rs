//! The guard of a job's slot, and the queue through which jobs report back to the executor.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;
use uuid::Uuid;

use crate::worker::{backlog::slots::Slot, report::RunReport};

/// Guard that returns a job's slot to the executor on drop.
pub(crate) struct SlotGuard {
    slot: Option<Slot>,
    completions: Arc<CompletionQueue>,
}

/// Result of the pipeline for one delivery.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PipelineResult {
    pub(crate) disposition: Disposition,
    /// True if the shutdown had begun when the pipeline ended.
    pub(crate) during_shutdown: bool,
}

/// Final state of a delivery that got a slot, for the shutdown report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// The delivery was settled, or lost before its settlement completed.
    Finished,
    /// The delivery was requeued, republished or lost before its job ran.
    Returned,
    /// A shutdown took the delivery while the job ran, so the job's result is ignored.
    Aborted,
}

/// Completions that the executor has yet to process. It is bounded, because a job adds at most three.
#[derive(Default)]
pub(crate) struct CompletionQueue {
    pending: Mutex<Vec<Completion>>,
    notify: Notify,
}

/// Event that a job's task sends to the executor.
pub(crate) enum Completion {
    /// Republishing failed for this job id and queue index. The original delivery runs and keeps its slot.
    NotRepublished(Uuid, usize),
    /// The slot is free: its job has ended or never ran.
    Released(Slot),
    /// The redelivery in this slot was replaced by a copy.
    Republished(Slot),
    /// The runner with this index is done with its job. `None` if its task was aborted or panicked.
    RunnerDone(usize, Option<PipelineResult>),
}

impl PipelineResult {
    /// Counts a finished or returned delivery in the report, if it ended during the shutdown.
    pub(crate) fn add_to(self, report: &mut RunReport) {
        match self.disposition {
            Disposition::Finished if self.during_shutdown => report.finished += 1,
            Disposition::Returned if self.during_shutdown => report.returned += 1,
            _ => {}
        }
    }
}

impl SlotGuard {
    pub(crate) fn new(slot: Slot, completions: &Arc<CompletionQueue>) -> Self {
        SlotGuard { slot: Some(slot), completions: completions.clone() }
    }

    /// Returns `true` if the job started in isolation, as a suspected poison job.
    pub(crate) fn is_isolated(&self) -> bool {
        self.slot.as_ref().is_some_and(Slot::is_isolated)
    }

    /// Reports that republishing failed. The guard keeps the slot to run the original delivery.
    pub(crate) fn not_republished(&self) {
        if let Some(slot) = &self.slot {
            self.completions.push(Completion::NotRepublished(slot.job_id, slot.queue));
        }
    }

    /// Returns the slot to the executor, and reports that a copy replaced the redelivery.
    pub(crate) fn republished(mut self) {
        if let Some(slot) = self.slot.take() {
            self.completions.push(Completion::Republished(slot));
        }
    }
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            self.completions.push(Completion::Released(slot));
        }
    }
}

impl CompletionQueue {
    pub(crate) fn push(&self, completion: Completion) {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner).push(completion);
        self.notify.notify_one();
    }

    /// Moves all completions into `into`, which must be empty.
    pub(crate) fn take(&self, into: &mut Vec<Completion>) {
        std::mem::swap(&mut *self.pending.lock().unwrap_or_else(PoisonError::into_inner), into);
    }

    /// Waits for a push. Returns at once if there was one since the previous wait.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }
}
