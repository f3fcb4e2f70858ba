//! The stored statuses of tracked jobs agree with the history.

use super::{
    Report, Rule,
    timeline::{JobLine, NEVER, Timeline},
};
use crate::{
    history::{Ending, Event, JobId, StatusEvent, StoredJob},
    scenario::Shape,
};

mod groups;
#[cfg(test)]
mod tests;

const FINAL_STATES: [&str; 4] = ["succeeded", "dead", "discarded", "cancelled"];

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    let (Some(_), Some(&(end, _))) = (timeline.scenario.outbox, timeline.events.last()) else { return };
    for job in &timeline.jobs {
        let (id, status) = (job.id, stored(timeline, job.id));
        let jobs = Vec::from_iter(job.plan.after.into_iter().chain([id]));
        if let Some(problem) = find_disagreement(timeline, job, status) {
            report(Rule::Status, end, &jobs, format!("job {id} {problem}: {status:?}"));
        }
        let is_open = status.is_some_and(|status| !FINAL_STATES.contains(&status.state));
        if is_open && timeline.is_drained() && !may_stay_open(timeline, job) {
            report(Rule::OpenStatus, end, &jobs, format!("job {id} stays open: {status:?}"));
        }
        check_success_is_last(job, report);
    }
    groups::check(timeline, end, report);
}

fn find_disagreement(
    timeline: &Timeline<'_>,
    job: &JobLine,
    status: Option<StoredJob>,
) -> Option<&'static str> {
    let is_committed = timeline.jobs[job.plan.after.unwrap_or(job.id)].enqueued != NEVER;
    let needs_status = is_committed && job.plan.is_tracked();
    let Some(status) = status else { return needs_status.then_some("has no status") };
    let has_succeeded = status.state == "succeeded";
    let answer = (has_succeeded && job.plan.shape != Shape::NewType).then_some(job.id);
    let is_acknowledged = job.settlements.iter().any(|(.., outcome)| *outcome == "succeeded");
    let problems = [
        (!needs_status, "is untracked or uncommitted, and has a status"),
        (!has_cause(timeline, job, status.state), "has a state without a cause"),
        (is_acknowledged && !has_succeeded, "has lost its success"),
        (status.answer != answer, "has a wrong answer"),
        (status.runs < job.runs.len(), "has uncounted runs"),
    ];
    problems.into_iter().find_map(|(is_found, problem)| is_found.then_some(problem))
}

fn has_cause(timeline: &Timeline<'_>, job: &JobLine, state: &str) -> bool {
    let before = job.plan.after.map(|before| &timeline.jobs[before]);
    let is_dropped = |job: &JobLine| job.cancelling.min(job.first_outcome(&["expired"])) != NEVER;
    let has_discarded = |job: &JobLine| job.first_end(&[Ending::Discarded]) != NEVER;
    match state {
        "succeeded" => job.first_end(&[Ending::Succeeded]) != NEVER,
        "discarded" => has_discarded(job) || before.is_some_and(has_discarded),
        "blocked" => before.is_some_and(|before| before.first_outcome(&["dead"]) != NEVER),
        "cancelled" => is_dropped(job) || before.is_some_and(is_dropped),
        // A fault may prevent the dead letter, and a worker may then drop the redelivery as cancelled.
        "dead" => {
            job.first_outcome(&["dead"]) != NEVER
                && (last_dead_reason(timeline, job).is_some()
                    || job.cancelling != NEVER
                    || !timeline.is_drained())
        }
        _ => true,
    }
}

/// Returns `true` if the job waits for a replay, and no worker could end its status. The broker applies a TTL itself.
fn may_stay_open(timeline: &Timeline<'_>, job: &JobLine) -> bool {
    let follows_dead_job = job.plan.after.is_some_and(|before| {
        job.runs.is_empty() && last_dead_reason(timeline, &timeline.jobs[before]).is_some()
    });
    follows_dead_job || last_dead_reason(timeline, job).is_some_and(|reason| reason.starts_with("expired"))
}

/// Checks that the tracker stops the duplicates of a success.
fn check_success_is_last(job: &JobLine, report: Report<'_>) {
    let Some((settled, ..)) = job.settlements.iter().find(|(.., outcome)| *outcome == "succeeded") else {
        return;
    };
    if let Some(run) = job.runs.iter().find(|run| run.start > *settled)
        && job.plan.is_tracked()
    {
        report(Rule::Done, run.end.ms, &[job.id], format!("job {} starts after its stored success", job.id));
    }
}

/// Returns the reason of the job's dead letter, or `None` if it has none at the end.
fn last_dead_reason<'a>(timeline: &Timeline<'a>, job: &JobLine) -> Option<&'a str> {
    let mut last_events = timeline.events.iter().rev().take_while(|(_, event)| *event != Event::Calm);
    last_events.find_map(|(_, event)| match event {
        Event::Dead { job: dead, reason } if *dead == job.id => Some(reason.as_str()),
        _ => None,
    })
}

fn stored(timeline: &Timeline<'_>, id: JobId) -> Option<StoredJob> {
    timeline.events.iter().rev().find_map(|(_, event)| match *event {
        Event::Status(StatusEvent::Stored { job, status }) if job == id => Some(status),
        _ => None,
    })
}
