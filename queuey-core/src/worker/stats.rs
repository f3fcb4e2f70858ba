//! What a worker has done so far, in numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use crate::{
    clock,
    dead_letter::DeadLetterCause,
    observe::{JobOutcome, Observation},
};

/// What a worker has done since it was built: over all queues (the fields of [`Counts`]), and per queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Stats {
    /// Over all queues.
    pub total: Counts,
    /// Per queue, by its name.
    pub queues: BTreeMap<&'static str, Counts>,
    /// The queues that are paused.
    pub paused: BTreeSet<&'static str>,
}

impl Deref for Stats {
    type Target = Counts;

    fn deref(&self) -> &Counts {
        &self.total
    }
}

/// What was done with the deliveries of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Counts {
    /// Runs that began.
    pub started: u64,
    /// Jobs that were done.
    pub succeeded: u64,
    /// Failed attempts that were scheduled again.
    pub retried: u64,
    /// Deferrals.
    pub deferred: u64,
    /// Jobs not worth keeping.
    pub discarded: u64,
    /// Jobs given up on, by cause.
    pub dead: BTreeMap<&'static str, u64>,
    /// Messages that were no jobs.
    pub malformed: u64,
    /// Deliveries handed back: by their handler, unstarted, or cut off by a shutdown.
    pub requeued: u64,
    /// Redeliveries that a copy has taken the place of, which counts that they came back.
    pub redelivered: u64,
    /// Deliveries that were lost before they could be settled; the broker hands them out again.
    pub settle_failures: u64,
    /// Jobs that run at this moment.
    pub in_flight: u64,
    /// How long the last job to begin could have run before it did; over all queues, the longest of them. `None` before the first,
    /// and in a worker without an observer and without [`control`](crate::WorkerBuilder::control), which does not measure it.
    pub latency: Option<Duration>,
}

impl Counts {
    /// Jobs given up on, whatever the cause.
    pub fn dead_total(&self) -> u64 {
        self.dead.values().sum()
    }

    fn add(&mut self, other: &Counts) {
        self.started += other.started;
        self.succeeded += other.succeeded;
        self.retried += other.retried;
        self.deferred += other.deferred;
        self.discarded += other.discarded;
        self.malformed += other.malformed;
        self.requeued += other.requeued;
        self.redelivered += other.redelivered;
        self.settle_failures += other.settle_failures;
        self.in_flight += other.in_flight;
        self.latency = self.latency.max(other.latency);
        for (cause, count) in &other.dead {
            *self.dead.entry(cause).or_default() += count;
        }
    }
}

/// The running numbers of one queue.
#[derive(Default)]
pub(crate) struct Counters {
    started: AtomicU64,
    ended: AtomicU64,
    succeeded: AtomicU64,
    retried: AtomicU64,
    deferred: AtomicU64,
    discarded: AtomicU64,
    malformed: AtomicU64,
    requeued: AtomicU64,
    redelivered: AtomicU64,
    settle_failures: AtomicU64,
    /// How long the last job to begin has waited, in milliseconds and one more: 0 is nobody knows.
    latency_ms_plus_one: AtomicU64,
    dead: [AtomicU64; DeadLetterCause::ALL.len()],
}

impl Counters {
    /// Counts what has happened: the numbers are what all observers are told, and nothing else.
    pub(crate) fn observe(&self, observation: &Observation<'_>) {
        match observation {
            Observation::Started { waited, .. } => {
                increment(&self.started);
                if let Some(waited) = waited {
                    self.latency_ms_plus_one.store(clock::millis(*waited).saturating_add(1), Relaxed);
                }
            }
            Observation::Finished { .. } => increment(&self.ended),
            Observation::Malformed { .. } => increment(&self.malformed),
            Observation::Settled { outcome, .. } => increment(self.counter_for(*outcome)),
            _ => {}
        }
    }

    fn counter_for(&self, outcome: JobOutcome) -> &AtomicU64 {
        match outcome {
            JobOutcome::Succeeded => &self.succeeded,
            JobOutcome::Retried => &self.retried,
            JobOutcome::Deferred => &self.deferred,
            JobOutcome::Discarded => &self.discarded,
            JobOutcome::Dead(cause) => &self.dead[cause as usize],
            JobOutcome::Requeued | JobOutcome::Aborted => &self.requeued,
            JobOutcome::Redelivered => &self.redelivered,
            JobOutcome::Lost => &self.settle_failures,
        }
    }

    fn read(&self) -> Counts {
        // Read before `started`, so that the difference is never below zero.
        let ended = self.ended.load(Relaxed);
        let started = self.started.load(Relaxed);
        let dead = DeadLetterCause::ALL
            .into_iter()
            .map(|cause| (cause.as_str(), self.dead[cause as usize].load(Relaxed)));
        Counts {
            started,
            succeeded: self.succeeded.load(Relaxed),
            retried: self.retried.load(Relaxed),
            deferred: self.deferred.load(Relaxed),
            discarded: self.discarded.load(Relaxed),
            dead: dead.filter(|(_, count)| *count > 0).collect(),
            malformed: self.malformed.load(Relaxed),
            requeued: self.requeued.load(Relaxed),
            redelivered: self.redelivered.load(Relaxed),
            settle_failures: self.settle_failures.load(Relaxed),
            in_flight: started.saturating_sub(ended),
            latency: self.latency_ms_plus_one.load(Relaxed).checked_sub(1).map(Duration::from_millis),
        }
    }
}

fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

pub(crate) fn snapshot<'a>(queues: impl Iterator<Item = (&'static str, &'a Counters)>) -> Stats {
    let mut stats = Stats::default();
    for (name, counters) in queues {
        let counts = counters.read();
        stats.total.add(&counts);
        stats.queues.insert(name, counts);
    }
    stats
}
