//! Error labels for metrics and traces.

use super::Error;

impl Error {
    /// Returns the variant's name in snake case, such as `not_connected`. Metrics and traces use it as a
    /// low-cardinality label.
    pub const fn kind(&self) -> &'static str {
        match self {
            Error::Serde { .. } => "serde",
            Error::Backend(_) => "backend",
            Error::InvalidAddress { .. } => "invalid_address",
            Error::InvalidOption { .. } => "invalid_option",
            Error::Vetoed { .. } => "vetoed",
            Error::UnknownQueue(_) => "unknown_queue",
            Error::NoHandler => "no_handler",
            Error::Build(_) => "build",
            Error::Refused { .. } => "refused",
            Error::Unroutable { .. } => "unroutable",
            Error::Unconfirmed { .. } => "unconfirmed",
            Error::NotConnected => "not_connected",
            Error::NotConsumed { .. } => "not_consumed",
            Error::Overtaken { .. } => "overtaken",
            Error::CannotCancel(_) => "cannot_cancel",
            Error::GaveUp { .. } => "gave_up",
            Error::Blocked { .. } => "blocked",
            Error::TooLarge { .. } => "too_large",
            Error::ChainTooLarge { .. } => "chain_too_large",
            Error::Unanswered { .. } => "unanswered",
            Error::DelayTooLong { .. } => "delay_too_long",
            Error::InvalidSchedule { .. } => "invalid_schedule",
            Error::InvalidQueue { .. } => "invalid_queue",
            Error::QueueMismatch { .. } => "queue_mismatch",
            Error::KindMismatch { .. } => "kind_mismatch",
            Error::AccessRefused { .. } => "access_refused",
            Error::Malformed { .. } => "malformed",
            Error::Unavailable { .. } => "unavailable",
            Error::NoQueue(_) => "no_queue",
            Error::InUse { .. } => "in_use",
            Error::Incomplete { .. } => "incomplete",
            Error::ShutDown => "shut_down",
            Error::ConsumerStopped(_) => "consumer_stopped",
        }
    }
}
