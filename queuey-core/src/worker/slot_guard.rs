//! What a job holds of the crew, and gives back whatever becomes of it: its slot, and at last its runner.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;
use uuid::Uuid;

use crate::worker::{backlog::slots::Slot, report::RunReport};

/// Holds a slot; given back when it is dropped.
pub(crate) struct SlotGuard {
    slot: Option<Slot>,
    completions: Arc<CompletionQueue>,
}

/// How a job came to its end, and whether the worker had been told to stop by then.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PipelineResult {
    pub(crate) disposition: Disposition,
    pub(crate) during_shutdown: bool,
}

/// What became of a delivery that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// It was settled, or lost while that was tried.
    Finished,
    /// It went back to its queue without a run.
    Returned,
    /// It had nothing in hand, or what it came to is void.
    Aborted,
}

/// What came back, until the crew looks at it: never more than three things for each job.
#[derive(Default)]
pub(crate) struct CompletionQueue {
    pending: Mutex<Vec<Completion>>,
    notify: Notify,
}

/// What came back.
pub(crate) enum Completion {
    /// That there will be no copy of this job of this queue, which runs as it is: its slot comes later.
    NotRepublished(Uuid, usize),
    /// What ran in it has ended, or never began.
    Released(Slot),
    /// The redelivery that took it was replaced by a copy.
    Republished(Slot),
    /// The runner with this number is done with its job; `None` where it is gone, for it was cut off, or panicked.
    RunnerDone(usize, Option<PipelineResult>),
}

impl PipelineResult {
    /// Counts what was in hand when the worker was told to stop.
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

    /// Whether nothing else runs: this job may be the one that kills its worker.
    pub(crate) fn is_isolated(&self) -> bool {
        self.slot.as_ref().is_some_and(Slot::is_isolated)
    }

    /// Says that no copy can be made, and keeps the slot for a run.
    pub(crate) fn not_republished(&self) {
        if let Some(slot) = &self.slot {
            self.completions.push(Completion::NotRepublished(slot.job_id, slot.queue));
        }
    }

    /// Gives the slot back after a copy was made.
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

    /// Moves all that came back into `into`, which is empty.
    pub(crate) fn take(&self, into: &mut Vec<Completion>) {
        std::mem::swap(&mut *self.pending.lock().unwrap_or_else(PoisonError::into_inner), into);
    }

    /// Resolves once something came back since the last time.
    pub(crate) async fn notified(&self) {
        self.notify.notified().await;
    }
}
