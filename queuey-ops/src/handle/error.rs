//! The errors of a [`QueueHandle`](super::QueueHandle). Each says in which state it leaves the queue.

use queuey_core::Error;

/// The error of a change to a queue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueueError {
    /// No worker has ever followed the queue's control log. Nothing was changed.
    #[error(
        "nothing was changed, because `{queue}` has no control log `{log}`: start one of its workers with `control(true)`"
    )]
    #[non_exhaustive]
    NoControlLog {
        /// Name of the queue.
        queue: String,
        /// Name of the missing log.
        log: String,
    },
    /// The pause is stored, and the other workers follow it. [`resume`](super::QueueHandle::resume) ends it.
    #[error(
        "the pause of `{queue}` is stored, but some workers don't follow it (workers: {workers}): remove any `control(false)`, \
         or restart them if they are frozen"
    )]
    #[non_exhaustive]
    NotObeyed {
        /// Name of the queue.
        queue: String,
        /// Number of the workers that may still start jobs.
        workers: u64,
    },
    /// The broker has failed during the change, which may or may not be stored. Repeat the call.
    #[error("the change to the pause of `{queue}` may be stored, but is unconfirmed: repeat the call")]
    #[non_exhaustive]
    Unconfirmed {
        /// Name of the queue.
        queue: String,
        /// The failure.
        source: Error,
    },
    /// A clear would be unsafe. It has removed no job, and has left no pause.
    #[error("no job of `{queue}` was removed, because {why}")]
    #[non_exhaustive]
    Refused {
        /// Name of the queue.
        queue: String,
        /// The reason, with its remedy.
        why: String,
    },
    /// A clear has failed for two minutes, or was ended after a failure. Its pause stays, because jobs that count as removed may still be in it.
    #[error("the clear of `{queue}` has failed after removing {removed} jobs, and its pause stays: {advice}")]
    #[non_exhaustive]
    Unfinished {
        /// Name of the queue.
        queue: String,
        /// The cut-off, which [`Clear::finish`](super::Clear::finish) and [`Clear::until`](super::Clear::until) take.
        until: std::time::SystemTime,
        /// Number of the jobs that are known to be removed.
        removed: u64,
        /// The step that finishes the clear.
        advice: String,
        /// The last failure.
        source: Box<Error>,
    },
    /// The call has failed before it changed anything.
    #[error(transparent)]
    Unchanged(#[from] Error),
}
