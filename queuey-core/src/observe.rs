//! What a running system tells, in one place: each thing that happens is an [`Observation`], and every [`Observer`] hears
//! of it.

use std::{sync::Arc, time::Duration};

use uuid::Uuid;

use crate::{envelope::Envelope, error::Error};

mod outcome;
mod connection;
mod observers;

pub use connection::{ConnectionState, HoldLease, Role};
pub use observers::Observers;
pub use outcome::{Failure, JobOutcome};

/// Hears of everything that happens, for metrics, an audit or a test.
///
/// It is called where things happen, so it must not block. A panic in it is caught, and logged once.
///
/// ```
/// # extern crate queuey_core as queuey;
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
    /// Hears of one thing.
    fn observe(&self, observation: &Observation<'_>);

    /// An observer that hears of this alone, in the place of this one. Asked for when a worker or a producer is made, and for
    /// each queue and each job that has a handler, so that nothing has to be looked up by name while jobs run. None by default:
    /// this one hears of all.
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

/// What an observer can hear of alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope<'a> {
    /// What is about a queue, and about jobs on it that have no handler.
    Queue(&'a str),
    /// What is about the jobs of one type on a queue.
    Job {
        /// The queue they are consumed from.
        queue: &'a str,
        /// Their name.
        job_type: &'a str,
    },
}

/// One thing that has happened.
///
/// A delivery that a worker gets is [`Delivered`](Self::Delivered), then [`Started`](Self::Started) and
/// [`Finished`](Self::Finished) if its job ran, and at last [`Settled`](Self::Settled), once each. What is told of it is what
/// became of it, and not what its handler asked for: a retry that was one too many is a dead letter.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Observation<'a> {
    /// A worker has begun to consume.
    Running {
        /// How many jobs it runs at once.
        slots: usize,
    },
    /// A worker has ended.
    Stopped {
        /// How many jobs it ran at once.
        slots: usize,
    },
    /// A message was published and confirmed, or was not.
    #[non_exhaustive]
    Published {
        /// The queue it is for.
        queue: &'a str,
        /// What it was published for.
        operation: Operation,
        /// From the call to its confirmation.
        took: Duration,
        /// Why it was not confirmed.
        error: Option<&'a Error>,
    },
    /// A worker was given a delivery. It waits for its turn.
    #[non_exhaustive]
    Delivered {
        /// The queue it came from.
        queue: &'a str,
        /// What it had been held for, and how long after the end of its wait it came. `None` where it was not held.
        late: Option<(Operation, Duration)>,
    },
    /// A job was started.
    #[non_exhaustive]
    Started {
        /// The job.
        job: Subject<'a>,
        /// How long it could have run before that. `None` where nobody knows.
        waited: Option<Duration>,
    },
    /// A run has come to its end, or was cut off.
    #[non_exhaustive]
    Finished {
        /// The job.
        job: Subject<'a>,
        /// How long it ran.
        took: Duration,
    },
    /// A delivery is out of the worker's hands.
    #[non_exhaustive]
    Settled {
        /// The job.
        job: Subject<'a>,
        /// What became of it.
        outcome: JobOutcome,
        /// How long it ran, where it did.
        ran: Option<Duration>,
        /// What its run failed with.
        failure: Option<Failure>,
        /// How long it took to settle.
        took: Duration,
        /// How long ago the job was to run first.
        age: Duration,
        /// How much later it runs again, where it was retried or deferred.
        delay: Option<Duration>,
    },
    /// A delivery could not be settled as its run had ended. What becomes of it is told apart.
    #[non_exhaustive]
    SettleFailed {
        /// The job.
        job: Subject<'a>,
        /// Why.
        error: &'a Error,
    },
    /// A message was no job, and put aside.
    #[non_exhaustive]
    Malformed {
        /// The queue it came from.
        queue: &'a str,
    },
    /// The dead-letter hook panicked, or took too long.
    #[non_exhaustive]
    HookFailed {
        /// The queue of the dead letter.
        queue: &'a str,
    },
    /// How a connection of a backend stands: told when that changes, and every second while it is not well.
    Connection {
        /// What it is for.
        role: Role,
        /// How it stands.
        state: ConnectionState,
    },
    /// A subscription that had ended is back.
    ConsumerRestarted {
        /// Its queue.
        queue: &'a str,
    },
    /// What a backend did so that a hold queue outlives what waits in it.
    HoldLease(HoldLease),
    /// A schedule came round, and its job is on its queue.
    #[non_exhaustive]
    Fired {
        /// The queue of the job.
        queue: &'a str,
        /// The schedule's name.
        schedule: &'a str,
        /// How long after its time.
        late: Duration,
        /// Whether it was made up for: no worker was there in time.
        caught_up: bool,
    },
    /// A worker has begun to fire the schedules of a queue, or has ceased to.
    #[non_exhaustive]
    Leading {
        /// The queue.
        queue: &'a str,
        /// Whether it does now.
        leads: bool,
    },
    /// A worker has paused a queue, or goes on with it.
    #[non_exhaustive]
    Paused {
        /// The queue.
        queue: &'a str,
        /// Whether it is paused now.
        is_paused: bool,
    },
}

/// Which job an observation is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subject<'a> {
    /// Unique per job, the same through all its attempts.
    pub job_id: Uuid,
    /// The job's name, as the message has it: whoever can publish can make one up.
    pub job_type: &'a str,
    /// The queue it was consumed from.
    pub queue: &'a str,
    /// Its run, from 1.
    pub attempt: u32,
}

impl<'a> Subject<'a> {
    /// Of a delivery, which it may outlive: the job's name comes from elsewhere.
    pub(crate) fn new(envelope: &Envelope, job_type: &'a str, queue: &'a str) -> Self {
        Subject { job_id: envelope.job_id, job_type, queue, attempt: envelope.attempt }
    }
}

/// What a message is published for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Operation {
    /// An application enqueues a job.
    Enqueue,
    /// An application enqueues a job that is to run later.
    Schedule,
    /// A schedule has come round.
    Fire,
    /// A job is put off, by an application or by itself.
    Defer,
    /// The next attempt of a job.
    Retry,
    /// A delivery that came back is counted.
    Redeliver,
    /// A job is handed back.
    Requeue,
    /// A job is given up on.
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

    /// As metrics name it: `enqueue`, `dead_letter`…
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

    /// What a delivery that was held had been held for. A retry comes back without a priority, a deferral with one; on a queue
    /// without priorities a deferral after a retry is taken for a retry.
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
    fn what_was_held_tells_what_for() {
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
