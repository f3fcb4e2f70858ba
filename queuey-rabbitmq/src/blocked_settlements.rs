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
            let blocked = queues
                .entry(queue.to_owned())
                .or_insert_with(|| BlockedQueue { why: String::new(), deliveries: 0 });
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
        let is_last = {
            let mut queues = self.blocked_settlements.queues.lock();
            let left = queues.get_mut(&self.queue).map(|blocked| {
                blocked.deliveries -= 1;
                blocked.deliveries
            });
            if left == Some(0) {
                queues.remove(&self.queue);
            }
            left == Some(0)
        };
        if is_last {
            let event = ConnectionEvent::SettlingResumed { queue: self.queue.clone() };
            self.blocked_settlements.reporter.report("settling", event, "");
        }
    }
}
