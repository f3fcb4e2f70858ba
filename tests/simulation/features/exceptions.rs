//! A job type that does without `Once`, and whose jobs arrive twice.

use queuey_sqlx::Once;
use sqlx::Sqlite;

use super::prelude::*;
use crate::scenario::Release;

const BOTH: &str = "each copy of an excepted job runs";
const ROLE: &str = "excepted job";

#[derive(Debug, Clone, Copy)]
struct Exceptions {
    at_ms: u64,
}

side_job!(Excepted in Queue {
    const NAME: &'static str = "excepted";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Exceptions { at_ms: start_time(random) })
}

impl Feature for Exceptions {
    fn names(&self) -> Vec<&'static str> {
        vec!["excepted job"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Excepted>())
    }

    fn add_keys(&self, once: Once<Sqlite>, _: Release) -> Once<Sqlite> {
        once.except::<Excepted>()
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let job = stage.add(ROLE, Queue::Left, 0);
            for copy in 1..=2 {
                stage
                    .producer
                    .enqueue_with(&Excepted(job), job.with_id(EnqueueOptions::now()))
                    .await
                    .unwrap();
                stage.wait_for_each(&[ROLE], |job| job.runs.len() >= copy).await;
            }
            stage.wait_for_jobs(&[ROLE]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        for job in view.jobs(ROLE).into_iter().filter(|job| job.runs.len() < 2) {
            view.report(BOTH, &[job]);
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let (plan, job) = (Exceptions { at_ms: 0 }, forged::job(ROLE, 0).ran(10_000));
    assert_eq!(forged::broken(&plan, &[job.clone().ran(11_000)]), [""; 0]);
    assert_eq!(forged::broken(&plan, &[job]), [BOTH]);
}
