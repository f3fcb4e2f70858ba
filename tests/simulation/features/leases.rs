//! A worker with prefetched jobs, which has yet to notice that the broker has closed its connection.

use futures_util::future::join;
use queuey_tests::Running;

use super::prelude::*;
use crate::scenario::Fault;

const LEASED: &str = "a job starts only under the lease of its shard and of the cancel log";
const ROLE: &str = "leased job";

/// Notes with the beginning and the end of the time in which a job must not start.
const BARRED_FROM: &str = "barred from";
const BARRED_UNTIL: &str = "barred until";

const SHARD_LEASE_MS: u64 = 1_000;
const HALF_OPEN_MS: u64 = 3_000;

/// The jobs run one at a time, and together outlast each lease.
const JOBS: usize = 10;
const RUN_MS: u64 = 300;

#[derive(Debug, Clone, Copy)]
struct Leases {
    /// True for the lease of a shard, and false for the lease of the cancel log.
    is_ordered: bool,
    round_trip: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "leases")]
enum Leased {
    #[queue(prefetch = 16)]
    Plain,
    #[queue(prefetch = 16, shards = 1)]
    Ordered,
}

side_job!(Prefetched<const IS_ORDERED: bool> in Leased {
    const NAME: &'static str = "prefetched";
    const QUEUE: Leased = if IS_ORDERED { Leased::Ordered } else { Leased::Plain };
    const HAS_ORDER_KEY: bool = IS_ORDERED;

    fn order_key(job: &Self) -> Option<String> {
        IS_ORDERED.then(|| job.0.key.to_string())
    }
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Leases { is_ordered: random.bool(), round_trip: pick(random, &[0, 20, 100]) })
}

impl Feature for Leases {
    fn names(&self) -> Vec<&'static str> {
        vec!["leases"]
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        if self.is_ordered { Box::pin(self.run::<true>(stage)) } else { Box::pin(self.run::<false>(stage)) }
    }

    fn check(&self, view: &View<'_>) {
        if self.is_ordered {
            view.check_promises(ROLE);
        }
        for job in view.jobs(ROLE) {
            let Some((from, until)) = job.note(BARRED_FROM).zip(job.note(BARRED_UNTIL)) else { continue };
            if job.runs.iter().any(|run| from < run.start && run.start < until) {
                view.report(LEASED, &[job]);
            }
        }
    }
}

impl Leases {
    async fn run<const IS_ORDERED: bool>(&self, stage: &Stage) {
        let producer = Producer::<Leased>::new(stage.broker.clone()).await.unwrap();
        let jobs = Vec::from_iter((0..JOBS).map(|key| {
            Prefetched::<IS_ORDERED>(Payload { run_ms: RUN_MS, ..stage.add(ROLE, Queue::Left, key) })
        }));
        let ids = producer.try_enqueue_many(&jobs).await.unwrap();
        let (link, host) = stage.lone_worker(self.round_trip);
        let builder = Worker::<Leased>::builder(link.clone())
            .queues(&[Prefetched::<IS_ORDERED>::QUEUE])
            .concurrency(1)
            .control(!IS_ORDERED)
            .layer(host.clone())
            .handler(host.handler::<Prefetched<IS_ORDERED>>());
        let worker = Running::start(builder).await;
        stage.wait_for_each(&[ROLE], |job| job.key > 0 || !job.runs.is_empty()).await;

        let noticed_at = stage.now() + HALF_OPEN_MS;
        let bar_starts = async {
            if IS_ORDERED {
                wait(SHARD_LEASE_MS).await;
            } else {
                producer.cancel_many(&ids).await.unwrap();
            }
            for Prefetched(job) in &jobs {
                stage.jobs.note(*job, BARRED_FROM, stage.now());
                stage.jobs.note(*job, BARRED_UNTIL, noticed_at);
            }
        };
        join(link.suffer(Fault::HalfOpen { ms: HALF_OPEN_MS }), bar_starts).await;
        stage.wait_for_jobs(&[ROLE]).await;
        worker.stop().await;
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |start| {
        let job = forged::job(ROLE, 0).noted(BARRED_FROM, 11_000).noted(BARRED_UNTIL, 13_000).ran(start);
        forged::broken(&Leases { is_ordered: true, round_trip: 0 }, &[job])
    };
    assert_eq!([11_000, 12_000, 13_000].map(broken), [vec![], vec![LEASED], vec![]]);
}
