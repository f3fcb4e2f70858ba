//! What a job holds of the crew, and gives back whatever becomes of it: its slot, and at last its runner.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Notify;
use uuid::Uuid;

use crate::worker::{backlog::slots::Slot, report::RunReport};

/// Holds a slot; given back when it is dropped.
pub(crate) struct Place {
    slot: Option<Slot>,
    freed: Arc<Freed>,
}

/// How a job came to its end, and whether the worker had been told to stop by then.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ended {
    pub(crate) end: End,
    pub(crate) after_stop: bool,
}

/// What became of a delivery that was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// It was settled, or lost while that was tried.
    Finished,
    /// It went back to its queue without a run.
    Returned,
    /// It had nothing in hand, or what it came to is void.
    Void,
}

/// What came back, until the crew looks at it: never more than three things for each job.
#[derive(Default)]
pub(crate) struct Freed {
    back: Mutex<Vec<Back>>,
    some: Notify,
}

/// What came back.
pub(crate) enum Back {
    /// That there will be no copy of this job of this queue, which runs as it is: its slot comes later.
    NotCopied(Uuid, usize),
    /// What ran in it has ended, or never began.
    Released(Slot),
    /// The redelivery that took it was replaced by a copy.
    Copied(Slot),
    /// The runner with this number is done with its job; `None` where it is gone, for it was cut off, or panicked.
    Ended(usize, Option<Ended>),
}

impl Ended {
    /// Counts what was in hand when the worker was told to stop.
    pub(crate) fn count_in(self, report: &mut RunReport) {
        match self.end {
            End::Finished if self.after_stop => report.finished += 1,
            End::Returned if self.after_stop => report.returned += 1,
            _ => {}
        }
    }
}

impl Place {
    pub(crate) fn new(slot: Slot, freed: &Arc<Freed>) -> Self {
        Place { slot: Some(slot), freed: freed.clone() }
    }

    /// Whether nothing else runs: this job may be the one that kills its worker.
    pub(crate) fn is_alone(&self) -> bool {
        self.slot.as_ref().is_some_and(Slot::is_alone)
    }

    /// Says that no copy can be made, and keeps the slot for a run.
    pub(crate) fn not_copied(&self) {
        if let Some(slot) = &self.slot {
            self.freed.push(Back::NotCopied(slot.job_id, slot.queue));
        }
    }

    /// Gives the slot back after a copy was made.
    pub(crate) fn copied(mut self) {
        if let Some(slot) = self.slot.take() {
            self.freed.push(Back::Copied(slot));
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            self.freed.push(Back::Released(slot));
        }
    }
}

impl Freed {
    pub(crate) fn push(&self, back: Back) {
        self.back.lock().unwrap_or_else(PoisonError::into_inner).push(back);
        self.some.notify_one();
    }

    /// Moves all that came back into `into`, which is empty.
    pub(crate) fn take(&self, into: &mut Vec<Back>) {
        std::mem::swap(&mut *self.back.lock().unwrap_or_else(PoisonError::into_inner), into);
    }

    /// Resolves once something came back since the last time.
    pub(crate) async fn some(&self) {
        self.some.notified().await;
    }
}
