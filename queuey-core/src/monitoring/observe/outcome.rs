//! Outcomes of runs and deliveries.

use crate::DeadLetterCause;

/// Outcome of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum JobOutcome {
    /// The job succeeded.
    Succeeded,
    /// The attempt failed, and there will be another.
    Retried,
    /// The handler deferred the job.
    Deferred,
    /// The job was dropped without a dead letter.
    Discarded,
    /// The job was dead-lettered.
    Dead(DeadLetterCause),
    /// The job was requeued: at its handler's request, before it started, or because of a shutdown.
    Requeued,
    /// The redelivered job was republished with a higher redelivery count.
    Redelivered,
    /// The delivery was lost before it was settled. The broker redelivers the job.
    Lost,
    /// The run was aborted at the shutdown deadline, and the job was requeued.
    Aborted,
    /// The job was discarded because it was [cancelled](crate::Producer::cancel).
    Cancelled,
    /// The job was discarded because it didn't start within its [`expires_after`](crate::EnqueueOptions::expires_after).
    Expired,
}

impl JobOutcome {
    /// Returns the metric label, such as `succeeded` or `dead`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Retried => "retried",
            Self::Deferred => "deferred",
            Self::Discarded => "discarded",
            Self::Dead(_) => "dead",
            Self::Requeued => "requeued",
            Self::Redelivered => "redelivered",
            Self::Lost => "lost",
            Self::Aborted => "aborted",
            Self::Cancelled => "cancelled",
            Self::Expired => "expired",
        }
    }

    /// Returns true if the job will not run again.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Discarded | Self::Cancelled | Self::Expired | Self::Dead(_))
    }
}

/// Kind of failure of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Failure {
    /// The handler returned an error.
    Error,
    /// The handler panicked.
    Panic,
    /// The run exceeded its timeout.
    Timeout,
    /// The payload couldn't be deserialized, so the handler was skipped.
    Decode,
}

impl Failure {
    /// Returns the name used in traces, such as `error` or `panic`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Panic => "panic",
            Self::Timeout => "timeout",
            Self::Decode => "decode",
        }
    }
}

/// Outcome of a job that was enqueued with [`Producer::ask`](crate::Producer::ask).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QuestionOutcome {
    /// The worker published the answer or the failure to the asker.
    Replied,
    /// The reply was dropped, because the time limit had passed, the asker was gone or the publish failed.
    ///
    /// RabbitMQ doesn't report that an asker is gone, so such a reply counts as `Replied` there.
    Dropped,
    /// The worker discarded the job, because it couldn't be answered within the time limit.
    Expired,
    /// The future of `ask` was dropped. The producer reports this in addition to the worker's outcome.
    Abandoned,
}

impl QuestionOutcome {
    /// Returns the metric label, such as `replied` or `dropped`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Replied => "replied",
            Self::Dropped => "dropped",
            Self::Expired => "expired",
            Self::Abandoned => "abandoned",
        }
    }
}
