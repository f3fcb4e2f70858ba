//! A worker that reconnects at the broker's channel limit, and gets its consumer but no channel for the cancel log.

use futures_util::future::join;
use queuey_tests::Running;
use uuid::Uuid;

use super::prelude::*;
use crate::scenario::Fault;

const LEFT: &str = "a worker without a channel for the cancel log leaves its jobs to others";
const ROLE: &str = "job at the channel limit";

/// Time for which the broker refuses the channel.
const LIMIT_MS: u64 = 20_000;

/// Time from the lost connection to the start of a worker without a limit.
const HELP_MS: u64 = 2_000;

/// Longest wait of a job, which covers the runs of all others.
const MAX_WAIT_MS: u64 = 12_000;

const JOBS: usize = 10;
const RUN_MS: u64 = 300;

#[derive(Debug, Clone, Copy)]
struct ChannelLimit {
    round_trip: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "channels")]
enum Limited {
    #[queue(prefetch = 16)]
    Only,
}

side_job!(Waiting in Limited {
    const NAME: &'static str = "waiting";
    const QUEUE: Limited = Limited::Only;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(ChannelLimit { round_trip: pick(random, &[0, 20, 100]) })
}

impl Feature for ChannelLimit {
    fn names(&self) -> Vec<&'static str> {
        vec!["channel limit"]
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let producer = Producer::<Limited>::new(stage.broker.clone()).await.unwrap();
            let job = |key| Waiting(Payload { run_ms: RUN_MS, ..stage.add(ROLE, Queue::Left, key) });
            let start_worker = async || {
                let (link, host) = stage.lone_worker(self.round_trip);
                let builder = Worker::<Limited>::builder(link.clone()).concurrency(1).control(true);
                (link, Running::start(builder.layer(host.clone()).handler(host.handler::<Waiting>())).await)
            };
            let (link, limited) = start_worker().await;
            // A worker that knows a cancellation never starts jobs without the log.
            producer.cancel(Uuid::from_u128(1)).await.unwrap();

            let helping = async {
                link.suffer(Fault::Cut).await;
                producer.try_enqueue_many(&Vec::from_iter((0..JOBS).map(job))).await.unwrap();
                wait(HELP_MS).await;
                let (_, other) = start_worker().await;
                stage.wait_for_jobs(&[ROLE]).await;
                other.stop().await;
            };
            join(link.refuse_channels(LIMIT_MS), helping).await;

            // The first worker consumes again.
            producer.enqueue(&job(JOBS)).await.unwrap();
            stage.wait_for_jobs(&[ROLE]).await;
            limited.stop().await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        for job in view.jobs(ROLE).into_iter().filter(|job| job.started() > job.due + MAX_WAIT_MS) {
            view.report(LEFT, &[job]);
        }
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |start| forged::broken(&ChannelLimit { round_trip: 0 }, &[forged::job(ROLE, 0).ran(start)]);
    assert_eq!([22_000, 23_000].map(broken), [vec![], vec![LEFT]]);
}
