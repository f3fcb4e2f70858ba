//! Finds the jobs that are late or fail, whatever the cause. No I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use queuey_core::{
    backend::shell_word,
    control::{LatestJobs, ProblemKind},
};

use super::{
    finding::{
        Finding, Severity,
        Severity::{Fine, Unseen, Warning},
        advised, finding, quoted,
    },
    parking::advise_return,
    reports::Reported,
};
use crate::{
    OutboxBacklog,
    survey::{Log, SurveyedQueue},
    time::describe_time,
};

const ABOUT: &str = "jobs";

/// Maximum number of queues whose dead letters are counted by name.
const MAX_NAMED: usize = 5;

/// Length from which a pause may be forgotten.
const LONG_PAUSE_MS: u64 = 3_600_000;

/// `marked` has the queues with the marker of a pause. `has_gaps` is `true` if the survey lacks a queue or a control log.
pub(super) fn judge(
    queues: &BTreeMap<String, SurveyedQueue>,
    reported: &[Reported],
    marked: &BTreeSet<&str>,
    has_gaps: bool,
    now_ms: u64,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, queue) in queues {
        let own = Vec::from_iter(reported.iter().filter(|it| it.is_about(name)));
        let without_handler = own.iter().find(|it| it.first.problem.kind == ProblemKind::NoWorker);
        findings.extend(check_workers(
            name,
            queue,
            marked.contains(&**name),
            without_handler.map_or(0, |it| it.workers),
        ));
        findings.extend(check_wait(name, queue));
        let severity = own.iter().map(|it| it.severity()).max().unwrap_or(Warning);
        for (job_type, latest) in queue.activity.failing_types() {
            findings.push(failing_type(severity, (name, job_type), latest, now_ms));
        }
        findings.extend(check_pause(name, queue, now_ms));
    }
    findings.extend(check_coverage(queues, has_gaps));
    if findings.is_empty() {
        findings.push(finding(
            Fine,
            ABOUT,
            "no queue is behind or lacks a worker for its jobs, and no job type is failing",
        ));
    }
    findings
}

/// `idle_workers` is the number of running workers that have no handler for the queue.
fn check_workers(
    name: &str,
    queue: &SurveyedQueue,
    has_marker: bool,
    idle_workers: usize,
) -> Option<Finding> {
    queue.lacks_worker().then(|| {
        let mut facts = format!("`{name}` has ready jobs, but no worker");
        let rows = queue.outbox.map_or(0, OutboxBacklog::total);
        let advice = if let Some(advice) = advise_return(name, rows > 0) {
            if rows > 0 {
                facts += &format!(", and more are parked in the outbox (jobs: {rows})");
            }
            advice
        } else if has_marker {
            format!("run `queuey queue resume {} --marker` if its pause should end", shell_word(name))
        } else if idle_workers > 0 {
            facts += &format!(": the running workers have no handler for them (workers: {idle_workers})");
            format!(
                "deploy a handler, or start a worker for this queue, and run `queuey stats {}`",
                shell_word(name)
            )
        } else {
            format!("start a worker for this queue, and run `queuey stats {}`", shell_word(name))
        };
        Finding { lacks_worker: true, ..advised(Warning, "workers", &facts, advice) }
    })
}

/// Counts the dead letters. They are no warning, because a team may keep some on purpose.
pub(super) fn count_dead_letters(queues: &BTreeMap<String, SurveyedQueue>) -> Option<Finding> {
    let mut counts = Vec::from_iter(queues.iter().filter_map(|(name, queue)| Some((name, queue.dead?))));
    counts.retain(|(_, dead)| *dead > 0);
    counts.sort_by_key(|(_, dead)| Reverse(*dead));
    let all: u64 = counts.iter().map(|(_, dead)| dead).sum();
    let mut named =
        Vec::from_iter(counts.iter().take(MAX_NAMED).map(|(name, dead)| format!("{dead} of `{name}`")));
    named.extend((counts.len() > MAX_NAMED).then(|| "more of other queues".to_owned()));
    let subject = if all == 1 { "dead letter waits" } else { "dead letters wait" };
    let facts = format!("{all} {subject} for an operator: {}", named.join(", "));
    (all > 0).then(|| advised(Fine, "dead letters", &facts, "run `queuey dead` for their causes"))
}

fn check_wait(name: &str, queue: &SurveyedQueue) -> Option<Finding> {
    queue.is_behind().then(|| {
        let facts = format!("`{name}` is behind: {}", queue.activity.sum.describe_wait());
        advised(Warning, ABOUT, &facts, format!("run `queuey stats {} --types`", shell_word(name)))
    })
}

fn failing_type(
    severity: Severity,
    (queue, job_type): (&str, &str),
    latest: &LatestJobs,
    now_ms: u64,
) -> Finding {
    let breaker = if latest.has_open_breaker { ", and its breaker is open" } else { "" };
    // The dashboard reads backticks as markup.
    let facts = format!(
        "`{job_type}` on `{queue}` began to fail at least {} ({} of its last {} jobs){breaker}; the last error is \"{}\"",
        describe_time(latest.since_ms.unwrap_or(now_ms).min(now_ms), now_ms),
        latest.failed.len(),
        latest.count(),
        latest.last_error.replace('`', "'"),
    );
    let jobs = format!("{} --type {}", shell_word(queue), shell_word(job_type));
    // The jobs that wait for a breaker are deferrals.
    let kind = if latest.has_open_breaker { "" } else { " --retries" };
    advised(
        severity,
        ABOUT,
        &facts,
        format!("run `queuey delayed ls {jobs}{kind}` and `queuey dead ls {jobs}`"),
    )
}

fn check_pause(name: &str, queue: &SurveyedQueue, now_ms: u64) -> Option<Finding> {
    if let Some(clear) = &queue.clear {
        return clear.is_abandoned(now_ms).then(|| {
            let facts =
                format!("`{name}` is paused by a clear that began {}", describe_time(clear.began_ms, now_ms));
            advised(Warning, ABOUT, &facts, format!("if its process has ended, {}", clear.advice(name)))
        });
    }
    let recorded_ms = queue.paused_since_ms.map(|since_ms| now_ms.saturating_sub(since_ms));
    let (how, advice) = match &queue.pause {
        Some(pause) => (
            pause.told(now_ms).replace('`', "'"),
            format!("run `queuey queue resume {}` if it should run", shell_word(name)),
        ),
        None if queue.workers.paused > 0 => {
            ("paused in a worker".to_owned(), "run `queuey workers` to find that worker".to_owned())
        }
        None => return None,
    };
    match recorded_ms.max(queue.activity.sum.paused_ms) {
        Some(lasted_ms) if lasted_ms > LONG_PAUSE_MS => {
            let began = describe_time(now_ms.saturating_sub(lasted_ms), now_ms);
            Some(advised(
                Warning,
                ABOUT,
                &format!("the pause of `{name}` began at least {began} ({how})"),
                advice,
            ))
        }
        None if queue.pause.is_some() => Some(advised(
            Unseen,
            ABOUT,
            &format!("the pause of `{name}` began at an unknown time ({how})"),
            advice,
        )),
        _ => None,
    }
}

/// Says for which queues the other checks may have missed something.
fn check_coverage(queues: &BTreeMap<String, SurveyedQueue>, has_gaps: bool) -> Option<Finding> {
    const FACTS: &str = "late and failing jobs can't be seen";
    if has_gaps {
        let advice = "run `queuey stats` for the broker's counts".to_owned();
        return Some(advised(Unseen, ABOUT, &format!("{FACTS} without the workers' reports"), advice));
    }
    if queues.is_empty() {
        let advice = "name the queues with `--spec`, or use the management API".to_owned();
        return Some(advised(Unseen, ABOUT, &format!("{FACTS}, because no queue was found"), advice));
    }
    let partial = queues.iter().filter(|(_, queue)| queue.workers.silent > 0);
    // Workers with markers leave no trace on the broker, and their broker may not support the streams of a control log.
    let may_use_markers = partial.clone().all(|(_, queue)| queue.log == Log::Missing);
    let may_be_slow = partial.clone().all(|(_, queue)| matches!(queue.log, Log::Read(_)));
    let facts = format!("{FACTS} in some or all workers of {}", quoted(partial.map(|(name, _)| &**name))?);
    let advice = if may_use_markers {
        "they have no control log, which is normal with `pause_by_markers()`; watch their metrics and health checks instead, or create the log as `pausing.md` says"
    } else if may_be_slow {
        "try again, because they may be busy; `queuey workers` lists those that answer, which a worker with `control(false)` never does"
    } else {
        "remove any `control(false)`; `queuey workers` lists those that answer"
    };
    // Another warning has the workers that don't answer at all.
    Some(advised(Unseen, ABOUT, &facts, advice.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use queuey_core::{Pause, control::WorkerReport};

    use super::*;
    use crate::QueueActivity;

    fn reported(queues: &[&str]) -> SurveyedQueue {
        let report = |queue| {
            let json = format!(
                r#"{{"id":"1","host":"h","pid":1,"version":"0","slots":1,"running":0,"queues":{{"q":{queue}}}}}"#
            );
            WorkerReport::from_bytes(json.as_bytes()).unwrap()
        };
        let activity = QueueActivity::of("q", &Vec::from_iter(queues.iter().map(report)), 0);
        SurveyedQueue { activity, ..SurveyedQueue::default() }
    }

    #[test]
    fn an_unknown_figure_is_never_fine() {
        const REPORT: &str = r#"{"running":0,"activity":{"start_within_ms":5000}}"#;
        let mut lagging = reported(&[REPORT]);
        lagging.activity.add_outbox_lag(Duration::from_secs(6));
        let mut partial = reported(&[REPORT]);
        partial.workers.silent = 1;
        for (queue, severity, text) in [
            (reported(&[REPORT]), Fine, "no queue is behind"),
            (partial, Unseen, "workers of `q`"),
            (SurveyedQueue { pause: Some(Pause::new("", "")), ..reported(&[]) }, Unseen, "unknown time"),
            (lagging, Warning, "its jobs wait 6s, and should start within 5s"),
        ] {
            let findings = judge(&[("q".to_owned(), queue)].into(), &[], &BTreeSet::new(), false, 0);
            assert!(
                matches!(&findings[..], [it] if it.severity == severity && it.detail.contains(text)),
                "{findings:?}"
            );
        }
    }
}
