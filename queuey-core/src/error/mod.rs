//! Errors of producers, workers and backends.

use std::{io, path::PathBuf, time::Duration};

use uuid::Uuid;

mod sources;
mod details;
mod format;
mod debug;
mod kind;
mod mismatch;
mod unanswered;

pub use details::{Body, Origin, Place};
use format::{
    bullet_list, describe_differences, describe_failures, format_distinct_from, missing_handler_hint,
    missing_state_hint,
};
use mismatch::describe_kinds;
pub use mismatch::{Difference, queue_mismatch_error};
pub use sources::format_error_chain;
pub(crate) use sources::{chain, fmt_with_sources, redact_values, truncate_for_log};
pub use unanswered::Unanswered;

/// A boxed error of any type, as returned by handlers and backends.
pub type BoxError = Box<dyn std::error::Error + Send + Sync + 'static>;

/// A `Result` whose error type defaults to [`enum@Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error of a producer, a worker or a backend.
///
/// `Debug` prints the `Display` text and then one source per line, so that `unwrap()` and
/// `main() -> queuey::Result<()>` print a readable message. It omits passwords and payloads.
///
/// # After a failed enqueue
///
/// - [`Unconfirmed`](Error::Unconfirmed): the job may be enqueued.
/// - [`Refused`](Error::Refused): the job is not enqueued, unless the node of its classic queue failed at
///   that moment, or its quorum queue was electing a leader.
/// - [`Incomplete`](Error::Incomplete): each job has its own result.
/// - All other errors mean that the job is not enqueued. They include `NotConnected`, `GaveUp`, `Blocked`,
///   `Unroutable`, `Unavailable`, `TooLarge`, `AccessRefused`, `UnknownQueue` and `DelayTooLong`.
///
/// In the first two cases, enqueue again with the job id that the error contains, so that a handler can detect a duplicate.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A job can't be serialized, or fails the [JSON round-trip check](crate::Job#json-round-trip-check).
    #[error("job `{job_type}` does not survive JSON: {why}")]
    Serde {
        /// The job's name.
        job_type: String,
        /// Description of the problem, with the affected field and the fix if they are known.
        why: String,
        /// The error from serde. `None` if a value changed or the job type panicked.
        source: Option<serde_json::Error>,
    },
    /// A backend error that fits no other variant. Displays as the wrapped error.
    #[error(transparent)]
    Backend(BoxError),
    /// The address of a backend is invalid.
    #[error("the backend's address can't be used: {why}")]
    InvalidAddress {
        /// Description of the problem. It omits the address, which may contain a password.
        why: String,
    },
    /// An enqueue option or an envelope field is invalid.
    #[error("job `{job_type}` was not enqueued: {why}")]
    InvalidOption {
        /// The job's name.
        job_type: String,
        /// The invalid option and its allowed values.
        why: String,
    },
    /// A [hook](crate::Producer::with_hook) has refused a job.
    #[error("job `{job_type}` was refused by a hook")]
    Vetoed {
        /// The job's name.
        job_type: String,
        /// The hook's error.
        source: BoxError,
    },
    /// A delayed job or a consumer needs a queue that was not declared on this backend.
    #[error(
        "queue `{0}` was not declared by this backend: declare it first (`Producer::new` and `WorkerBuilder::build` do)"
    )]
    UnknownQueue(String),
    /// The worker has no handlers.
    #[error(
        "the worker has no handler, so no job would run: add `.handler(...)`, or `.discover_handlers()` for functions with `#[handler]`, whose crate needs a `use my_jobs as _;`"
    )]
    NoHandler,
    /// The worker's configuration is invalid. Contains all problems that were found.
    #[error("the worker can't be built:{}", bullet_list(.0))]
    Build(Vec<BuildError>),
    /// The broker nacked a publish without giving a reason. The queue is full, or its node is down.
    #[error("{}", describe_refused(.queue))]
    Refused {
        /// Id to use when enqueuing the job again, because a node that has failed may still have the job.
        job_id: Uuid,
        /// The target queue, or `exchange:{name}` for an event. Its other subscribers may have received the event.
        queue: String,
    },
    /// The queue does not exist, so the broker returned the job. Or an event has reached no queue.
    #[error("{}", describe_unroutable(*.job_id, .queue))]
    Unroutable {
        /// Id of the returned job.
        job_id: Uuid,
        /// The queue that is missing, or `exchange:{name}` for an event.
        queue: String,
    },
    /// The job was sent, but the broker neither confirmed nor rejected it. The job may be enqueued. If the
    /// backend sent the job again and the broker refused that copy, the log has the reason.
    #[error("job {job_id} was sent and never confirmed: enqueue it again under the same job id")]
    Unconfirmed {
        /// Id to use when enqueuing the job again.
        job_id: Uuid,
    },
    /// There is no connection; nothing was sent.
    #[error("not connected to the broker: nothing was sent, try again; `health()` reports the cause")]
    NotConnected,
    /// A call tried to pause or resume a queue that this worker doesn't consume.
    #[error("this worker does not consume queue `{queue}`, only {consumed}")]
    NotConsumed {
        /// The requested queue.
        queue: String,
        /// The queues that the worker consumes.
        consumed: String,
    },
    /// A cancellation was refused for this reason. No job was cancelled.
    #[error("cannot cancel: {0}")]
    CannotCancel(String),
    /// A change to the control state of all workers conflicted with a concurrent change, and was not applied.
    #[error("the change conflicts with a concurrent change by {} and was not applied: check the current state and try again", if .by.is_empty() { "another client" } else { .by })]
    Overtaken {
        /// Author of the concurrent change. Empty if unknown.
        by: String,
    },
    /// A connection or a consumer was lost, and the backend no longer tries to restore it. Nothing was sent.
    #[error("{what} was given up: {why}; connect again")]
    GaveUp {
        /// The connection with its address, or the consumer with its queue.
        what: String,
        /// The reason for giving up, and the cause of the loss.
        why: String,
    },
    /// The broker blocks publishers because of a memory or disk alarm. Nothing was sent.
    #[error("the broker blocks publishers ({reason}): nothing was sent, try again once it has recovered")]
    Blocked {
        /// The reason that the broker reported.
        reason: String,
    },
    /// A message exceeds the broker's size limit.
    #[error(
        "a message of {size} bytes is larger than the limit of {limit} bytes: store the data elsewhere and enqueue a reference to it; a `Vec<u8>` is written as numbers and takes 3.6 times its size, as text in base64 it takes 1.3 times"
    )]
    TooLarge {
        /// Size of the message in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The jobs of a [`Chain`](crate::Chain) together exceed the broker's size limit for one message.
    #[error("the chain is {} bytes too large for one message of {limit} bytes: shorten it, or store its data elsewhere", .size.saturating_sub(*.limit))]
    ChainTooLarge {
        /// Size of the chain in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// [`Producer::ask`](crate::Producer::ask) got no answer. The job may have run.
    #[error("job {job_id} has no answer: {why}")]
    Unanswered {
        /// Id of the job.
        job_id: Uuid,
        /// The reason.
        why: Unanswered,
    },
    /// A delay exceeds the maximum that the queue supports. See [`MAX_DELAY`](crate::MAX_DELAY).
    #[error(
        "delay of {} is longer than the queue allows ({}); it was refused rather than released early",
        format_distinct_from(*.delay, *.max), format_distinct_from(*.max, *.delay)
    )]
    DelayTooLong {
        /// The requested delay.
        delay: Duration,
        /// The longest supported delay.
        max: Duration,
    },
    /// The schedule of a recurring job is invalid.
    #[error("schedule `{schedule}` is invalid: {why}")]
    InvalidSchedule {
        /// The schedule as it was written.
        schedule: String,
        /// The problem and the allowed values.
        why: String,
    },
    /// A queue's name or configuration is invalid.
    #[error("queue `{name}` can't be declared: {why}", name = .name.escape_debug())]
    InvalidQueue {
        /// The queue's name.
        name: String,
        /// The problem and the allowed values.
        why: String,
    },
    /// The queue exists with different arguments, and the broker can't change them. Restore the declaration,
    /// or rename the queue and set [`drains`](crate::QueueConfig::drains()) to the old name.
    #[error(
        "queue `{queue}` exists with {}; change the declaration back, or give the queue a new name and set `drains` to the old one, so that workers run the jobs of both",
        describe_differences(.argument, .found.as_deref().unwrap_or("another value"), .wanted)
    )]
    QueueMismatch {
        /// The queue.
        queue: String,
        /// Names of the arguments that differ, separated by commas.
        argument: String,
        /// Values of the existing queue, in the order of `argument`. `None` if the broker reported none.
        found: Option<String>,
        /// Declared values, in the order of `argument`.
        wanted: String,
    },
    /// Work queues exist with another [kind](crate::QueueConfig::kind()), and the broker can't change it.
    #[error("{}", describe_kinds(.queues))]
    KindMismatch {
        /// The name of each such queue, with its type on the broker: `classic`, `quorum` or `stream`.
        queues: Vec<(String, String)>,
    },
    /// The broker denied access to the user.
    #[error("access refused: {what}")]
    AccessRefused {
        /// The denied operation and the fix.
        what: String,
    },
    /// A consumed message is not a valid envelope, and was dead-lettered.
    ///
    /// For the messages of another service, subscribe to them instead of binding the queue yourself.
    #[error("a message on queue `{queue}` is malformed: {reason}")]
    Malformed {
        /// Queue that the message was consumed from.
        queue: String,
        /// Description of the parse error.
        reason: String,
        /// Message body, truncated to 64 KiB.
        body: Body,
    },
    /// The queue exists, but the broker node that hosts it is down.
    ///
    /// Restart that node.
    #[error("queue `{queue}` is unavailable: {why}; try again when the node that hosts it is back")]
    Unavailable {
        /// The queue's name.
        queue: String,
        /// The broker's error message.
        why: String,
    },
    /// The queue to inspect or manage doesn't exist.
    #[error(
        "there is no queue `{0}`: check its name and the virtual host; a dead-letter queue is created with its queue"
    )]
    NoQueue(String),
    /// Another scan has exclusive access to the queue's messages.
    #[error("another scan of {queue} is running: try again when it is over")]
    InUse {
        /// The queue.
        queue: String,
    },
    /// The backend or the worker has been shut down.
    #[error("the backend has been closed: connect again")]
    ShutDown,
    /// The consumer of the named queue has stopped permanently.
    #[error(
        "the consumer of queue `{0}` has stopped permanently, for example because its backend was closed: connect again and restart the worker"
    )]
    ConsumerStopped(String),
    /// At least one job of a call such as [`try_enqueue_many`](crate::Producer::try_enqueue_many) has failed. The other
    /// jobs are enqueued.
    #[error("cannot enqueue all jobs: {}", describe_failures(.results))]
    Incomplete {
        /// The id or the error of each job, in the order of the jobs.
        results: Vec<Result<Uuid>>,
    },
}

impl Error {
    /// Wraps an error in [`Error::Backend`]. No context is added, so the message of `source` should name the
    /// failed operation and its target.
    pub fn backend(source: impl Into<BoxError>) -> Self {
        Error::Backend(source.into())
    }
}

/// A problem in a worker's configuration. [`Error::Build`] contains all of them.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// Two handlers are registered for the same job name.
    #[error("job `{job}` has two handlers, {first} and {second}: keep one")]
    DuplicateHandler {
        /// The job's name.
        job: &'static str,
        /// Origin of the first handler.
        first: Origin,
        /// Origin of the second handler.
        second: Origin,
    },
    /// Two job types have the same name, so a payload could be deserialized into the wrong type.
    #[error(
        "job name `{job}` is used by two types, `{}` ({}) and `{}` ({}): give one of them another `name`",
        .first.0, .first.1, .second.0, .second.1
    )]
    DuplicateJob {
        /// The job name.
        job: &'static str,
        /// Path of the first type, and the location of its declaration or of its handler's registration.
        first: (&'static str, Place),
        /// Path and location of the second type.
        second: (&'static str, Place),
    },
    /// A handler takes a state that the worker was not given.
    ///
    /// `Arc<T>` and `T` are different types. A worker from `store.worker()` has its `Store` as a state.
    #[error("handler {handler} takes a `State<{state}>`: {}", missing_state_hint(.state, .similar))]
    MissingState {
        /// The type of the state.
        state: &'static str,
        /// The name of the handler's job.
        job: &'static str,
        /// The handler.
        handler: Origin,
        /// Type names and locations of registered states with a similar type, such as `Arc<T>` for `T`.
        similar: Vec<(&'static str, Place)>,
    },
    /// The worker was given two states of one type.
    #[error(
        "two states of type `{state}` were given, at {first} and at {second}: wrap one in a type of its own"
    )]
    DuplicateState {
        /// The type of the states.
        state: &'static str,
        /// Location of the first `.state(...)` call.
        first: Place,
        /// Location of the second `.state(...)` call.
        second: Place,
    },
    /// A job whose queue this worker consumes has no handler.
    #[error("job `{job}` ({place}) of queue `{queue}` has no handler: {}", missing_handler_hint(.undiscovered.as_ref()))]
    MissingHandler {
        /// The job's name.
        job: &'static str,
        /// The job's queue.
        queue: &'static str,
        /// Location of the job's declaration.
        place: Place,
        /// The `#[handler]` function that `discover_handlers()` would find for the job, if there is one.
        undiscovered: Option<Origin>,
    },
    /// The worker was given no queue to consume.
    #[error("the worker consumes no queue: give `.queues(...)` at least one, or leave it out for all")]
    NoQueues,
    /// A retry policy can produce a delay that is longer than the queue supports.
    #[error("the retry policy of {what} has a delay that is too long")]
    RetryTooLong {
        /// The queue, job or handler that has the policy.
        what: String,
        /// The error with the requested delay and the maximum.
        source: Box<Error>,
    },
    /// A timeout or a concurrency limit is zero, so no job could run.
    #[error("{what} is zero, so nothing could run: leave it out, or make it larger")]
    NoRoom {
        /// The setting and its owner.
        what: String,
    },
    /// The settings of a batch handler are invalid.
    #[error("the batch handler of job `{job}` can't be used: {why}")]
    InvalidBatch {
        /// The job's name.
        job: &'static str,
        /// The problem and its fix.
        why: String,
    },
    /// The [`Concurrency`](crate::Concurrency) of a job conflicts with its handler or with another job.
    #[error("the concurrency of job `{job}` can't be used: {why}")]
    InvalidConcurrency {
        /// The job's name.
        job: &'static str,
        /// The problem and its fix.
        why: String,
    },
    /// The [signal](crate::Signalled) of a job conflicts with its handler or its queue.
    #[error("job `{job}` can't wait for a signal: {why}")]
    #[non_exhaustive]
    InvalidSignal {
        /// The job's name.
        job: &'static str,
        /// The problem and its fix.
        why: String,
    },
    /// The [`Breaker`](crate::Breaker) of a handler has an invalid setting, or conflicts with its job.
    #[error("the breaker of job `{job}` can't be used: {why}")]
    #[non_exhaustive]
    InvalidBreaker {
        /// The job's name.
        job: &'static str,
        /// The problem and its fix.
        why: String,
    },
    /// The broker would run the jobs of two declared priorities in the order of their arrival.
    #[error(
        "this broker can't tell the priorities {} and {} of quorum queue `{queue}` apart: {ways_out}",
        .priorities.0, .priorities.1
    )]
    Priorities {
        /// The queue.
        queue: &'static str,
        /// The lowest two priorities that are alike on this broker.
        priorities: (u8, u8),
        /// The changes that make the priorities work.
        ways_out: &'static str,
    },
    /// The schedule of a recurring job is invalid, or this worker can't run it.
    #[error("the schedule of job `{job}` ({place}) can't be used: {why}")]
    Schedule {
        /// The job's name.
        job: &'static str,
        /// Location at which the schedule is declared or added to the worker.
        place: Place,
        /// Description of the problem.
        why: String,
    },
    /// The heartbeat file can't be written, so the platform would restart the worker.
    #[error("the heartbeat file `{}` can't be written: give a path in a folder that exists and that this user may write to", .path.display())]
    HeartbeatFile {
        /// The path that was given to `heartbeat_file`.
        path: PathBuf,
        /// The error of the file system.
        source: io::Error,
    },
    /// `job_retry_override` names a job that has no handler in this worker.
    #[error("`job_retry_override` names job `{job}`, which has no handler in this worker")]
    UnusedOverride {
        /// The job's name.
        job: &'static str,
    },
    /// A job needs a layer that the worker lacks. For example, a unique job needs `queuey_sqlx::Once`.
    #[error("job `{job}` needs the layer `{layer}`: add it with `.layer(...)`")]
    MissingLayer {
        /// The job's name.
        job: &'static str,
        /// The layer's name.
        layer: &'static str,
    },
    /// A handler takes `Progress`, and its job has no status to store it in.
    #[error("the handler of job `{job}` takes `Progress`: add `tracked` to its `#[job(...)]`")]
    Untracked {
        /// The job's name.
        job: &'static str,
    },
    /// Two calls of [`classify_error!`](crate::classify_error) name the same type.
    #[error("error type `{error}` is classified twice, at {first} and at {second}: keep one")]
    DuplicateClassifier {
        /// The error type.
        error: &'static str,
        /// Location of one call.
        first: Place,
        /// Location of the other call.
        second: Place,
    },
}

/// Start of the name that stands for an exchange in place of a queue.
pub(crate) const EXCHANGE_PREFIX: &str = "exchange:";

fn describe_refused(queue: &str) -> String {
    match queue.strip_prefix(EXCHANGE_PREFIX) {
        Some(exchange) => format!(
            "a message for exchange `{exchange}` is only partly delivered: the queue of a subscriber is full, or its node is down; each further try repeats the message for the other subscribers"
        ),
        None => format!(
            "the broker refused a message for queue `{queue}`: it is full, or its node is down; check its limits, its policies and its node, then enqueue again"
        ),
    }
}

fn describe_unroutable(id: Uuid, queue: &str) -> String {
    match queue.strip_prefix(EXCHANGE_PREFIX) {
        Some(exchange) => format!(
            "event {id} has reached no queue: exchange `{exchange}` is missing, or has no subscriber for its key"
        ),
        None => format!(
            "job {id} was returned: there is no queue `{queue}`; declare it (`Producer::new`) and enqueue again"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_too_long_shows_the_delay_and_the_maximum() {
        let error = Error::DelayTooLong {
            delay: Duration::from_secs(30 * 86_400),
            max: Duration::from_millis(2_147_483_647),
        };
        assert_eq!(
            error.to_string(),
            "delay of 30d is longer than the queue allows (24d 20h 31m); it was refused rather than released early"
        );
    }

    #[test]
    fn a_delay_just_above_the_maximum_is_shown_exactly() {
        for above in [1, 1_000_000] {
            let delay = crate::MAX_DELAY + Duration::from_nanos(above);
            let text = Error::DelayTooLong { delay, max: crate::MAX_DELAY }.to_string();
            let start =
                "delay of 24d 20h 31m 23s 648ms is longer than the queue allows (24d 20h 31m 23s 647ms)";
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn a_mismatch_lists_all_differing_arguments() {
        let difference = |argument: &str, found: Option<&str>, wanted: &str| Difference {
            argument: argument.into(),
            found: found.map(Into::into),
            wanted: wanted.into(),
        };
        let (priority, ttl) =
            (difference("x-max-priority", Some("10"), "5"), difference("x-message-ttl", None, "7"));
        for (differences, said) in [
            (vec![priority.clone()], "another `x-max-priority`: wanted 5, found 10;"),
            (vec![ttl.clone()], "another `x-message-ttl`: wanted 7, found another value;"),
            (
                vec![priority.clone(), ttl],
                "other arguments: `x-max-priority` (wanted 5, found 10), `x-message-ttl` (wanted 7, found another value);",
            ),
            (
                vec![priority, difference("x-dead-letter-routing-key", Some("none"), "a, b")],
                "another `x-max-priority, x-dead-letter-routing-key`: wanted 5, a, b, found 10, none;",
            ),
        ] {
            let text = queue_mismatch_error("q", &differences).to_string();
            assert!(text.starts_with(&format!("queue `q` exists with {said}")), "{text}");
        }
    }

    #[test]
    fn every_build_error_is_listed_with_its_source() {
        let too_long = Error::DelayTooLong { delay: Duration::from_secs(1), max: Duration::from_secs(1) };
        let errors = vec![
            BuildError::MissingHandler {
                job: "a",
                queue: "q",
                place: Place { file: "src/a.rs", line: 3 },
                undiscovered: None,
            },
            BuildError::RetryTooLong { what: "job `b`".into(), source: Box::new(too_long) },
        ];
        let text = Error::Build(errors).to_string();
        assert_eq!(text.lines().count(), 3, "{text}");
        assert!(text.contains("of job `b` has a delay that is too long: delay of 1s"), "{text}");
    }

    #[test]
    fn debug_reads_like_display_with_the_sources() {
        let source = Box::new(Error::UnknownQueue("q".into()));
        let nested = BuildError::RetryTooLong { what: "job `b`".into(), source };
        let shown = format!("{nested:?}");
        assert!(
            shown.starts_with(
                "the retry policy of job `b` has a delay that is too long\ncaused by: queue `q` was"
            ),
            "{shown}"
        );
        let settle = crate::SettleError { error: Error::ShutDown, delivery: None };
        let shown = format!("{settle:?}");
        assert_eq!(
            shown,
            "a delivery that is lost could not be settled\ncaused by: the backend has been closed: connect again"
        );
    }

    #[test]
    fn a_malformed_message_is_not_quoted() {
        let reason = "invalid type: string \"secret\", expected u32".to_owned();
        let error = Error::Malformed { queue: "q".into(), reason, body: Body(b"secret".to_vec()) };
        let shown = format!("{error:?}");
        assert!(shown.ends_with("invalid type: string, expected u32"), "{shown}");
    }
}
