//! The reasons for which queues start no jobs.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::observe::StallReason;

/// Reason why the jobs of a queue stay in the backlog, without a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Block {
    /// The queue's rate is used up until this time.
    Rate(Instant),
    /// An open breaker turns away each job of the queue, and the next one at this time.
    Breaker(Instant),
    /// A whole burst of jobs waits for the leader's reply.
    Permits,
    /// The last request for permits has timed out.
    NoLeader,
    /// A lease has ended, with its reason.
    Lease(StallReason),
}

impl Block {
    /// Returns `None` unless the block ends by itself.
    fn end(self) -> Option<Instant> {
        if let Block::Rate(until) | Block::Breaker(until) = self { Some(until) } else { None }
    }
}

/// The latest block of each queue that has one, by queue index.
#[derive(Default)]
pub(crate) struct Blocks {
    by_queue: BTreeMap<usize, Block>,
    /// Lower bound on the ends of all timed blocks.
    next_end: Option<Instant>,
}

impl Blocks {
    pub(crate) fn set(&mut self, queue: usize, block: Block) {
        self.by_queue.insert(queue, block);
        if let Some(until) = block.end() {
            self.next_end = Some(self.next_end.map_or(until, |end| end.min(until)));
        }
    }

    pub(crate) fn get(&self, queue: usize) -> Option<Block> {
        self.by_queue.get(&queue).copied()
    }

    /// Returns the indexes of the blocked queues.
    pub(crate) fn queues(&self) -> impl Iterator<Item = usize> {
        self.by_queue.keys().copied()
    }

    /// Removes `block` from all queues.
    pub(crate) fn lift(&mut self, block: Block) {
        self.by_queue.retain(|_, own| *own != block);
    }

    /// Removes the timed blocks that have ended.
    pub(crate) fn expire(&mut self, now: Instant) {
        if self.next_end.take_if(|end| *end <= now).is_some() {
            self.by_queue.retain(|_, block| block.end().is_none_or(|until| until > now));
            self.next_end = self.by_queue.values().filter_map(|block| block.end()).min();
        }
    }

    /// Returns a lower bound on the end of the first timed block, or `None` if no queue has one.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.next_end
    }
}
