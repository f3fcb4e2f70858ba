//! A job type that the second release renames, moves to another queue, or both, while its jobs wait.

use std::cell::Cell;

use futures_util::future::join;
use queuey::queue_settings::Rate;
use queuey_sqlx::{Once, Unique, UniqueJob};
use sqlx::Sqlite;

use super::prelude::*;
use crate::{link::refuse_for, scenario::Release, side::LOST};

const RATE: &str = "a job type keeps its rate on each queue through a release";
const MARK: &str = "the key of `Once` keeps its mark through a release";
const UNIQUE: &str = "a unique job keeps its key through a release";

const WAITING: &str = "job across a release";
const REPEATED: &str = "job with a finished key";
const HOLDER: &str = "unique job across a release";
const TWIN: &str = "second unique job across a release";

const PER_SECOND: usize = 2;

/// Delay of the unique job, which outlasts most deploys.
const HOLDER_DELAY_MS: u64 = 8_000;

thread_local! {
    static HAS_RATE: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Clone, Copy)]
struct Releases {
    renames: bool,
    moves: bool,
    has_rate: bool,
    jobs: usize,
    /// Time for which the broker refuses some jobs.
    full_ms: u64,
}

side_job!(Changing<const IS_RENAMED: bool, const IS_MOVED: bool> in Queue {
    const NAME: &'static str = if IS_RENAMED { "new name" } else { "old name" };
    const ALIASES: &'static [&'static str] = if IS_RENAMED { &["old name"] } else { &[] };
    const QUEUE: Queue = if IS_MOVED { Queue::Right } else { Queue::Left };

    fn job_rate() -> Option<Rate> {
        HAS_RATE.get().then(|| format!("{PER_SECOND}/s").parse().unwrap())
    }
});

/// Evaluates an expression in which `$type` is the job type of the first release, or of a later one.
macro_rules! with_type {
    ($plan:expr, $is_new:expr, $type:ident => $body:expr) => {
        match ($is_new && $plan.renames, $is_new && $plan.moves) {
            (false, false) => {
                type $type = Changing<false, false>;
                $body
            }
            (false, true) => {
                type $type = Changing<false, true>;
                $body
            }
            (true, false) => {
                type $type = Changing<true, false>;
                $body
            }
            (true, true) => {
                type $type = Changing<true, true>;
                $body
            }
        }
    };
}

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    // A job with a rate can't be on a queue with shards.
    let moves = random.u8(..3) > 0 && scenario.queue.sides.is_some_and(|sides| !sides.is_right_ordered);
    let jobs = if scenario.outbox.is_some() { 6 } else { 14 };
    let full_ms = pick(random, &[0, 3_000]);
    Rc::new(Releases { renames: !moves || random.bool(), moves, has_rate: random.u8(..4) > 0, jobs, full_ms })
}

impl Feature for Releases {
    fn names(&self) -> Vec<&'static str> {
        [(self.renames, "rename"), (self.moves, "move")]
            .into_iter()
            .filter_map(|(is_used, name)| is_used.then_some(name))
            .collect()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        HAS_RATE.set(self.has_rate);
        with_type!(self, host.release.generation > 0, Type => builder.handler(host.handler::<Type>()))
    }

    fn add_keys(&self, once: Once<Sqlite>, release: Release) -> Once<Sqlite> {
        with_type!(self, release.generation > 0, Type => once.key(|job: &Type| job.0.key))
    }

    /// Enqueues the new type only after the rollout, as the manual asks.
    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let has_database = stage.scenario.outbox.is_some();
            stage.wait_for_deploy(1_500).await;
            let first = self.enqueue(stage, false, WAITING, 0).await;
            for key in 1..self.jobs {
                self.enqueue(stage, false, WAITING, key).await;
            }
            if has_database {
                self.enqueue_unique(stage, false, HOLDER).await;
            }
            // The new queue is full when the first jobs are forwarded to it.
            let (is_new, ()) = join(stage.wait_for_rollout(), refuse_for("old name", self.full_ms)).await;
            for key in self.jobs..self.jobs * 3 / 2 {
                self.enqueue(stage, is_new, WAITING, key).await;
            }
            if has_database {
                self.enqueue_unique(stage, is_new, TWIN).await;
                if stage.jobs.all()[first.side].first_outcome(&["succeeded"]) < stage.now() {
                    self.enqueue(stage, is_new, REPEATED, first.key).await;
                }
            }
            stage.wait_for_jobs(&[WAITING, REPEATED, HOLDER, TWIN]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        // If a deploy never ends, two releases may pass a moved job back and forth until the end of the scenario.
        let is_passed_on = |job: &SideJob| match job.outcomes[..] {
            [.., (_, one, "requeued"), (_, other, "requeued")] if job.outcomes.len() > 100 => {
                view.release(one).generation != view.release(other).generation
            }
            _ => false,
        };
        let jobs = [WAITING, HOLDER, TWIN].into_iter().flat_map(|role| view.jobs(role));
        for job in jobs.filter(|job| job.is_promised && !job.has_succeeded() && !is_passed_on(job)) {
            view.report(LOST, &[job]);
        }
        for job in view.jobs(REPEATED).into_iter().filter(|job| !job.runs.is_empty()) {
            view.report(MARK, &[job]);
        }
        if let ([holder], [twin]) = (&*view.jobs(HOLDER), &*view.jobs(TWIN))
            && twin.is_promised
            && twin.due < holder.due
        {
            view.report(UNIQUE, &[holder, twin]);
        }
        // A leader with a stuck channel loses its records, so the next leader may allow its starts again.
        if self.has_rate && !view.has_stuck_channels() {
            [Queue::Left, Queue::Right].into_iter().for_each(|queue| self.check_rate(view, queue));
        }
    }
}

impl Releases {
    fn queue(&self, is_new: bool) -> Queue {
        if is_new && self.moves { Queue::Right } else { Queue::Left }
    }

    async fn enqueue(&self, stage: &Stage, is_new: bool, role: &'static str, key: usize) -> Payload {
        let job = Payload { run_ms: 20, ..stage.add(role, self.queue(is_new), key) };
        with_type!(self, is_new, Type => stage.enqueue::<Type>(Changing(job), EnqueueOptions::now()).await);
        job
    }

    /// Enqueues the holder with its delay, or its twin without one.
    async fn enqueue_unique(&self, stage: &Stage, is_new: bool, role: &'static str) {
        let mut tx = stage.pool().begin().await.unwrap();
        let (key, delay_ms) = if role == HOLDER { (100, HOLDER_DELAY_MS) } else { (101, 0) };
        let job = stage.jobs.add(SideJob::new(role, self.queue(is_new), key, stage.now() + delay_ms));
        let (store, unique) = (stage.store(), Unique::key("account"));
        let options = job.with_id(EnqueueOptions::after(Duration::from_millis(delay_ms)));
        let result = with_type!(self, is_new, Type => {
            store.on(&mut tx).enqueue_unique_with::<Type>(&Changing(job), unique, options).await
        });
        if let UniqueJob::Exists(_) = result.unwrap() {
            stage.jobs.excuse(job);
        }
        tx.commit().await.unwrap();
    }

    fn check_rate(&self, view: &View<'_>, queue: Queue) {
        let jobs = [WAITING, REPEATED, HOLDER, TWIN].into_iter().flat_map(|role| view.jobs(role));
        let runs = jobs.flat_map(|job| job.runs.iter().map(move |run| (run, job)));
        let mut starts = Vec::from_iter(runs.filter(|(run, _)| run.queue == queue));
        starts.sort_by_key(|(run, _)| run.start);
        for window in
            starts.windows(PER_SECOND + 1).filter(|runs| runs[PER_SECOND].0.start - runs[0].0.start < 1_000)
        {
            view.report(RATE, &Vec::from_iter(window.iter().map(|(_, job)| *job)));
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = Releases { renames: false, moves: true, has_rate: true, jobs: 3, full_ms: 0 };
    let (job, broken) = (|role| forged::job(role, 0), |jobs: &[SideJob]| forged::broken(&plan, jobs));
    assert_eq!(broken(&[10_000, 10_500, 11_000].map(|start| job(WAITING).ran(start))), [""; 0]);
    assert_eq!(broken(&[10_000, 10_500, 10_999].map(|start| job(WAITING).ran(start))), [RATE]);
    assert_eq!(broken(&[job(REPEATED).ran(10_000)]), [MARK]);
    assert_eq!(
        broken(&[SideJob { due: 11_000, ..job(HOLDER) }.ran(11_000), job(TWIN).ran(10_000)]),
        [UNIQUE]
    );
}
