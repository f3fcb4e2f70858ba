//! A unique job becomes a dead letter, and is replayed while a newer job has its key.

use queuey_sqlx::{Unique, UniqueJob};

use super::prelude::*;
use crate::side::OPEN;

const KEPT: &str = "a replay leaves the unique key of a newer job alone";

const DEAD: &str = "replayed holder";
const NEWER: &str = "newer holder";
const THIRD: &str = "enqueue after the replay";

/// Delay of the newer job, which outlasts most replays.
const DELAY_MS: u64 = 5_000;

#[derive(Debug, Clone, Copy)]
struct ReplayedHolders {
    at_ms: u64,
}

side_job!(Refresh in Queue {
    const NAME: &'static str = "refresh";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(ReplayedHolders { at_ms: start_time(random) })
}

impl Feature for ReplayedHolders {
    fn names(&self) -> Vec<&'static str> {
        vec!["replayed holder"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Refresh>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let dead = enqueue(stage, DEAD, 0).await;
            let letter = || {
                stage.broker.dead_letters(Queue::Left).into_iter().find(|(job, _)| job.job_id == dead.id())
            };
            stage.wait_for_each(&[DEAD], |_| letter().is_some()).await;
            let Some((letter, _)) = letter() else { return };
            enqueue(stage, NEWER, DELAY_MS).await;
            stage.broker.publish(&letter.replayed(), None).await.unwrap();
            stage.wait_for_each(&[DEAD], |job| job.first_outcome(&["succeeded", "discarded"]) != OPEN).await;
            enqueue(stage, THIRD, 0).await;
            stage.wait_for_jobs(&[NEWER, THIRD]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [DEAD, NEWER, THIRD].into_iter().for_each(|role| view.check_promises(role));
        if let ([newer], [third]) = (&*view.jobs(NEWER), &*view.jobs(THIRD))
            && (newer.is_promised && third.is_promised && third.due < newer.started())
        {
            view.report(KEPT, &[newer, third]);
        }
    }
}

async fn enqueue(stage: &Stage, role: &'static str, delay_ms: u64) -> Payload {
    let mut tx = stage.pool().begin().await.unwrap();
    let behavior = if role == DEAD { Behavior::Fatal } else { Behavior::Succeed };
    let job =
        Payload { behavior, ..stage.jobs.add(SideJob::new(role, Queue::Left, 0, stage.now() + delay_ms)) };
    let options = job.with_id(EnqueueOptions::after(Duration::from_millis(delay_ms)));
    let result =
        stage.store().on(&mut tx).enqueue_unique_with(&Refresh(job), Unique::key("feed"), options).await;
    if let UniqueJob::Exists(_) = result.unwrap() {
        stage.jobs.excuse(job);
    }
    tx.commit().await.unwrap();
    job
}

#[test]
fn each_rule_can_fail() {
    let broken =
        |third| forged::broken(&ReplayedHolders { at_ms: 0 }, &[forged::job(NEWER, 0).ran(11_000), third]);
    assert_eq!(broken(forged::job(THIRD, 0).excused()), [""; 0]);
    assert_eq!(broken(forged::job(THIRD, 0).ran(10_000)), [KEPT]);
}
