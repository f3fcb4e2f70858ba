//! The requests to change the row of a tracked job.

use std::{borrow::Cow, sync::Arc};

use queuey_core::{
    Envelope,
    status::{Fraction, JobState},
    store::imported_at_ms,
};

use crate::table::{jobs::job_row::Success, key_id::Rank, tags::NewestCopy, time::signed};

/// The run that reports a change, with its latest progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reporter {
    pub(crate) run: i64,
    pub(crate) progress: Option<Fraction>,
}

/// A request to change a row. A change without a reporter comes from a delivery that started no run.
#[derive(Debug, Clone)]
pub(crate) enum Change {
    /// A producer has enqueued the job. It only adds a row. `delay` is `None` later in a chain.
    Enqueue { delay: Option<i64> },
    /// A delivery asks to run.
    Start(Start),
    /// A delivery may not start, because its key has no place for it. `trip_ms` is the age of its reservation, if any.
    Yield { replays: i64, trip_ms: Option<i64> },
    /// That delivery leaves the broker. Only its key changes.
    Hold(Arc<HeldJob>),
    /// An earlier copy of the job is cancelled or has expired. The row now stands for the newest copy.
    Leave { by: Option<Reporter>, has_run: bool, newest: NewestCopy },
    /// A run extends its lease, or ends it with zero.
    Renew { by: Reporter, lease: i64 },
    /// The job runs again after `delay`. A retry has the attempt that failed, and its error. A deferral may have a reason.
    Wait { by: Option<Reporter>, delay: i64, error: Option<(i64, String)>, reason: Option<String> },
    /// An operator has ended the job's delay, this many milliseconds ago.
    Hasten { ago: i64 },
    /// A run has succeeded.
    Succeed { by: Option<Reporter>, success: Success },
    /// A delivery has another final outcome.
    End(Ending),
    /// A job that never started has expired, was replaced, or has lost the earlier job of its chain.
    Lapse { state: JobState, reason: Cow<'static, str> },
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

#[derive(Debug, Clone, Copy)]
pub(crate) struct Start {
    pub(crate) wish: Wish,
    pub(crate) attempt: i64,
    pub(crate) replays: i64,
    /// Time of the message's enqueue, by its producer's clock.
    pub(crate) enqueued_at: i64,
    /// Time at which the job was imported, by the operator's clock, if it was.
    pub(crate) imported_at: Option<i64>,
    /// True if the job's earlier delivery is lost. This one then replaces its run.
    pub(crate) is_redelivery: bool,
    /// Time for which that run must have been silent before, if it must.
    pub(crate) exclusion: Option<i64>,
    pub(crate) lease: i64,
}

/// The most that a delivery asks for. A job without a limit always asks to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wish {
    Run,
    /// The job has yet to get the permit of its rate. Its status stays as it is.
    Place,
    /// The job has got no permit, because it had no place.
    Hold,
}

#[derive(Debug, Clone)]
pub(crate) struct Ending {
    pub(crate) by: Option<Reporter>,
    pub(crate) is_redelivery: bool,
    /// True if the end may spare a later job with the same id.
    pub(crate) is_provisional: bool,
    pub(crate) state: JobState,
    pub(crate) attempt: i64,
    pub(crate) replays: i64,
    /// See [`Start::enqueued_at`].
    pub(crate) enqueued_at: i64,
    /// See [`Start::imported_at`].
    pub(crate) imported_at: Option<i64>,
    pub(crate) reason: String,
}

/// A job that a worker takes off the broker.
#[derive(Debug)]
pub(crate) struct HeldJob {
    /// `None` for the copy of a running job, which is delayed instead.
    pub(crate) rank: Option<Rank>,
    pub(crate) job: Envelope,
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

/// Returns [`Start::imported_at`].
pub(crate) fn imported_at(job: &Envelope) -> Option<i64> {
    imported_at_ms(job).map(signed)
}

impl Change {
    /// Returns the run from which the change comes, if any. A run knows its row.
    pub(crate) fn reporter(&self) -> Option<Reporter> {
        match self {
            Change::Renew { by, .. } => Some(*by),
            Change::Wait { by, .. }
            | Change::Succeed { by, .. }
            | Change::Leave { by, .. }
            | Change::End(Ending { by, .. }) => *by,
            _ => None,
        }
    }
}

/// The error of a job that never becomes due.
pub(crate) const CHAIN_ENDED: &str = "an earlier job has ended its chain";
