//! The promises of the outbox, of `Once` and of unique jobs.

use super::{
    Report, Rule,
    timeline::{JobLine, NEVER, Timeline},
};
use crate::{
    history::{Event, SqlEvent},
    scenario::{Fault, OutboxPlan, Shape},
};

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    let Some(plan) = timeline.scenario.outbox else { return };
    for job in &timeline.jobs {
        let id = job.id;
        if let Some(run) = job.runs.first().filter(|_| job.written.is_some() && job.enqueued == NEVER) {
            report(Rule::Uncommitted, run.start.ms, &[id], format!("job {id} starts without a commit"));
        }
        let effect = Event::Sql(SqlEvent::Effect { job: id });
        let effects = timeline.events.iter().filter(|(_, event)| *event == effect).count();
        if effects > 1 || (effects == 0 && !job.runs.is_empty()) {
            report(Rule::Effect, timeline.end, &[id], format!("job {id} has {effects} effects"));
        }
        check_debounce(timeline, job, report);
    }
    check_marks(timeline, plan, report);
    check_holders(timeline, report);
}

fn check_marks(timeline: &Timeline<'_>, plan: OutboxPlan, report: Report<'_>) {
    for (position, (at, event)) in timeline.events.iter().enumerate() {
        let Event::Sql(SqlEvent::Marked { job, worker, replays, is_cancelled }) = *event else { continue };
        // `Once` leaves the duplicates of a tracked job to the tracker.
        if timeline.jobs[job].plan.is_tracked() {
            continue;
        }
        let mut faults = timeline.workers[worker].faults.iter();
        if is_cancelled
            && faults.any(|(time, fault)| time.contains(at) && (plan.shares_faults || *fault == Fault::Kill))
        {
            continue;
        }
        let mut runs = timeline.jobs[job].runs.iter();
        if let Some(run) = runs.find(|run| run.turn.replays == replays && run.start.position > position) {
            report(Rule::Done, run.end.ms, &[job], format!("job {job} starts after it was marked as done"));
        }
    }
}

fn check_holders(timeline: &Timeline<'_>, report: Report<'_>) {
    for (_, event) in timeline.events {
        let Event::Sql(SqlEvent::Exists { holder, committing_at, .. }) = *event else { continue };
        // The start of the run would be too early, because the run waits in `Once` for the commit.
        let is_later_start = |(at, event): &(u64, Event)| {
            *at >= committing_at && matches!(event, Event::Started { job, .. } if *job == holder)
        };
        let job = &timeline.jobs[holder];
        let may_never_run = job.cancelling != NEVER
            || job.expired().is_some()
            || job.dead_reasons.iter().any(|reason| ["expired", "delivered"].contains(reason));
        if !may_never_run && !timeline.events.iter().any(is_later_start) {
            let text =
                format!("job {holder} holds its key at {committing_at} ms, and never starts afterwards");
            report(Rule::Exists, timeline.end, &[holder], text);
        }
    }
}

fn check_debounce(timeline: &Timeline<'_>, job: &JobLine, report: Report<'_>) {
    let Shape::Unique { debounce_ms: Some((quiet, at_most)) } = job.plan.shape else { return };
    let (Some(first), Some(run)) = (job.due, job.runs.first()) else { return };
    let clock_ms = timeline.tolerance.clock_ms;
    let due = timeline.events.iter().fold(first + quiet, |due, (at, event)| match *event {
        // A relay may have published the job before a later commit.
        Event::Sql(SqlEvent::Exists { holder, called_at, .. }) if holder == job.id && at + clock_ms < due => {
            (called_at + quiet).clamp(due, first + at_most)
        }
        _ => due,
    });
    if run.start.ms + clock_ms < due {
        report(Rule::Debounce, run.start.ms, &[job.id], format!("job {} starts before {due} ms", job.id));
    }
}
