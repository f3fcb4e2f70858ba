//! Events for metrics and monitoring. Each event is an [`Observation`], which every [`Observer`] receives.
//!
//! ```text
//! producer ──┐
//! worker ────┼──►  observers: worker statistics, metrics, your own
//! backend ───┘
//! ```
//!
//! Each event is reported in one place, once its outcome is certain, so that all counters agree. The producer
//! reports an enqueue, the worker a completed settlement, and the backend its connections. Durations and ages
//! are only measured if an observer is registered.
//!
//! With [`Observer::within`], an observer can create its metric handles when a worker is built. Jobs without
//! a handler are reported to their queue's observer, so unknown job names can't create metric series.
//!
//! The metrics adapters are features of the crate `queuey`. Their names follow OpenTelemetry's messaging
//! conventions. For traces, see [`propagator`](crate::propagator).

use std::{sync::Arc, time::Duration};

use uuid::Uuid;

use crate::{Envelope, Error};

mod outcome;
mod connection;
mod stall;
mod observers;

pub use connection::{ConnectionState, HoldLease, Role};
pub use observers::Observers;
pub use outcome::{Failure, JobOutcome, QuestionOutcome};
pub use stall::StallReason;

/// A receiver of events, for metrics, audit logs or tests.
///
/// Observers are called inline and must not block. Panics in [`observe`](Self::observe) are caught, and the
/// first is logged.
///
/// ```
/// use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
/// use queuey::observe::{JobOutcome, Observation, Observer};
///
/// #[derive(Default)]
/// struct Dead(AtomicU64);
///
/// impl Observer for Dead {
///     fn observe(&self, observation: &Observation<'_>) {
///         if let Observation::Settled { outcome: JobOutcome::Dead(_), .. } = observation {
///             self.0.fetch_add(1, Relaxed);
///         }
///     }
/// }
/// ```
pub trait Observer: Send + Sync + 'static {
    /// Handles one event.
    fn observe(&self, observation: &Observation<'_>);

    /// Returns an observer that replaces this one for the events of `scope`. With `None`, the default, this
    /// observer receives them.
    ///
    /// Called when a worker or producer is built, for each queue and each job type with a handler. This
    /// avoids lookups by name while jobs run.
    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        let _ = scope;
        None
    }
}

impl<O: Observer + ?Sized> Observer for Arc<O> {
    fn observe(&self, observation: &Observation<'_>) {
        (**self).observe(observation);
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        (**self).within(scope)
    }
}

/// A subset of events that can have its own observer. See [`Observer::within`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope<'a> {
    /// Events of a queue, and of its jobs that have no handler.
    Queue(&'a str),
    /// Events of one job type on a queue.
    Job {
        /// The queue that the jobs are consumed from.
        queue: &'a str,
        /// The name of the job type.
        job_type: &'a str,
    },
}

/// An event in a producer, worker or backend.
///
/// Each delivery causes [`Delivered`](Self::Delivered), then [`Started`](Self::Started) and
/// [`Finished`](Self::Finished) if its job ran, and finally [`Settled`](Self::Settled), once each. Events
/// report the actual outcome: a retry that exceeds the attempt limit appears as a dead letter.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// A worker has begun to consume.
    Running {
        /// Maximum number of concurrent jobs.
        slots: usize,
    },
    /// A worker has read its cancel log, or has failed to.
    CancelLog {
        /// False while the worker has no subscription to the log.
        is_readable: bool,
    },
    /// A worker stopped.
    Stopped {
        /// Maximum number of concurrent jobs.
        slots: usize,
    },
    /// A publish was confirmed or failed.
    #[non_exhaustive]
    Published {
        /// The target queue.
        queue: &'a str,
        /// Purpose of the publish.
        operation: Operation,
        /// Time from the call to the confirm or error.
        took: Duration,
        /// The error. `None` if the publish was confirmed.
        error: Option<&'a Error>,
    },
    /// A worker received a delivery. The job has yet to start.
    #[non_exhaustive]
    Delivered {
        /// The source queue.
        queue: &'a str,
        /// Reason for the job's delay, and the time from the delay's end to the delivery. `None` if the job
        /// had no delay.
        late: Option<(Operation, Duration)>,
    },
    /// A worker has moved a group of other services' messages, whose first has a timestamp.
    #[non_exhaustive]
    EventsMoved {
        /// The queue that the source belongs to.
        queue: &'a str,
        /// The intake queue, or the queue of a source.
        source: &'a str,
        /// Time since the publish of the first message.
        lag: Duration,
    },
    /// A job was started.
    #[non_exhaustive]
    Started {
        /// The job.
        job: Subject<'a>,
        /// Time from when the job was due to its start. `None` if unknown.
        waited: Option<Duration>,
    },
    /// A batch handler was called. Each job of the call also causes its own events.
    #[non_exhaustive]
    BatchStarted {
        /// The first job of the call.
        job: Subject<'a>,
        /// Number of jobs in the call.
        size: usize,
    },
    /// A run finished or was aborted.
    #[non_exhaustive]
    Finished {
        /// The job.
        job: Subject<'a>,
        /// Duration of the run.
        took: Duration,
    },
    /// A job with at least three redeliveries has started or ended. It may be killing its workers.
    #[non_exhaustive]
    RedeliveredRun {
        /// The job.
        job: Subject<'a>,
        /// False if the run has ended.
        is_running: bool,
    },
    /// A delivery was settled or lost.
    #[non_exhaustive]
    Settled {
        /// The job.
        job: Subject<'a>,
        /// Outcome of the delivery.
        outcome: JobOutcome,
        /// Duration of the run. `None` if the job didn't run.
        ran: Option<Duration>,
        /// Kind of failure, if the run failed.
        failure: Option<Failure>,
        /// Duration of the settlement.
        took: Duration,
        /// Time since the job was first due.
        age: Duration,
        /// Delay before the next run, if the job was retried or deferred.
        delay: Option<Duration>,
    },
    /// A settlement failed. [`Settled`](Self::Settled) reports the final outcome separately.
    #[non_exhaustive]
    SettleFailed {
        /// The job.
        job: Subject<'a>,
        /// The cause of the failure.
        error: &'a Error,
    },
    /// A job of a chain succeeded, and the next job was enqueued.
    #[non_exhaustive]
    ChainContinued {
        /// The job that succeeded.
        job: Subject<'a>,
    },
    /// A worker finished a question, or its producer abandoned the question.
    #[non_exhaustive]
    QuestionEnded {
        /// The queue of the question.
        queue: &'a str,
        /// Outcome of the question.
        outcome: QuestionOutcome,
    },
    /// A message wasn't a valid envelope and was dead-lettered.
    #[non_exhaustive]
    Malformed {
        /// The source queue.
        queue: &'a str,
    },
    /// The dead-letter hook panicked, or took too long.
    #[non_exhaustive]
    HookFailed {
        /// The queue of the dead letter.
        queue: &'a str,
    },
    /// State of a backend's connection. Reported on each change, and every second while down or blocked.
    Connection {
        /// Purpose of the connection.
        role: Role,
        /// The current state.
        state: ConnectionState,
    },
    /// A lost consumer was subscribed again.
    ConsumerRestarted {
        /// The consumed queue.
        queue: &'a str,
    },
    /// A backend made sure that a hold queue outlives a delayed job in it.
    HoldLease(HoldLease),
    /// The job of a scheduled run was enqueued.
    #[non_exhaustive]
    Fired {
        /// The queue of the job.
        queue: &'a str,
        /// The schedule's name.
        schedule: &'a str,
        /// Time since the run was due.
        late: Duration,
        /// True if the run was missed and is being caught up.
        caught_up: bool,
    },
    /// A worker became the schedule leader of a queue, or stopped being the leader.
    #[non_exhaustive]
    Leading {
        /// The queue.
        queue: &'a str,
        /// True if the worker is now the leader.
        leads: bool,
    },
    /// A worker paused or resumed a queue.
    #[non_exhaustive]
    Paused {
        /// The queue.
        queue: &'a str,
        /// True if the queue is now paused.
        is_paused: bool,
    },
    /// A rate that all workers share made a queue or a job wait.
    #[non_exhaustive]
    RateLimited {
        /// The queue.
        queue: &'a str,
        /// `queue` or `job` for the limit that was reached, or `no_leader` if a request for permits timed out.
        reason: &'a str,
    },
    /// Waiting jobs began or ceased to fill the prefetch of a shard, which blocks the shard's other keys.
    #[non_exhaustive]
    ShardBlocked {
        /// The ordered queue.
        queue: &'a str,
        /// True if at least one shard is now blocked.
        is_blocked: bool,
    },
    /// A queue has had jobs and started none for five seconds, or that stall has ended or changed its reason.
    #[non_exhaustive]
    Stalled {
        /// The queue.
        queue: &'a str,
        /// The reason that has begun or ceased to apply.
        reason: StallReason,
        /// True if the reason now applies.
        is_stalled: bool,
    },
    /// A worker has estimated the wait of a queue with a [`start_within`](crate::QueueConfig::start_within()). It does so every
    /// five seconds.
    #[non_exhaustive]
    WaitEstimated {
        /// The queue.
        queue: &'a str,
        /// The wait of due jobs, without their waits for their own keys. Zero during a pause.
        wait: Duration,
        /// The queue's target. The queue is behind if the wait is longer.
        target: Duration,
    },
    /// At least half of a type's latest jobs have failed, or that has ended. It repeats every five seconds while it lasts.
    #[non_exhaustive]
    TypeFailing {
        /// The queue.
        queue: &'a str,
        /// The job type.
        job_type: &'a str,
        /// False if the failures have ended.
        is_failing: bool,
    },
    /// The [`Breaker`](crate::Breaker) of a type or of one of its keys is open, or the last one has closed. It repeats every
    /// five seconds while it lasts.
    #[non_exhaustive]
    BreakerOpen {
        /// The queue.
        queue: &'a str,
        /// The job type.
        job_type: &'a str,
        /// False if all breakers of the type are closed again.
        is_open: bool,
    },
    /// A queue's jobs have lately used all slots that they may take, or that has ended. It repeats every five seconds while it
    /// lasts.
    #[non_exhaustive]
    SlotsFull {
        /// The queue.
        queue: &'a str,
        /// False if the queue has room again, or stands still for another reason.
        is_full: bool,
    },
    /// A schedule misses its runs because this worker leads its queue's schedules and lacks it, or that has ended. It repeats
    /// at least every minute while it lasts.
    #[non_exhaustive]
    ScheduleStopped {
        /// The queue.
        queue: &'a str,
        /// The name of the schedule.
        schedule: &'a str,
        /// False if the schedule was dismissed, or if this worker no longer leads.
        is_stopped: bool,
    },
}

/// The job that an observation refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subject<'a> {
    /// Unique per job, the same through all its attempts.
    pub job_id: Uuid,
    /// The job name in the message. Untrusted: a publisher can send any name.
    pub job_type: &'a str,
    /// The queue it was consumed from.
    pub queue: &'a str,
    /// Attempt number, starting at 1.
    pub attempt: u32,
}

impl<'a> Subject<'a> {
    /// Creates the subject of a delivery. `job_type` is separate so that the subject can outlive `envelope`.
    pub(crate) fn new(envelope: &Envelope, job_type: &'a str, queue: &'a str) -> Self {
        Subject { job_id: envelope.job_id, job_type, queue, attempt: envelope.attempt }
    }
}

/// Purpose of a publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Operation {
    /// An application enqueues a job.
    Enqueue,
    /// An application enqueues a job that is to run later.
    Schedule,
    /// A schedule enqueues a recurring job.
    Fire,
    /// An application or a handler defers a job.
    Defer,
    /// The next attempt of a job.
    Retry,
    /// A redelivered job is republished with a higher redelivery count.
    Redeliver,
    /// A job is returned to its queue.
    Requeue,
    /// A job is moved to the dead-letter queue.
    DeadLetter,
}

impl Operation {
    /// Every operation, in the order of their declaration.
    pub const ALL: [Operation; 8] = [
        Self::Enqueue,
        Self::Schedule,
        Self::Fire,
        Self::Defer,
        Self::Retry,
        Self::Redeliver,
        Self::Requeue,
        Self::DeadLetter,
    ];

    /// Returns the metric label, such as `enqueue` or `dead_letter`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Enqueue => "enqueue",
            Self::Schedule => "schedule",
            Self::Fire => "fire",
            Self::Defer => "defer",
            Self::Retry => "retry",
            Self::Redeliver => "redeliver",
            Self::Requeue => "requeue",
            Self::DeadLetter => "dead_letter",
        }
    }

    /// Infers the operation that delayed a job. Deferrals have `deferral_priority`, and retries have no
    /// priority. If `deferral_priority` is 0, a deferral after a retry therefore counts as a retry.
    pub(crate) fn of_delayed(envelope: &Envelope, deferral_priority: u8) -> Self {
        let comes_first = deferral_priority > 0 && envelope.priority == deferral_priority;
        match (envelope.attempt, envelope.deferrals) {
            (1, 0) if !comes_first => Self::Schedule,
            (1, _) => Self::Defer,
            (_, 1..) if comes_first => Self::Defer,
            _ => Self::Retry,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operation_of_a_delayed_job_is_inferred_from_its_envelope() {
        let table = [
            ((1, 0, 0), 10, Operation::Schedule),
            ((1, 0, 3), 10, Operation::Schedule),
            ((1, 0, 10), 10, Operation::Defer),
            ((1, 2, 10), 10, Operation::Defer),
            ((2, 0, 0), 10, Operation::Retry),
            ((2, 1, 0), 10, Operation::Retry),
            ((2, 1, 10), 10, Operation::Defer),
            ((1, 0, 0), 0, Operation::Schedule),
            ((1, 1, 0), 0, Operation::Defer),
            ((3, 1, 0), 0, Operation::Retry),
        ];
        for ((attempt, deferrals, priority), deferral_priority, expected) in table {
            let mut envelope = Envelope::raw("job", "q", Default::default());
            (envelope.attempt, envelope.deferrals, envelope.priority) = (attempt, deferrals, priority);
            let wait = Operation::of_delayed(&envelope, deferral_priority);
            assert_eq!(wait, expected, "{attempt} {deferrals} {priority} of {deferral_priority}");
        }
    }
}
