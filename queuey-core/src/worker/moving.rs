//! Publishes jobs that a worker moves to another queue. Their originals are acknowledged only afterwards.

use std::time::Duration;

use crate::{Error, Result, backend::RetryPause, error::format_error_chain};

/// Pauses after a failed move.
pub(crate) const RETRY_PAUSE: RetryPause =
    RetryPause::new(Duration::from_millis(100), Duration::from_secs(5));

/// Outcome of the publish of a moved job.
pub(crate) enum Moved {
    Confirmed,
    /// The broker never takes this job, for this reason.
    Refused(String),
    /// Another try may succeed.
    Failed(Error),
}

impl From<Result<()>> for Moved {
    fn from(result: Result<()>) -> Self {
        match result {
            Ok(()) => Moved::Confirmed,
            Err(
                error @ (Error::TooLarge { .. } | Error::InvalidOption { .. } | Error::DelayTooLong { .. }),
            ) => Moved::Refused(format_error_chain(&error)),
            Err(error) => Moved::Failed(error),
        }
    }
}
