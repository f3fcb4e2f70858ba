//! The requests to change the row of a tracked job, and their replies.

use std::sync::Arc;

use queuey_core::status::{Fraction, JobState};
use uuid::Uuid;

use crate::outbox::held::HeldJob;

/// The run that reports a change, with its latest progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reporter {
    pub(crate) run: i64,
    pub(crate) progress: Option<Fraction>,
}

/// The latest enqueue of an id that was enqueued more than once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewestCopy {
    /// By the producer's clock.
    pub(crate) enqueued_at: i64,
    pub(crate) due_at: i64,
}

/// A request to change a row. A change without a reporter comes from a delivery that started no run.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    /// A producer has enqueued the job. It only adds a row. `delay` is `None` later in a chain.
    Enqueue { delay: Option<i64> },
    /// A delivery asks to run. A redelivery replaces a running job, whose delivery is lost.
    Start { attempt: i64, replays: i64, is_redelivery: bool, lease: i64 },
    /// A delivery may not start, because its key has no place for it. `trip_ms` is the age of its reservation, if any.
    Yield { replays: i64, trip_ms: Option<i64> },
    /// That delivery leaves the broker. Only its key changes.
    Hold(Arc<HeldJob>),
    /// An earlier copy of the job is cancelled or has expired. The row now stands for the newest copy.
    Leave { by: Option<Reporter>, has_run: bool, newest: NewestCopy },
    /// A run extends its lease, or ends it with zero.
    Renew { by: Reporter, lease: i64 },
    /// The job runs again after `delay`. A retry has the attempt that failed, and its error.
    Wait { by: Option<Reporter>, delay: i64, error: Option<(i64, String)> },
    /// A run has succeeded, with this answer and this [successor](super::JobRow::successor).
    Succeed { by: Option<Reporter>, answer: String, successor: String },
    /// A delivery has another final outcome.
    End {
        by: Option<Reporter>,
        is_redelivery: bool,
        /// True if the end may spare a later job with the same id.
        is_provisional: bool,
        state: JobState,
        attempt: i64,
        replays: i64,
        reason: String,
    },
    /// A job that never started has expired, was replaced, or has lost the earlier job of its chain.
    Lapse { state: JobState, reason: &'static str },
    /// An earlier job of the chain has expired. If this job is already due, that was a duplicate.
    ExpireChain,
    /// An operator has deleted the job's outbox row.
    Remove,
    /// An enqueue has moved the due time of a debounced job.
    Postpone { due_at: i64 },
    /// An earlier job of the chain has become a dead letter, or its replay has succeeded.
    Block { is_blocked: bool },
    /// The job was cancelled, wherever its delivery is. The time of that is zero if unknown.
    Cancel(Cause, u64),
    /// An operator counts a member as discarded.
    Waive,
}

/// The part of a job that was cancelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Id,
    /// Another copy of the job may be newer, or lack the tag.
    Tag {
        enqueued_at_ms: u64,
    },
    Group,
}

impl Change {
    /// Returns `true` unless the change only adds a row, or comes from a run, which knows its row.
    pub(crate) fn seeks_row(&self) -> bool {
        match self {
            Change::Enqueue { .. } | Change::Renew { .. } => false,
            Change::Wait { by, .. } | Change::Succeed { by, .. } | Change::End { by, .. } => by.is_none(),
            _ => true,
        }
    }
}

/// The reply to a change whose sender depends on the state of the row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Admission {
    /// The job runs with this row and this number.
    Run(RunKey),
    /// Another copy of the job runs.
    Busy,
    /// The job must be held, or has just been held.
    Full {
        trip_ms: Option<i64>,
    },
    /// The job has succeeded in this row, whose newest run has this number.
    Succeeded(RunKey),
    /// The job is cancelled, and so are the other members if `is_of_group`.
    Cancelled {
        is_of_group: bool,
    },
    /// The job is dead or discarded, with this last error.
    Ended(JobState, String),
    /// Another copy has started, so the job has not lapsed.
    Started,
    Waived,
}

/// The error of a job that never becomes due.
pub(crate) const CHAIN_ENDED: &str = "an earlier job has ended its chain";

/// The id of a row, and the number of a run.
pub(crate) type RunKey = (Uuid, i64);
