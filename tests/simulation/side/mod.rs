//! The jobs of features. They run on the side queues, in the workers that suffer the scenario's faults and deploys.

use std::sync::{Arc, Mutex, MutexGuard};

use queuey::prelude::*;
use uuid::Uuid;

use crate::{
    history::{Ending, WorkerId},
    program::{Queue, SETTINGS, side_config},
    scenario::Behavior,
};

mod host;
mod stage;
mod view;
pub(crate) mod forged;

pub(crate) use self::{
    host::Host,
    stage::Stage,
    view::{DISTURBS_UNTIL, EARLY, LOST, View},
};

/// Number of the second application's only worker.
pub(crate) const OTHER_WORKER: WorkerId = WorkerId::MAX;

/// End of a run that has yet to end.
pub(crate) const OPEN: u64 = u64::MAX / 2;

/// The only queue of a second application, which shares the broker, the database and job names with the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct OtherQueue;

impl QueueSet for OtherQueue {
    fn all() -> &'static [Self] {
        &[OtherQueue]
    }

    fn name(&self) -> &'static str {
        "other.left"
    }

    fn config(&self) -> QueueConfig {
        side_config(self.name(), SETTINGS.get().0.sides.unwrap(), false)
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == OtherQueue.name()).then_some(OtherQueue)
    }
}

/// The payload of each side job.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Payload {
    /// Position of the job in [`SideJobs`].
    pub(crate) side: usize,
    pub(crate) key: usize,
    pub(crate) run_ms: u64,
    pub(crate) behavior: Behavior,
}

impl Payload {
    /// Returns options with an id that has no time in it, and is larger than the ids of the steps' jobs.
    pub(crate) fn with_id(self, options: EnqueueOptions) -> EnqueueOptions {
        options.job_id(self.id())
    }

    pub(crate) fn id(self) -> Uuid {
        Uuid::from_u64_pair(1, self.side as u64)
    }
}

/// Declares a job type that wraps a [`Payload`]. The braces take the items of its `impl Job`.
macro_rules! side_job {
    ($(#[$doc:meta])* $name:ident $(<$(const $flag:ident: bool),+>)? in $set:ty { $($item:item)* }) => {
        $(#[$doc])*
        #[derive(serde::Serialize, serde::Deserialize)]
        struct $name $(<$(const $flag: bool),+>)? ($crate::side::Payload);

        impl $(<$(const $flag: bool),+>)? queuey::Job for $name $(<$($flag),+>)? {
            type Queue = $set;
            $($item)*
        }

        impl $(<$(const $flag: bool),+>)? AsRef<$crate::side::Payload> for $name $(<$($flag),+>)? {
            fn as_ref(&self) -> &$crate::side::Payload {
                &self.0
            }
        }
    };
}
pub(crate) use side_job;

/// The plan of a side job, and all that has happened to it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct SideJob {
    /// The job's part in its feature. No two features have the same role.
    pub(crate) role: &'static str,
    pub(crate) queue: Queue,
    pub(crate) key: usize,
    /// Time from which the job may start.
    pub(crate) due: u64,
    /// True if the product has promised that the job succeeds.
    pub(crate) is_promised: bool,
    pub(crate) runs: Vec<SideRun>,
    /// Outcomes that workers were about to settle, with their times.
    pub(crate) outcomes: Vec<(u64, WorkerId, &'static str)>,
    /// Further facts that the feature's rule needs, each with a time or a number.
    pub(crate) notes: Vec<(&'static str, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct SideRun {
    pub(crate) worker: WorkerId,
    /// The left queue for a run in the second application.
    pub(crate) queue: Queue,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) ending: Ending,
    pub(crate) attempt: u32,
    pub(crate) replays: u32,
    pub(crate) redeliveries: u32,
    /// The job's age at the start, as its context has it.
    pub(crate) age_ms: u64,
}

impl SideJob {
    pub(crate) fn new(role: &'static str, queue: Queue, key: usize, due: u64) -> Self {
        let (runs, outcomes, notes) = Default::default();
        SideJob { role, queue, key, due, is_promised: true, runs, outcomes, notes }
    }

    /// Returns the time of the first start, or [`OPEN`].
    pub(crate) fn started(&self) -> u64 {
        self.runs.first().map_or(OPEN, |run| run.start)
    }

    /// Returns the time at which a worker has first chosen a final outcome, or [`OPEN`].
    pub(crate) fn finished(&self) -> u64 {
        self.first_outcome(&["succeeded", "discarded", "cancelled", "expired", "dead"])
    }

    /// Returns the first time of one of these outcomes, or [`OPEN`].
    pub(crate) fn first_outcome(&self, outcomes: &[&str]) -> u64 {
        self.outcomes.iter().find(|(.., outcome)| outcomes.contains(outcome)).map_or(OPEN, |(at, ..)| *at)
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.runs.iter().any(|run| run.ending == Ending::Succeeded)
    }

    /// Returns the value of the first note with this name, if any.
    pub(crate) fn note(&self, name: &str) -> Option<u64> {
        self.notes_of(name).next()
    }

    /// Returns the values of all notes with this name, the oldest first.
    pub(crate) fn notes_of(&self, name: &str) -> impl Iterator<Item = u64> {
        self.notes.iter().filter(move |(own, _)| *own == name).map(|(_, value)| *value)
    }
}

/// Shared access to the side jobs of a run.
#[derive(Clone, Default)]
pub(crate) struct SideJobs(Arc<Mutex<Vec<SideJob>>>);

impl SideJobs {
    /// Adds a job, and returns a payload that succeeds at once.
    pub(crate) fn add(&self, job: SideJob) -> Payload {
        let (key, mut all) = (job.key, self.all());
        all.push(job);
        Payload { side: all.len() - 1, key, run_ms: 0, behavior: Behavior::Succeed }
    }

    pub(crate) fn note(&self, job: Payload, name: &'static str, value: u64) {
        self.all()[job.side].notes.push((name, value));
    }

    /// Records that the job need not run.
    pub(crate) fn excuse(&self, job: Payload) {
        self.all()[job.side].is_promised = false;
    }

    pub(crate) fn all(&self) -> MutexGuard<'_, Vec<SideJob>> {
        self.0.lock().unwrap()
    }
}
