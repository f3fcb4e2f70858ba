//! A shard of an ordered queue: its messages, its state and its single active consumer.

use std::sync::{Arc, atomic::Ordering::SeqCst};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;

use super::queue::MemoryQueue;
use crate::{QueueConfig, QueueKind};

pub(super) struct Shard {
    pub(super) queue: Arc<MemoryQueue>,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    /// Wakers of the consumers, the oldest first. A waker also identifies its consumer.
    consumers: Vec<Arc<AtomicWaker>>,
    active: Option<Arc<AtomicWaker>>,
    state: Vec<u8>,
}

impl Shard {
    pub(super) fn new(name: &str) -> Self {
        let config = QueueConfig::new(name).kind(QueueKind::Quorum).redelivery_limit(0);
        Shard { queue: Arc::new(MemoryQueue::new(config)), inner: Mutex::default() }
    }

    /// Adds a consumer behind the others, or moves it there.
    pub(super) fn subscribe(&self, consumer: Arc<AtomicWaker>) {
        let mut inner = self.inner.lock();
        inner.consumers.retain(|other| !Arc::ptr_eq(other, &consumer));
        inner.consumers.push(consumer);
    }

    pub(super) fn unsubscribe(&self, consumer: &Arc<AtomicWaker>) {
        let mut inner = self.inner.lock();
        inner.consumers.retain(|other| !Arc::ptr_eq(other, consumer));
        inner.active.take_if(|active| Arc::ptr_eq(active, consumer));
        inner.consumers.iter().for_each(|other| other.wake());
    }

    /// Calls `receive` if `consumer` may receive a message, and otherwise returns `None`. The first consumer
    /// takes over once the deliveries of the previous consumer are gone.
    pub(super) fn if_active<T>(&self, consumer: &Arc<AtomicWaker>, receive: impl FnOnce() -> T) -> Option<T> {
        let mut inner = self.inner.lock();
        let best = inner.consumers.first()?.clone();
        match &inner.active {
            Some(active) if Arc::ptr_eq(active, &best) => {}
            Some(_) if self.queue.unsettled.load(SeqCst) > 0 => return None,
            _ => inner.active.insert(best.clone()).wake(),
        }
        Arc::ptr_eq(&best, consumer).then(receive)
    }

    pub(super) fn state(&self) -> Vec<u8> {
        self.inner.lock().state.clone()
    }

    pub(super) fn set_state(&self, state: Vec<u8>) {
        self.inner.lock().state = state;
    }
}
