//! The one identity of a job: its scope, its queue set, its type and its id or key. Pure.
//!
//! Ids collide, because events and schedules derive them, and applications choose them. The name of a job's first row
//! omits a part of the identity, because earlier versions use that row too. The row records the rest. A job that finds
//! the row of another owner uses its own *spare* row. `Once` and the tracker both follow this rule.

use queuey_core::{Job, QueueSet, operate::PARKED_SUFFIX, store::QueueNames};

/// The queue set of a job.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner<'a> {
    /// The job's queue.
    pub(crate) queue: &'a str,
    pub(crate) set: QueueNames,
}

impl<'a> Owner<'a> {
    pub(crate) fn of<J: Job>() -> Self {
        Owner { queue: J::QUEUE.name(), set: QueueNames::of::<J::Queue>() }
    }

    /// Returns the queues that a key records, one per line.
    pub(crate) fn queues(self) -> String {
        [vec![self.queue.to_owned()], self.set.aliases(self.queue)].concat().join("\n")
    }

    /// Returns `true` if a row with these [queues](Self::queues) is one of this set. A job may have moved from a queue
    /// that is gone, so a common prefix suffices. An earlier version records no queue, and shares its keys with all sets.
    pub(crate) fn owns(self, queues: &str) -> bool {
        let prefix = QueueNames::prefix_of(self.queue);
        let is_sibling = |queue| prefix.is_some() && QueueNames::prefix_of(queue) == prefix;
        // An operator's tool knows a parked row only by its parking queue.
        let is_origin = |queue| self.queue.strip_suffix(PARKED_SUFFIX) == Some(queue);
        queues.is_empty()
            || queues.lines().any(|queue| {
                queue == self.queue || is_sibling(queue) || is_origin(queue) || self.set.contains(queue)
            })
    }

    /// Returns the name of the set in its spare rows.
    pub(crate) fn set_name(self) -> &'a str {
        QueueNames::prefix_of(self.queue).unwrap_or(self.queue)
    }
}
