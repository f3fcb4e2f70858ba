//! Messages on a schedule queue, and the result of publishing them.
//!
//! The [parent module](super) describes the protocol.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Envelope, Error};

/// Record of a schedule's latest run. It is published with that run's job, or alone to update the record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firing {
    /// The schedule's name.
    pub schedule: String,
    /// Due time of the run in milliseconds since the Unix epoch. All runs up to this time count as done.
    pub tick: u64,
    /// Version of the record, incremented with each publish. The highest generation wins.
    pub generation: u64,
    /// The schedule's rule as text, such as `every 15m`.
    pub rule: String,
    /// Display name of the worker that fired. Empty if the schedule has yet to fire under this rule.
    pub by: String,
    /// Time since which this schedule is missing from the leader's configuration, in milliseconds since the
    /// Unix epoch. `None` if the leader has the schedule.
    pub unknown_since: Option<u64>,
}

impl Firing {
    /// Returns true if this record replaces `other`, a record of the same schedule.
    pub(crate) fn supersedes(&self, other: &Firing) -> bool {
        // For equal generations the earlier time wins, so that no run is skipped.
        (self.generation, other.tick) > (other.generation, self.tick)
    }

    /// Resets the record's version to zero, so that any regular record on the schedule queue replaces it.
    pub(crate) fn into_fallback(self) -> Firing {
        Firing { generation: 0, ..self }
    }

    /// Returns true if the record has version zero, so that any regular record replaces it.
    pub(crate) fn is_fallback(&self) -> bool {
        self.generation == 0
    }
}

/// A message on a schedule queue.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Notice {
    /// The record of a schedule's last run.
    Fired(Firing),
    /// Marker with a unique id. When a new leader receives its own barrier, it has all earlier notices.
    Barrier(Uuid),
    /// A job whose publish has an unknown outcome, for example because the connection broke before the
    /// confirm.
    Doubt {
        /// The last-run record that was published with the job.
        firing: Firing,
        /// The job.
        job: Box<Envelope>,
    },
    /// A request for the leader's list of schedules.
    Question {
        /// Backend-specific reply address.
        reply_to: String,
    },
    /// A message that this version can't parse. The leader acknowledges and ignores it.
    Unknown,
}

/// Result of a publish through a [schedule queue subscription](super::Seat).
#[derive(Debug)]
pub enum Told {
    /// All target queues confirmed the message.
    Kept,
    /// At least one target queue rejected the message. The schedule queue may still have stored it.
    Refused(Error),
    /// The outcome is unknown, because the subscription was lost before the confirm.
    InDoubt,
}
