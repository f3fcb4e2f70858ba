//! Every confirmed job ends for a reason that the scenario contains, and every repetition has a cause.

use super::{
    Report, Rule,
    timeline::{JobLine, Moment, NEVER, Timeline},
};
use crate::{
    history::{Ending, Event, WorkerId},
    scenario::Shape,
};

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    let is_drained = timeline.is_drained();
    for job in timeline.jobs.iter().filter(|job| job.due.is_some()) {
        if let Some(problem) = find_wrong_ending(timeline, job, is_drained) {
            report(Rule::Ending, timeline.end, &[job.id], format!("job {} {problem}", job.id));
        }
        check_duplicates(timeline, job, report);
    }
    for (job, run) in
        timeline.runs().filter(|(_, run)| run.redeliveries > returns_until(timeline, run.start.ms))
    {
        let text = format!("job {} has {} redeliveries without as many faults", job.id, run.redeliveries);
        report(Rule::Redeliveries, run.start.ms, &[job.id], text);
    }
    check_schedule(timeline, report);
}

fn find_wrong_ending(timeline: &Timeline<'_>, job: &JobLine, is_drained: bool) -> Option<String> {
    let ended = |ending| job.runs.iter().any(|run| run.ending == ending);
    let is_cancelled = |job: &JobLine| job.cancelling != NEVER;
    let has_cause = |outcome: &str| match outcome {
        "succeeded" => ended(Ending::Succeeded),
        // `Once` discards the duplicates of a finished job.
        "discarded" if timeline.scenario.outbox.is_some() && ended(Ending::Succeeded) => true,
        // The tracker discards a job whose status is `cancelled`.
        "discarded" => ended(Ending::Discarded) || (job.plan.is_tracked() && is_cancelled(job)),
        "cancelled" => is_cancelled(job),
        "expired" => may_expire(timeline, job),
        _ => true,
    };
    if let Some((.., outcome)) = job.settlements.iter().find(|(.., outcome)| !has_cause(outcome)) {
        return Some(format!("is settled as {outcome} without a cause"));
    }
    let has_cause = |reason: &str| match reason {
        // The tracker fails the duplicate of a dead job.
        "fatal" if job.outcomes.iter().filter(|(_, outcome)| *outcome == "dead").count() > 1 => true,
        "fatal" | "max attempts" => ended(Ending::GaveUp),
        "delivered" => returns_until(timeline, timeline.end) > timeline.scenario.queue.redelivery_limit,
        "no handler" => job.plan.shape == Shape::NewType && !had_handler(timeline, job),
        "expired" => timeline.scenario.queue.ttl_ms.is_some(),
        _ => false,
    };
    if let Some(reason) = job.dead_reasons.iter().find(|reason| !has_cause(reason)) {
        return Some(format!("is a dead letter without a cause: {reason}"));
    }
    // A job that is still on the broker breaks the rule of recovery instead. If the predecessor in a chain
    // has run again, it may have ended otherwise.
    let is_cut_off = job.plan.after.is_some_and(|before| {
        let before = &timeline.jobs[before];
        is_cancelled(before) || !before.dead_reasons.is_empty() || before.expired().is_some()
    });
    let is_over = ended(Ending::Succeeded) || ended(Ending::Discarded) || !job.dead_reasons.is_empty();
    let is_over = is_over || job.expired().is_some();
    (is_drained && !(is_over || is_cancelled(job) || job.is_question() || is_cut_off))
        .then(|| "is lost".to_owned())
}

/// Returns `true` if the job was old enough to expire, and had not begun. A fault may leave a second copy of it.
fn may_expire(timeline: &Timeline<'_>, job: &JobLine) -> bool {
    let (Some(limit), Some(due), Some(at)) = (timeline.scenario.queue.expires_ms, job.due, job.expired())
    else {
        return false;
    };
    let may_have_copy = timeline.workers.iter().any(|worker| !worker.faults.is_empty())
        || timeline.tolerance.republishes > 0
        || job.written.is_some();
    at.ms + timeline.tolerance.clock_ms >= due + limit
        && (job.runs.is_empty() || job.is_replayed || may_have_copy || timeline.may_have_lost_state(at.ms))
}

/// Returns `true` if a worker with the handler should have got the job before it became a dead letter. On a
/// queue without shards, chance decides which worker gets a job.
fn had_handler(timeline: &Timeline<'_>, job: &JobLine) -> bool {
    let mut settlements = job.settlements.iter();
    let Some((died, ..)) = settlements.find(|(.., outcome)| *outcome == "no-handler") else { return false };
    let mut able =
        timeline.workers.iter().filter(|worker| !worker.release.lacks_handler && worker.faults.is_empty());
    // The shard may pass through each worker without the handler first.
    let passing_ms =
        6_000 * timeline.workers.iter().filter(|worker| worker.release.lacks_handler).count() as u64;
    timeline.scenario.is_ordered()
        && !timeline.scenario.changes_shards()
        && able.any(|worker| worker.joined + passing_ms < died.ms && died.ms < worker.leaving)
}

/// Returns the number of events until `ms` that may count as a redelivery. An orderly stop or handover must not.
fn returns_until(timeline: &Timeline<'_>, ms: u64) -> u32 {
    let counts = |event: &Event| match event {
        Event::Fault { .. } => true,
        Event::Alarm { .. } => timeline.scenario.is_ordered(),
        Event::Stopping { .. } => {
            // During an alarm, the broker confirms no copy.
            let may_requeue = timeline.alarms.iter().any(|alarm| alarm.start <= ms)
                && timeline.scenario.releases().any(|release| release.shards.is_none());
            may_requeue || timeline.may_have_lost_state(ms)
        }
        Event::Settled { outcome, .. } => *outcome == "aborted",
        _ => false,
    };
    let timeouts = timeline.runs().filter(|(job, run)| run.start.ms < ms && timeline.has_timed_out(job, run));
    (timeline.events.iter().filter(|(at, event)| *at <= ms && counts(event)).count() + timeouts.count())
        as u32
}

fn check_duplicates(timeline: &Timeline<'_>, job: &JobLine, report: Report<'_>) {
    // A worker moves a job that is delayed, chained, replayed or from a release without shards, and acks it then.
    let is_moved = timeline.scenario.is_ordered()
        && (matches!(job.plan.shape, Shape::Delayed { .. })
            || job.plan.after.is_some()
            || job.is_replayed
            || timeline.unordered_from.is_some());
    let faults = timeline.workers.iter().flat_map(|worker| &worker.faults);
    let faults_during_move = faults.filter(|(time, _)| is_moved && job.due <= Some(time.end)).count();
    // A pause, a rate or a redelivery republishes a job without a run, and a fault may come before the ack.
    let is_copied = |&&(at, worker, _): &&(Moment, WorkerId, &str)| {
        !timeline.scenario.is_ordered()
            && timeline.workers[worker].faults.iter().any(|(time, _)| time.contains(&at.ms))
            && !job.runs.iter().any(|run| run.worker == worker && timeline.is_result_lost(job, run))
    };
    let copies = job.settlements.iter().filter(is_copied).count() + timeline.tolerance.republishes;
    // A relay publishes a row again if a fault or an alarm has kept it from deleting the row.
    let outages = timeline.workers.iter().flat_map(|worker| &worker.faults).map(|(time, _)| time);
    let outages =
        outages.chain(&timeline.alarms).filter(|time| job.written.is_some() && job.due <= Some(time.end));
    let copies = copies + outages.count();
    // A predecessor in a chain that runs again publishes the job again.
    let before = job.plan.after.map(|before| &timeline.jobs[before]);
    let lost_links = before.map_or(0, |before| {
        let successes = before.runs.iter().filter(|run| run.ending == Ending::Succeeded).count();
        before.runs.iter().filter(|run| timeline.is_result_lost(before, run)).count().max(successes - 1)
    });
    for (index, run) in job.runs.iter().enumerate() {
        let twins: Vec<_> = job.runs[..=index].iter().filter(|other| other.turn == run.turn).collect();
        // A run whose result is lost can repeat all later turns too.
        let causes = job.runs[..=index].iter().filter(|other| timeline.is_result_lost(job, other)).count();
        if twins.len() > lost_links + causes + 1 + faults_during_move + copies
            && !timeline.may_have_lost_state(run.start.ms)
        {
            let text =
                format!("job {} runs again on worker {} without a cause: {:?}", job.id, run.worker, run.turn);
            report(Rule::Duplicate, run.start.ms, &[job.id], text);
        }
    }
}

fn check_schedule(timeline: &Timeline<'_>, report: Report<'_>) {
    let (mut seen, period_ms) = (Vec::new(), timeline.scenario.queue.schedule_ms.unwrap_or(0));
    for (at, event) in timeline.events {
        let Event::Scheduled { period, .. } = *event else { continue };
        // The wall clock differs from the clock of the history by less than a millisecond.
        if at + 1 + timeline.tolerance.clock_ms < period * period_ms {
            report(Rule::Early, *at, &[], format!("scheduled run {period} starts early"));
        }
        if seen.contains(&period) && timeline.workers.iter().all(|worker| worker.faults.is_empty()) {
            report(Rule::Duplicate, *at, &[], format!("scheduled run {period} runs again without a fault"));
        }
        seen.push(period);
    }
}
