//! A job with a backlog behind it pauses its concurrency key, and the jobs of another key arrive during the pause.

use std::cell::Cell;

use futures_util::future::join;
use queuey::queue_settings::Concurrency;

use super::prelude::*;
use crate::{
    history::Ending,
    scenario::Fault,
    side::{OPEN, SideRun},
};

const PAUSED: &str = "no job starts while `key_limited` pauses its concurrency key";
const OTHERS: &str = "a paused concurrency key holds up no other key";
const RESUMES: &str = "the refused job continues soon after the pause of its key";
const FREE: &str = "the backlog of a paused key uses no attempt and no deferral";

const REFUSED: &str = "job that pauses its key";
const BACKLOG: &str = "job of a paused key";
const OTHER: &str = "job beside a paused key";

/// Note of the refused job, with each time at which the application has begun to resume its key.
const RESUMED: &str = "resumed";

/// Note with the deferrals of a run.
const DEFERRALS: &str = "deferrals";

const BACKLOG_JOBS: usize = 6;
const RUN_MS: u64 = 400;
const PAUSE_MS: u64 = 10_000;

/// Pause that outlasts the scenario.
const LONG_PAUSE_MS: u64 = 3_600_000;

/// Time from the pause to the jobs of the other key, and between two calls of `resume_key`.
const STEP_MS: u64 = 1_500;

/// Time that a job with a place may need to reach its handler, behind the open transactions of the scenario.
const ADMISSION_MS: u64 = 300;

/// Interval in which workers check the keys.
const CHECK_MS: u64 = 2_000;

/// Longest wait of a job whose key has room, in a calm fleet.
const MAX_WAIT_MS: u64 = 3_000;

/// The product and the database round to milliseconds.
const CLOCK_MS: u64 = 2;

#[derive(Debug, Clone, Copy, Default)]
struct KeyPauses {
    at_ms: u64,
    /// True if a producer enqueues the jobs, so that workers hold them.
    skips_outbox: bool,
    /// True if the pause lasts until the application ends it, after the jobs of the other key.
    resumes: bool,
}

side_job!(Metered in Queue {
    const NAME: &'static str = "metered";
    const QUEUE: Queue = Queue::Left;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(2).by_key());

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(KeyPauses { at_ms: start_time(random), skips_outbox: random.bool(), resumes: random.bool() })
}

impl Feature for KeyPauses {
    fn names(&self) -> Vec<&'static str> {
        vec!["paused concurrency key"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler_with::<Metered, _>(|host, job, ctx| {
            host.jobs.note(job, DEFERRALS, ctx.deferrals.into());
            Box::pin(async move { host.run(job, &ctx).await })
        }))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let behavior = Behavior::KeyLimited { ms: if self.resumes { LONG_PAUSE_MS } else { PAUSE_MS } };
            let refused = Payload { behavior, ..stage.add(REFUSED, Queue::Left, 0) };
            self.enqueue(stage, refused).await;
            for _ in 0..BACKLOG_JOBS {
                self.enqueue(stage, Payload { run_ms: RUN_MS, ..stage.add(BACKLOG, Queue::Left, 0) }).await;
            }
            stage.wait_for_each(&[REFUSED], |job| !job.outcomes.is_empty() && !job.runs.is_empty()).await;
            wait(STEP_MS).await;
            for _ in 0..2 {
                self.enqueue(stage, stage.add(OTHER, Queue::Left, 1)).await;
            }
            if self.resumes {
                stage.wait_for_jobs(&[OTHER]).await;
                resume(stage, refused).await;
            }
            stage.wait_for_jobs(&[REFUSED, BACKLOG, OTHER]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [REFUSED, BACKLOG, OTHER].into_iter().for_each(|role| view.check_promises(role));
        for job in view.jobs(BACKLOG) {
            if job.runs.iter().any(|run| run.attempt > 1) || job.notes_of(DEFERRALS).any(|it| it > 0) {
                view.report(FREE, &[job]);
            }
        }
        for refused in view.jobs(REFUSED) {
            let resumed = refused.note(RESUMED).unwrap_or(OPEN);
            for job in view.jobs(OTHER).into_iter().filter(|job| job.started() > resumed) {
                view.report(OTHERS, &[refused, job]);
            }
            check_pauses(view, refused);
            check_end_of_pause(view, refused);
        }
    }
}

impl KeyPauses {
    async fn enqueue(&self, stage: &Stage, job: Payload) {
        if self.skips_outbox {
            return stage.enqueue(Metered(job), EnqueueOptions::now()).await;
        }
        let mut tx = stage.pool().begin().await.unwrap();
        stage
            .store()
            .on(&mut tx)
            .enqueue_with(&Metered(job), job.with_id(EnqueueOptions::now()))
            .await
            .unwrap();
        tx.commit().await.unwrap();
    }
}

/// Resumes the key until all its jobs have ended, because a redelivery of the refused job pauses it again.
async fn resume(stage: &Stage, refused: Payload) {
    let is_over = Cell::new(false);
    let resuming = async {
        while !is_over.get() {
            wait(STEP_MS).await;
            stage.jobs.note(refused, RESUMED, stage.now());
            stage.store().resume_key::<Metered>(0).await.unwrap();
        }
    };
    let watching = async {
        stage.wait_for_jobs(&[REFUSED, BACKLOG]).await;
        is_over.set(true);
    };
    join(resuming, watching).await;
}

fn check_pauses(view: &View<'_>, refused: &SideJob) {
    for refusal in refusals(refused).filter(|run| is_stored_at_once(view, refused, run)) {
        let resumed = refused.notes_of(RESUMED).find(|at| at + ADMISSION_MS >= refusal.end).unwrap_or(OPEN);
        let pause = refusal.end + ADMISSION_MS..resumed.min(end_of_pause(refusal) - CLOCK_MS);
        for job in view.jobs(BACKLOG).into_iter().chain([refused]) {
            if job.runs.iter().any(|run| pause.contains(&run.start)) {
                view.report(PAUSED, &[refused, job]);
            }
        }
    }
}

fn check_end_of_pause(view: &View<'_>, refused: &SideJob) {
    let ([refusal], [_, next, ..]) = (&Vec::from_iter(refusals(refused))[..], &refused.runs[..]) else {
        return;
    };
    let resumed = refused.notes_of(RESUMED).find(|at| *at > refusal.end + ADMISSION_MS).unwrap_or(OPEN);
    let end = resumed.min(end_of_pause(refusal) + CHECK_MS);
    if view.faults.is_empty() && view.calm_ms(refused, end..next.start, &[]) > MAX_WAIT_MS {
        view.report(RESUMES, &[refused]);
    }
}

/// Returns the runs that have asked for a pause. A redelivery repeats the first.
fn refusals(job: &SideJob) -> impl Iterator<Item = &SideRun> {
    job.runs.iter().filter(|run| matches!(run.ending, Ending::Deferred { .. }))
}

fn end_of_pause(run: &SideRun) -> u64 {
    if let Ending::Deferred { ms } = run.ending { run.end + ms } else { run.end }
}

/// Returns `false` if a fault may have delayed the pause of a run, or the start of a job that had a place before it.
fn is_stored_at_once(view: &View<'_>, job: &SideJob, run: &SideRun) -> bool {
    let admissions = run.end..=run.end + ADMISSION_MS;
    let is_settled =
        job.outcomes.iter().any(|(at, worker, _)| *worker == run.worker && admissions.contains(at));
    let is_frozen = view.faults.iter().any(|(_, time, fault)| {
        matches!(fault, Fault::Freeze { .. }) && time.start <= *admissions.end() && run.end <= time.end
    });
    is_settled && !is_frozen
}

#[test]
fn each_rule_can_fail() {
    let refused =
        || forged::job(REFUSED, 0).ran_as(10_000, |run| run.ending = Ending::Deferred { ms: PAUSE_MS });
    let resumed = || refused().noted(RESUMED, 13_000);
    let backlog = |start| forged::job(BACKLOG, 0).ran(start);
    for (jobs, rule) in [
        ([refused().ran(22_000), backlog(21_000)], None),
        ([resumed().ran(13_100), backlog(13_100)], None),
        ([refused().ran(22_000), backlog(19_000)], Some(PAUSED)),
        ([resumed().ran(12_000), backlog(13_100)], Some(PAUSED)),
        ([refused().ran(26_000), backlog(21_000)], Some(RESUMES)),
        ([resumed().ran(20_100), backlog(20_100)], Some(RESUMES)),
        ([refused().ran(22_000), backlog(21_000).noted(DEFERRALS, 1)], Some(FREE)),
        ([resumed().ran(13_100), forged::job(OTHER, 1).ran(13_100)], Some(OTHERS)),
    ] {
        assert_eq!(forged::broken(&KeyPauses::default(), &jobs), Vec::from_iter(rule), "{jobs:?}");
    }
}
