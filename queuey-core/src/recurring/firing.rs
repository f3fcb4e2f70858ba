//! What the workers of a queue tell one another about its schedules.
//!
//! Each queue with schedules has a schedule queue beside it. The last firing of each schedule stays there, unacknowledged in
//! the hands of one worker, the leader; whoever is given it fires next.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{envelope::Envelope, error::Error};

/// The last firing of a schedule. It travels with the job that it fired, and by itself where there is none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firing {
    /// The schedule's name.
    pub schedule: String,
    /// What it was fired for, in milliseconds since the Unix epoch. All up to here is done.
    pub tick: u64,
    /// Counts what was told of the schedule: of two firings the one with the higher number holds.
    pub generation: u64,
    /// The rule that it was fired by, in words.
    pub rule: String,
    /// Who fired, for people. Empty where nobody has yet.
    pub by: String,
    /// Since when no leader has known the schedule, in milliseconds since the Unix epoch.
    pub unknown_since: Option<u64>,
}

impl Firing {
    /// Whether this holds against another of the same schedule.
    pub(crate) fn supersedes(&self, other: &Firing) -> bool {
        // Of two that were begun at once the earlier one leaves nothing out.
        (self.generation, other.tick) > (other.generation, self.tick)
    }

    /// The same as one that holds against nothing that the schedule queue has.
    pub(crate) fn into_fallback(self) -> Firing {
        Firing { generation: 0, ..self }
    }

    pub(crate) fn is_fallback(&self) -> bool {
        self.generation == 0
    }
}

/// A message on a schedule queue.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Notice {
    /// The last firing of a schedule.
    Fired(Firing),
    /// Comes back to a leader once it has all that was there before.
    Barrier(Uuid),
    /// A job that was fired over a connection that broke before the answer came: it may be on its queue, or not.
    Doubt {
        /// What it was fired as.
        firing: Firing,
        /// The job.
        job: Box<Envelope>,
    },
    /// Somebody wants to see the schedules.
    Question {
        /// Where the answer goes, as the backend has it.
        reply_to: String,
    },
    /// Nothing that this version knows. It is let go.
    Unknown,
}

/// What became of something published.
#[derive(Debug)]
pub enum Told {
    /// It is kept, by all that it was for.
    Kept,
    /// It was refused, by one of them at least. The schedule queue may have it all the same.
    Refused(Error),
    /// Nobody knows: the place was lost before the answer came.
    InDoubt,
}
