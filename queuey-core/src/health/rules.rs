//! Rules that derive liveness and readiness from the state of a worker and its backend. No I/O.
//!
//! Unless documented otherwise, a `Duration` in the input is the time for which a condition has lasted.

use std::time::{Duration, SystemTime};

use super::{ALARM_CHECK, Check, CheckState, WorkerHealth};
use crate::duration::format_short;

/// Heartbeat age at which liveness fails. Even an idle main loop updates its heartbeat every few seconds.
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(30);

/// Time past the shutdown timeout after which liveness fails. The cleanup normally takes under a second.
const DRAIN_GRACE: Duration = Duration::from_secs(10);

/// Time without a connection after which readiness fails.
const RECONNECT_GRACE: Duration = Duration::from_secs(5);

/// Time without a consumer after which readiness fails. Long enough to recreate a deleted queue.
const NO_CONSUMER_GRACE: Duration = Duration::from_secs(30);

/// Time for which the `worker` check stays degraded after a task panicked.
const PANIC_REPORT_WINDOW: Duration = Duration::from_secs(600);

/// Minimum number of recent failures that degrades a queue. At least half of its runs must have failed, too.
const MIN_REPORTED_FAILURES: u64 = 3;

/// Input of [`evaluate`].
#[derive(Debug, Clone)]
pub(crate) struct HealthFacts {
    /// `None` in a process that only enqueues.
    pub(crate) worker: Option<WorkerFacts>,
    pub(crate) connection: ConnectionStatus,
    /// Duration and reason, if the broker blocks publishers.
    pub(crate) blocked: Option<(Duration, String)>,
}

/// State of the backend's connection.
#[derive(Debug, Clone)]
pub(crate) enum ConnectionStatus {
    /// The backend couldn't report its health immediately.
    Unknown,
    Up,
    Reconnecting {
        since: Duration,
        attempts: u32,
        reason: String,
    },
    GivenUp(Duration, String),
    Closed(Duration),
}

/// State of a worker, as input for the checks.
#[derive(Debug, Clone)]
pub(crate) struct WorkerFacts {
    pub(crate) phase: Phase,
    /// Time since the last task panic that the worker recovered from, if any.
    pub(crate) panicked: Option<Duration>,
    pub(crate) slots: SlotUsage,
    pub(crate) queues: Vec<QueueFacts>,
}

/// Lifecycle phase of a worker, with the time spent in it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Phase {
    Starting(Duration),
    /// The worker consumes. `is_stopping` is true once a shutdown was requested.
    Working {
        heartbeat_age: Duration,
        is_stopping: bool,
    },
    /// The worker is shutting down: elapsed time and shutdown timeout.
    Draining(Duration, Duration),
    Ended(Duration, ExitReason),
}

/// Reason why a worker stopped running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// The worker returned its report.
    Finished,
    Panicked,
    /// The worker's future was dropped.
    Dropped,
}

/// Usage of a worker's concurrency slots.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotUsage {
    pub(crate) total: usize,
    /// Time for which all slots have been busy. `None` if a slot is free.
    pub(crate) full_for: Option<Duration>,
}

/// State of a consumed queue, as input for its check.
#[derive(Debug, Clone)]
pub(crate) struct QueueFacts {
    pub(crate) name: &'static str,
    /// Duration and reason, if the queue can't be consumed.
    pub(crate) suspended: Option<(Duration, String)>,
    /// Time without a consumer, for any reason. `None` if the queue has a consumer or needs none.
    pub(crate) no_consumer: Option<Duration>,
    /// Duration and reason, if deliveries can't be settled.
    pub(crate) settle_blocked: Option<(Duration, String)>,
    pub(crate) recent: RunCounts,
    /// Description of the active pause, if any.
    pub(crate) paused: Option<String>,
}

/// Numbers of job runs by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RunCounts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
}

/// Result of a health check, from best to worst. A `Degraded` worker is still live and ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Ok,
    Degraded,
    NotReady,
    NotLive,
}

/// Internal form of a [`Check`], with a severity and a relative time.
struct Finding {
    name: String,
    severity: Severity,
    since: Option<Duration>,
    detail: String,
}

/// Runs all checks. `now` is used to convert durations into the timestamps of [`Check::since`].
pub(crate) fn evaluate(facts: &HealthFacts, now: SystemTime) -> WorkerHealth {
    let mut findings = Vec::new();
    if let Some(WorkerFacts { phase, panicked, .. }) = &facts.worker {
        findings.extend([check_worker(*phase, *panicked), check_dispatcher(*phase)]);
    }
    findings.extend([check_connection(&facts.connection), check_alarm(facts.blocked.as_ref())]);
    if let Some(WorkerFacts { slots: usage, queues, .. }) = &facts.worker {
        findings.push(check_slots(*usage));
        findings.extend(queues.iter().map(check_queue));
    }
    let worst = findings.iter().map(|finding| finding.severity).max().unwrap_or(Severity::Ok);
    WorkerHealth {
        live: worst < Severity::NotLive,
        ready: worst < Severity::NotReady,
        checks: findings.into_iter().map(|finding| finding.into_check(now)).collect(),
    }
}

fn check_worker(phase: Phase, panicked: Option<Duration>) -> Finding {
    let finding = |severity, since, detail: &str| Finding::new("worker", severity, since, detail);
    match phase {
        Phase::Starting(since) => finding(Severity::NotReady, since, "it does not consume yet"),
        Phase::Draining(since, limit) if since > limit.saturating_add(DRAIN_GRACE) => finding(
            Severity::NotLive,
            since,
            &format!("it should have shut down within {}", format_short(limit)),
        ),
        Phase::Draining(since, _) => finding(Severity::NotReady, since, "it is shutting down"),
        Phase::Ended(since, ExitReason::Finished) => finding(Severity::NotLive, since, "it has ended"),
        Phase::Ended(since, ExitReason::Panicked) => finding(Severity::NotLive, since, "it panicked"),
        Phase::Ended(since, ExitReason::Dropped) => {
            finding(Severity::NotLive, since, "its future was dropped")
        }
        Phase::Working { is_stopping: true, .. } => {
            finding(Severity::NotReady, Duration::ZERO, "it is shutting down")
        }
        Phase::Working { .. } => match panicked.filter(|since| *since < PANIC_REPORT_WINDOW) {
            Some(since) => finding(
                Severity::Degraded,
                since,
                "a task panicked; its job was requeued, and other jobs are unaffected",
            ),
            None => Finding::ok("worker"),
        },
    }
}

/// Fails liveness if the worker's main loop has stalled for [`MAX_HEARTBEAT_AGE`].
fn check_dispatcher(phase: Phase) -> Finding {
    match phase {
        Phase::Working { heartbeat_age, .. } if heartbeat_age >= MAX_HEARTBEAT_AGE => Finding::new(
            "dispatcher",
            Severity::NotLive,
            heartbeat_age,
            "unresponsive; look for code that blocks its thread",
        ),
        _ => Finding::ok("dispatcher"),
    }
}

fn check_connection(connection: &ConnectionStatus) -> Finding {
    let finding = |severity, since, detail: &str| Finding::new("connection", severity, since, detail);
    match connection {
        ConnectionStatus::Up => Finding::ok("connection"),
        ConnectionStatus::Unknown => Finding {
            since: None,
            ..finding(
                Severity::Degraded,
                Duration::ZERO,
                "unknown: the backend did not report its state immediately",
            )
        },
        ConnectionStatus::Reconnecting { since, attempts, reason } => {
            let severity = if *since < RECONNECT_GRACE { Severity::Degraded } else { Severity::NotReady };
            let detail = match attempts {
                // The connection may still be open, with an unresponsive broker.
                0 => reason.clone(),
                _ => format!("reconnecting, attempt {attempts}: {reason}"),
            };
            finding(severity, *since, &detail)
        }
        ConnectionStatus::GivenUp(since, why) => {
            finding(Severity::NotLive, *since, &format!("given up: {why}"))
        }
        ConnectionStatus::Closed(since) => finding(Severity::NotReady, *since, "the backend is closed"),
    }
}

fn check_alarm(blocked: Option<&(Duration, String)>) -> Finding {
    match blocked {
        Some((since, why)) => Finding::new(
            ALARM_CHECK,
            Severity::Degraded,
            *since,
            &format!("the broker blocks publishers: {why}"),
        ),
        None => Finding::ok(ALARM_CHECK),
    }
}

fn check_slots(SlotUsage { total, full_for }: SlotUsage) -> Finding {
    match full_for {
        Some(since) => Finding::new("slots", Severity::Degraded, since, &format!("all {total} are taken")),
        None => Finding::ok("slots"),
    }
}

fn check_queue(facts: &QueueFacts) -> Finding {
    let name = format!("queue {}", facts.name);
    let severity_after =
        |since: Duration| if since < NO_CONSUMER_GRACE { Severity::Degraded } else { Severity::NotReady };
    match facts {
        QueueFacts { paused: Some(paused), .. } => Finding { detail: paused.clone(), ..Finding::ok(&name) },
        QueueFacts { suspended: Some((since, why)), no_consumer, .. } => {
            // The consumer may have been lost some time before the broker refused a new subscription.
            let since = since.max(no_consumer.as_ref().unwrap_or(since));
            Finding::new(&name, severity_after(*since), *since, &format!("it can't be consumed: {why}"))
        }
        QueueFacts { no_consumer: Some(since), .. } => {
            Finding::new(&name, severity_after(*since), *since, "it has no consumer")
        }
        QueueFacts { settle_blocked: Some((since, why)), .. } => Finding::new(
            &name,
            Severity::Degraded,
            *since,
            &format!("its deliveries can't be settled: {why}"),
        ),
        QueueFacts { recent: RunCounts { succeeded, failed }, .. }
            if *failed >= MIN_REPORTED_FAILURES.max(*succeeded) =>
        {
            let detail = format!("{failed} of the last {} runs failed", succeeded + failed);
            Finding { since: None, ..Finding::new(&name, Severity::Degraded, Duration::ZERO, &detail) }
        }
        _ => Finding::ok(&name),
    }
}

impl Finding {
    fn new(name: &str, severity: Severity, since: Duration, detail: &str) -> Self {
        Finding { name: name.to_owned(), severity, since: Some(since), detail: detail.to_owned() }
    }

    fn ok(name: &str) -> Self {
        Finding { name: name.to_owned(), severity: Severity::Ok, since: None, detail: String::new() }
    }

    fn into_check(self, now: SystemTime) -> Check {
        let state = match self.severity {
            Severity::Ok => CheckState::Ok,
            Severity::Degraded => CheckState::Degraded,
            Severity::NotReady | Severity::NotLive => CheckState::Failed,
        };
        let since = self.since.and_then(|since| now.checked_sub(since));
        Check { name: self.name, state, since, detail: self.detail }
    }
}

#[cfg(test)]
mod tests;
