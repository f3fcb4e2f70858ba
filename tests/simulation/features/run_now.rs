//! An operator lists the delayed jobs of a queue, runs one of three scheduled jobs now, and removes another.

use queuey::ops::{DelayedJob, DelayedJobs};

use super::prelude::*;

const FOUND: &str = "a scan finds a delayed job, and a run releases it";
const GONE: &str = "a job never starts after its removal";
const CHOSEN: &str = "job that an operator runs now";
const SPARED: &str = "job that an operator only lists";
const UNWANTED: &str = "job that an operator removes";
const REMOVED: &str = "removed jobs";
const RELEASED: &str = "released jobs";

/// Delay of the chosen job, which outlasts each scenario. The job counts as lost unless the run starts it.
const LONG_DELAY: Duration = Duration::from_secs(86_400);
const SHORT_DELAY_MS: u64 = 3_000;

#[derive(Debug, Clone, Copy)]
struct RunNow {
    at_ms: u64,
}

side_job!(Planned in Queue {
    const NAME: &'static str = "planned";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(RunNow { at_ms: start_time(random) })
}

impl Feature for RunNow {
    fn names(&self) -> Vec<&'static str> {
        vec!["run now"]
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Planned>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let spared = stage.jobs.add(SideJob::new(SPARED, Queue::Left, 0, stage.now() + SHORT_DELAY_MS));
            stage
                .enqueue(Planned(spared), EnqueueOptions::after(Duration::from_millis(SHORT_DELAY_MS)))
                .await;
            let chosen = stage.add(CHOSEN, Queue::Left, 0);
            stage.enqueue(Planned(chosen), EnqueueOptions::after(LONG_DELAY)).await;

            let delayed = DelayedJobs::open(&stage.broker, Queue::Left.name()).await.unwrap();
            let is_chosen = |job: &DelayedJob| job.letter.info.id == Some(chosen.id());
            let mut tickets = Vec::new();
            delayed.scan(|job| tickets.extend(is_chosen(&job).then_some(job.ticket))).await;
            stage.jobs.note(chosen, RELEASED, delayed.run(&tickets, None).await.released);
            add_and_remove(stage, &delayed).await;
            stage.wait_for_jobs(&[CHOSEN, SPARED, UNWANTED]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [CHOSEN, SPARED, UNWANTED].into_iter().for_each(|role| view.check_promises(role));
        for job in view.jobs(CHOSEN) {
            if job.is_promised && job.note(RELEASED) != Some(1) {
                view.report(FOUND, &[job]);
            }
        }
        for job in view.jobs(UNWANTED) {
            if job.note(REMOVED) == Some(1) && !job.runs.is_empty() {
                view.report(GONE, &[job]);
            }
        }
    }
}

/// Without a cancel log, the removal is refused, and the job must run.
async fn add_and_remove(stage: &Stage, delayed: &DelayedJobs) {
    let delay_ms = SHORT_DELAY_MS - 500;
    let unwanted = stage.jobs.add(SideJob::new(UNWANTED, Queue::Left, 0, stage.now() + delay_ms));
    stage.enqueue(Planned(unwanted), EnqueueOptions::after(Duration::from_millis(delay_ms))).await;
    let mut tickets = Vec::new();
    delayed
        .scan(|job| tickets.extend((job.letter.info.id == Some(unwanted.id())).then_some(job.ticket)))
        .await;
    let removed = delayed.remove(&tickets).await.removed;
    stage.jobs.note(unwanted, REMOVED, removed);
    if removed > 0 {
        stage.jobs.excuse(unwanted);
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |released| {
        forged::broken(&RunNow { at_ms: 0 }, &[forged::job(CHOSEN, 0).ran(10_000).noted(RELEASED, released)])
    };
    assert_eq!([1, 0].map(broken), [vec![], vec![FOUND]]);
    let started = forged::job(UNWANTED, 0).ran(10_000).noted(REMOVED, 1);
    assert_eq!(forged::broken(&RunNow { at_ms: 0 }, &[started]), [GONE]);
}
