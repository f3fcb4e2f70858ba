//! How a process stands, for whoever probes it: whether it is alive, whether it is ready, and why not.

use std::{fmt, time::SystemTime};

mod rules;
mod probe;

pub use probe::BackendProbe;
pub(crate) use probe::SinceTracker;
pub(crate) use rules::{
    ExitReason, HealthFacts, Phase, QueueFacts, RunCounts, SlotUsage, WorkerFacts, evaluate,
};

/// The check that an alarm of the broker is told by.
const ALARM_CHECK: &str = "alarm";

/// How a worker stands, or a process that only enqueues: what [`WorkerHandle::health`](crate::WorkerHandle::health) and
/// [`BackendProbe::health`] tell.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerHealth {
    /// Whether the process should go on. `false` only where starting it anew would help, so never for a broker that is away.
    pub live: bool,
    /// Whether it does its work.
    pub ready: bool,
    /// What was looked at, always in the same order.
    pub checks: Vec<Check>,
}

/// One thing that was looked at. No text in it has a URL or a password.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Check {
    /// What it is about: `worker`, `dispatcher`, `connection`, `alarm`, `slots`, or `queue` and the name of one.
    pub name: String,
    /// How that stands.
    pub state: CheckState,
    /// Since when, where it is not well and that is known.
    pub since: Option<SystemTime>,
    /// What is not well, or that a queue is paused; else empty.
    pub detail: String,
}

/// How a [`Check`] came out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CheckState {
    /// All is well.
    Ok,
    /// Somebody should know, but work goes on.
    Degraded,
    /// This is why the process is not ready, or not live.
    Failed,
}

impl CheckState {
    /// As probes name it: `ok`, `degraded`, `failed`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Degraded => "degraded",
            Self::Failed => "failed",
        }
    }
}

impl fmt::Display for CheckState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl WorkerHealth {
    /// The same for a service that does little but enqueue: one that can't, for the broker takes no messages, is not ready.
    pub fn unready_when_blocked(mut self) -> Self {
        let is_blocked =
            |check: &&mut Check| check.name == ALARM_CHECK && check.state == CheckState::Degraded;
        if let Some(alarm) = self.checks.iter_mut().find(is_blocked) {
            alarm.state = CheckState::Failed;
            self.ready = false;
        }
        self
    }
}
