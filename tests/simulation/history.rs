//! The record of a run, which is all that the checker reads. Times are milliseconds since the run began.

use std::{
    io::{Write, stderr},
    process,
    sync::{Arc, Mutex, MutexGuard},
};

use tokio::time::Instant;
use uuid::Uuid;

use crate::scenario::{Behavior, Burst, Fault, Release, Shape, Tracking};

/// Start of the detail of a queue that is behind. It names a symptom, and explains no wait.
pub(crate) const BEHIND: &str = "it is behind";

/// Number of events at which a run counts as endless.
const MAX_EVENTS: usize = 200_000;

/// Number of a job, in the order of the enqueues.
pub(crate) type JobId = usize;

/// Number of a group, which is that of its first member.
pub(crate) type GroupId = JobId;

/// Number of a worker, in the order of their starts.
pub(crate) type WorkerId = usize;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct History {
    /// All jobs that the producer has tried to enqueue, by number.
    pub(crate) jobs: Vec<JobPlan>,
    /// Events with their times, in the order in which they happened.
    pub(crate) events: Vec<(u64, Event)>,
    pub(crate) tolerance: Tolerance,
}

/// Effects of real time on a history. All values are zero on the paused clock.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Tolerance {
    /// Precision of the clocks.
    pub(crate) clock_ms: u64,
    /// Longest measured time for which the workers' thread may have stood still.
    pub(crate) pause_ms: u64,
    /// Time that a message or a fault may need, beyond the round trip, to take effect.
    pub(crate) lag_ms: u64,
    /// Number of delayed jobs that were published again, because the broker was slow to confirm them.
    pub(crate) republishes: usize,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct JobPlan {
    pub(crate) key: usize,
    pub(crate) behavior: Behavior,
    pub(crate) shape: Shape,
    pub(crate) tracking: Tracking,
    /// The previous job of the chain. `None` for a job that the producer publishes itself.
    pub(crate) after: Option<JobId>,
}

/// Counters that identify one run of a job. Two runs with equal counters are duplicates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    pub(crate) replays: u32,
    pub(crate) attempt: u32,
    pub(crate) deferrals: u32,
}

/// Result of a handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Succeeded,
    Discarded,
    /// The job failed, and has attempts left.
    Failed,
    /// The job failed for good.
    GaveUp,
    Deferred {
        ms: u64,
    },
    /// The handler's future was dropped.
    Aborted,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Event {
    /// The broker has confirmed a job. The call had begun at `called_at`.
    Enqueued {
        job: JobId,
        called_at: u64,
    },
    Started {
        job: JobId,
        worker: WorkerId,
        turn: Turn,
        redeliveries: u32,
    },
    Ended {
        job: JobId,
        worker: WorkerId,
        turn: Turn,
        redeliveries: u32,
        ending: Ending,
    },
    /// A later attempt has started, and its latest earlier error is from the attempt `last_error`.
    Retrying {
        job: JobId,
        attempt: u32,
        last_error: Option<u32>,
    },
    /// A call of the batch handler has `size` jobs. This job has the most redeliveries among them.
    Batched {
        job: JobId,
        redeliveries: u32,
        size: usize,
    },
    /// All workers have answered an operator who asked at `called_at`, and these jobs were running.
    Searched {
        called_at: u64,
        jobs: Vec<JobId>,
    },
    /// The job of the schedule that was due at this number of periods has started.
    Scheduled {
        period: u64,
        worker: WorkerId,
    },
    /// A job of a side queue has reached the layers.
    #[allow(dead_code, reason = "only a scenario in memory has side queues")]
    Beside {
        worker: WorkerId,
    },
    /// The store has let a job run or has ended it, instead of holding or requeuing it.
    Decided {
        worker: WorkerId,
    },
    /// A worker has discarded a question or a scheduled job.
    Dropped,
    /// An observer has seen a settlement with this outcome. A dead letter for lack of a handler has `no-handler`.
    Settled {
        job: JobId,
        worker: WorkerId,
        outcome: &'static str,
    },
    Joined {
        worker: WorkerId,
        release: Release,
        round_trip: u64,
    },
    /// The producer begins to change to this release.
    Deploying {
        release: Release,
    },
    Stopping {
        worker: WorkerId,
    },
    /// The run of a worker has returned, with these counts.
    Left {
        worker: WorkerId,
        counts: Counts,
    },
    /// The run of a worker has returned an error.
    Failed {
        worker: WorkerId,
        error: String,
    },
    Fault {
        worker: WorkerId,
        fault: Fault,
    },
    Alarm {
        ms: u64,
    },
    /// A cancellation has begun.
    Cancelling {
        jobs: Vec<JobId>,
    },
    /// A cancellation has returned.
    Cancelled {
        jobs: Vec<JobId>,
    },
    Replayed {
        job: JobId,
    },
    /// A dead letter is found, before a replay or at the end.
    Dead {
        job: JobId,
        reason: String,
    },
    /// The checks of a worker that have a detail have changed.
    Health {
        worker: WorkerId,
        details: Vec<String>,
    },
    Sql(SqlEvent),
    Status(StatusEvent),
    /// All steps and their faults are over.
    Calm,
    /// The run ends, and the broker still has this number of jobs.
    Finished {
        left: usize,
    },
}

/// An event of a scenario with an outbox. [`Event::Enqueued`] then stands for the commit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum SqlEvent {
    /// A job is about to be written. A transaction has the number of its first job.
    Writing {
        job: JobId,
        transaction: JobId,
    },
    RolledBack {
        job: JobId,
    },
    /// A transaction has committed in which `holder` had the key of `job`. The enqueue had begun at `called_at`, and
    /// the commit at `committing_at`.
    Exists {
        job: JobId,
        holder: JobId,
        called_at: u64,
        committing_at: u64,
    },
    /// A delivery has reached `Once`. `None` is a job of the schedule or a follow-up.
    Entered {
        job: Option<JobId>,
    },
    /// `Once` lets the delivery run whose [`SqlEvent::Entered`] has the position `entry` in the history.
    Admitted {
        job: JobId,
        worker: WorkerId,
        entry: usize,
    },
    /// `Once` has returned a result that it marks as done. A cancelled run tries only once to write the mark.
    Marked {
        job: JobId,
        worker: WorkerId,
        replays: u32,
        is_cancelled: bool,
    },
    /// The database has an effect of the job at the end.
    Effect {
        job: JobId,
    },
    /// The process of a worker starts a relay.
    Relaying {
        worker: WorkerId,
    },
}

/// An event of a tracked job or of a group.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum StatusEvent {
    /// A worker is about to pass this outcome to its tracker. A fault may still prevent the settlement.
    Settling { job: JobId, outcome: &'static str },
    /// An open transaction has written a group.
    Grouped { group: GroupId, id: Uuid },
    /// `cancel_group` has returned `true`.
    GroupCancelled { group: GroupId },
    /// A follow-up with this job id has started, and its context names the group `of`.
    FollowedUp { group: GroupId, kind: FollowUp, id: Uuid, of: Option<Uuid> },
    /// A follow-up is a dead letter at the end.
    FollowUpDead { group: GroupId, kind: FollowUp },
    /// The database has this status at the end.
    Stored { job: JobId, status: StoredJob },
    /// The database has this group at the end.
    StoredGroup { group: GroupId, status: StoredGroup },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum FollowUp {
    Then,
    OnFailure,
    Finally,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct StoredJob {
    pub(crate) state: &'static str,
    pub(crate) runs: usize,
    pub(crate) answer: Option<JobId>,
    pub(crate) group: Option<Uuid>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct StoredGroup {
    pub(crate) state: &'static str,
    pub(crate) total: u64,
    /// Members that are waiting, running, retrying, succeeded, dead, discarded and cancelled.
    pub(crate) counts: [u64; 7],
}

/// Totals of one worker, from its statistics and from its observer.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Counts {
    pub(crate) started: u64,
    pub(crate) succeeded: u64,
    pub(crate) observed_deliveries: u64,
    pub(crate) observed_settlements: u64,
    pub(crate) observed_starts: u64,
    pub(crate) observed_successes: u64,
}

/// Shared access to a history that is being written.
#[derive(Clone)]
pub(crate) struct Recorder {
    seed: u64,
    began: Instant,
    history: Arc<Mutex<History>>,
}

impl Recorder {
    pub(crate) fn new(seed: u64, began: Instant) -> Self {
        Recorder { seed, began, history: Arc::default() }
    }

    pub(crate) fn now(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    pub(crate) fn record(&self, event: Event) {
        let events = &mut self.history().events;
        events.push((self.now(), event));
        // A loop without a wait stops the paused clock, and the worker would catch a panic.
        if events.len() > MAX_EVENTS {
            let _ = writeln!(stderr(), "seed {} never ends: {:?}", self.seed, &events[MAX_EVENTS - 10..]);
            process::exit(1);
        }
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap()
    }
}

impl JobPlan {
    /// Returns the plan of the job with this number in a burst.
    pub(crate) fn of(burst: Burst, number: usize) -> Self {
        let behavior = if number.is_multiple_of(burst.every) { burst.behavior } else { Behavior::Succeed };
        JobPlan {
            key: number % burst.keys,
            behavior,
            shape: burst.shape,
            tracking: burst.tracking,
            after: None,
        }
    }

    pub(crate) fn is_tracked(&self) -> bool {
        self.tracking != Tracking::Off
    }
}

impl Event {
    /// Returns `true` if the event concerns all jobs, or a job that `selects` accepts.
    pub(crate) fn concerns(&self, selects: impl Fn(JobId) -> bool) -> bool {
        match self {
            Event::Enqueued { job, .. }
            | Event::Started { job, .. }
            | Event::Retrying { job, .. }
            | Event::Batched { job, .. }
            | Event::Ended { job, .. }
            | Event::Settled { job, .. }
            | Event::Replayed { job }
            | Event::Dead { job, .. }
            | Event::Sql(
                SqlEvent::Writing { job, .. }
                | SqlEvent::RolledBack { job }
                | SqlEvent::Exists { holder: job, .. }
                | SqlEvent::Entered { job: Some(job), .. }
                | SqlEvent::Admitted { job, .. }
                | SqlEvent::Marked { job, .. }
                | SqlEvent::Effect { job },
            )
            | Event::Status(
                StatusEvent::Settling { job, .. }
                | StatusEvent::Grouped { group: job, .. }
                | StatusEvent::GroupCancelled { group: job }
                | StatusEvent::FollowedUp { group: job, .. }
                | StatusEvent::FollowUpDead { group: job, .. }
                | StatusEvent::Stored { job, .. }
                | StatusEvent::StoredGroup { group: job, .. },
            ) => selects(*job),
            Event::Scheduled { .. }
            | Event::Beside { .. }
            | Event::Decided { .. }
            | Event::Dropped
            | Event::Sql(SqlEvent::Entered { .. }) => false,
            _ => true,
        }
    }
}
