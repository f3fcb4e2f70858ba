//! The reasons for which a question gets no answer.

/// The reason in an [`Error::Unanswered`](crate::Error::Unanswered).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unanswered {
    /// The time limit has passed. The job may have run or still be running, but starts no more.
    #[error("no worker answered in time; the job may have run")]
    TimedOut,
    /// The job became a dead letter.
    #[error("it is a dead letter ({cause}): {reason}")]
    DeadLetter {
        /// The [name of the cause](crate::DeadLetterCause::as_str), such as `fatal` or `exhausted`.
        cause: String,
        /// The reason of the dead letter, truncated if it is long.
        reason: String,
    },
    /// The job was discarded.
    #[error("it was discarded: {reason}")]
    Discarded {
        /// The reason for discarding the job.
        reason: String,
    },
    /// The asker's connection was lost or closed. The job may have run, or may run until the time limit.
    #[error("the connection was lost; the job may have run")]
    ConnectionLost,
    /// The job succeeded, but its answer is missing, too large or of another type.
    #[error("it succeeded, but {reason}")]
    Unusable {
        /// Description of the problem.
        reason: String,
    },
}
