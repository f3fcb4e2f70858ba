//! One queue, key or subscription is in trouble, and healthy jobs arrive beside it.

use queuey::{
    events::{Binding, Message},
    queue_settings::Rate,
};

use super::prelude::*;
use crate::history::Ending;

const PROMPT: &str = "another queue, key or subscription doesn't hold up a healthy job";
const PAUSED: &str = "a limited key gets no call beyond those that were permitted";
const ORDERED: &str = "the followers of a waiting key keep their order";
const TROUBLED: &str = "troubled job";
const HEALTHY: &str = "healthy job";

/// Time for which the trouble lasts.
const TROUBLE_MS: u64 = 14_000;

/// Longest wait of a healthy job in a calm fleet.
const MAX_WAIT_MS: u64 = 4_000;

/// Time that ten jobs of one rate key need, if their delays double.
const RATE_WAIT_MS: u64 = 10_000;

/// Time for which a permit lasts, with the layers before its handler.
const PERMIT_MS: u64 = 1_600;

const TAG: &str = "backlog";

#[derive(Debug, Clone, Copy)]
struct Neighbours {
    at_ms: u64,
    trouble: Trouble,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Trouble {
    /// The left queue has this number of slow jobs.
    SlowQueue(usize),
    /// A job of an order key waits for its next run, before this number of followers.
    FailingKey(usize),
    /// A job of a rate key meets the limit of its service.
    LimitedKey,
    /// This number of jobs of a rate key are cancelled, and the same key gets new jobs.
    CancelledBacklog(usize),
    /// A subscription gets unreadable messages and slow events.
    BadSubscription,
}

side_job!(
    /// A job or an event of one of the side queues. On shards, it has a key.
    Plain<const IS_RIGHT: bool> in Queue {
        const NAME: &'static str = if IS_RIGHT { "neighbour.right" } else { "neighbour.left" };
        const QUEUE: Queue = if IS_RIGHT { Queue::Right } else { Queue::Left };
        const BINDINGS: &'static [Binding] = &[Binding::constant("amq.direct", Self::NAME, None)];

        fn order_key(job: &Self) -> Option<String> {
            Self::QUEUE.config().shards.map(|_| job.0.key.to_string())
        }
    }
);

side_job!(Call in Queue {
    const NAME: &'static str = "neighbour.call";
    const QUEUE: Queue = Queue::Left;

    fn job_rate() -> Option<Rate> {
        "2/s".parse().ok()
    }

    fn job_rate_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }
});

pub(super) fn generate(random: &mut Rng, scenario: &Scenario) -> Rc<dyn Feature> {
    let jobs = if scenario.outbox.is_some() { 6 } else { pick(random, &[6, 130, 130]) };
    let troubles = [
        Trouble::SlowQueue(jobs),
        Trouble::FailingKey(jobs),
        Trouble::LimitedKey,
        Trouble::CancelledBacklog(jobs),
        Trouble::BadSubscription,
    ];
    let at_ms = start_time(random);
    let plans = Vec::from_iter(
        troubles.map(|trouble| Neighbours { at_ms, trouble }).into_iter().filter(|plan| plan.fits(scenario)),
    );
    Rc::new(pick(random, &plans))
}

impl Feature for Neighbours {
    fn names(&self) -> Vec<&'static str> {
        let has_events = self.trouble == Trouble::BadSubscription;
        if has_events { vec!["neighbours", "events"] } else { vec!["neighbours"] }
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        match self.trouble {
            // A fixed prefetch bounds the followers that a shard can pass.
            Trouble::FailingKey(_) => {
                scenario.queue.sides.is_some_and(|sides| sides.is_right_ordered && sides.has_defaults)
            }
            Trouble::CancelledBacklog(_) => scenario.queue.has_control,
            _ => true,
        }
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        if let Trouble::LimitedKey | Trouble::CancelledBacklog(_) = self.trouble {
            return builder.handler(host.handler::<Call>());
        }
        // The slow jobs are fast again once the trouble is over.
        let end = self.at_ms + TROUBLE_MS;
        let left = host.handler_with::<Plain<false>, _>(move |host, job, ctx| {
            Box::pin(async move {
                host.run(Payload { run_ms: end.saturating_sub(host.now()), ..job }, &ctx).await
            })
        });
        builder.handler(left).handler(host.handler::<Plain<true>>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            self.cause_trouble(stage).await;
            wait(2_500).await;
            self.add_healthy_jobs(stage).await;
            stage.wait_for_jobs(&[TROUBLED, HEALTHY]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [TROUBLED, HEALTHY].into_iter().for_each(|role| view.check_promises(role));
        let allowed =
            MAX_WAIT_MS + if let Trouble::CancelledBacklog(_) = self.trouble { RATE_WAIT_MS } else { 0 };
        let waited = |job: &SideJob| view.calm_ms(job, job.due..job.started(), &[TROUBLED, HEALTHY]);
        for job in view.jobs(HEALTHY).into_iter().filter(|job| waited(job) > allowed) {
            view.report(PROMPT, &[job]);
        }
        match self.trouble {
            Trouble::LimitedKey => check_pause(view),
            Trouble::FailingKey(_) => check_order(view),
            _ => {}
        }
    }
}

/// Checks that no troubled job starts before its predecessor has succeeded.
fn check_order(view: &View<'_>) {
    for pair in view.jobs(TROUBLED).windows(2) {
        let successes = pair[0].runs.iter().filter(|run| run.ending == Ending::Succeeded);
        if successes.map(|run| run.end).min().is_some_and(|end| pair[1].started() < end) {
            view.report(ORDERED, pair);
        }
    }
}

/// Checks that the troubled jobs don't run during their pause. A worker with a fault may fail to announce the pause.
fn check_pause(view: &View<'_>) {
    let (jobs, round_trip) = (view.jobs(TROUBLED), view.longest_round_trip());
    let Some(limited) = jobs.first().and_then(|job| job.runs.first()) else { return };
    let announced = limited.end + PERMIT_MS + 2 * round_trip;
    if matches!(limited.ending, Ending::Deferred { .. }) && !view.is_disturbed(limited.end..announced) {
        let pause = announced..limited.end + TROUBLE_MS - 1;
        for job in jobs.iter().filter(|job| job.runs.iter().any(|run| pause.contains(&run.start))) {
            view.report(PAUSED, &[jobs[0], job]);
        }
    }
}

impl Neighbours {
    async fn cause_trouble(&self, stage: &Stage) {
        let (add, now) = (|queue| stage.add(TROUBLED, queue, 0), EnqueueOptions::now);
        match self.trouble {
            Trouble::SlowQueue(jobs) => {
                for _ in 0..jobs {
                    stage.enqueue(Plain::<false>(add(Queue::Left)), now()).await;
                }
            }
            Trouble::FailingKey(followers) => {
                for number in 0..=followers {
                    let behavior =
                        if number == 0 { Behavior::Defer { ms: TROUBLE_MS } } else { Behavior::Succeed };
                    stage.enqueue(Plain::<true>(Payload { behavior, ..add(Queue::Right) }), now()).await;
                }
            }
            Trouble::LimitedKey => {
                let behavior = Behavior::KeyLimited { ms: TROUBLE_MS };
                stage.enqueue(Call(Payload { behavior, ..add(Queue::Left) }), now()).await;
                for _ in 0..3 {
                    wait(700).await;
                    stage.enqueue(Call(add(Queue::Left)), now()).await;
                }
            }
            Trouble::CancelledBacklog(jobs) => {
                for job in (0..jobs).map(|_| add(Queue::Left)) {
                    stage.jobs.excuse(job);
                    stage.enqueue(Call(job), now().tag(TAG)).await;
                }
                wait(2_000).await;
                stage.producer.cancel_tag(TAG).await.unwrap();
            }
            Trouble::BadSubscription => {
                for _ in 0..3 {
                    publish::<Plain<false>>(stage, b"unreadable".to_vec());
                    publish::<Plain<false>>(stage, serde_json::to_vec(&add(Queue::Left)).unwrap());
                }
            }
        }
    }

    async fn add_healthy_jobs(&self, stage: &Stage) {
        let (add, now) = (|queue, key| stage.add(HEALTHY, queue, key), EnqueueOptions::now);
        for key in 1..=if let Trouble::CancelledBacklog(_) = self.trouble { 10 } else { 3 } {
            match self.trouble {
                Trouble::SlowQueue(_) | Trouble::FailingKey(_) => {
                    stage.enqueue(Plain::<true>(add(Queue::Right, key)), now()).await;
                }
                Trouble::LimitedKey => stage.enqueue(Call(add(Queue::Left, key)), now()).await,
                Trouble::CancelledBacklog(_) => stage.enqueue(Call(add(Queue::Left, 0)), now()).await,
                Trouble::BadSubscription => {
                    publish::<Plain<true>>(stage, serde_json::to_vec(&add(Queue::Right, key)).unwrap());
                }
            }
        }
    }
}

fn publish<J: Job>(stage: &Stage, body: Vec<u8>) {
    stage.broker.publish_message(&Message::new("amq.direct", J::NAME, body)).unwrap();
}

#[test]
fn each_rule_can_fail() {
    let plan = Neighbours { at_ms: 0, trouble: Trouble::BadSubscription };
    let late = || forged::job(HEALTHY, 0).ran(20_000);
    assert_eq!(forged::broken(&plan, &[late(), forged::job(TROUBLED, 0).ran(20_000)]), [PROMPT]);
    let swapped = [forged::job(TROUBLED, 0).ran(20_000), forged::job(TROUBLED, 0).ran(15_000)];
    assert_eq!(forged::broken(&Neighbours { trouble: Trouble::FailingKey(1), ..plan }, &swapped), [ORDERED]);
    let limited =
        forged::job(TROUBLED, 0).ran_as(10_000, |run| run.ending = Ending::Deferred { ms: TROUBLE_MS });
    let jobs = [limited.ran(25_000), forged::job(TROUBLED, 0).ran(15_000)];
    assert_eq!(forged::broken(&Neighbours { trouble: Trouble::LimitedKey, ..plan }, &jobs), [PAUSED]);
    assert_eq!(
        forged::broken(
            &plan,
            &[late(), forged::job("another feature's job", 0).ran_as(10_000, |run| run.end = 17_000)]
        ),
        [""; 0]
    );
}
