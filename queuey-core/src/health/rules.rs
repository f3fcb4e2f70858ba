//! From facts, each with how long it has been so, to what a probe is told. Pure.

use std::time::{Duration, SystemTime};

use super::{ALARM_CHECK, Check, CheckState, WorkerHealth};
use crate::duration::format_short;

/// How long the dispatcher may not come round. It does so every few seconds, whatever there is to do.
const MAX_HEARTBEAT_AGE: Duration = Duration::from_secs(30);

/// How much longer than its limit a drain may take. What it does past the limit takes less than a second.
const DRAIN_GRACE: Duration = Duration::from_secs(10);

/// How long a connection may be away before others should do the work.
const RECONNECT_GRACE: Duration = Duration::from_secs(5);

/// How long a queue may be without a consumer: one that was deleted is made anew meanwhile.
const NO_CONSUMER_GRACE: Duration = Duration::from_secs(30);

/// How long a panic that the worker has got over is told of.
const PANIC_REPORT_WINDOW: Duration = Duration::from_secs(600);

/// Below so many runs, most of which failed, nothing is said of it.
const MIN_REPORTED_FAILURES: u64 = 3;

/// What is known.
#[derive(Debug, Clone)]
pub(crate) struct HealthFacts {
    /// `None` in a process that only enqueues.
    pub(crate) worker: Option<WorkerFacts>,
    pub(crate) connection: ConnectionStatus,
    /// Why the broker takes no messages.
    pub(crate) blocked: Option<(Duration, String)>,
}

/// How a connection stands.
#[derive(Debug, Clone)]
pub(crate) enum ConnectionStatus {
    /// The backend does not tell at once.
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

/// What is known of a worker.
#[derive(Debug, Clone)]
pub(crate) struct WorkerFacts {
    pub(crate) phase: Phase,
    /// How long ago a task panicked whose place another has taken.
    pub(crate) panicked: Option<Duration>,
    pub(crate) slots: SlotUsage,
    pub(crate) queues: Vec<QueueFacts>,
}

/// Where a worker is in its life, and for how long.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Phase {
    Starting(Duration),
    /// How long ago its dispatcher came round, and whether it was told to stop.
    Working {
        heartbeat_age: Duration,
        is_stopping: bool,
    },
    /// With its limit.
    Draining(Duration, Duration),
    Ended(Duration, ExitReason),
}

/// How a run came to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExitReason {
    /// It gave its report.
    Finished,
    Panicked,
    /// Its future was dropped.
    Dropped,
}

/// How many jobs run at once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlotUsage {
    pub(crate) total: usize,
    /// Since when all are taken.
    pub(crate) full_for: Option<Duration>,
}

/// What is known of a queue that a worker consumes.
#[derive(Debug, Clone)]
pub(crate) struct QueueFacts {
    pub(crate) name: &'static str,
    /// Why it can't be consumed.
    pub(crate) suspended: Option<(Duration, String)>,
    /// Since when it has no consumer, whatever the reason.
    pub(crate) no_consumer: Option<Duration>,
    /// What keeps its deliveries from being settled.
    pub(crate) settle_blocked: Option<(Duration, String)>,
    pub(crate) recent: RunCounts,
    /// That it is paused, in words.
    pub(crate) paused: Option<String>,
}

/// How runs have ended lately.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RunCounts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
}

/// What a check means for the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Ok,
    Degraded,
    NotReady,
    NotLive,
}

/// A check before it has a place in time.
struct Finding {
    name: String,
    severity: Severity,
    since: Option<Duration>,
    detail: String,
}

/// Decides. `now` is what the times of the checks are reckoned from.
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
        Phase::Draining(since, _) => finding(Severity::NotReady, since, "it shuts down"),
        Phase::Ended(since, ExitReason::Finished) => finding(Severity::NotLive, since, "it has ended"),
        Phase::Ended(since, ExitReason::Panicked) => finding(Severity::NotLive, since, "it panicked"),
        Phase::Ended(since, ExitReason::Dropped) => {
            finding(Severity::NotLive, since, "its future was dropped")
        }
        Phase::Working { is_stopping: true, .. } => {
            finding(Severity::NotReady, Duration::ZERO, "it shuts down")
        }
        Phase::Working { .. } => match panicked.filter(|since| *since < PANIC_REPORT_WINDOW) {
            Some(since) => finding(
                Severity::Degraded,
                since,
                "a task of it panicked: the job went back to its queue, and the others go on",
            ),
            None => Finding::ok("worker"),
        },
    }
}

fn check_dispatcher(phase: Phase) -> Finding {
    match phase {
        Phase::Working { heartbeat_age, .. } if heartbeat_age >= MAX_HEARTBEAT_AGE => Finding::new(
            "dispatcher",
            Severity::NotLive,
            heartbeat_age,
            "it does not come round: something blocks its thread",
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
            ..finding(Severity::Degraded, Duration::ZERO, "not known: the backend does not tell at once")
        },
        ConnectionStatus::Reconnecting { since, attempts, reason } => {
            let severity = if *since < RECONNECT_GRACE { Severity::Degraded } else { Severity::NotReady };
            let detail = match attempts {
                // The connection may be open, to a broker that does not answer.
                0 => reason.clone(),
                _ => format!("reconnecting, dialled {attempts} times: {reason}"),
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
            &format!("the broker takes no messages: {why}"),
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
            // The broker may have refused it some time after it was lost.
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
