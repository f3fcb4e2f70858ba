//! The one identity of a job: its scope, its queue set, its type and its id or key. Pure.
//!
//! Ids collide, because events and schedules derive them, and applications choose them. The name of a job's first row
//! omits a part of the identity, because earlier versions use that row too. The row records the rest. A job that finds
//! the row of another owner uses its own *spare* row. `Once` and the tracker both follow this rule.

use queuey_core::{Job, QueueSet, operate::PARKED_SUFFIX, store::SetIdentity};

use crate::{
    Result,
    database::records::{Field, RowReader},
};

/// The queue set of a job.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner<'a> {
    /// The job's queue.
    pub(crate) queue: &'a str,
    pub(crate) set: SetIdentity,
}

/// The queue set of a key or a mark, as its row describes it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyOwner {
    /// See [`Owner::queues`]. Empty for a row without details.
    pub(crate) queues: String,
    pub(crate) queue_set: String,
}

impl<'a> Owner<'a> {
    pub(crate) fn of<J: Job>() -> Self {
        Owner { queue: J::QUEUE.name(), set: SetIdentity::of::<J::Queue>() }
    }

    /// Returns the description of this set in a key or a mark.
    pub(crate) fn of_key(self) -> KeyOwner {
        KeyOwner { queues: self.queues(), queue_set: self.set.record() }
    }

    /// Returns the queues that a key records, one per line.
    pub(crate) fn queues(self) -> String {
        [vec![self.queue.to_owned()], self.set.aliases(self.queue)].concat().join("\n")
    }

    /// Returns `true` if a status with this queue and this [record](SetIdentity::record) is one of this set.
    pub(crate) fn owns(self, queue: &str, record: &str) -> bool {
        // An operator's tool knows a parked row only by its parking queue.
        self.set.owns(self.queue, queue, record) || self.queue.strip_suffix(PARKED_SUFFIX) == Some(queue)
    }

    /// Returns `true` if a key or a mark is one of this set. An earlier version records no queue, and shares its keys with all sets.
    pub(crate) fn owns_key(self, owner: &KeyOwner) -> bool {
        owner.queues.is_empty() || owner.queues.lines().any(|queue| self.owns(queue, owner.record()))
    }

    /// Returns the name of the set in its spare rows.
    pub(crate) fn set_name(self) -> &'a str {
        SetIdentity::guess(self.queue).unwrap_or(self.queue)
    }
}

impl KeyOwner {
    /// Returns `true` if the cancellations of a set apply to the row.
    pub(crate) fn is_covered_by(&self, set: SetIdentity) -> bool {
        set.covers(self.queue(), self.record())
    }

    fn queue(&self) -> &str {
        self.queues.lines().next().unwrap_or_default()
    }

    /// Returns the [record](SetIdentity::record) of the set. If 0.2 takes over an expired row, it leaves that of the former holder.
    fn record(&self) -> &str {
        if SetIdentity::may_have(&self.queue_set, self.queue()) { &self.queue_set } else { "" }
    }
}

/// Reads the two columns `queues, queue_set`.
impl Field for KeyOwner {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(KeyOwner { queues: row.field()?, queue_set: row.field()? })
    }
}
