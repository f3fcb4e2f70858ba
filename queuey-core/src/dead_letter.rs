//! Dead letters, malformed messages, and the hook that is called for both.

use std::{fmt, future::Future};

use crate::{BoxFuture, Envelope, Job};

/// A job that failed permanently. It is stored with its reason in the dead-letter queue of its queue.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// Envelope of the job's last attempt.
    pub envelope: Envelope,
    /// Machine-readable cause of the failure.
    pub cause: DeadLetterCause,
    /// Human-readable description of the failure.
    pub reason: String,
    /// Maximum number of attempts under the job's retry policy.
    pub max_attempts: u32,
}

impl DeadLetter {
    /// Returns the job if it has the name or an alias of `J`. Returns `None` for another type or an unreadable payload.
    pub fn job<J: Job>(&self) -> Option<J> {
        self.envelope.decode_if_named()
    }

    /// Returns the number of the job's last attempt, even if the job was dead-lettered before that attempt
    /// ran.
    pub fn attempts(&self) -> u32 {
        self.envelope.attempt
    }
}

/// The reason that a job became a dead letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DeadLetterCause {
    /// The worker that received the job has no handler for it, or lacks one of its fields.
    NoHandler,
    /// The payload can't be deserialized into the job type.
    Decode,
    /// The handler returned a fatal error.
    Fatal,
    /// The last attempt that the retry policy allows failed, or a newer scheduled run has replaced the retry.
    Exhausted,
    /// The job failed after it had reached the age in the policy's `give_up_after`. A job that exceeds its `expires_after`
    /// leaves no dead letter.
    Expired,
    /// The job was redelivered more often than `redelivery_limit` allows. It may be crashing its workers.
    Redelivered,
    /// The job deferred itself more often than `max_deferrals` allows.
    Deferred,
    /// Publishing the job's follow-up message, such as a retry or a deferral, failed permanently.
    Undeliverable,
}

impl DeadLetterCause {
    /// All causes, in declaration order.
    pub const ALL: [DeadLetterCause; 8] = [
        Self::NoHandler,
        Self::Decode,
        Self::Fatal,
        Self::Exhausted,
        Self::Expired,
        Self::Redelivered,
        Self::Deferred,
        Self::Undeliverable,
    ];

    /// Returns the name that is stored in messages, such as `no-handler`, `decode` or `fatal`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoHandler => "no-handler",
            Self::Decode => "decode",
            Self::Fatal => "fatal",
            Self::Exhausted => "exhausted",
            Self::Expired => "expired",
            Self::Redelivered => "redelivered",
            Self::Deferred => "deferred",
            Self::Undeliverable => "undeliverable",
        }
    }
}

impl fmt::Display for DeadLetterCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A message that is not a valid envelope. Its body was moved to the dead-letter queue unchanged.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Malformed {
    /// Queue that the message was consumed from.
    pub queue: String,
    /// Description of the parse error.
    pub reason: String,
    /// Message body, truncated to 64 KiB.
    pub body: Vec<u8>,
}

impl Malformed {
    pub(crate) fn new(queue: String, reason: String, body: Vec<u8>) -> Self {
        Malformed { queue, reason, body }
    }
}

impl fmt::Debug for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Malformed")
            .field("queue", &self.queue)
            .field("reason", &self.reason)
            .field("body", &format_args!("{} bytes", self.body.len()))
            .finish()
    }
}

/// A callback for each job that the worker dead-letters, for example to send an alert.
///
/// Pass the hook to [`WorkerBuilder::on_dead_letter`](crate::WorkerBuilder::on_dead_letter), or wrap a closure in
/// [`FnDeadLetterHook::new`]. [`DeadLetter::cause`] tells the failures apart.
///
/// The worker awaits the hook for up to 30 s, then publishes the dead letter. If the worker crashes in
/// between, the hook may be called again for the same job. If the hook panics or times out, the worker logs
/// that and still publishes the dead letter.
///
/// While the hook runs, the worker can start another job, but the failed job still counts towards the
/// prefetch.
///
/// ```
/// use queuey::{DeadLetter, job_handling::DeadLetterHook};
///
/// struct Alert;
///
/// impl DeadLetterHook for Alert {
///     async fn on_dead_letter(&self, dead: DeadLetter) {
///         eprintln!("job {} failed: {}", dead.envelope.job_id, dead.reason);
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a dead-letter hook",
    label = "expected a hook",
    note = "wrap a function or closure of a `DeadLetter` in `FnDeadLetterHook::new(...)`"
)]
pub trait DeadLetterHook: Send + Sync + 'static {
    /// Runs before the job is published to the dead-letter queue.
    fn on_dead_letter(&self, dead: DeadLetter) -> impl Future<Output = ()> + Send;

    /// Runs after a malformed message was dead-lettered. Does nothing by default.
    fn on_malformed(&self, malformed: Malformed) -> impl Future<Output = ()> + Send {
        let _ = malformed;
        async {}
    }
}

/// A [`DeadLetterHook`] that calls an async function or closure.
pub struct FnDeadLetterHook<F>(F);

impl<F, Fut> FnDeadLetterHook<F>
where
    F: Fn(DeadLetter) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    /// Creates a hook that calls `f` for each dead letter and ignores malformed messages.
    pub fn new(f: F) -> Self {
        FnDeadLetterHook(f)
    }
}

impl<F> fmt::Debug for FnDeadLetterHook<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FnDeadLetterHook")
    }
}

impl<F, Fut> DeadLetterHook for FnDeadLetterHook<F>
where
    F: Fn(DeadLetter) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = ()> + Send,
{
    fn on_dead_letter(&self, dead: DeadLetter) -> impl Future<Output = ()> + Send {
        (self.0)(dead)
    }
}

/// Dyn-compatible version of [`DeadLetterHook`].
pub(crate) trait ErasedHook: Send + Sync {
    fn dead_letter(&self, dead: DeadLetter) -> BoxFuture<'_, ()>;
    fn malformed(&self, malformed: Malformed) -> BoxFuture<'_, ()>;
}

impl<H: DeadLetterHook> ErasedHook for H {
    fn dead_letter(&self, dead: DeadLetter) -> BoxFuture<'_, ()> {
        Box::pin(self.on_dead_letter(dead))
    }

    fn malformed(&self, malformed: Malformed) -> BoxFuture<'_, ()> {
        Box::pin(self.on_malformed(malformed))
    }
}
