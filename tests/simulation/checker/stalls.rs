//! A job that could run starts soon, or health names the reason. After the last fault, everything recovers.

use std::ops::Range;

use super::{
    Report, Rule,
    timeline::{JobLine, Run, Timeline, WorkerLine},
};
use crate::{
    history::{BEHIND, Event, StatusEvent},
    scenario::Shape,
};

/// Time without a start and without a reason from which a wait is a silent stall.
const MAX_SILENCE_MS: u64 = 10_000;

/// Time after a fault within which workers reconnect and elect their leaders.
const RECOVERY_MS: u64 = 2_000;

const STEP_MS: u64 = 500;

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    check_recovery(timeline, report);
    let queue = &timeline.scenario.queue;
    // The history doesn't show when a job expires, or for how long the rate of its key defers it.
    if queue.ttl_ms.is_some() || queue.key_rate.is_some() {
        return;
    }
    let is_progress = |(_, event): &&(u64, Event)| {
        matches!(
            event,
            Event::Started { .. }
                | Event::Scheduled { .. }
                | Event::Settled { outcome: "dead" | "expired", .. }
                | Event::Dropped
                | Event::Status(StatusEvent::FollowedUp { .. })
        )
    };
    let progress = timeline.events.iter().filter(is_progress).map(|(ms, _)| *ms);
    let mut starts = Vec::from_iter(progress.chain([0, timeline.end]));
    starts.sort_unstable();
    let max_silence_ms = MAX_SILENCE_MS + timeline.tolerance.lag_ms;
    for gap in starts.windows(2).filter(|gap| gap[1] - gap[0] > MAX_SILENCE_MS) {
        let mut silent_since = gap[0];
        for now in (gap[0]..gap[1]).step_by(STEP_MS as usize) {
            match timeline.jobs.iter().find(|job| could_start(timeline, job, now)) {
                Some(job) if !is_explained(timeline, now) && now - silent_since >= max_silence_ms => {
                    let text = format!(
                        "job {} could run since {silent_since} ms, and health names no reason",
                        job.id
                    );
                    return report(Rule::SilentStall, now, &[job.id], text);
                }
                Some(_) if !is_explained(timeline, now) => {}
                _ => silent_since = now,
            }
        }
    }
}

fn check_recovery(timeline: &Timeline<'_>, report: Report<'_>) {
    for (at, event) in timeline.events {
        match event {
            Event::Finished { left: left @ 1.. } => {
                let unfinished = timeline
                    .jobs
                    .iter()
                    .filter(|job| job.due.is_some() && !job.is_question() && job.finished().ms > *at);
                let jobs = Vec::from_iter(unfinished.take(3).map(|job| job.id));
                // On a slow link, the latest run of a schedule may be unsettled at every look.
                if *left > 1 || !jobs.is_empty() || timeline.scenario.queue.schedule_ms.is_none() {
                    report(Rule::Recovery, *at, &jobs, format!("{left} jobs are left"));
                }
            }
            Event::Failed { worker, error } => {
                report(Rule::Recovery, *at, &[], format!("worker {worker} fails: {error}"));
            }
            _ => {}
        }
    }
    for (id, worker) in
        timeline.workers.iter().enumerate().filter(|(_, worker)| worker.leaving >= timeline.end)
    {
        // A schedule keeps the worker busy, and the binding of a removed routing key stays. Being behind has its own rule.
        let is_lasting = |detail: &&String| {
            !detail.starts_with("all ")
                && !detail.starts_with(BEHIND)
                && !detail.ends_with("rate is used up")
                && !detail.contains("no handler for job `user` with their routing key")
        };
        if let Some(detail) = details(worker, timeline.end - 1).iter().find(is_lasting) {
            report(Rule::Recovery, timeline.end, &[], format!("worker {id} still reports: {detail}"));
        }
    }
}

/// Returns `true` if the job is due and unfinished, and if its key is free.
fn could_start(timeline: &Timeline<'_>, job: &JobLine, now: u64) -> bool {
    let is_open = |job: &JobLine| job.due.is_some_and(|due| due <= now) && now < job.finished().ms;
    let lacks_handler =
        |job: &JobLine| job.plan.shape == Shape::NewType && timeline.scenario.release.lacks_handler;
    let is_busy = |job: &JobLine| {
        // A delay counts from its settlement, which an alarm may hold up.
        let settled = |run: &Run| {
            job.settlements.iter().find(|(at, ..)| *at > run.end).map_or(run.end.ms, |(at, ..)| at.ms)
        };
        let until = |run: &Run| run.delay(timeline.scenario).map_or(run.end.ms, |delay| settled(run) + delay);
        // Only the layers of a handler learn that the database has cancelled a job.
        let is_unsettled = job.settlements.iter().any(|(at, ..)| now < at.ms);
        (lacks_handler(job) && (is_open(job) || is_unsettled || job.is_replayed))
            || job.runs.iter().any(|run| (run.start.ms..until(run)).contains(&now))
    };
    let keeps_key = |job: &JobLine| match timeline.scenario.queue.overtakes && !lacks_handler(job) {
        true => job.runs.iter().any(|run| (run.start.ms..run.end.ms).contains(&now)),
        false => is_busy(job),
    };
    let shares_key = |other: &&JobLine| timeline.scenario.is_ordered() && other.plan.key == job.plan.key;
    // Only the settlement of its predecessor publishes a later job of a chain.
    let is_published = job.plan.after.is_none_or(|before| {
        timeline.jobs[before]
            .settlements
            .iter()
            .any(|(at, _, outcome)| at.ms <= now && *outcome == "succeeded")
    });
    is_open(job)
        && is_published
        && !job.is_question()
        && !is_busy(job)
        && !timeline.jobs.iter().filter(shares_key).any(keeps_key)
}

/// Returns `true` if a fault lasts, if no worker has room for a job, or if a worker's health has a reason.
fn is_explained(timeline: &Timeline<'_>, now: u64) -> bool {
    let is_during = |time: &Range<u64>| (time.start..time.end + RECOVERY_MS).contains(&now);
    let present = || {
        timeline.workers.iter().enumerate().filter(|(_, worker)| (worker.joined..worker.left).contains(&now))
    };
    let is_pause = |detail: &String| detail.starts_with("paused");
    let running = |id| {
        timeline
            .runs()
            .filter(|(_, run)| run.worker == id && (run.start.ms..run.end.ms).contains(&now))
            .count()
    };
    let has_room = |(id, worker): (usize, &WorkerLine)| {
        let room = match timeline.scenario.queue.batch {
            Some(_) => 1,
            None => usize::from(worker.release.prefetch),
        };
        running(id) < room && now < worker.leaving && !details(worker, now).iter().any(is_pause)
    };
    // A paused worker may keep the jobs of a plain queue, but must hand its shards over.
    let is_reason =
        |detail: &String| !(detail.starts_with(BEHIND) || is_pause(detail) && timeline.scenario.is_ordered());
    let holds_batches = timeline.scenario.queue.batch.is_some() && !present().all(has_room);
    // Running jobs may take the whole prefetch of a shard, and no other worker can run the jobs behind them.
    let fills_shard = timeline.scenario.is_ordered()
        && present().any(|(id, worker)| running(id) >= worker.release.prefetch.into());
    timeline.workers.iter().flat_map(|worker| &worker.faults).any(|(time, _)| is_during(time))
        || timeline.alarms.iter().any(is_during)
        || !present().any(has_room)
        || holds_batches
        || fills_shard
        || present().any(|(_, worker)| details(worker, now).iter().any(is_reason))
}

pub(super) fn details(worker: &WorkerLine, now: u64) -> &[String] {
    worker.health.iter().rev().find(|(at, _)| *at <= now).map_or(&[], |(_, details)| details)
}
