//! A long job that watches `cancelled()`, and fails when its worker shuts down.

use queuey::Cancelled;

use super::prelude::*;
use crate::side::OPEN;

const FREE: &str = "a failure during a shutdown uses up no attempt";
const TOLD: &str = "a running job learns of its cancellation";
const ROLE: &str = "watchful job";

/// Notes with the time of a cancellation, and with the number of an attempt.
const CANCELLED: &str = "cancelled";
const ATTEMPT: &str = "attempt";

/// Time from the enqueue at which each run ends.
const WORK_MS: u64 = 10_000;

/// Longest time in a calm fleet from a cancellation to the end of the run.
const MAX_NOTICE_MS: u64 = 2_000;

#[derive(Debug, Clone, Copy)]
struct Interruptions {
    at_ms: u64,
    cancels: bool,
}

side_job!(Watchful in Queue {
    const NAME: &'static str = "watchful";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Interruptions {
        at_ms: random.u64(..1_000),
        cancels: scenario.queue.has_control && random.bool(),
    })
}

impl Feature for Interruptions {
    fn names(&self) -> Vec<&'static str> {
        vec!["interruption"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.queue.has_control || !self.cancels
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let end = self.at_ms + WORK_MS;
        builder.handler(host.handler_with::<Watchful, _>(move |host, job, ctx| {
            host.jobs.note(job, ATTEMPT, ctx.attempt.into());
            Box::pin(async move {
                tokio::select! {
                    biased;
                    why = ctx.cancelled() => match why {
                        Cancelled::Shutdown => Err(JobError::retryable_msg("interrupted")),
                        _ => Err(JobError::requeue()),
                    },
                    result = host.run(Payload { run_ms: end.saturating_sub(host.now()), ..job }, &ctx) => result,
                }
            })
        }))
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let job = stage.add(ROLE, Queue::Left, 0);
            stage.enqueue(Watchful(job), EnqueueOptions::now()).await;
            if self.cancels {
                wait(2_000).await;
                stage.jobs.excuse(job);
                stage.producer.cancel(job.id()).await.unwrap();
                stage.jobs.note(job, CANCELLED, stage.now());
            }
            stage.wait_for_each(&[ROLE], |job| job.finished() != OPEN).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE) {
            if job.notes.iter().any(|(name, attempt)| *name == ATTEMPT && *attempt > 1) {
                view.report(FREE, &[job]);
            }
            let ignored_ms =
                |from| job.runs.iter().map(|run| view.calm_ms(job, from..run.end, &[ROLE])).max();
            if job.note(CANCELLED).and_then(ignored_ms) > Some(MAX_NOTICE_MS) {
                view.report(TOLD, &[job]);
            }
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let (plan, job) =
        (Interruptions { at_ms: 0, cancels: true }, || forged::job(ROLE, 0).noted(CANCELLED, 10_050));
    assert_eq!(forged::broken(&plan, &[job().ran(10_000).noted(ATTEMPT, 1)]), [""; 0]);
    assert_eq!(
        forged::broken(&plan, &[job().ran_as(10_000, |run| run.end = 15_000).noted(ATTEMPT, 2)]),
        [FREE, TOLD]
    );
}
