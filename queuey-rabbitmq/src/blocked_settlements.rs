//! Tracks settlements that wait for an operator. Reports them once per queue, and lists them for `health`.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use crate::{amqp::connection::EventReporter, event::ConnectionEvent};

/// Queues whose deliveries can't be settled until an operator fixes a problem on the broker.
#[derive(Clone)]
pub(crate) struct BlockedSettlements {
    queues: Arc<Mutex<BTreeMap<String, BlockedQueue>>>,
    reporter: EventReporter,
}

/// Latest reason and number of blocked deliveries of one queue.
#[derive(Default)]
struct BlockedQueue {
    why: String,
    deliveries: usize,
}

/// Guard that counts one delivery as blocked. Dropping a queue's last guard reports `SettlingResumed`.
pub(crate) struct BlockedGuard {
    queue: String,
    blocked_settlements: BlockedSettlements,
}

impl BlockedSettlements {
    pub(crate) fn new(reporter: EventReporter) -> Self {
        BlockedSettlements { queues: Arc::default(), reporter }
    }

    /// Counts a delivery as blocked. Reports `SettlingHeldUp` if it is the first one of its queue.
    pub(crate) fn enter(&self, queue: &str, why: &str) -> BlockedGuard {
        let is_first = {
            let mut queues = self.queues.lock();
            let blocked = queues.entry(queue.to_owned()).or_default();
            why.clone_into(&mut blocked.why);
            blocked.deliveries += 1;
            blocked.deliveries == 1
        };
        if is_first {
            let event = ConnectionEvent::SettlingHeldUp { queue: queue.to_owned(), reason: why.to_owned() };
            self.reporter.report("settling", event, why);
        }
        BlockedGuard { queue: queue.to_owned(), blocked_settlements: self.clone() }
    }

    /// Returns the name and the reason of each blocked queue.
    pub(crate) fn all(&self) -> Vec<(String, String)> {
        self.queues.lock().iter().map(|(queue, blocked)| (queue.clone(), blocked.why.clone())).collect()
    }
}

impl Drop for BlockedGuard {
    fn drop(&mut self) {
        let mut queues = self.blocked_settlements.queues.lock();
        let Some(blocked) = queues.get_mut(&self.queue) else { return };
        blocked.deliveries -= 1;
        if blocked.deliveries == 0 {
            queues.remove(&self.queue);
            // The report calls the application's callback, which must run without the lock.
            drop(queues);
            let event = ConnectionEvent::SettlingResumed { queue: self.queue.clone() };
            self.blocked_settlements.reporter.report("settling", event, "");
        }
    }
}
