//! The errors that handlers return.

use std::{error::Error as StdError, fmt, sync::Arc, time::Duration};

use crate::{
    BoxError,
    duration::format_short,
    error::{chain, fmt_with_sources, format_error_chain},
};

pub(crate) mod classify;
mod embedded;

use embedded::Request;

/// The result of a handler. `Ok` acknowledges the job.
pub type JobResult = Result<(), JobError>;

/// The error of a handler. Its [kind](JobErrorKind) determines what the worker does with the job.
///
/// `?` converts any [`std::error::Error`] into a retryable `JobError`. To allow that conversion, `JobError`
/// doesn't implement the trait itself.
///
/// `?` can't convert `anyhow::Error` or boxed errors. Use `.map_err(JobError::from_any)?`, or return them
/// directly from a `#[handler]` function. A `JobError` keeps its kind inside them, and
/// [`classify_error!`](crate::classify_error) gives kinds to your own errors.
///
/// ```
/// use std::time::Duration;
/// use queuey::JobError;
///
/// fn resize(width: &str) -> Result<u32, JobError> {
///     let width: u32 = width.parse()?; // retryable
///     match width {
///         0 => Err(JobError::fatal_msg("a width of zero never works")),
///         429 => Err(JobError::deferred(Duration::from_secs(30))),
///         width => Ok(width),
///     }
/// }
/// assert!(!resize("wide").unwrap_err().is_fatal());
/// assert!(resize("0").unwrap_err().is_fatal());
/// ```
#[must_use = "an error means nothing unless the handler returns it"]
pub struct JobError {
    kind: JobErrorKind,
    source: Option<BoxError>,
}

/// The action that a [`JobError`] requests from the worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobErrorKind {
    /// Retry the job if its retry policy allows it, otherwise dead-letter it.
    Retryable,
    /// Retry as for `Retryable`, but with this delay instead of the policy's backoff.
    RetryAfter(Duration),
    /// Dead-letter the job without a retry.
    Fatal,
    /// Run the job again after this delay, without using up an attempt. See [`JobError::deferred`].
    Deferred(Duration),
    /// Defer the job by this delay and pause its queue. See [`JobError::rate_limited`].
    RateLimited(Duration),
    /// Acknowledge the job without a retry or a dead letter.
    Discard,
    /// Requeue the job immediately, without using up an attempt.
    Requeue,
    /// Defer the job by this delay and pause its key. See [`JobError::key_limited`].
    KeyLimited(Duration),
}

impl JobError {
    /// Converts an error that `?` can't convert, such as an `anyhow::Error`. The result is retryable, unless the error
    /// requests another [`kind`](Self::kind).
    pub fn from_any(error: impl Into<BoxError> + 'static) -> Self {
        let classified = classify::as_report(&error).and_then(classify::kind_of);
        let error = Self::retryable(error);
        match classified {
            Some(kind) if !error.is_fatal() => JobError { kind, ..error },
            _ => error,
        }
    }

    /// Fails the attempt. The job is retried if its retry policy allows it, otherwise dead-lettered. The
    /// error itself may request another [`kind`](Self::kind).
    pub fn retryable(error: impl Into<BoxError>) -> Self {
        Self::with_source(JobErrorKind::Retryable, error)
    }

    /// Creates a [`retryable`](Self::retryable) error from a message.
    pub fn retryable_msg(message: impl Into<String>) -> Self {
        Self::retryable(message.into())
    }

    /// Fails the attempt like [`retryable`](Self::retryable), but `delay` replaces the policy's backoff.
    pub fn retry_after(delay: Duration, error: impl Into<BoxError>) -> Self {
        Self::with_source(JobErrorKind::RetryAfter(delay), error)
    }

    /// Fails the job permanently. The job is dead-lettered without a retry.
    pub fn fatal(error: impl Into<BoxError>) -> Self {
        Self::with_source(JobErrorKind::Fatal, error)
    }

    /// Creates a [`fatal`](Self::fatal) error from a message.
    pub fn fatal_msg(message: impl Into<String>) -> Self {
        Self::fatal(message.into())
    }

    /// Runs the job again after `delay`, without using up an attempt. It then goes ahead of the backlog, unless its
    /// queue has [`deferral_keeps_priority`](crate::QueueConfig::deferral_keeps_priority()).
    ///
    /// The retry policy doesn't apply, but `max_deferrals` does. A zero delay becomes the backend's shortest
    /// delay: 1 s in memory, `deferred_granularity` on RabbitMQ.
    pub fn deferred(delay: Duration) -> Self {
        JobError { kind: JobErrorKind::Deferred(delay), source: None }
    }

    /// Defers the job like [`deferred`](Self::deferred), with a message for the log.
    pub fn deferred_msg(delay: Duration, message: impl Into<String>) -> Self {
        Self::with_source(JobErrorKind::Deferred(delay), message.into())
    }

    /// Defers the job and pauses its queue. Use it when a service reports a rate limit, such as HTTP 429.
    ///
    /// The job is [`deferred`](Self::deferred) by `delay`. This process pauses the queue for `delay`, capped
    /// at 15 min. Up to 10 % is added to the pause, so that workers resume at different times. The backlog
    /// stays on the queue. With [`WorkerBuilder::control`](crate::WorkerBuilder::control), all workers pause
    /// the queue. If the limit applies to one host or customer, use [`key_limited`](Self::key_limited).
    ///
    /// ```
    /// use std::time::Duration;
    /// use queuey::JobError;
    ///
    /// fn check(status: u16, retry_after: u64) -> Result<(), JobError> {
    ///     match status {
    ///         429 => Err(JobError::rate_limited(Duration::from_secs(retry_after), "HTTP 429")),
    ///         _ => Ok(()),
    ///     }
    /// }
    /// assert!(check(429, 30).is_err());
    /// ```
    pub fn rate_limited(delay: Duration, why: impl Into<String>) -> Self {
        Self::with_source(JobErrorKind::RateLimited(delay), why.into())
    }

    /// Defers the job and pauses its key. Use it when one host or customer reports a rate limit.
    ///
    /// The job is [`deferred`](Self::deferred) by `delay`. The other jobs of its key wait that long too, and use up no
    /// `max_deferrals`. The first row that fits the job's type applies:
    ///
    /// | the type has | the pause covers | in |
    /// |---|---|---|
    /// | `rate_by` | the jobs of the type with the same key, for at most a day | all workers |
    /// | `concurrency_by` | the jobs of the concurrency group with the same key, which wait in the database, for at most 31 days | all workers |
    /// | `breaker_by` | the jobs of the type with the same key, for at most a day | this worker |
    /// | a `rate` | all jobs of the type, for at most a day | all workers |
    /// | none of these | all jobs of the type, for at most a day | this worker |
    ///
    /// ```
    /// use std::time::Duration;
    /// use queuey::{JobError, JobErrorKind};
    ///
    /// let error = JobError::key_limited(Duration::from_secs(30), "HTTP 429");
    /// assert_eq!(error.kind(), JobErrorKind::KeyLimited(Duration::from_secs(30)));
    /// ```
    pub fn key_limited(delay: Duration, reason: impl Into<String>) -> Self {
        Self::with_source(JobErrorKind::KeyLimited(delay), reason.into())
    }

    /// Discards the job. The worker acknowledges, logs and counts it, and creates no dead letter.
    pub fn discard_msg(message: impl Into<String>) -> Self {
        Self::with_source(JobErrorKind::Discard, message.into())
    }

    /// Requeues the job immediately for any worker, without using up an attempt or changing a counter.
    ///
    /// The job goes to the back, with at most the `priority` of its queue. During a shutdown it keeps its position.
    ///
    /// After [`Cancelled::TimeLimit`](crate::Cancelled::TimeLimit), a requeue counts as a timeout and uses up
    /// an attempt. Otherwise a job that is always too slow would be requeued forever.
    pub fn requeue() -> Self {
        JobError { kind: JobErrorKind::Requeue, source: None }
    }

    pub(crate) fn panicked(message: String) -> Self {
        Self::retryable(Panicked(message))
    }

    pub(crate) fn timed_out(limit: Duration) -> Self {
        Self::retryable(TimedOut { limit, gave_up: false })
    }

    /// Creates the timeout error for a handler that returned a requeue after `Cancelled::TimeLimit`.
    pub(crate) fn requeued_at_timeout(limit: Duration) -> Self {
        Self::retryable(TimedOut { limit, gave_up: true })
    }

    /// Returns a function that creates errors with the kind and the source chain of this error.
    pub(crate) fn into_copier(self) -> impl Fn() -> JobError {
        let kind = self.kind;
        let source = self.source.map(|source| SharedSource(source.into()));
        move || JobError { kind, source: source.clone().map(BoxError::from) }
    }

    fn with_source(kind: JobErrorKind, error: impl Into<BoxError>) -> Self {
        JobError { kind, source: Some(error.into()) }
    }

    /// Returns the requested action. A retryable error takes the kind of a [`Fatal`], a `JobError` or a
    /// [classified](crate::classify_error) error inside it. Among nested errors, a fatal one wins, and otherwise the outermost.
    ///
    /// If one message shows errors of differing kinds side by side, a fatal one wins, and otherwise the job is retried.
    ///
    /// A nested error counts only if it asks for more than a retry. If errors side by side differ only in their delays,
    /// the longest applies.
    ///
    /// ```
    /// use std::time::Duration;
    /// use queuey::{JobError, JobErrorKind};
    ///
    /// let error = JobError::retry_after(Duration::from_secs(30), "busy");
    /// match error.kind() {
    ///     JobErrorKind::RetryAfter(delay) => assert_eq!(delay.as_secs(), 30),
    ///     other => panic!("{other:?}"),
    /// }
    /// ```
    pub fn kind(&self) -> JobErrorKind {
        let own = self.marked_kind();
        if !matches!(own, JobErrorKind::Retryable | JobErrorKind::RetryAfter(_)) {
            return own;
        }
        let inner = self.chain().flat_map(|error| {
            let classified = classify::kind_of(classify::Found::Source(error));
            [classified.map(Request::Kind), embedded::request_in(error)]
        });
        inner.flatten().fold(Request::Kind(own), Request::around).kind()
    }

    /// Returns the kind from the constructor, or from a [`Fatal`] among the sources.
    fn marked_kind(&self) -> JobErrorKind {
        match self.kind {
            JobErrorKind::Retryable | JobErrorKind::RetryAfter(_) if self.chain().any(is_fatal_mark) => {
                JobErrorKind::Fatal
            }
            kind => kind,
        }
    }

    /// Returns `true` if the [`kind`](Self::kind) is [`JobErrorKind::Fatal`].
    pub fn is_fatal(&self) -> bool {
        self.kind() == JobErrorKind::Fatal
    }

    /// Returns `true` if the handler panicked.
    pub fn is_panic(&self) -> bool {
        self.chain().any(|error| error.is::<Panicked>())
    }

    /// Returns `true` if the run timed out, or requested a requeue when it was about to time out.
    pub fn is_timeout(&self) -> bool {
        self.chain().any(|error| error.is::<TimedOut>())
    }

    /// Returns `true` if an inner layer has found the job [cancelled](crate::store::cancelled), so that the handler
    /// has not run. The [`kind`](Self::kind) is then a discard.
    pub fn is_cancelled(&self) -> bool {
        self.cancellation().is_some()
    }

    /// Returns the extent of an error from [`cancelled`], or `None` for other errors.
    pub(crate) fn cancellation(&self) -> Option<CancelledWith> {
        if self.kind != JobErrorKind::Discard {
            return None;
        }
        self.source()?.downcast_ref().copied()
    }

    /// Returns `true` for an error from [`held`].
    pub(crate) fn is_held(&self) -> bool {
        self.kind == JobErrorKind::Requeue && self.source().is_some_and(|source| source.is::<Held>())
    }

    /// Returns `true` for an error from [`leave_to_other_worker`].
    pub(crate) fn is_left_to_other_worker(&self) -> bool {
        self.kind == JobErrorKind::Requeue
            && self.source().is_some_and(|source| source.is::<LeftToOtherWorker>())
    }

    /// Returns the underlying error. `None` for [`deferred`](Self::deferred) and [`requeue`](Self::requeue).
    pub fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|error| error as &(dyn StdError + 'static))
    }

    /// Returns the distinct messages of the source chain, joined by `: `. Empty if there is no source.
    pub fn reason(&self) -> String {
        self.source().map(format_error_chain).unwrap_or_default()
    }

    /// Returns the pause of an error from [`requeue_after`], or `None` for other errors.
    pub(crate) fn requeue_pause(&self) -> Option<Duration> {
        if self.kind != JobErrorKind::Requeue {
            return None;
        }
        let pause = self.chain().find_map(|error| error.downcast_ref::<RequeuePause>())?;
        Some(pause.0)
    }

    /// Returns the delay and the reason of an error from [`postponed`], or `None` for other errors.
    pub(crate) fn postponement(&self) -> Option<Postponement> {
        if self.kind != JobErrorKind::Requeue {
            return None;
        }
        self.chain().find_map(|error| error.downcast_ref::<Postponement>()).copied()
    }

    /// Writes the kind as a prefix of the message. Writes nothing for `Retryable`. An inner `JobError` writes its own prefix.
    fn fmt_kind(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.marked_kind() {
            JobErrorKind::Retryable => return Ok(()),
            JobErrorKind::RetryAfter(delay) => write!(f, "retry after {}", format_short(delay))?,
            JobErrorKind::Fatal => f.write_str("fatal")?,
            JobErrorKind::Deferred(delay) => write!(f, "deferred for {}", format_short(delay))?,
            JobErrorKind::RateLimited(delay) => write!(f, "rate limited for {}", format_short(delay))?,
            JobErrorKind::KeyLimited(delay) => write!(f, "key limited for {}", format_short(delay))?,
            JobErrorKind::Discard => f.write_str("discarded")?,
            JobErrorKind::Requeue => f.write_str("requeued")?,
        }
        f.write_str(if self.source.is_some() { ": " } else { "" })
    }

    fn chain(&self) -> impl Iterator<Item = &(dyn StdError + 'static)> {
        self.source().into_iter().flat_map(chain)
    }
}

/// Requeues a job that a layer can't run yet. The job keeps its priority, and first waits in the worker for
/// `pause`, without a slot. A deferral would be less safe, because hold queues can lose jobs.
pub fn requeue_after(pause: Duration) -> JobError {
    JobError::with_source(JobErrorKind::Requeue, RequeuePause(pause))
}

/// Requeues a job like [`requeue_after`], but lets it wait on the broker, as a deferral that changes none of its counters.
/// Use it if other jobs of the queue can run, because a job that waits in the worker fills the prefetch. The job of an ordered
/// queue keeps its place.
pub fn postponed(delay: Duration, reason: &'static str) -> JobError {
    JobError::with_source(JobErrorKind::Requeue, Postponement { delay, reason })
}

/// Ends a job that a layer has found cancelled. The worker discards it with the outcome `cancelled`.
pub fn cancelled(with: CancelledWith) -> JobError {
    JobError::with_source(JobErrorKind::Discard, with)
}

/// Ends a delivery whose job a layer has stored, and is going to publish again. The worker acknowledges the delivery
/// with the outcome `requeued`, and outer layers see a requeue.
pub fn held() -> JobError {
    JobError::with_source(JobErrorKind::Requeue, Held)
}

/// Ends a run that needs another release. The job waits for its worker as if it had no handler here, and then becomes a dead
/// letter with this reason. Outer layers see a requeue.
pub fn leave_to_other_worker(reason: String) -> JobError {
    JobError::with_source(JobErrorKind::Requeue, LeftToOtherWorker(reason))
}

/// The jobs that share a [cancellation](cancelled).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the job was cancelled")]
#[non_exhaustive]
pub enum CancelledWith {
    /// Only this job is known to be cancelled.
    Nothing,
    /// The job's group is cancelled. The worker skips further members, so that they use no rate.
    Group,
}

/// An error that `?` converts to a [`JobError`]: every type that implements [`std::error::Error`].
///
/// The trait exists for its error message: `anyhow::Error` and boxed errors do not implement
/// `std::error::Error`.
#[diagnostic::on_unimplemented(
    label = "this error does not implement `std::error::Error`: let a function with `#[handler]` return `anyhow::Result<()>` or `Result<(), queuey::BoxError>`, or write `.map_err(JobError::from_any)?`; for an error type of your own, first add `impl From<AppError> for queuey::BoxError`"
)]
pub trait HandlerError: Into<BoxError> {}

// Without this attribute the compiler reports the missing `std::error::Error` and not the label above.
#[diagnostic::do_not_recommend]
impl<E: StdError + Send + Sync + 'static> HandlerError for E {}

impl<E: HandlerError> From<E> for JobError {
    fn from(error: E) -> Self {
        Self::retryable(error)
    }
}

impl From<JobError> for anyhow::Error {
    fn from(error: JobError) -> Self {
        anyhow::Error::msg(error)
    }
}

impl From<JobError> for eyre::Report {
    fn from(error: JobError) -> Self {
        eyre::Report::msg(error)
    }
}

impl fmt::Display for JobError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let _paused_search = embedded::announce(|| self.kind());
        self.fmt_kind(f)?;
        f.write_str(&self.reason())
    }
}

impl fmt::Debug for JobError {
    /// Formats like `Display`, but with one source per line, so that `unwrap()` prints a readable message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let _paused_search = embedded::announce(|| self.kind());
        self.fmt_kind(f)?;
        self.source().map_or(Ok(()), |source| fmt_with_sources(source, f))
    }
}

/// A wrapper that marks an error as fatal.
///
/// If a retryable error has a `Fatal` anywhere in its source chain, the job is dead-lettered without a retry.
/// `Fatal` displays the message and the sources of the wrapped error.
///
/// ```
/// use queuey::{Fatal, JobError};
///
/// fn parse(text: &str) -> anyhow::Result<u32> {
///     Ok(text.parse().map_err(Fatal::new)?)
/// }
/// assert!(JobError::retryable(parse("x").unwrap_err().context("reading the order")).is_fatal());
/// ```
pub struct Fatal(FatalMark);

/// The source of every [`Fatal`]. A transparent wrapper hides the `Fatal` from downcasts, but exposes this
/// source.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct FatalMark(BoxError);

impl Fatal {
    /// Marks `error` as fatal.
    pub fn new(error: impl Into<BoxError>) -> Self {
        Fatal(FatalMark(error.into()))
    }
}

fn is_fatal_mark(error: &(dyn StdError + 'static)) -> bool {
    error.is::<Fatal>() || error.is::<FatalMark>()
}

impl fmt::Display for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let _paused_search = embedded::announce(|| JobErrorKind::Fatal);
        self.0.fmt(f)
    }
}

impl fmt::Debug for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_with_sources(self, f)
    }
}

impl StdError for Fatal {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&self.0)
    }
}

/// The error of a whole batch. It is also the source, so that downcasts along the chain find its type.
#[derive(Debug, Clone)]
struct SharedSource(Arc<dyn StdError + Send + Sync>);

impl fmt::Display for SharedSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl StdError for SharedSource {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&*self.0)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("a layer can't run the job yet")]
struct RequeuePause(Duration);

#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Postponement {
    pub(crate) delay: Duration,
    pub(crate) reason: &'static str,
}

#[derive(Debug, thiserror::Error)]
#[error("its key is at its concurrency, so it is held in the database")]
pub(crate) struct Held;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct LeftToOtherWorker(String);

/// A handler panicked with this message.
#[derive(Debug, thiserror::Error)]
#[error("panicked: {0}")]
struct Panicked(String);

/// A run reached its timeout. `gave_up` is true if the handler requested a requeue shortly before.
#[derive(Debug, thiserror::Error)]
#[error("{} {limit:?}", if *gave_up { "handed back unfinished at its time limit of" } else { "timed out after" })]
struct TimedOut {
    limit: Duration,
    gave_up: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    fn fatal() -> Fatal {
        Fatal::new("bad")
    }

    #[derive(Debug, thiserror::Error)]
    #[error("wrapped")]
    struct Wrapped(#[source] Fatal);

    #[derive(Debug, thiserror::Error)]
    #[error(transparent)]
    struct Transparent(Fatal);

    #[derive(Debug, thiserror::Error)]
    #[error("outer: {0}")]
    struct Repeats(#[source] io::Error);

    #[test]
    fn a_fatal_is_found_anywhere_in_the_source_chain() {
        let found = [
            JobError::from(fatal()),
            JobError::from(Wrapped(fatal())),
            JobError::from(Transparent(fatal())),
            JobError::from(io::Error::other(fatal())),
            JobError::retryable(anyhow::Error::new(fatal())),
            JobError::retryable(anyhow::Error::new(fatal()).context("c")),
            JobError::retryable(Box::new(fatal()) as BoxError),
            JobError::retry_after(Duration::from_secs(1), fatal()),
            JobError::fatal("bad"),
        ];
        for error in found {
            assert!(error.is_fatal(), "{error:?}");
            assert!(error.reason().ends_with("bad"), "{error:?}");
        }
        assert!(!JobError::retryable("bad").is_fatal());
    }

    #[test]
    fn the_reason_is_the_whole_chain_each_text_once() {
        for (error, reason) in [
            (
                JobError::retryable(anyhow::anyhow!("inner").context("middle").context("outer")),
                "outer: middle: inner",
            ),
            (JobError::retryable(anyhow::anyhow!("a").context("b").context("a")), "a: b"),
            (JobError::retryable(anyhow::anyhow!("500").context("HTTP 1500")), "HTTP 1500: 500"),
            (JobError::from(Transparent(fatal())), "bad"),
            (JobError::from(Wrapped(fatal())), "wrapped: bad"),
            (JobError::from(Repeats(io::Error::other("disk"))), "outer: disk"),
            (JobError::retryable_msg("plain"), "plain"),
            (JobError::requeue(), ""),
        ] {
            assert_eq!(error.reason(), reason);
        }
    }

    #[test]
    fn debug_shows_the_kind_and_the_sources() {
        for (error, shown) in [
            (JobError::from(Wrapped(fatal())), "fatal: wrapped\ncaused by: bad"),
            (JobError::retryable_msg("busy"), "busy"),
            (JobError::retry_after(Duration::from_secs(90), "busy"), "retry after 1m 30s: busy"),
            (JobError::deferred(Duration::from_secs(5)), "deferred for 5s"),
            (JobError::rate_limited(Duration::from_secs(5), "429"), "rate limited for 5s: 429"),
            (JobError::discard_msg("spam"), "discarded: spam"),
            (JobError::requeue(), "requeued"),
        ] {
            assert_eq!(format!("{error:?}"), shown);
            assert_eq!(error.to_string(), shown.replace("\ncaused by", ""));
        }
        assert_eq!(format!("{:?}", fatal()), "bad");
    }

    #[test]
    fn a_chain_that_never_ends_is_cut() {
        #[derive(Debug)]
        struct Loop;
        impl fmt::Display for Loop {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("again")
            }
        }
        impl StdError for Loop {
            fn source(&self) -> Option<&(dyn StdError + 'static)> {
                Some(&Loop)
            }
        }
        assert_eq!(JobError::from(Loop).reason(), "again");
        assert!(!JobError::from(Loop).is_fatal());
    }

    #[test]
    fn any_error_becomes_a_retryable_failure_by_question_mark() {
        fn number(text: &str) -> Result<u32, JobError> {
            Ok(text.parse()?)
        }
        assert_eq!(number("x").unwrap_err().kind(), JobErrorKind::Retryable);
    }
}
