//! The period after a failure of AMQP 1.0, in which new consumers use AMQP 0-9-1.
//!
//! The cause may be a message that the broker can't convert, such as one with a decimal header. That message
//! returns to the head of its queue, and would break every new connection.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::amqp::connection::LiveConnection;

/// Length of the period. It limits how often a recurring failure interrupts running jobs.
const FALLBACK_PERIOD: Duration = Duration::from_secs(300);

/// Shared record of the latest failure of a backend's AMQP 1.0 connections.
#[derive(Clone, Default)]
pub(crate) struct Fallback(Arc<Mutex<Option<Failure>>>);

/// A failure of a connection or a session.
#[derive(Clone)]
pub(crate) struct Failure {
    pub(crate) reason: String,
    /// End of the period.
    pub(crate) until: Instant,
    /// Fires when the AMQP 0-9-1 connection is lost. That ends the period, because both had the same cause.
    owner_lost: CancellationToken,
}

impl Fallback {
    /// Starts the period for the consumers of `live`, and returns the failure.
    pub(crate) fn begin(&self, live: &LiveConnection, reason: String) -> Failure {
        let until = Instant::now() + FALLBACK_PERIOD;
        let failure = Failure { reason, until, owner_lost: live.lost.clone() };
        if !live.lost.is_cancelled() {
            *self.0.lock() = Some(failure.clone());
        }
        failure
    }

    /// Returns the failure whose period is running. `None` if consumers may use AMQP 1.0.
    pub(crate) fn current(&self) -> Option<Failure> {
        let is_current =
            |failure: &Failure| Instant::now() < failure.until && !failure.owner_lost.is_cancelled();
        self.0.lock().clone().filter(is_current)
    }
}
