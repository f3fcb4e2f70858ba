//! What a run leaves behind so that it can be seen from outside whether it lives.

use std::{
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::time::Instant;

use crate::{
    cancellation::Cancellation,
    clock,
    health::{BackendProbe, End, Onset, Recent},
};

/// The marks of a run, and what was seen of it before.
pub(crate) struct Liveness {
    pub(crate) backend: BackendProbe,
    /// Fires when the run is over, however that comes.
    pub(crate) ended: Cancellation,
    built: Instant,
    /// When the dispatcher came round last, in milliseconds since `built`: noted in every turn, so without a lock.
    round: AtomicU64,
    /// Last time at which the runtime ran another task than a job. Real time, because tests may pause tokio's clock.
    runtime_ran: Mutex<std::time::Instant>,
    stage: Mutex<(Stage, Instant)>,
    panicked: Mutex<Option<Instant>>,
    history: Mutex<HealthHistory>,
}

/// Where the run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Starting,
    Working,
    Draining,
    Ended(End),
}

/// What the last looks found, for what only two of them can tell.
#[derive(Default)]
pub(crate) struct HealthHistory {
    pub(crate) full: Onset,
    /// In the order of the plan.
    pub(crate) queues: Vec<QueueHealthHistory>,
    pub(crate) tallies: Tallies,
}

/// Since when a queue is as it is.
#[derive(Default)]
pub(crate) struct QueueHealthHistory {
    pub(crate) suspended: Onset,
    pub(crate) unconsumed: Onset,
    pub(crate) held_up: Onset,
}

/// How all runs have ended up to two moments, of which the later is a minute old at most: so there is always one to compare
/// with.
#[derive(Default)]
pub(crate) struct Tallies {
    earlier: Vec<Recent>,
    later: Vec<Recent>,
    taken: Option<Instant>,
}

impl Liveness {
    pub(crate) fn new(backend: BackendProbe) -> Self {
        let built = Instant::now();
        Liveness {
            backend,
            ended: Cancellation::default(),
            built,
            round: AtomicU64::new(0),
            runtime_ran: Mutex::new(std::time::Instant::now()),
            stage: Mutex::new((Stage::Starting, built)),
            panicked: Mutex::new(None),
            history: Mutex::default(),
        }
    }

    /// The dispatcher is at work.
    pub(crate) fn record_heartbeat(&self, now: Instant) {
        self.round.store(clock::millis(now.saturating_duration_since(self.built)), Relaxed);
    }

    /// How long ago that was.
    pub(crate) fn heartbeat_age(&self, now: Instant) -> Duration {
        let last = Duration::from_millis(self.round.load(Relaxed));
        now.saturating_duration_since(self.built).saturating_sub(last)
    }

    /// Records that the runtime runs other tasks than jobs.
    pub(crate) fn record_runtime_progress(&self) {
        *lock(&self.runtime_ran) = std::time::Instant::now();
    }

    pub(crate) fn runtime_ran_since(&self, time: std::time::Instant) -> bool {
        *lock(&self.runtime_ran) > time
    }

    pub(crate) fn set_stage(&self, stage: Stage) {
        let now = Instant::now();
        self.record_heartbeat(now);
        *lock(&self.stage) = (stage, now);
    }

    /// Where the run is, and since when.
    pub(crate) fn stage(&self, now: Instant) -> (Stage, Duration) {
        let (stage, since) = *lock(&self.stage);
        (stage, now.saturating_duration_since(since))
    }

    /// A task has panicked, and another takes its place.
    pub(crate) fn record_panic(&self) {
        *lock(&self.panicked) = Some(Instant::now());
    }

    /// How long ago that was.
    pub(crate) fn last_panic(&self, now: Instant) -> Option<Duration> {
        lock(&self.panicked).map(|panicked| now.saturating_duration_since(panicked))
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, HealthHistory> {
        lock(&self.history)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Tallies {
    /// Takes in how all runs have ended so far, queue by queue, and gives how those of the last minute or two have.
    pub(crate) fn recent(&mut self, so_far: &[Recent], now: Instant) -> Vec<Recent> {
        const AGE: Duration = Duration::from_secs(60);
        if self.taken.is_none_or(|taken| now.saturating_duration_since(taken) >= AGE) {
            self.earlier = std::mem::replace(&mut self.later, so_far.to_vec());
            self.taken = Some(now);
        }
        let before = |queue| self.earlier.get(queue).copied().unwrap_or_default();
        let since = |(queue, so_far): (usize, &Recent)| Recent {
            succeeded: so_far.succeeded - before(queue).succeeded,
            failed: so_far.failed - before(queue).failed,
        };
        so_far.iter().enumerate().map(since).collect()
    }
}
