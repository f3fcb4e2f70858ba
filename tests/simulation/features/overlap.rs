//! Schedules of one job type whose runs must not overlap.

use std::ops::Range;

use queuey::recurring::{Schedule, Tick};

use super::prelude::*;
use crate::{
    history::Ending,
    side::{OPEN, SideRun},
};

const APART: &str = "the runs of a schedule don't overlap";
const SKIPPED: &str = "a run is skipped only for a run of its schedule that is running";
const REPLACED: &str =
    "a retry becomes a dead letter exactly if a newer run has become due since its failure";
const ROLE: &str = "scheduled run";

/// Time from which the runs are empty and unrecorded. A schedule can't end.
const HORIZON_MS: u64 = 12_000;

/// Time that the layers may take before and after a handler, while a transaction has the database.
const LAYERS_MS: u64 = 600;

/// Time for which a handler may continue after its worker has noticed the loss of its lock.
const GRACE_MS: u64 = 1_000;

#[derive(Debug, Clone, Copy)]
struct Overlap {
    schedules: usize,
    is_named: bool,
    period_ms: u64,
    run_ms: u64,
    behavior: Behavior,
}

side_job!(Report in Queue {
    const NAME: &'static str = "report";
    const QUEUE: Queue = Queue::Left;

    fn retry_policy() -> Option<RetryPolicy> {
        Some(RetryPolicy::fixed(3, Duration::from_millis(2_700)))
    }
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let has_database = scenario.outbox.is_some();
    Rc::new(Overlap {
        schedules: if has_database { 1 } else { random.usize(1..=3) },
        is_named: random.bool(),
        period_ms: pick(random, &[1_000, 2_500, 5_000][usize::from(has_database)..]),
        run_ms: pick(random, &[100, 100, 1_500, 6_000]),
        behavior: pick(
            random,
            &[Behavior::Succeed, Behavior::Succeed, Behavior::FailOnce, Behavior::FailAlways],
        ),
    })
}

impl Feature for Overlap {
    fn names(&self) -> Vec<&'static str> {
        vec!["overlap"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let handler = host.handler_with::<Report, _>(|host, job, ctx| {
            Box::pin(async move { if job.side == usize::MAX { Ok(()) } else { host.run(job, &ctx).await } })
        });
        (0..self.schedules).fold(builder.handler(handler), |builder, key| {
            let (plan, host) = (*self, host.clone());
            let mut schedule = Schedule::every(Duration::from_millis(self.period_ms)).overlap(false);
            if self.is_named {
                schedule = schedule.named(format!("region {key}"));
            }
            builder.schedule(schedule.job(move |tick| Report(plan.add_run(&host, key, tick))))
        })
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(HORIZON_MS).await;
            stage.wait_for_each(&[ROLE], |job| job.finished() != OPEN).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        let jobs = view.jobs(ROLE);
        for job in &jobs {
            let own = Vec::from_iter(jobs.iter().copied().filter(|other| other.key == job.key));
            check_apart(view, job, &own);
            self.check_retries(view, job);
            let (at, is_skipped) = (job.first_outcome(&["discarded"]), job.runs.is_empty());
            if is_skipped && at < HORIZON_MS && !may_be_locked(view, &own, at) {
                view.report(SKIPPED, &own);
            }
        }
    }
}

impl Overlap {
    /// Returns the payload of a run. Two leaders may create the same run.
    fn add_run(self, host: &Host, key: usize, tick: Tick) -> Payload {
        // The wall clock differs from the clock of the history by less than a millisecond.
        let due = (tick.at_ms() - host.program.epoch_ms).saturating_sub(1);
        let known = host.jobs.all().iter().position(|job| (job.role, job.key, job.due) == (ROLE, key, due));
        let add = || {
            host.jobs.add(SideJob { is_promised: false, ..SideJob::new(ROLE, Queue::Left, key, due) }).side
        };
        let side = if due < HORIZON_MS { known.unwrap_or_else(add) } else { usize::MAX };
        Payload { side, key, run_ms: self.run_ms, behavior: self.behavior }
    }

    fn check_retries(&self, view: &View<'_>, job: &SideJob) {
        let next_due = |after: u64| after.next_multiple_of(self.period_ms);
        let failures = || job.runs.iter().filter(|run| run.ending == Ending::Failed);
        for retry in &job.runs {
            let failed = failures().filter(|run| run.attempt + 1 == retry.attempt).map(|run| run.end).max();
            if failed.is_some_and(|failed| next_due(failed + LAYERS_MS) + LAYERS_MS < retry.start) {
                view.report(REPLACED, &[job]);
            }
        }
        // The duplicate of a run may be skipped for the run itself.
        let is_discarded = job.first_outcome(&["discarded"]) != OPEN;
        let has_given_up = job.runs.iter().any(|run| run.ending == Ending::GaveUp);
        let is_early = |run: &SideRun| !has_given_up && job.first_outcome(&["dead"]) + 1 < next_due(run.end);
        if failures().next().is_some_and(|run| is_discarded || is_early(run)) && view.faults.is_empty() {
            view.report(REPLACED, &[job]);
        }
    }
}

/// Checks that no run of `own` starts during a run of `job`, unless one of the workers can't know of its lost lock.
fn check_apart(view: &View<'_>, job: &SideJob, own: &[&SideJob]) {
    let noticed = |run: &SideRun| {
        let faults =
            view.faults.iter().filter(|(worker, time, _)| *worker == run.worker && time.start <= run.end);
        faults.map(|(_, time, _)| time.end + GRACE_MS).max().unwrap_or(0)
    };
    for run in &job.runs {
        let overlaps = |other: &SideRun| {
            let from = other.start.max(noticed(run)).max(noticed(other));
            run.start < other.start && from + 1 < run.end
        };
        for other in own.iter().filter(|other| other.runs.iter().any(overlaps)) {
            view.report(APART, &[job, other]);
        }
    }
}

/// Returns `true` if one of the jobs may have had its lock shortly before `at`.
fn may_be_locked(view: &View<'_>, jobs: &[&SideJob], at: u64) -> bool {
    let margin = 3 * view.longest_round_trip() + if view.scenario.outbox.is_some() { LAYERS_MS } else { 100 };
    let mut runs = jobs.iter().flat_map(|job| &job.runs).map(|run| run.start..run.end);
    // A worker may take the lock, and then suffer a fault before the run.
    let mut faults = view.faults.iter().map(|(_, time, _)| time.clone());
    let covers = |time: Range<u64>| time.start <= at + margin && at <= time.end + margin;
    runs.any(covers) || faults.any(covers)
}

#[test]
fn each_rule_can_fail() {
    let plan =
        Overlap { schedules: 2, is_named: true, period_ms: 1_000, run_ms: 100, behavior: Behavior::Succeed };
    let (job, broken) = (|key| forged::job(ROLE, key), |jobs: &[SideJob]| forged::broken(&plan, jobs));
    let skipped = || job(0).settled(10_050, "discarded");
    assert_eq!(broken(&[job(0).ran(10_000), job(1).ran(10_050), skipped()]), [""; 0]);
    assert_eq!(broken(&[job(0).ran(10_000), job(0).ran(10_050)]), [APART]);
    assert_eq!(broken(&[job(1).ran(10_000), skipped()]), [SKIPPED]);
    let failed = || job(0).ran_as(10_000, |run| run.ending = Ending::Failed);
    assert_eq!(broken(&[failed().settled(10_500, "dead")]), [REPLACED]);
    assert_eq!(broken(&[failed().settled(11_500, "discarded")]), [REPLACED]);
    assert_eq!(broken(&[failed().ran_as(13_000, |run| run.attempt = 2)]), [REPLACED]);
}
