//! The settings of a handler's circuit breaker.

use std::time::Duration;

/// A circuit breaker, which pauses a job type while its jobs keep failing. `#[handler(breaker)]` sets the defaults.
///
/// After several jobs in a row have failed their first attempt with a retryable error, a panic or a timeout, retries and last
/// attempts wait on the broker. If the failures last for 30 s, the breaker *opens*, and all jobs of the type wait. The wait uses
/// up no attempt. After each pause, one job tries, and its failure doubles the pause. Any success closes the breaker.
///
/// Each worker has its own breaker for each queue of the type. If the job has a `breaker_by` or a `rate_by`, each key has one,
/// which opens at once. A worker guards up to 10,000 failing keys of a type, and forgets a breaker after 15 minutes without a job.
///
/// [`build()`](crate::WorkerBuilder::build) refuses a breaker for a batch, for an ordered job, and for a job that shares its
/// concurrency group with another type.
///
/// An open breaker may choose a retry as its try. If that fails, a new job may try at once, and only the other retries wait for
/// the next pause. A type whose keys have breakers counts as failing only if at least three keys fail.
///
/// Even in a large backlog, two jobs of each key return within 32 s of the closing. A key that recovers among a hundred hanging
/// ones can wait about ten minutes for its try.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Breaker {
    pub(crate) failures: u16,
    pub(crate) max_pause: Duration,
    pub(crate) opens_at_once: bool,
}

impl Breaker {
    /// Creates a breaker with the default settings.
    pub const fn new() -> Self {
        Breaker { failures: 5, max_pause: Duration::from_secs(50), opens_at_once: false }
    }

    /// Sets the number of failed jobs in a row from which jobs wait. It must be at least two. Default: 5.
    #[must_use]
    pub const fn failures(self, jobs: u16) -> Self {
        Breaker { failures: jobs, ..self }
    }

    /// Sets the longest pause between two tries, from a second to ten minutes. Default: 50 s.
    #[must_use]
    pub const fn max_pause(self, pause: Duration) -> Self {
        Breaker { max_pause: pause, ..self }
    }

    /// Opens the breaker of the whole type without the 30 s in which new jobs still run. That spares a failing service
    /// those calls, but a burst of broken jobs then stops the healthy ones too. Default: `false`.
    #[must_use]
    pub const fn at_once(self, opens_at_once: bool) -> Self {
        Breaker { opens_at_once, ..self }
    }
}

impl Default for Breaker {
    fn default() -> Self {
        Self::new()
    }
}
