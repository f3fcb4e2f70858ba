//! No job starts early, after its expiry or its cancellation, above its rate, out of its key's order, or in a batch that it
//! may crash.

use super::{
    Report, Rule,
    timeline::{JOIN_MS, JobLine, Moment, NEVER, Run, Timeline, WorkerLine},
};
use crate::{
    history::{Ending, Event},
    scenario::Shape,
};

/// Step to which a broker rounds delays up.
const DELAY_STEP_MS: u64 = 1_000;

/// Time from a worker's last decision to the call of the handler, if the host is suspended in between.
const START_MS: u64 = 500;

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    for (job, run) in timeline.runs() {
        let (at, id) = (run.start.ms, job.id);
        if earliest_start(timeline, job, run)
            .is_none_or(|earliest| at + timeline.tolerance.clock_ms < earliest)
        {
            report(Rule::Early, at, &[id], format!("job {id} starts early: {:?}", run.turn));
        }
        if run.start > job.cancelled && run.turn.replays == 0 {
            report(Rule::Cancelled, at, &[id], format!("job {id} starts after its cancellation"));
        }
    }
    timeline.jobs.iter().for_each(|job| check_expiry(timeline, job, report));
    check_rates(timeline, report);
    check_batches(timeline, report);
    if timeline.scenario.is_ordered() {
        let keyed = Vec::from_iter(timeline.jobs.iter().filter(|job| timeline.has_key(job)));
        let pairs = keyed.iter().flat_map(|first| keyed.iter().map(move |second| (first, second)));
        for (first, second) in
            pairs.filter(|(one, other)| one.id != other.id && one.plan.key == other.plan.key)
        {
            if let Some((at, text)) = find_disorder(timeline, first, second) {
                report(
                    Rule::Order,
                    at,
                    &[first.id, second.id],
                    format!("job {} {text} job {}", second.id, first.id),
                );
            }
        }
    }
}

fn check_batches(timeline: &Timeline<'_>, report: Report<'_>) {
    for (at, event) in timeline.events {
        if let Event::Batched { job, redeliveries: 2.., size: 2.. } = event {
            report(Rule::Batch, *at, &[*job], format!("job {job} shares a call after two redeliveries"));
        }
    }
}

/// Returns the end of the delay before a run, or `None` if nothing has led to the run.
fn earliest_start(timeline: &Timeline<'_>, job: &JobLine, run: &Run) -> Option<u64> {
    let steps = |run: &Run| run.turn.attempt + run.turn.deferrals;
    if steps(run) == 1 || timeline.may_have_lost_state(run.start.ms) {
        return job.due;
    }
    let previous = job
        .runs
        .iter()
        .filter(|other| other.turn.replays == run.turn.replays && steps(other) + 1 == steps(run));
    previous.filter_map(|other| Some(other.end.ms + other.delay(timeline.scenario)?)).min()
}

fn check_expiry(timeline: &Timeline<'_>, job: &JobLine, report: Report<'_>) {
    let (Some(limit), Some(run)) = (timeline.scenario.queue.expires_ms, job.runs.first()) else { return };
    let delay = match job.plan.shape {
        // A relay makes such a job due when it publishes the job.
        Shape::Delayed { .. } | Shape::Unique { .. } if job.written.is_some() => return,
        Shape::Delayed { ms } => ms + DELAY_STEP_MS,
        _ => 0,
    };
    let at = run.start.ms;
    // A job that was in a worker during a fault, or that an alarm has kept from being copied, may have started.
    let faults = timeline.workers.iter().flat_map(|worker| &worker.faults).map(|(time, _)| time);
    let may_have_started = faults.chain(&timeline.alarms).any(|time| time.start <= at)
        || timeline.runs().any(|(job, other)| other.start.ms < at && timeline.has_timed_out(job, other))
        || job.is_replayed;
    if !may_have_started && at > job.enqueued.ms + delay + limit + START_MS + timeline.tolerance.lag_ms {
        report(Rule::Expiry, at, &[job.id], format!("job {} starts after its expiry", job.id));
    }
}

fn check_rates(timeline: &Timeline<'_>, report: Report<'_>) {
    let queue = &timeline.scenario.queue;
    // A pause before the handler moves a start towards the next starts, under a worker's own rate or after the end
    // of a permit.
    let second_ms = 1_000u64.saturating_sub(timeline.tolerance.pause_ms);
    let mut check = |what: String, limit: usize, selects: &dyn Fn(&JobLine, &Run) -> bool| {
        let mut starts = Vec::from_iter(
            timeline.runs().filter(|(job, run)| selects(job, run)).map(|(job, run)| (run.start.ms, job.id)),
        );
        starts.sort_unstable();
        if let Some(window) =
            starts.windows(limit + 1).find(|window| window[limit].0 - window[0].0 < second_ms)
        {
            let text = format!("{what} starts more than {limit} jobs in a second");
            report(Rule::Rate, window[limit].0, &Vec::from_iter(window.iter().map(|(_, job)| *job)), text);
        }
    };
    if let Some(rate) =
        timeline.scenario.releases().filter_map(|release| release.rate).max().filter(|_| queue.shares_rate)
    {
        check("the fleet".to_owned(), rate as usize, &|_, _| true);
    }
    for (id, worker) in timeline.workers.iter().enumerate().filter(|_| !queue.shares_rate) {
        // The quota of 100 ms, or a whole batch, may start at once.
        let Some(rate) = worker.release.rate.map(|rate| rate as usize) else { continue };
        check(format!("worker {id}"), rate + (rate / 10).max(1) + queue.batch.unwrap_or(0), &|_, run| {
            run.worker == id
        });
    }
    let keys = timeline.jobs.iter().map(|job| job.plan.key + 1).max().unwrap_or(0);
    for (key, rate) in (0..keys).filter_map(|key| Some((key, queue.key_rate?))) {
        check(format!("key {key}"), rate as usize, &|job, _| {
            job.plan.key == key && job.plan.shape != Shape::NewType
        });
    }
}

/// Returns the time and a description of a wrong start of `second`, which has the key of `first`.
fn find_disorder(timeline: &Timeline<'_>, first: &JobLine, second: &JobLine) -> Option<(u64, &'static str)> {
    // A worker that has lost its connection may finish its running job beside the next worker.
    let overlaps = |run: &&Run| {
        first.runs.iter().any(|other| {
            (other.start..other.end).contains(&run.start) && !timeline.is_result_lost(first, other)
        })
    };
    if let Some(run) = second.runs.iter().find(overlaps) {
        return Some((run.start.ms, "starts beside"));
    }
    // A return to an earlier number of shards puts new jobs behind old ones. Workers move the jobs that were delayed
    // across a change of the number.
    let counts = Vec::from_iter(timeline.scenario.releases().filter_map(|release| release.shards));
    let is_moved =
        |job: &JobLine| timeline.scenario.changes_shards() && matches!(job.plan.shape, Shape::Delayed { .. });
    if !counts.is_sorted() || is_moved(first) || is_moved(second) {
        return None;
    }
    // The relays of two releases are producers with both numbers of shards, between which keys have no order.
    let is_outdated = |worker: &&WorkerLine| worker.release.shards != counts.last().copied();
    let mut outdated = timeline.workers.iter().filter(is_outdated);
    if timeline.scenario.outbox.is_some() && outdated.any(|worker| first.enqueued.ms <= worker.left) {
        return None;
    }
    // A question may end unseen, and a replayed job joins its key again.
    if !precedes(first, second) || first.is_question() || first.is_replayed || second.is_replayed {
        return None;
    }
    let (earliest, latest) = (second.runs.first()?.start, second.runs.last()?.start);
    let overtakes = timeline.scenario.queue.overtakes;
    if earliest < first.finished().min(if overtakes { first_wait(first) } else { NEVER }) {
        return Some((earliest.ms, "overtakes"));
    }
    let may_not_repeat = timeline.scenario.outbox.is_some()
        || overtakes
        || second.cancelling != NEVER
        || second.is_question()
        || !second.dead_reasons.is_empty();
    let last = first.runs.last().filter(|last| last.start > latest && !may_not_repeat)?;
    Some((last.start.ms, "has its last run before the last run of"))
}

/// Returns the first moment from which a job may have waited for another run, or [`NEVER`].
fn first_wait(job: &JobLine) -> Moment {
    let waits = |run: &&Run| matches!(run.ending, Ending::Failed | Ending::Deferred { .. });
    let is_wait = |outcome: &str| ["deferred", "requeued", "lost", "aborted"].contains(&outcome);
    let settled = job.settlements.iter().filter(|(.., outcome)| is_wait(outcome)).map(|(at, ..)| *at);
    job.runs.iter().filter(waits).map(|run| run.end).chain(settled).fold(NEVER, Moment::min)
}

/// Returns `true` if `first` has certainly joined its key before `second`. Later jobs of chains have no order.
fn precedes(first: &JobLine, second: &JobLine) -> bool {
    let is_delayed = |job: &JobLine| matches!(job.plan.shape, Shape::Delayed { .. });
    let (Some(first_due), Some(second_due)) = (first.due, second.due) else { return false };
    let is_debounced = |job: &JobLine| matches!(job.plan.shape, Shape::Unique { debounce_ms: Some(_) });
    // A delay may begin as late as its confirm.
    let latest_due = first.enqueued.ms + if let Shape::Delayed { ms } = first.plan.shape { ms } else { 0 };
    match (is_delayed(first), is_delayed(second)) {
        _ if first.enqueued == NEVER || second.enqueued == NEVER => false,
        _ if is_debounced(first) => false,
        (true, false) => latest_due + JOIN_MS < second_due,
        (true, true) => first_due < second_due && latest_due <= second_due,
        (false, true) => first.enqueued.ms < second_due,
        (false, false) => match first.written.zip(second.written) {
            Some(((one, own), (other, transaction))) if own == transaction => one < other,
            // Transactions that overlap have no order.
            Some((_, (written, _))) => first.enqueued < written,
            None => first.enqueued < second.enqueued,
        },
    }
}
