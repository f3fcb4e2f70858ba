//! What was acknowledged lately, for tests to look at.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use super::queue::MemoryQueue;
use crate::envelope::Envelope;

/// How many deliveries are remembered.
const REMEMBERED: usize = 10_000;

/// How many bytes they may have together. The last one is remembered whatever its size.
const REMEMBERED_BYTES: usize = 64 * 1024 * 1024;

/// About what a delivery takes beside its payload.
const OVERHEAD: usize = 256;

/// What came of an acknowledged delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AckKind {
    /// The job was done.
    Succeeded,
    /// The attempt failed and the next one was scheduled.
    Retried,
    /// The job deferred itself.
    Deferred,
    /// The job was not worth keeping.
    Discarded,
}

/// The deliveries that were acknowledged last.
#[derive(Default)]
pub(super) struct History(Mutex<Settled>);

#[derive(Default)]
struct Settled {
    /// The oldest first.
    deliveries: VecDeque<Acked>,
    bytes: usize,
}

pub(super) struct Acked {
    /// The queue it was consumed from; its envelope may name another.
    pub(super) queue: Arc<MemoryQueue>,
    pub(super) envelope: Box<Envelope>,
    pub(super) kind: AckKind,
}

impl Acked {
    fn size(&self) -> usize {
        self.envelope.estimated_size() + OVERHEAD
    }
}

impl Settled {
    fn is_too_much(&self) -> bool {
        self.deliveries.len() > REMEMBERED || (self.bytes > REMEMBERED_BYTES && self.deliveries.len() > 1)
    }

    fn forget_first(&mut self) -> Option<Acked> {
        let first = self.deliveries.pop_front()?;
        self.bytes -= first.size();
        Some(first)
    }
}

impl History {
    pub(super) fn record(&self, acked: Acked) {
        let mut settled = self.lock();
        settled.bytes += acked.size();
        settled.deliveries.push_back(acked);
        // Mostly there is one, and then the list takes no memory.
        let (mut forgotten, mut more) = (None, Vec::new());
        while settled.is_too_much() {
            more.extend(std::mem::replace(&mut forgotten, settled.forget_first()));
        }
        drop(settled);
        // Freed outside the lock, where it holds nobody up.
        drop((forgotten, more));
    }

    pub(super) fn of(&self, queue: &Arc<MemoryQueue>, wanted: impl Fn(AckKind) -> bool) -> Vec<Envelope> {
        let settled = self.lock();
        let of_queue = settled.deliveries.iter().filter(|acked| Arc::ptr_eq(&acked.queue, queue));
        of_queue.filter(|acked| wanted(acked.kind)).map(|acked| (*acked.envelope).clone()).collect()
    }

    pub(super) fn all(&self) -> Vec<(Envelope, AckKind)> {
        self.lock().deliveries.iter().map(|acked| ((*acked.envelope).clone(), acked.kind)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Settled> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::QueueConfig;

    #[test]
    fn what_is_remembered_is_bounded_in_number_and_in_bytes() {
        // W13
        let queue = Arc::new(MemoryQueue::new(QueueConfig::new("q")));
        let history = History::default();
        let record = |bytes: usize, count: usize| {
            for number in 0..count {
                let mut envelope = Envelope::raw("job", "q", Default::default());
                envelope.metadata.insert("text".to_owned(), "x".repeat(bytes));
                envelope.enqueued_at_ms = number as u64;
                history.record(Acked {
                    queue: queue.clone(),
                    envelope: Box::new(envelope),
                    kind: AckKind::Succeeded,
                });
            }
            history.all()
        };
        assert_eq!(record(1, 10_100).len(), 10_000);
        let megabyte = 1024 * 1024;
        let last = record(megabyte, 100);
        assert_eq!(last.len(), 63);
        assert_eq!(last[62].0.enqueued_at_ms, 99);
        assert_eq!(record(65 * megabyte, 1).len(), 1);
        assert_eq!(record(1, 2).len(), 2);
        assert!(history.lock().bytes < 1024);
    }
}
