//! Event details for connections and hold queues.

use std::time::Duration;

/// Purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Role {
    /// Publishing messages.
    Publish,
    /// Consuming messages.
    Consume,
}

impl Role {
    /// Returns the metric label: `publish` or `consume`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Publish => "publish",
            Self::Consume => "consume",
        }
    }
}

/// State of a connection to the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConnectionState {
    /// The connection was established.
    Up {
        /// True after a reconnect, false for the first connection.
        again: bool,
    },
    /// The connection is down.
    Down {
        /// Downtime since the previous report. Zero in the first report of an outage.
        more: Duration,
    },
    /// The broker blocks publishers.
    Blocked {
        /// Blocked time since the previous report. Zero in the first report.
        more: Duration,
    },
    /// The broker stopped blocking publishers.
    Unblocked,
    /// The backend closed the connection.
    Closed,
}

/// Action that kept a hold queue from expiring before a delayed job in it is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum HoldLease {
    /// An earlier declare of the queue was recent enough.
    Shared,
    /// The queue was declared.
    Renewed,
    /// The confirm arrived late, but another declare proved that the queue had existed throughout.
    Saved,
    /// The confirm arrived so late that the queue may have expired. The message was republished and may be
    /// duplicated.
    Republished,
    /// The broker was slow repeatedly, so the message got a slightly longer delay.
    Lengthened,
}

impl HoldLease {
    /// Returns the metric label, such as `shared` or `renewed`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Shared => "shared",
            Self::Renewed => "renewed",
            Self::Saved => "saved",
            Self::Republished => "republished",
            Self::Lengthened => "lengthened",
        }
    }
}
