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
    health::{BackendProbe, ExitReason, RunCounts, SinceTracker},
};

/// The marks of a run, and what was seen of it before.
pub(crate) struct Liveness {
    pub(crate) backend: BackendProbe,
    /// Fires when the run is over, however that comes.
    pub(crate) ended: Cancellation,
    built_at: Instant,
    /// When the dispatcher came round last, in milliseconds since `built_at`: noted in every turn, so without a lock.
    heartbeat_ms: AtomicU64,
    /// Last time at which the runtime ran another task than a job. Real time, because tests may pause tokio's clock.
    runtime_ran_at: Mutex<std::time::Instant>,
    stage: Mutex<(RunStage, Instant)>,
    panicked: Mutex<Option<Instant>>,
    history: Mutex<HealthHistory>,
}

/// Where the run is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunStage {
    Starting,
    Working,
    Draining,
    Ended(ExitReason),
}

/// What the last looks found, for what only two of them can tell.
#[derive(Default)]
pub(crate) struct HealthHistory {
    pub(crate) slots_full: SinceTracker,
    /// In the order of the plan.
    pub(crate) queues: Vec<QueueHealthHistory>,
    pub(crate) outcomes: OutcomeSnapshots,
}

/// Since when a queue is as it is.
#[derive(Default)]
pub(crate) struct QueueHealthHistory {
    pub(crate) suspended: SinceTracker,
    pub(crate) no_consumer: SinceTracker,
    pub(crate) settle_blocked: SinceTracker,
}

/// How all runs have ended up to two moments, of which the later is a minute old at most: so there is always one to compare
/// with.
#[derive(Default)]
pub(crate) struct OutcomeSnapshots {
    earlier: Vec<RunCounts>,
    later: Vec<RunCounts>,
    snapshot_at: Option<Instant>,
}

impl Liveness {
    pub(crate) fn new(backend: BackendProbe) -> Self {
        let built_at = Instant::now();
        Liveness {
            backend,
            ended: Cancellation::default(),
            built_at,
            heartbeat_ms: AtomicU64::new(0),
            runtime_ran_at: Mutex::new(std::time::Instant::now()),
            stage: Mutex::new((RunStage::Starting, built_at)),
            panicked: Mutex::new(None),
            history: Mutex::default(),
        }
    }

    /// The dispatcher is at work.
    pub(crate) fn record_heartbeat(&self, now: Instant) {
        self.heartbeat_ms.store(clock::millis(now.saturating_duration_since(self.built_at)), Relaxed);
    }

    /// How long ago that was.
    pub(crate) fn heartbeat_age(&self, now: Instant) -> Duration {
        let last = Duration::from_millis(self.heartbeat_ms.load(Relaxed));
        now.saturating_duration_since(self.built_at).saturating_sub(last)
    }

    /// Records that the runtime runs other tasks than jobs.
    pub(crate) fn record_runtime_progress(&self) {
        *lock(&self.runtime_ran_at) = std::time::Instant::now();
    }

    pub(crate) fn runtime_ran_since(&self, time: std::time::Instant) -> bool {
        *lock(&self.runtime_ran_at) > time
    }

    pub(crate) fn set_stage(&self, stage: RunStage) {
        let now = Instant::now();
        self.record_heartbeat(now);
        *lock(&self.stage) = (stage, now);
    }

    /// Where the run is, and since when.
    pub(crate) fn stage(&self, now: Instant) -> (RunStage, Duration) {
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

impl OutcomeSnapshots {
    /// Takes in how all runs have ended so far, queue by queue, and gives how those of the last minute or two have.
    pub(crate) fn recent(&mut self, totals: &[RunCounts], now: Instant) -> Vec<RunCounts> {
        const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(60);
        if self
            .snapshot_at
            .is_none_or(|snapshot_at| now.saturating_duration_since(snapshot_at) >= SNAPSHOT_INTERVAL)
        {
            self.earlier = std::mem::replace(&mut self.later, totals.to_vec());
            self.snapshot_at = Some(now);
        }
        let before = |queue| self.earlier.get(queue).copied().unwrap_or_default();
        let since = |(queue, totals): (usize, &RunCounts)| RunCounts {
            succeeded: totals.succeeded - before(queue).succeeded,
            failed: totals.failed - before(queue).failed,
        };
        totals.iter().enumerate().map(since).collect()
    }
}
