//! Settlements that wait for an operator: told once for each queue, and shown until they are through.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::{amqp::connection::EventReporter, event::ConnectionEvent};

/// The queues whose deliveries can't be settled until somebody changes something on the broker.
#[derive(Clone)]
pub(crate) struct BlockedSettlements {
    queues: Arc<Mutex<BTreeMap<String, BlockedQueue>>>,
    reporter: EventReporter,
}

struct BlockedQueue {
    why: String,
    deliveries: usize,
}

/// One delivery that waits. Dropped, it waits no more.
pub(crate) struct BlockedGuard {
    queue: String,
    held_up: BlockedSettlements,
}

impl BlockedSettlements {
    pub(crate) fn new(reporter: EventReporter) -> Self {
        BlockedSettlements { queues: Arc::default(), reporter }
    }

    /// A delivery of a queue begins to wait, for this reason.
    pub(crate) fn wait(&self, queue: &str, why: &str) -> BlockedGuard {
        let is_first = {
            let mut queues = self.lock();
            let trouble = queues
                .entry(queue.to_owned())
                .or_insert_with(|| BlockedQueue { why: String::new(), deliveries: 0 });
            why.clone_into(&mut trouble.why);
            trouble.deliveries += 1;
            trouble.deliveries == 1
        };
        if is_first {
            let event = ConnectionEvent::SettlingHeldUp { queue: queue.to_owned(), reason: why.to_owned() };
            self.reporter.tell("settling", event, why);
        }
        BlockedGuard { queue: queue.to_owned(), held_up: self.clone() }
    }

    /// The queues, and why.
    pub(crate) fn all(&self) -> Vec<(String, String)> {
        self.lock().iter().map(|(queue, trouble)| (queue.clone(), trouble.why.clone())).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, BlockedQueue>> {
        self.queues.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for BlockedGuard {
    fn drop(&mut self) {
        let is_last = {
            let mut queues = self.held_up.lock();
            let left = queues.get_mut(&self.queue).map(|trouble| {
                trouble.deliveries -= 1;
                trouble.deliveries
            });
            if left == Some(0) {
                queues.remove(&self.queue);
            }
            left == Some(0)
        };
        if is_last {
            let event = ConnectionEvent::SettlingResumed { queue: self.queue.clone() };
            self.held_up.reporter.tell("settling", event, "");
        }
    }
}
