//! Liveness and readiness of a process, for health probes.

use std::{fmt, time::SystemTime};

use crate::control::Problem;

mod rules;
mod reporter;
mod probe;

pub use probe::BackendProbe;
pub(crate) use probe::{Condition, Lasted};
pub use reporter::{CheckReporter, HealthCheck};
pub(crate) use rules::{ExitReason, Phase, QueueFacts, RunCounts, SlotUsage, WorkerFacts};

/// Name of the check that reports a broker that blocks publishers.
const ALARM_CHECK: &str = "alarm";

/// Health of a worker, or of a process that only enqueues. Returned by
/// [`WorkerHandle::health`](crate::WorkerHandle::health) and [`BackendProbe::health`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerHealth {
    /// Liveness: false only if a restart would help. Stays true while the backend reconnects.
    pub live: bool,
    /// Readiness: true if no check has failed.
    pub ready: bool,
    /// The individual checks, always in the same order.
    pub checks: Vec<Check>,
}

/// Result of one health check. Its texts contain no URL, password or key of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Check {
    /// Subject of the check: `worker`, `dispatcher`, `connection`, `alarm`, `slots`, `queue <name>`, `job <type>` while
    /// a job type fails, `threads` while blocking work is overdue, `delays` while delayed jobs are late,
    /// `handlers <queue>` while jobs wait for a handler, `outbox` for a relay, `tracker` while outcomes can't be
    /// recorded, or `once` while jobs can't be claimed or marked.
    pub name: String,
    /// Outcome of the check.
    pub state: CheckState,
    /// Start of the problem. `None` if the check is ok or the time is unknown.
    pub since: Option<SystemTime>,
    /// Description of the problem, of a queue's pause, or of the rows of an outbox. Empty otherwise.
    pub detail: String,
    /// All problems of the check, the one that decides `state` first. `detail` may lack the later ones. Empty if the check
    /// is ok.
    #[doc(hidden)]
    pub problems: Vec<Problem>,
}

impl Check {
    /// Creates a check whose detail has the texts of `problems`, and then the `note`.
    pub(crate) fn new(
        name: impl Into<String>,
        state: CheckState,
        since: Option<SystemTime>,
        problems: Vec<Problem>,
        note: Option<&str>,
    ) -> Self {
        let texts = problems.iter().map(Problem::to_string).chain(note.map(str::to_owned));
        let detail = Vec::from_iter(texts).join("; ");
        Check { name: name.into(), state, since, detail, problems }
    }

    /// Creates the check of a component beside the worker's main loop. It affects no readiness.
    pub(crate) fn degraded(name: &str, since: SystemTime, problem: Problem) -> Self {
        Check::new(name, CheckState::Degraded, Some(since), vec![problem], None)
    }
}

/// Outcome of a [`Check`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CheckState {
    /// The check found no problem.
    Ok,
    /// A problem that affects neither readiness nor liveness.
    Degraded,
    /// A problem that fails readiness, and possibly liveness.
    Failed,
}

impl CheckState {
    /// Returns the name used in probe responses: `ok`, `degraded` or `failed`.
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
    /// Fails readiness if the broker blocks publishers. Use it in a service whose main work is to enqueue.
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
