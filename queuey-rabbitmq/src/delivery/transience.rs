//! Classifies the errors of publishing a successor. The [parent module](super) lists the consequences.

use queuey_core::Error;

/// Class of a publish error, which decides if the publish is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transience {
    /// The problem goes away without intervention.
    Transient,
    /// An operator must fix a limit, a permission, a queue or a node that is down.
    NeedsOperator,
    /// No retry can succeed.
    Permanent,
}

impl Transience {
    pub(crate) fn of(error: &Error) -> Self {
        match error {
            // `GaveUp` also ends the subscription, so the delivery goes to another worker.
            Error::NotConnected
            | Error::GaveUp { .. }
            | Error::Blocked { .. }
            | Error::Unconfirmed { .. }
            | Error::ShutDown => Transience::Transient,
            Error::Refused { .. }
            | Error::Unavailable { .. }
            | Error::Unroutable { .. }
            | Error::AccessRefused { .. }
            | Error::QueueMismatch { .. }
            | Error::InvalidQueue { .. } => Transience::NeedsOperator,
            _ => Transience::Permanent,
        }
    }
}
