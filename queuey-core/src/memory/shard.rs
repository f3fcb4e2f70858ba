//! A shard of an ordered queue: its messages, its state and its single active consumer.

use std::sync::Arc;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;

use super::queue::MemoryQueue;
use crate::{QueueConfig, QueueKind, backend::LoadedState};

pub(super) struct Shard {
    pub(super) queue: Arc<MemoryQueue>,
    /// Wakers of the consumers, the active one first. A waker also identifies its consumer.
    consumers: Mutex<Vec<Arc<AtomicWaker>>>,
    state: Mutex<LoadedState>,
}

impl Shard {
    pub(super) fn new(name: &str) -> Self {
        let config = QueueConfig::new(name).kind(QueueKind::Quorum).redelivery_limit(0);
        Shard {
            queue: Arc::new(MemoryQueue::new(config)),
            consumers: Mutex::default(),
            state: Mutex::default(),
        }
    }

    /// Adds a consumer behind the others.
    pub(super) fn subscribe(&self, consumer: Arc<AtomicWaker>) {
        self.consumers.lock().push(consumer);
    }

    pub(super) fn unsubscribe(&self, consumer: &Arc<AtomicWaker>) {
        let mut consumers = self.consumers.lock();
        consumers.retain(|other| !Arc::ptr_eq(other, consumer));
        if let Some(next) = consumers.first() {
            next.wake();
        }
    }

    pub(super) fn consumers(&self) -> usize {
        self.consumers.lock().len()
    }

    pub(super) fn is_active(&self, consumer: &Arc<AtomicWaker>) -> bool {
        self.consumers.lock().first().is_some_and(|first| Arc::ptr_eq(first, consumer))
    }

    pub(super) fn load_state(&self) -> LoadedState {
        let mut state = self.state.lock();
        (state.0.clone(), std::mem::take(&mut state.1))
    }

    pub(super) fn set_state(&self, state: Vec<u8>) {
        *self.state.lock() = (state, true);
    }
}
