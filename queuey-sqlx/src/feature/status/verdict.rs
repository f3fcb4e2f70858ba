//! The replies to the changes of a tracked job's row.
//!
//! A batch has changes of all kinds, so it returns a [`Verdict`]. The sender of a start or an end narrows that to a
//! [`StartVerdict`] or an [`EndVerdict`].

use queuey_core::status::JobState;
use uuid::Uuid;

use crate::table::cursors::RunId;

/// The reply to a change whose sender depends on the state of the row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// An open transaction has locked the job's unique key, so nothing has changed.
    KeyLocked,
    Start(StartVerdict),
    End(EndVerdict),
    /// The job that has asked for a place may use a permit.
    Placed,
    /// The job is stored until its key has a place.
    Held,
    /// The status now waits as the job's run has asked.
    Waits,
    /// Another run has taken the place of the run that renews its lease.
    Displaced,
    /// The member now counts as discarded.
    Waived,
}

/// The reply to a delivery that asks to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StartVerdict {
    /// The job runs with this row and this number.
    Run(RunId),
    /// Another copy of the job runs.
    Busy,
    /// The job must wait for the transaction that has locked its unique key. A batch reports [`Verdict::KeyLocked`].
    AwaitCommit,
    /// The job with this id has taken over the job's unique key.
    Replaced(Uuid),
    /// The job must be held. `trip_ms` is `None` unless it has had its turn.
    Full { trip_ms: Option<i64> },
    /// The job has succeeded in this row, whose newest run has this number.
    Succeeded(RunId),
    /// The job is cancelled, and so are the other members if `is_of_group`.
    Cancelled { is_of_group: bool },
    /// The job is dead or discarded, with this last error.
    Ended(JobState, String),
}

/// The reply to an end or a lapse that leaves the job and its chain to another delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndVerdict {
    /// Another run has the job.
    Superseded,
    /// Another copy has started, so the job has not lapsed.
    Started,
}

impl StartVerdict {
    /// Narrows the reply to a start. A start whose row or limit was missing has no verdict, and counts as `Busy`.
    pub(crate) fn of(reply: Option<Verdict>) -> Self {
        match reply {
            Some(Verdict::Start(verdict)) => verdict,
            Some(Verdict::KeyLocked) => StartVerdict::AwaitCommit,
            _ => StartVerdict::Busy,
        }
    }
}

impl EndVerdict {
    /// Narrows the reply to an outcome. Returns `None` unless another delivery decides about the job.
    pub(crate) fn of(reply: Option<&Verdict>) -> Option<Self> {
        if let Some(Verdict::End(verdict)) = reply { Some(*verdict) } else { None }
    }
}
