//! Events of connections and subscriptions that are reported to the application.

use std::time::Duration;

/// What happens to the connections, for [`RabbitMqOptions::on_event`](crate::RabbitMqOptions::on_event).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionEvent {
    /// A connection was lost.
    ConnectionLost,
    /// A lost connection is dialled again.
    Reconnecting {
        /// Which attempt this is, from 1.
        attempt: u32,
    },
    /// A lost connection is back, with all that was on it.
    Recovered {
        /// How long it was gone.
        downtime: Duration,
    },
    /// The policy has given a connection up; what needs it fails from now on.
    GaveUp,
    /// The broker takes no messages.
    Blocked {
        /// What it gave as the reason.
        reason: String,
    },
    /// The broker takes messages again.
    Unblocked,
    /// A subscription has ended: its queue was deleted, or an acknowledgement took too long.
    ConsumerCancelled {
        /// Its queue.
        queue: String,
    },
    /// Deliveries of a queue can't be settled until somebody changes something on the broker: a retry has no hold queue, a
    /// dead letter is refused. They are kept, and tried again.
    SettlingHeldUp {
        /// Their queue.
        queue: String,
        /// What the broker says.
        reason: String,
    },
    /// All deliveries of a queue that waited for an operator are settled, or went back.
    SettlingResumed {
        /// Their queue.
        queue: String,
    },
    /// A subscription that had ended is back.
    ConsumerResumed {
        /// Its queue.
        queue: String,
    },
}
