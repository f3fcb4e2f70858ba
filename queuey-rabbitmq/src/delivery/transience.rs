//! Whether a settlement that failed may succeed later, and by whose doing. Pure; ARCHITECTURE.md has the table of what
//! follows.

use queuey_core::Error;

/// What is to be expected of another try.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transience {
    /// The trouble passes by itself.
    Transient,
    /// Something has to change on the broker: a limit, a permission, a queue, a node that is down.
    NeedsOperator,
    /// It can never succeed, whoever does what.
    Permanent,
}

impl Transience {
    pub(crate) fn of(error: &Error) -> Self {
        match error {
            // What is given up ends the subscription as well, and the delivery goes to another worker.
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
