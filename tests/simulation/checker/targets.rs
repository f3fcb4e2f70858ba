//! A worker calls a queue behind if a job starts later than its target, and only if a job is late.

use super::{
    Report, Rule,
    stalls::details,
    timeline::{JobLine, Timeline},
};
use crate::{history::BEHIND, scenario::Shape};

/// Time for which a worker may remember a wait.
const MEMORY_MS: u64 = 30_000;

/// Time within which the driver has read a worker's health.
const READ_MS: u64 = 1_000;

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    let scenario = timeline.scenario;
    // The history lacks the due times of follow-ups, debounced jobs and scheduled runs.
    if let (Some(target_ms), None, None) =
        (scenario.queue.start_within_ms, scenario.outbox, scenario.queue.schedule_ms)
    {
        check_reports(timeline, target_ms, report);
        // Such jobs may have waited for their own keys.
        if !scenario.is_ordered() && scenario.queue.key_rate.is_none() {
            check_starts(timeline, target_ms, report);
        }
    }
}

fn check_reports(timeline: &Timeline<'_>, target_ms: u64, report: Report<'_>) {
    let may_be_late = |job: &JobLine, now: u64| {
        let open_until = job.settlements.last().map_or(now, |(at, ..)| at.ms.max(job.finished().ms).min(now));
        job.due.is_some_and(|due| due + target_ms <= open_until) && now <= open_until + MEMORY_MS
    };
    for (id, worker) in timeline.workers.iter().enumerate().filter(|(_, worker)| worker.faults.is_empty()) {
        for now in (worker.joined..worker.leaving.min(timeline.end)).step_by(READ_MS as usize) {
            let is_behind = details(worker, now).iter().any(|detail| detail.starts_with(BEHIND));
            if is_behind && !timeline.jobs.iter().any(|job| may_be_late(job, now)) {
                return report(Rule::Behind, now, &[], format!("worker {id} is behind, and no job is late"));
            }
        }
    }
}

fn check_starts(timeline: &Timeline<'_>, target_ms: u64, report: Report<'_>) {
    // A queue's check reports failures first, and the history omits that detail.
    let settlements = timeline.jobs.iter().flat_map(|job| &job.settlements);
    let failures = settlements.filter(|(.., outcome)| ["retried", "dead"].contains(outcome));
    let end = failures.map(|(at, ..)| at.ms).fold(timeline.end, u64::min);
    // The wait of a job that another worker has returned may be unknown.
    for job in timeline.jobs.iter().filter(|job| job.plan.shape == Shape::Plain && job.settlements.len() == 1)
    {
        let [run] = job.runs[..] else { continue };
        let worker = &timeline.workers[run.worker];
        let read_at = run.start.ms + READ_MS;
        let is_late = run.redeliveries == 0 && run.start.ms > job.enqueued.ms + target_ms + READ_MS;
        let is_read = worker.faults.is_empty() && read_at < worker.leaving.min(end);
        let changes = worker.health.iter().filter(|(at, _)| (run.start.ms..read_at).contains(at));
        let mut seen = changes.flat_map(|(_, details)| details).chain(details(worker, read_at));
        if is_late && is_read && seen.all(|detail| detail.starts_with("all ")) {
            report(
                Rule::Behind,
                read_at,
                &[job.id],
                format!("job {} was late, and health is silent", job.id),
            );
        }
    }
}
