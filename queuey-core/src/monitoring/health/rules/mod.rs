//! Rules that derive liveness and readiness from the state of a worker and its backend. No I/O.
//!
//! Unless documented otherwise, a `Duration` in the input is the time for which a condition has lasted.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use self::Severity::{Degraded, NotLive, NotReady};
use super::{ALARM_CHECK, Check, CheckState, Detail, WorkerHealth};
use crate::{
    control::{ActivityReport, LatestJobs},
    duration::format_short,
    observe::StallReason,
};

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
    /// Duration and reason, if the broker has recently refused a channel.
    pub(crate) channel_limit: Option<(Duration, String)>,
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
    /// Duration and reason, if the worker can't subscribe to the control log or the cancel log.
    pub(crate) outage: Option<(Duration, String)>,
    /// Duration and reason, if the broker releases the delayed jobs of a consumed queue late.
    pub(crate) late_delays: Option<(Duration, String)>,
    /// Duration and description, if a thread has outlived its handler.
    pub(crate) overdue_threads: Option<(Duration, String)>,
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
    /// Time for which the worker or one of its queues has had no free slot. `None` if each queue has one.
    pub(crate) full_for: Option<Duration>,
    /// A queue without a free slot. `None` if there is none, or if all slots of the worker are busy.
    pub(crate) queue: Option<&'static str>,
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
    /// Duration and reason, if the queue has jobs and starts none.
    pub(crate) stall: Option<(Duration, StallReason)>,
    /// Duration and reason, if a companion such as the schedule queue refuses the worker or stands still.
    pub(crate) outage: Option<(Duration, Detail)>,
    /// Reason for which a shard of the queue stands still, if any.
    pub(crate) partial_wait: Option<StallReason>,
    /// True if the worker doesn't consume the queue, for lack of a handler.
    pub(crate) is_left_alone: bool,
    /// True if the jobs of such a queue wait, and no other worker runs them.
    pub(crate) has_stranded_jobs: bool,
    /// Wait and type of a job that has long found no worker with its handler.
    pub(crate) unhandled_job: Option<(Duration, String)>,
    pub(crate) recent: RunCounts,
    /// Duration and figures, if jobs wait longer than the queue's target.
    pub(crate) behind: Option<(Duration, ActivityReport)>,
    pub(crate) failing_types: BTreeMap<&'static str, LatestJobs>,
    /// Description of the active pause, if any.
    pub(crate) paused: Option<String>,
}

/// Numbers of job runs by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RunCounts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    /// The failed runs whose jobs had failed before.
    pub(crate) repeated: u64,
}

/// Result of a health check, from best to worst. A `Degraded` worker is still live and ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Ok,
    Degraded,
    NotReady,
    NotLive,
}

/// Result of one check.
struct Finding {
    severity: Severity,
    /// Duration of the problem. `None` if it is unknown, or if there is no problem.
    lasted: Option<Duration>,
    detail: Detail,
    is_in_activity: bool,
}

/// Runs all checks. `now` is used to convert durations into the timestamps of [`Check::since`].
pub(crate) fn evaluate(facts: &HealthFacts, now: SystemTime) -> WorkerHealth {
    let mut health = WorkerHealth { live: true, ready: true, checks: Vec::new() };
    let mut add = |name: &str, Finding { severity, lasted, detail, is_in_activity }: Finding| {
        health.live &= severity < NotLive;
        health.ready &= severity < NotReady;
        let state = match severity {
            Severity::Ok => CheckState::Ok,
            Degraded => CheckState::Degraded,
            NotReady | NotLive => CheckState::Failed,
        };
        let since = lasted.and_then(|lasted| now.checked_sub(lasted));
        health.checks.push(Check { is_in_activity, ..Check::new(name, state, since, detail) });
    };
    if let Some(worker) = &facts.worker {
        add("worker", check_worker(worker));
        add("dispatcher", check_dispatcher(worker.phase));
    }
    add("connection", check_connection(&facts.connection));
    add(ALARM_CHECK, check_alarm(facts.blocked.as_ref()));
    if let Some((since, why)) = &facts.channel_limit {
        add("channels", problem(Degraded, *since, why));
    }
    if let Some(worker) = &facts.worker {
        add("slots", check_slots(worker.slots));
        if let Some((since, why)) = &worker.overdue_threads {
            add("threads", problem(Degraded, *since, why));
        }
        if let Some((since, why)) = &worker.late_delays {
            add("delays", problem(Degraded, *since, why));
        }
        for queue in &worker.queues {
            add(&format!("queue {}", queue.name), check_queue(queue));
            if let Some((waited, job_type)) = &queue.unhandled_job {
                add(&format!("handlers {}", queue.name), check_handlers(*waited, job_type));
            }
        }
        let mut failing = BTreeMap::new();
        for queue in &worker.queues {
            for (job_type, latest) in &queue.failing_types {
                failing.entry(job_type).or_insert_with(|| check_type(queue.name, latest, now));
            }
        }
        for (job_type, finding) in failing {
            add(&format!("job {job_type}"), finding);
        }
    }
    health
}

fn check_worker(WorkerFacts { phase, panicked, outage, .. }: &WorkerFacts) -> Finding {
    match *phase {
        Phase::Starting(since) => {
            let why = outage.as_ref().map_or(String::new(), |(_, why)| format!(": {why}"));
            problem(NotReady, since, format!("it does not consume yet{why}"))
        }
        Phase::Draining(since, limit) if since > limit.saturating_add(DRAIN_GRACE) => {
            problem(NotLive, since, format!("it should have shut down within {}", format_short(limit)))
        }
        Phase::Draining(since, _) => problem(NotReady, since, "it is shutting down"),
        Phase::Ended(since, ExitReason::Finished) => problem(NotLive, since, "it has ended"),
        Phase::Ended(since, ExitReason::Panicked) => problem(NotLive, since, "it panicked"),
        Phase::Ended(since, ExitReason::Dropped) => problem(NotLive, since, "its future was dropped"),
        Phase::Working { is_stopping: true, .. } => problem(NotReady, Duration::ZERO, "it is shutting down"),
        Phase::Working { .. } => match (outage, panicked.filter(|since| *since < PANIC_REPORT_WINDOW)) {
            (Some((since, why)), _) => problem(Degraded, *since, why),
            (None, Some(since)) => problem(
                Degraded,
                since,
                "a task panicked; its job was requeued, and other jobs are unaffected",
            ),
            (None, None) => no_problem(),
        },
    }
}

/// Fails liveness if the worker's main loop has stalled for [`MAX_HEARTBEAT_AGE`].
fn check_dispatcher(phase: Phase) -> Finding {
    match phase {
        Phase::Working { heartbeat_age, .. } if heartbeat_age >= MAX_HEARTBEAT_AGE => {
            problem(NotLive, heartbeat_age, "unresponsive; look for code that blocks its thread")
        }
        _ => no_problem(),
    }
}

fn check_connection(connection: &ConnectionStatus) -> Finding {
    match connection {
        ConnectionStatus::Up => no_problem(),
        ConnectionStatus::Unknown => {
            finding(Degraded, None, "unknown: the backend did not report its state immediately")
        }
        // The connection may still be open, with an unresponsive broker.
        ConnectionStatus::Reconnecting { since, attempts: 0, reason } => {
            unready_after(RECONNECT_GRACE, *since, reason)
        }
        ConnectionStatus::Reconnecting { since, attempts, reason } => {
            unready_after(RECONNECT_GRACE, *since, format!("reconnecting, attempt {attempts}: {reason}"))
        }
        ConnectionStatus::GivenUp(since, why) => problem(NotLive, *since, format!("given up: {why}")),
        ConnectionStatus::Closed(since) => problem(NotReady, *since, "the backend is closed"),
    }
}

fn check_alarm(alarm: Option<&(Duration, String)>) -> Finding {
    alarm.map_or_else(no_problem, |(since, why)| {
        problem(Degraded, *since, format!("the broker blocks publishers: {why}"))
    })
}

fn check_slots(SlotUsage { total, full_for, queue }: SlotUsage) -> Finding {
    let slots = queue.map_or(total.to_string(), |queue| format!("slots of queue `{queue}`"));
    full_for.map_or_else(no_problem, |since| problem(Degraded, since, format!("all {slots} are taken")))
}

fn check_handlers(waited: Duration, job_type: &str) -> Finding {
    let detail = format!(
        "jobs such as {job_type:?} wait, because this worker has no handler for them; deploy one to every worker of the queue before they become dead letters"
    );
    problem(Degraded, waited, detail)
}

fn check_queue(facts: &QueueFacts) -> Finding {
    let RunCounts { succeeded, failed, repeated } = facts.recent;
    // The retries of a few broken jobs may be all that runs.
    let telling = if facts.failing_types.is_empty() { failed.saturating_sub(repeated) } else { failed };
    let with_cause = |symptom: &str| match &facts.outage {
        Some((_, why)) => why.map(|why| format!("{symptom}; {why}")),
        None => Detail::from(symptom),
    };
    if let Some(paused) = &facts.paused {
        match (facts.partial_wait, &facts.outage) {
            (Some(reason), _) => {
                finding(Degraded, None, format!("{}; {paused}", reason.label_and_detail().1))
            }
            (None, Some((since, why))) => {
                problem(Degraded, *since, why.map(|why| format!("{why}; {paused}")))
            }
            (None, None) => finding(Severity::Ok, None, paused),
        }
    } else if facts.has_stranded_jobs {
        let symptom =
            "its jobs wait: this worker has no handler for them, and no other worker consumes the queue";
        finding(Degraded, None, with_cause(symptom))
    } else if let Some((since, why)) = &facts.suspended {
        // The consumer may have been lost some time before the broker refused a new subscription.
        let since = facts.no_consumer.unwrap_or_default().max(*since);
        unready_after(NO_CONSUMER_GRACE, since, format!("it can't be consumed: {why}"))
    } else if let Some(since) = facts.no_consumer {
        unready_after(NO_CONSUMER_GRACE, since, "it has no consumer")
    } else if let Some((since, why)) = &facts.settle_blocked {
        problem(Degraded, *since, format!("its deliveries can't be settled: {why}"))
    } else if let Some((since, reason)) = facts.stall {
        problem(Degraded, since, with_cause(&format!("no job starts: {}", reason.label_and_detail().1)))
    } else if let Some(reason) = facts.partial_wait {
        let since = facts.outage.as_ref().map(|(since, _)| *since);
        finding(Degraded, since, with_cause(reason.label_and_detail().1))
    } else if let Some((since, why)) = &facts.outage {
        problem(Degraded, *since, why.clone())
    } else if telling >= MIN_REPORTED_FAILURES.max(succeeded) {
        // `queuey doctor` reads the number from this text, also in released versions.
        finding(Degraded, None, format!("{failed} of the last {} runs failed", succeeded + failed))
    } else if let Some((since, activity)) = &facts.behind {
        let detail = format!("it is behind: {}", activity.describe_wait());
        Finding { is_in_activity: true, ..problem(Degraded, *since, detail) }
    } else if facts.is_left_alone {
        finding(Severity::Ok, None, "this worker has no handler for it, and leaves it to others")
    } else {
        no_problem()
    }
}

fn check_type(queue: &str, latest: &LatestJobs, now: SystemTime) -> Finding {
    let lasted =
        latest.since_ms.and_then(|ms| now.duration_since(UNIX_EPOCH + Duration::from_millis(ms)).ok());
    // The detail leaves the error out, because an error may have a password, and health has no login.
    let detail =
        format!("{} of its last {} jobs on `{queue}` have failed", latest.failed.len(), latest.count());
    Finding { is_in_activity: true, ..finding(Degraded, lasted, detail) }
}

/// Returns a problem that degrades its check at first, and fails readiness once it has lasted for `grace`.
fn unready_after(grace: Duration, since: Duration, detail: impl Into<Detail>) -> Finding {
    problem(if since < grace { Degraded } else { NotReady }, since, detail)
}

fn problem(severity: Severity, since: Duration, detail: impl Into<Detail>) -> Finding {
    finding(severity, Some(since), detail)
}

fn no_problem() -> Finding {
    finding(Severity::Ok, None, "")
}

fn finding(severity: Severity, lasted: Option<Duration>, detail: impl Into<Detail>) -> Finding {
    Finding { severity, lasted, detail: detail.into(), is_in_activity: false }
}

#[cfg(test)]
mod tests;
