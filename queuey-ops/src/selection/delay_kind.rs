//! The reason for which a job waits.

use std::str::FromStr;

use queuey_core::Envelope;

/// The cause of a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DelayKind {
    /// An attempt has failed.
    Retry,
    /// The handler has deferred the job, or a worker has, for example because of a rate.
    Deferral,
    /// The job was enqueued for a later time.
    Scheduled,
}

impl DelayKind {
    /// All kinds.
    pub const ALL: &[Self] = &[Self::Retry, Self::Deferral, Self::Scheduled];

    /// Returns `retry`, `deferral` or `scheduled`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Deferral => "deferral",
            Self::Scheduled => "scheduled",
        }
    }

    /// Returns the noun that follows this number, such as `retries`.
    pub const fn noun(self, count: u64) -> &'static str {
        match (self, count) {
            (Self::Scheduled, 1) => "scheduled job",
            (Self::Scheduled, _) => "scheduled jobs",
            (_, 1) => self.as_str(),
            (Self::Retry, _) => "retries",
            (Self::Deferral, _) => "deferrals",
        }
    }

    /// Returns the kind with its reason. A job that shows no trace of a worker counts as scheduled.
    pub(crate) fn of(job: &Envelope) -> (Self, String) {
        if job.unhandled_since_ms.is_some() {
            (Self::Deferral, "it waits for a worker with its handler and all its fields".to_owned())
        } else if let Some(reason) = job.deferral_reason() {
            (Self::Deferral, reason)
        } else if job.attempt > 1 {
            (Self::Retry, job.attempt_errors().pop().map(|error| error.message).unwrap_or_default())
        } else if job.deferrals > 0 {
            (Self::Deferral, String::new())
        } else {
            (Self::Scheduled, String::new())
        }
    }
}

impl FromStr for DelayKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let kind = Self::ALL.iter().find(|kind| kind.as_str() == text);
        kind.copied().ok_or("write `retry`, `deferral` or `scheduled`")
    }
}
