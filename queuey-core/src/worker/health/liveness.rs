//! State that a running worker records for health checks.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{clock, monitoring::health::ExitReason, signal::Signal};

/// Stage and heartbeats of a worker.
pub(crate) struct Liveness {
    /// Signal that fires when `run` has returned, panicked or been dropped.
    pub(crate) ended: Signal,
    built_at: Instant,
    /// Time of the main loop's last iteration, in milliseconds since `built_at`. Atomic, because it is
    /// written often.
    heartbeat_ms: AtomicU64,
    /// Last time at which the runtime polled the health task. Real time, because tests may pause tokio's
    /// clock.
    runtime_ran_at: Mutex<std::time::Instant>,
    stage: Mutex<(RunStage, Instant)>,
    /// Time of the last panic of a runner task.
    panicked: Mutex<Option<Instant>>,
}

/// Stage in the lifecycle of a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunStage {
    Starting,
    Working,
    Draining,
    Ended(ExitReason),
}

impl Liveness {
    pub(crate) fn new() -> Self {
        let built_at = Instant::now();
        Liveness {
            ended: Signal::default(),
            built_at,
            heartbeat_ms: AtomicU64::new(0),
            runtime_ran_at: Mutex::new(std::time::Instant::now()),
            stage: Mutex::new((RunStage::Starting, built_at)),
            panicked: Mutex::new(None),
        }
    }

    /// Records an iteration of the main loop.
    pub(crate) fn record_heartbeat(&self, now: Instant) {
        self.heartbeat_ms.store(clock::millis(now.saturating_duration_since(self.built_at)), Relaxed);
    }

    /// Returns the time since the last heartbeat.
    pub(crate) fn heartbeat_age(&self, now: Instant) -> Duration {
        let last = Duration::from_millis(self.heartbeat_ms.load(Relaxed));
        now.saturating_duration_since(self.built_at).saturating_sub(last)
    }

    /// Records that the runtime polled the health task, which shows that no job blocks the whole runtime.
    pub(crate) fn record_runtime_progress(&self) {
        *self.runtime_ran_at.lock() = std::time::Instant::now();
    }

    /// Returns `true` if the runtime has polled the health task after `time`.
    pub(crate) fn runtime_ran_since(&self, time: std::time::Instant) -> bool {
        *self.runtime_ran_at.lock() > time
    }

    pub(crate) fn set_stage(&self, stage: RunStage) {
        let now = Instant::now();
        self.record_heartbeat(now);
        *self.stage.lock() = (stage, now);
    }

    /// Returns the current stage and the time spent in it.
    pub(crate) fn stage(&self, now: Instant) -> (RunStage, Duration) {
        let (stage, since) = *self.stage.lock();
        (stage, now.saturating_duration_since(since))
    }

    /// Records that a runner task has panicked. The worker is degraded for a while, but stays live and ready.
    pub(crate) fn record_panic(&self) {
        *self.panicked.lock() = Some(Instant::now());
    }

    /// Returns the time since a runner task last panicked, or `None` if none has.
    pub(crate) fn last_panic(&self, now: Instant) -> Option<Duration> {
        self.panicked.lock().map(|panicked| now.saturating_duration_since(panicked))
    }
}
