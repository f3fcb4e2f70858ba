//! Rules that derive liveness and readiness from the state of a worker and its backend. No I/O.
//!
//! Unless documented otherwise, a `Duration` in the input is the time for which a condition has lasted.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use self::Severity::{Degraded, NotLive, NotReady};
use super::{ALARM_CHECK, Check, CheckState, WorkerHealth};
use crate::{
    control::{ActivityReport, LatestJobs, Problem, ProblemKind as Kind},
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
    /// Duration and reason, if the backend can't renew the queues that have no consumer.
    pub(crate) failed_renewal: Option<(Duration, String)>,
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
    /// The problems of companions, such as a schedule queue that refuses the worker or stands still.
    pub(crate) outages: Vec<Problem>,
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
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    #[default]
    Ok,
    Degraded,
    NotReady,
    NotLive,
}

/// Result of one check.
#[derive(Default)]
struct Finding {
    severity: Severity,
    /// Duration of the problem. `None` if it is unknown, or if there is no problem.
    lasted: Option<Duration>,
    /// The problems that the detail describes: a symptom, its causes, or both.
    described: Vec<Problem>,
    /// The end of the detail, which is no problem.
    note: Option<String>,
    /// The other problems, which change neither the severity nor the detail.
    further: Vec<Problem>,
}

/// Runs all checks. `now` is used to convert durations into the timestamps of [`Check::since`].
pub(crate) fn evaluate(facts: &HealthFacts, now: SystemTime) -> WorkerHealth {
    let mut health = WorkerHealth { live: true, ready: true, checks: Vec::new() };
    let mut add = |name: &str, Finding { severity, lasted, described, note, further }: Finding| {
        health.live &= severity < NotLive;
        health.ready &= severity < NotReady;
        let state = match severity {
            Severity::Ok => CheckState::Ok,
            Degraded => CheckState::Degraded,
            NotReady | NotLive => CheckState::Failed,
        };
        let since = lasted.and_then(|lasted| now.checked_sub(lasted));
        let mut check = Check::new(name, state, since, described, note.as_deref());
        check.problems.extend(further);
        health.checks.push(check);
    };
    if let Some(worker) = &facts.worker {
        add("worker", check_worker(worker));
        add("dispatcher", check_dispatcher(worker.phase));
    }
    add("connection", check_connection(&facts.connection));
    add(ALARM_CHECK, check_alarm(facts.blocked.as_ref()));
    if let Some((since, why)) = &facts.channel_limit {
        add("channels", problem(Degraded, *since, Kind::ChannelLimit, why));
    }
    if let Some((since, why)) = &facts.failed_renewal {
        add("renewal", problem(Degraded, *since, Kind::FailedRenewal, why));
    }
    if let Some(worker) = &facts.worker {
        add("slots", check_slots(worker.slots));
        if let Some((since, why)) = &worker.overdue_threads {
            add("threads", problem(Degraded, *since, Kind::BlockedThread, why));
        }
        if let Some((since, why)) = &worker.late_delays {
            add("delays", problem(Degraded, *since, Kind::LateDelays, why));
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
    let not_working = |severity, since, facts: &str| problem(severity, since, Kind::NotWorking, facts);
    match *phase {
        Phase::Starting(since) => {
            let why = outage.as_ref().map_or(String::new(), |(_, why)| format!(": {why}"));
            not_working(NotReady, since, &format!("it does not consume yet{why}"))
        }
        Phase::Draining(since, limit) if since > limit.saturating_add(DRAIN_GRACE) => {
            not_working(NotLive, since, &format!("it should have shut down within {}", format_short(limit)))
        }
        Phase::Draining(since, _) => not_working(NotReady, since, "it is shutting down"),
        Phase::Ended(since, ExitReason::Finished) => not_working(NotLive, since, "it has ended"),
        Phase::Ended(since, ExitReason::Panicked) => not_working(NotLive, since, "it panicked"),
        Phase::Ended(since, ExitReason::Dropped) => not_working(NotLive, since, "its future was dropped"),
        Phase::Working { is_stopping: true, .. } => {
            not_working(NotReady, Duration::ZERO, "it is shutting down")
        }
        Phase::Working { .. } => {
            let outage =
                outage.as_ref().map(|(since, why)| problem(Degraded, *since, Kind::NoSubscription, why));
            let facts = "a task panicked; its job was requeued, and other jobs are unaffected";
            let panic = panicked.filter(|since| *since < PANIC_REPORT_WINDOW);
            let panic = panic.map(|since| problem(Degraded, since, Kind::Panic, facts));
            combine(outage.into_iter().chain(panic).collect())
        }
    }
}

/// Fails liveness if the worker's main loop has stalled for [`MAX_HEARTBEAT_AGE`].
fn check_dispatcher(phase: Phase) -> Finding {
    match phase {
        Phase::Working { heartbeat_age, .. } if heartbeat_age >= MAX_HEARTBEAT_AGE => {
            let blocked = Problem::new(Kind::BlockedThread, "unresponsive")
                .advise("look for code that blocks its thread");
            finding(NotLive, Some(heartbeat_age), blocked)
        }
        _ => Finding::default(),
    }
}

fn check_connection(connection: &ConnectionStatus) -> Finding {
    let kind = Kind::Connection;
    match connection {
        ConnectionStatus::Up => Finding::default(),
        ConnectionStatus::Unknown => finding(
            Degraded,
            None,
            Problem::new(kind, "unknown: the backend did not report its state immediately"),
        ),
        // The connection may still be open, with an unresponsive broker.
        ConnectionStatus::Reconnecting { since, attempts: 0, reason } => {
            unready_after(RECONNECT_GRACE, *since, kind, reason)
        }
        ConnectionStatus::Reconnecting { since, attempts, reason } => unready_after(
            RECONNECT_GRACE,
            *since,
            kind,
            &format!("reconnecting, attempt {attempts}: {reason}"),
        ),
        ConnectionStatus::GivenUp(since, why) => problem(NotLive, *since, kind, &format!("given up: {why}")),
        ConnectionStatus::Closed(since) => problem(NotReady, *since, kind, "the backend is closed"),
    }
}

fn check_alarm(alarm: Option<&(Duration, String)>) -> Finding {
    let Some((since, why)) = alarm else { return Finding::default() };
    problem(Degraded, *since, Kind::Alarm, &format!("the broker blocks publishers: {why}"))
}

fn check_slots(SlotUsage { total, full_for, queue }: SlotUsage) -> Finding {
    let Some(since) = full_for else { return Finding::default() };
    let slots = queue.map_or(total.to_string(), |queue| format!("slots of queue `{queue}`"));
    problem(Degraded, since, Kind::SlotsFull, &format!("all {slots} are taken"))
}

fn check_handlers(waited: Duration, job_type: &str) -> Finding {
    let facts = format!(
        "jobs such as {job_type:?} wait, because this worker has no handler for them, or lacks one of their fields"
    );
    let advice = "deploy one to every worker of the queue before they become dead letters";
    finding(Degraded, Some(waited), Problem::new(Kind::NoHandler, facts).advise(advice))
}

fn check_queue(facts: &QueueFacts) -> Finding {
    if let Some(paused) = &facts.paused {
        let shard = facts.partial_wait.map(|reason| finding(Degraded, None, stall_of_shard(reason)));
        let finding = combine(shard.into_iter().chain(check_outages(facts)).collect());
        return Finding { note: Some(paused.clone()), ..finding };
    }
    let findings = find_queue_problems(facts);
    if findings.is_empty() && facts.is_left_alone {
        let note = "this worker has no handler for it, and leaves it to others";
        return Finding { note: Some(note.to_owned()), ..Finding::default() };
    }
    combine(findings)
}

/// Returns all that is wrong with a queue that isn't paused, the gravest first.
fn find_queue_problems(facts: &QueueFacts) -> Vec<Finding> {
    let outages = check_outages(facts);
    let with_causes = |mut symptom: Finding| {
        symptom.described.extend(facts.outages.iter().cloned());
        symptom
    };
    let mut findings = Vec::new();
    if facts.has_stranded_jobs {
        let symptom =
            "its jobs wait: this worker has no handler for them, and no other worker consumes the queue";
        findings.push(with_causes(finding(Degraded, None, Problem::new(Kind::NoWorker, symptom))));
    }
    if let Some((since, why)) = &facts.suspended {
        // The consumer may have been lost some time before the broker refused a new subscription.
        let since = facts.no_consumer.unwrap_or_default().max(*since);
        findings.push(unready_after(
            NO_CONSUMER_GRACE,
            since,
            Kind::NoSubscription,
            &format!("it can't be consumed: {why}"),
        ));
    } else if let Some(since) = facts.no_consumer {
        findings.push(unready_after(NO_CONSUMER_GRACE, since, Kind::NoSubscription, "it has no consumer"));
    }
    if let Some((since, why)) = &facts.settle_blocked {
        findings.push(problem(
            Degraded,
            *since,
            Kind::Unsettled,
            &format!("its deliveries can't be settled: {why}"),
        ));
    }
    if let Some((since, reason)) = facts.stall {
        let symptom = format!("no job starts: {}", reason.label_and_detail().1);
        findings.push(with_causes(problem(Degraded, since, Kind::Stall, &symptom)));
    } else if let Some(reason) = facts.partial_wait {
        let since = outages.as_ref().and_then(|outages| outages.lasted);
        findings.push(with_causes(finding(Degraded, since, stall_of_shard(reason))));
    }
    findings.extend(outages);
    findings.extend(check_runs(facts));
    if let Some((since, activity)) = &facts.behind {
        findings.push(problem(
            Degraded,
            *since,
            Kind::Behind,
            &format!("it is behind: {}", activity.describe_wait()),
        ));
    }
    findings
}

fn stall_of_shard(reason: StallReason) -> Problem {
    Problem::new(Kind::Stall, reason.label_and_detail().1)
}

fn check_outages(facts: &QueueFacts) -> Option<Finding> {
    let lasted = facts.outages.iter().map(Problem::lasted).max()?;
    Some(Finding { severity: Degraded, lasted, described: facts.outages.clone(), ..Finding::default() })
}

fn check_runs(facts: &QueueFacts) -> Option<Finding> {
    let RunCounts { succeeded, failed, repeated } = facts.recent;
    // The retries of a few broken jobs may be all that runs.
    let telling = if facts.failing_types.is_empty() { failed.saturating_sub(repeated) } else { failed };
    (telling >= MIN_REPORTED_FAILURES.max(succeeded)).then(|| {
        // Released versions of `queuey doctor` read the number from this text.
        let text = format!("{failed} of the last {} runs failed", succeeded + failed);
        finding(Degraded, None, Problem::new(Kind::RunsFail { failures: failed }, text))
    })
}

fn check_type(queue: &str, latest: &LatestJobs, now: SystemTime) -> Finding {
    let lasted =
        latest.since_ms.and_then(|ms| now.duration_since(UNIX_EPOCH + Duration::from_millis(ms)).ok());
    // The text leaves the error out, because an error may have a password, and health has no login.
    let breaker = if latest.has_open_breaker { ", and its breaker is open" } else { "" };
    let text = format!(
        "{} of its last {} jobs on `{queue}` have failed{breaker}",
        latest.failed.len(),
        latest.count()
    );
    finding(Degraded, lasted, Problem::new(Kind::TypeFails, text))
}

/// Returns the first finding, with the problems of the others as its further problems.
fn combine(findings: Vec<Finding>) -> Finding {
    let mut findings = findings.into_iter();
    let mut first = findings.next().unwrap_or_default();
    for problem in findings.flat_map(|finding| finding.described) {
        if !first.described.contains(&problem) && !first.further.contains(&problem) {
            first.further.push(problem);
        }
    }
    first
}

/// Returns a problem that degrades its check at first, and fails readiness once it has lasted for `grace`.
fn unready_after(grace: Duration, since: Duration, kind: Kind, facts: &str) -> Finding {
    problem(if since < grace { Degraded } else { NotReady }, since, kind, facts)
}

fn problem(severity: Severity, since: Duration, kind: Kind, facts: &str) -> Finding {
    finding(severity, Some(since), Problem::new(kind, facts))
}

fn finding(severity: Severity, lasted: Option<Duration>, problem: Problem) -> Finding {
    Finding { severity, lasted, described: vec![problem.lasting(lasted)], ..Finding::default() }
}

#[cfg(test)]
mod tests;
