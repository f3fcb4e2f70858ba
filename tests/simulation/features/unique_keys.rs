//! A unique job that may end without a run, and a second enqueue with its key.

use queuey_sqlx::{Store, Unique, UniqueJob};

use super::{TWO_APPLICATIONS, prelude::*};
use crate::{
    database::enqueuer,
    side::{OPEN, OtherQueue},
};

const PROMISE: &str = "the holder of a key runs if a unique enqueue has returned it";
const REPLACED: &str = "a job runs in place of the unstarted job that it replaces";
const TIMELY: &str = "a delayed holder stands in for no earlier job of a key that lasts until a start";
const APART: &str = "two applications don't share a unique key";

const HOLDER: &str = "holder";
const SECOND: &str = "second enqueue";
const FOREIGN: &str = "enqueue of the second application";

/// Note with the time at which an enqueue has returned another job.
const EXISTS: &str = "exists";

const TAG: &str = "poll";

#[derive(Debug, Clone, Copy)]
struct UniqueKeys {
    at_ms: u64,
    is_until_started: bool,
    end: End,
    /// True if the second application uses the same name and key.
    is_shared: bool,
}

/// The fate of the holder before the second enqueue.
#[derive(Debug, Clone, Copy, PartialEq)]
enum End {
    Waits,
    CancelledById,
    CancelledByTag,
    /// Its tag is cancelled while its row can't be found, as before its commit.
    CancelledUnseen,
    Expires,
    Replaced,
}

/// The outbox of a job type, and its constructor.
type Way<'a, J> = (&'a Store<<J as Job>::Queue, sqlx::Sqlite>, fn(Payload) -> J);

side_job!(Poll in Queue {
    const NAME: &'static str = "poll";
    const QUEUE: Queue = Queue::Left;
});

side_job!(OtherPoll in OtherQueue {
    const NAME: &'static str = "poll";
    const QUEUE: OtherQueue = OtherQueue;
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let ends = [
        End::Waits,
        End::Expires,
        End::Replaced,
        End::CancelledById,
        End::CancelledByTag,
        End::CancelledUnseen,
    ];
    let end = pick(random, &ends[..if scenario.queue.has_control { 6 } else { 3 }]);
    Rc::new(UniqueKeys {
        at_ms: start_time(random),
        is_until_started: random.bool() || end == End::Replaced,
        end,
        is_shared: random.bool(),
    })
}

impl Feature for UniqueKeys {
    fn names(&self) -> Vec<&'static str> {
        ["unique keys"].into_iter().chain(self.is_shared.then_some(TWO_APPLICATIONS)).collect()
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some() && (scenario.queue.has_control || !self.is_cancelled())
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        builder.handler(host.handler::<Poll>())
    }

    fn equip_other(&self, builder: WorkerBuilder<OtherQueue>, host: &Host) -> WorkerBuilder<OtherQueue> {
        builder.handler(host.handler::<OtherPoll>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let store =
                Store::<Queue, _>::builder(stage.pool().clone(), stage.broker.clone()).without_relay();
            let store = store.wait_for_broker(false).start().await.unwrap();
            // The store declares nothing, because a deploy may have changed the queues.
            store.stop().await;
            let options = match self.end {
                End::Expires => EnqueueOptions::now().expires_after(Duration::from_millis(100)),
                _ => EnqueueOptions::after(Duration::from_secs(4)).tag(TAG),
            };
            let holder = self.enqueue(stage, HOLDER, (&store, Poll), options).await;
            if self.is_shared {
                let other = enqueuer(stage.pool().clone()).await;
                self.enqueue(stage, FOREIGN, (&other, OtherPoll), EnqueueOptions::now()).await;
            }
            match self.end {
                End::Waits | End::Expires => wait(200).await,
                End::Replaced => wait(self.at_ms % 3 * 1_200).await,
                End::CancelledById => stage.producer.cancel(holder.id()).await.unwrap(),
                End::CancelledByTag => stage.producer.cancel_tag(TAG).await.unwrap(),
                End::CancelledUnseen => {
                    let shift = |ms: i64| {
                        sqlx::query("update queuey_tags set tagged_at = tagged_at + ? where tagged = ?")
                            .bind(ms)
                            .bind(holder.id().to_string())
                            .execute(stage.pool())
                    };
                    shift(1_000_000).await.unwrap();
                    store.producer.cancel_tag(TAG).await.unwrap();
                    shift(-1_000_000).await.unwrap();
                }
            }
            if self.end != End::Waits {
                stage.jobs.excuse(holder);
            }
            self.enqueue(stage, SECOND, (&store, Poll), EnqueueOptions::now()).await;
            if self.end == End::Replaced {
                // A late repeat of the first request must leave the second job alone.
                self.send(stage, holder, (&store, Poll), EnqueueOptions::now()).await;
            }
            stage
                .wait_for_each(&[HOLDER, SECOND, FOREIGN], |job| {
                    let is_replaced = self.end == End::Replaced && job.role == HOLDER;
                    job.finished() != OPEN || job.note(EXISTS).is_some() || is_replaced
                })
                .await;
            if self.end == End::Replaced {
                wait(5_000).await;
            }
        })
    }

    fn check(&self, view: &View<'_>) {
        [HOLDER, SECOND, FOREIGN].into_iter().for_each(|role| view.check_promises(role));
        for job in view.jobs(FOREIGN).into_iter().filter(|job| job.note(EXISTS).is_some()) {
            view.report(APART, &[job]);
        }
        let ([holder], [second]) = (&*view.jobs(HOLDER), &*view.jobs(SECOND)) else { return };
        if self.end == End::Replaced && (second.note(EXISTS).is_some() || !holder.runs.is_empty()) {
            view.report(REPLACED, &[holder, second]);
        }
        // The holder is delayed unless it expires, and the second job is due at once.
        if self.is_until_started && self.end != End::Expires && second.note(EXISTS).is_some() {
            view.report(TIMELY, &[holder, second]);
        }
        let from = second.note(EXISTS).map(|at| if self.is_until_started { at } else { 0 });
        if from.is_some_and(|from| holder.runs.iter().all(|run| run.start < from)) {
            view.report(PROMISE, &[holder, second]);
        }
    }
}

impl UniqueKeys {
    fn is_cancelled(&self) -> bool {
        matches!(self.end, End::CancelledById | End::CancelledByTag | End::CancelledUnseen)
    }

    async fn enqueue<J: Job>(
        &self,
        stage: &Stage,
        role: &'static str,
        way: Way<'_, J>,
        options: EnqueueOptions,
    ) -> Payload {
        let job = stage.add(role, Queue::Left, 0);
        if let (UniqueJob::Exists(_), at) = self.send(stage, job, way, options).await {
            stage.jobs.note(job, EXISTS, at);
            stage.jobs.excuse(job);
        }
        job
    }

    /// Returns the result of an enqueue, and its time before the commit.
    async fn send<J: Job>(
        &self,
        stage: &Stage,
        job: Payload,
        (store, wrap): Way<'_, J>,
        options: EnqueueOptions,
    ) -> (UniqueJob, u64) {
        let (mut tx, key) = (stage.pool().begin().await.unwrap(), Unique::key("poll"));
        let unique = if self.is_until_started { key.until_started() } else { key };
        let unique = if self.end == End::Replaced { unique.replace() } else { unique };
        let result = store.on(&mut tx).enqueue_unique_with(&wrap(job), unique, job.with_id(options)).await;
        let at = stage.now();
        tx.commit().await.unwrap();
        (result.unwrap(), at)
    }
}

#[test]
fn each_rule_can_fail() {
    let plan = UniqueKeys { at_ms: 0, is_until_started: true, end: End::Expires, is_shared: true };
    let (holder, refused) =
        (|| forged::job(HOLDER, 0), |role| forged::job(role, 0).excused().noted(EXISTS, 10_500));
    assert_eq!(forged::broken(&plan, &[holder().ran(11_000), refused(SECOND)]), [""; 0]);
    assert_eq!(
        forged::broken(&plan, &[holder().ran(10_000), refused(SECOND), refused(FOREIGN)]),
        [APART, PROMISE]
    );
    let delayed = UniqueKeys { end: End::Waits, ..plan };
    assert_eq!(forged::broken(&delayed, &[holder().ran(11_000), refused(SECOND)]), [TIMELY]);
    let both = [holder().ran(11_000), forged::job(SECOND, 0).ran(11_000)];
    assert_eq!(forged::broken(&UniqueKeys { end: End::Replaced, ..plan }, &both), [REPLACED]);
}
