//! Events of connections and subscriptions that are reported to the application.

use std::time::Duration;

/// A change of a connection or consumer, for [`RabbitMqOptions::on_event`](crate::RabbitMqOptions::on_event).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// A connection was lost.
    ConnectionLost,
    /// The backend is trying to reconnect.
    Reconnecting {
        /// Number of this attempt, starting at 1.
        attempt: u32,
    },
    /// A lost connection was restored.
    Recovered {
        /// Duration of the outage.
        downtime: Duration,
    },
    /// The reconnect policy gave up on a connection. Calls that need the connection fail from now on.
    GaveUp,
    /// The broker blocks publishers because of a memory or disk alarm.
    Blocked {
        /// Reason given by the broker.
        reason: String,
    },
    /// The broker accepts publishes again.
    Unblocked,
    /// A consumer was lost, for example because its queue was deleted or an acknowledgement timed out.
    ConsumerCancelled {
        /// Name of the queue.
        queue: String,
    },
    /// Deliveries of a queue can't be settled until an operator fixes a problem on the broker, such as a
    /// refused hold queue, a refused dead letter or a network partition. The backend keeps the deliveries and
    /// retries.
    SettlingHeldUp {
        /// Name of the queue.
        queue: String,
        /// Description of the problem.
        reason: String,
    },
    /// All blocked deliveries of a queue have been settled or requeued.
    SettlingResumed {
        /// Name of the queue.
        queue: String,
    },
    /// The backend has resubscribed after [`ConsumerCancelled`](Self::ConsumerCancelled).
    ConsumerResumed {
        /// Name of the queue.
        queue: String,
    },
}
