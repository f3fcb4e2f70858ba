//! What can go wrong between an application and its broker, and what to do about it.

use std::{fmt, io, path::PathBuf, time::Duration};

use uuid::Uuid;

mod sources;
mod details;
mod format;
mod kind;
mod mismatch;

pub use details::{Body, Origin, Place};
use format::{
    bullet_list, describe_differences, format_distinct_from, missing_handler_hint, similar_states_hint,
};
pub use mismatch::{Difference, queue_mismatch_error};
pub use sources::format_error_chain;
pub(crate) use sources::{chain, fmt_with_sources, redact_values, truncate_for_log};

/// An error of any source, as handlers and backends hand it over.
pub type BoxError = Box<dyn std::error::Error + Send + Sync + 'static>;

/// The result of everything that can fail with an [`enum@Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call to a producer, a worker or a backend failed.
///
/// After [`Unconfirmed`](Error::Unconfirmed) a job may have been enqueued, and after [`Refused`](Error::Refused) where the node of a classic
/// queue was lost in that moment. All others that an enqueue gives mean that it certainly
/// was not: [`NotConnected`](Error::NotConnected), [`GaveUp`](Error::GaveUp), [`Blocked`](Error::Blocked),
/// [`Unavailable`](Error::Unavailable), [`Unroutable`](Error::Unroutable),
/// [`AccessRefused`](Error::AccessRefused), [`DelayTooLong`](Error::DelayTooLong) and [`TooLarge`](Error::TooLarge).
///
/// `Debug` reads like `Display` with the sources below, one a line, so that `main() -> queuey::Result<()>` and `unwrap()`
/// print what to do. Neither ever shows a password or a payload.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A job could not be written as JSON, or does not come back from it as it went.
    #[error("job `{job_type}` does not survive JSON: {why}")]
    Serde {
        /// The job's name.
        job_type: String,
        /// Where in the job, and what to change.
        why: String,
        /// What serde said, if it failed.
        source: Option<serde_json::Error>,
    },
    /// The backend failed in a way there is no other variant for; the text is that of the error.
    #[error(transparent)]
    Backend(BoxError),
    /// The address of a backend can't be used.
    #[error("the backend's address can't be used: {why}")]
    InvalidAddress {
        /// What is wrong with it; never the address itself, for it may hold a password.
        why: String,
    },
    /// An option of an enqueue can't be kept, or an envelope lacks what every job has.
    #[error("job `{job_type}` was not enqueued: {why}")]
    InvalidOption {
        /// The job's name.
        job_type: String,
        /// Which option, and what is allowed.
        why: String,
    },
    /// A wait or a subscription on a queue that was never declared here.
    #[error(
        "queue `{0}` was not declared by this backend: declare it first (`Producer::new` and `WorkerBuilder::build` do)"
    )]
    UnknownQueue(String),
    /// A worker was built with no handler at all.
    #[error(
        "the worker has no handler, so every job would become a dead letter: add `.handler(...)`, or `.discover_handlers()` for functions with `#[handler]`"
    )]
    NoHandler,
    /// A worker could not be built; every mistake is listed.
    #[error("the worker can't be built:{}", bullet_list(.0))]
    Build(Vec<BuildError>),
    /// The broker refused a message, and does not say why: the queue is full, or its node is down.
    #[error(
        "the broker refused a message for queue `{queue}`: it is full, or its node is down; look at its limits, its policies and its node, then enqueue again under the same id"
    )]
    Refused {
        /// The queue that would not take it.
        queue: String,
    },
    /// The queue does not exist, so the broker returned the job.
    #[error(
        "job {job_id} was returned: there is no queue `{queue}`; declare it (`Producer::new`) and enqueue again"
    )]
    Unroutable {
        /// The job that came back.
        job_id: Uuid,
        /// The queue that is missing.
        queue: String,
    },
    /// The broker has neither confirmed nor refused the job; it may be there.
    #[error("job {job_id} was sent and never confirmed: enqueue it again under the same job id")]
    Unconfirmed {
        /// The job whose fate is unknown.
        job_id: Uuid,
    },
    /// There is no connection; nothing was sent.
    #[error("not connected to the broker: nothing was sent, try again; `health()` says what is in the way")]
    NotConnected,
    /// A queue was to be paused or resumed in a worker that does not consume it.
    #[error("this worker does not consume queue `{queue}`, only {consumed}")]
    NotConsumed {
        /// What was asked for.
        queue: String,
        /// The queues that it consumes.
        consumed: String,
    },
    /// Somebody else has changed what holds for all workers at the same time; nothing of this change holds.
    #[error("{} was quicker: look at what holds now, and try again", if .by.is_empty() { "somebody" } else { .by })]
    Overtaken {
        /// Who that was.
        by: String,
    },
    /// A connection or a consumer was lost, and nobody tries to get it back; nothing was sent.
    #[error("{what} was given up: {why}; connect anew")]
    GaveUp {
        /// What was given up, and where it led.
        what: String,
        /// Why nobody tries, and how it was lost.
        why: String,
    },
    /// The broker takes no messages at present; nothing was sent.
    #[error(
        "the broker takes no messages at present ({reason}): nothing was sent, try again once it has recovered"
    )]
    Blocked {
        /// What the broker gave as the reason.
        reason: String,
    },
    /// A message is larger than the broker takes.
    #[error(
        "a message of {size} bytes is larger than the limit of {limit} bytes: store the data elsewhere and enqueue a reference to it; a `Vec<u8>` is written as numbers and takes 3.6 times its size, as text in base64 it takes 1.3 times"
    )]
    TooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A delay that no hold queue can keep.
    #[error(
        "delay of {} is longer than a hold queue can wait ({}); it was refused rather than released early",
        format_distinct_from(*.delay, *.max), format_distinct_from(*.max, *.delay)
    )]
    DelayTooLong {
        /// The delay that was asked for.
        delay: Duration,
        /// The longest one that can be kept.
        max: Duration,
    },
    /// A schedule can't be read.
    #[error("schedule `{schedule}` can't be kept: {why}")]
    InvalidSchedule {
        /// The schedule as it was written.
        schedule: String,
        /// What is wrong, and what is allowed.
        why: String,
    },
    /// A queue's configuration is not acceptable.
    #[error("queue `{name}` can't be declared: {why}", name = .name.escape_debug())]
    InvalidQueue {
        /// The queue's name.
        name: String,
        /// What is wrong, and what is allowed.
        why: String,
    },
    /// The queue exists with other arguments.
    #[error(
        "queue `{queue}` exists with {}; change the declaration back, or give the queue a new name and set `drains` to the old one, so that workers run the jobs of both",
        describe_differences(.argument, .found.as_deref().unwrap_or("another value"), .wanted)
    )]
    QueueMismatch {
        /// The queue.
        queue: String,
        /// The argument that differs; several are separated by commas, and so are their values.
        argument: String,
        /// What the existing queue has, as far as the broker tells.
        found: Option<String>,
        /// What this declaration asks for.
        wanted: String,
    },
    /// The broker's user may not do this.
    #[error("access refused: {what}")]
    AccessRefused {
        /// What was refused, and what to do about it.
        what: String,
    },
    /// A message that is no job; it was put aside.
    #[error("a message on queue `{queue}` is no job: {reason}")]
    Malformed {
        /// The queue it was on.
        queue: String,
        /// What is wrong with it.
        reason: String,
        /// The message as it came, at most 64 KiB of it.
        body: Body,
    },
    /// A queue is there, but can't be had now: the node of the broker that keeps it is down.
    #[error("queue `{queue}` can't be had now: {why}; it is back with the node that keeps it")]
    Unavailable {
        /// Its name.
        queue: String,
        /// What the broker says.
        why: String,
    },
    /// There is no queue of this name, where somebody wants to look at it.
    #[error(
        "there is no queue `{0}`: check its name and the virtual host; a dead-letter queue is made with its queue"
    )]
    NoQueue(String),
    /// Somebody else reads the messages of a queue to the exclusion of others.
    #[error("another scan of {queue} is running: try again when it is over")]
    InUse {
        /// The queue.
        queue: String,
    },
    /// The backend or the worker has been shut down.
    #[error("the backend has been closed: connect anew")]
    ShutDown,
    /// A consumer ended and will not come back.
    #[error(
        "the consumer of queue `{0}` has stopped for good, as it does when its backend is closed: connect anew, and start the worker again"
    )]
    ConsumerStopped(String),
}

impl Error {
    /// Wraps an error of a backend. Its own text is all that many will see, so it says what was tried, and with what.
    pub fn backend(source: impl Into<BoxError>) -> Self {
        Error::Backend(source.into())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Serde { source: Some(source), .. } => {
                write!(f, "{self}\ncaused by: {}", redact_values(&source.to_string()))
            }
            Error::Malformed { .. } => f.write_str(&redact_values(&self.to_string())),
            _ => fmt_with_sources(self, f),
        }
    }
}

/// One mistake that keeps a worker from being built.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// Two handlers for one job name.
    #[error("job `{job}` has two handlers, {first} and {second}: keep one")]
    DuplicateHandler {
        /// The job's name.
        job: &'static str,
        /// The first of them.
        first: Origin,
        /// The second of them.
        second: Origin,
    },
    /// Two types of job with one name: a payload of the one would be read as the other.
    #[error(
        "job name `{job}` stands for two types, `{}` ({}) and `{}` ({}): give one of them another `name`",
        .first.0, .first.1, .second.0, .second.1
    )]
    DuplicateJob {
        /// The job name.
        job: &'static str,
        /// A type of this name, and where it is declared or given its handler.
        first: (&'static str, Place),
        /// Another type of this name.
        second: (&'static str, Place),
    },
    /// A handler takes a state that the worker was not given.
    #[error("handler {handler} takes a `State<{state}>`: give the worker one with `.state(...)`{}", similar_states_hint(.similar))]
    MissingState {
        /// The type of the state.
        state: &'static str,
        /// The name of the handler's job.
        job: &'static str,
        /// The handler.
        handler: Origin,
        /// States of other types that were given and may have been meant.
        similar: Vec<(&'static str, Place)>,
    },
    /// The worker was given two states of one type.
    #[error(
        "two states of type `{state}` were given, at {first} and at {second}: wrap one in a type of its own"
    )]
    DuplicateState {
        /// The type of the states.
        state: &'static str,
        /// Where the first was given.
        first: Place,
        /// Where the second was given.
        second: Place,
    },
    /// A job whose queue this worker consumes has no handler.
    #[error("job `{job}` ({place}) of queue `{queue}` has no handler: {}", missing_handler_hint(.undiscovered.as_ref()))]
    MissingHandler {
        /// The job's name.
        job: &'static str,
        /// Its queue.
        queue: &'static str,
        /// Where the job is declared.
        place: Place,
        /// A function with `#[handler]` for it, which this worker was not told to discover.
        undiscovered: Option<Origin>,
    },
    /// The worker was given no queue to consume.
    #[error("the worker consumes no queue: give `.queues(...)` at least one, or leave it out for all")]
    NoQueues,
    /// A retry policy asks for a wait that can't be kept.
    #[error("the retry policy of {what} can't be kept")]
    RetryTooLong {
        /// Whose policy: a queue, a job or a handler.
        what: String,
        /// The delay and the longest possible one.
        source: Box<Error>,
    },
    /// A bound on runs or on their number that would let nothing run.
    #[error("{what} is zero, so nothing could run: leave it out, or make it larger")]
    NoRoom {
        /// Which bound, and whose.
        what: String,
    },
    /// A schedule that this worker can't keep.
    #[error("the schedule of job `{job}` ({place}) can't be kept: {why}")]
    Schedule {
        /// The job's name.
        job: &'static str,
        /// Where the schedule is written, or given to the worker.
        place: Place,
        /// What is wrong with it.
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
    /// An override names a job no handler was given for.
    #[error("`job_retry_override` names job `{job}`, which has no handler in this worker")]
    UnusedOverride {
        /// The job's name.
        job: &'static str,
    },
}

impl fmt::Debug for BuildError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_with_sources(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_that_cannot_be_kept_says_so() {
        let error = Error::DelayTooLong {
            delay: Duration::from_secs(30 * 86_400),
            max: Duration::from_millis(2_147_483_647),
        };
        assert_eq!(
            error.to_string(),
            "delay of 30d is longer than a hold queue can wait (24d 20h 31m); it was refused rather than released early"
        );
    }

    #[test]
    fn a_delay_just_past_the_ceiling_reads_longer_than_it() {
        // B17
        for above in [1, 1_000_000] {
            let delay = crate::MAX_DELAY + Duration::from_nanos(above);
            let text = Error::DelayTooLong { delay, max: crate::MAX_DELAY }.to_string();
            let start =
                "delay of 24d 20h 31m 23s 648ms is longer than a hold queue can wait (24d 20h 31m 23s 647ms)";
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn a_mismatch_tells_all_that_differ() {
        // N09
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
        assert!(text.contains("of job `b` can't be kept: delay of 1s"), "{text}");
    }

    #[test]
    fn debug_reads_like_display_with_the_sources() {
        // N02
        let source = Box::new(Error::UnknownQueue("q".into()));
        let nested = BuildError::RetryTooLong { what: "job `b`".into(), source };
        let shown = format!("{nested:?}");
        assert!(
            shown.starts_with("the retry policy of job `b` can't be kept\ncaused by: queue `q` was"),
            "{shown}"
        );
        let settle = crate::SettleError { error: Error::ShutDown, delivery: None };
        let shown = format!("{settle:?}");
        assert_eq!(
            shown,
            "a delivery that is lost could not be settled\ncaused by: the backend has been closed: connect anew"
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
