//! `prefetch = "auto"` behind a slow link, and the memory of a large prefetch.

use std::time::Duration;

use queuey::{prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Direction, Ledger, Proxy, Running, eventually, queue_set, shared_broker};
use tokio::{sync::watch, time::sleep};

use crate::fixtures::backend_and_jobs::{clear, connect, in_own_process, memory};

const SLOTS: u32 = 4;
const JOBS: u32 = 2_000;
const LARGE_JOBS: u16 = 150;

queue_set!(Set {
    Classic: |queue| queue.kind(QueueKind::Classic).auto_prefetch(),
    Quorum: |queue| queue.kind(QueueKind::Quorum).auto_prefetch(),
    Large: |queue| queue.kind(QueueKind::Classic).prefetch(LARGE_JOBS),
});

#[derive(Serialize, Deserialize)]
struct Task<const QUEUE: usize>;

impl<const QUEUE: usize> Job for Task<QUEUE> {
    type Queue = Set;
    const NAME: &'static str = "task";
    const QUEUE: Set = [Set::Classic, Set::Quorum][QUEUE];
}

/// Lets the jobs be short, then endless, then short again.
async fn grows_and_shrinks<J: Job<Queue = Set>>(url: &str, job: J) {
    let (proxy, admin, ledger) = (Proxy::start(url).await, Admin::new(url), Arc::new(Ledger::default()));
    let ((near, _), queue) = (connect(url, RabbitMqOptions::default()).await, J::QUEUE.name());
    near.declare(&[J::QUEUE.config()]).await.unwrap();
    let producer = Producer::<Set>::new_undeclared(near.clone());
    for id in futures_util::future::join_all((0..JOBS).map(|_| producer.enqueue(&job))).await {
        ledger.enqueued(id.unwrap());
    }
    let (is_open, gate) = watch::channel(true);
    let handler =
        FnHandler::<J, _>::with((ledger.clone(), gate), async |(ledger, mut gate), _, ctx: JobContext| {
            gate.wait_for(|is_open| *is_open).await.unwrap();
            sleep(Duration::from_millis(10)).await;
            ledger.finished(ctx.job_id);
            Ok(())
        });
    let (far, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let builder =
        Worker::<Set>::builder(far.clone()).queues(&[J::QUEUE]).handler(handler).concurrency(SLOTS as usize);
    let worker = builder.close_backend_on_shutdown(true).build().await.unwrap();
    proxy.set_latency(Direction::ToClient, Duration::from_millis(200));
    let worker = Running::start_built(worker);
    let held = async || (JOBS - admin.ready(queue).await).saturating_sub(ledger.ended() as u32);

    eventually("the worker holds the jobs of a round trip", async || held().await > 10 * SLOTS).await;
    is_open.send_replace(false);
    eventually("the worker has returned its surplus, and accounts for its consumers", async || {
        let stopped = far.health().await.stopped_consumers.len() as u32;
        worker.stats().requeued > 0
            && held().await <= 4 * SLOTS
            && admin.queue(queue).await.unwrap().consumers == 1 + stopped
    })
    .await;
    proxy.set_latency(Direction::ToClient, Duration::ZERO);
    is_open.send_replace(true);
    worker.until_ended(JOBS.into()).await;
    assert_eq!(worker.stats().redelivered, 0);
    worker.stop().await;
    assert_eq!((ledger.assert_balanced(&[]), admin.ready(queue).await), (0, 0));
    clear(&near, &admin, &[queue], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_prefetch_follows_the_jobs_of_a_classic_queue() {
    let url = shared_broker();
    grows_and_shrinks(&url, Task::<0>).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_prefetch_follows_the_jobs_of_a_quorum_queue() {
    let url = shared_broker();
    grows_and_shrinks(&url, Task::<1>).await;
}

#[test]
fn a_worker_returns_large_jobs_without_copying_all_at_once() {
    in_own_process(return_large_jobs());
}

async fn return_large_jobs() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Large, name = "mebibyte")]
    struct Mebibyte(String);
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), Set::Large.name());
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let (ends, has_ended) = watch::channel(false);
    let handler = FnHandler::<Mebibyte, _>::with(has_ended, async |mut has_ended, _, _| {
        has_ended.wait_for(|has_ended| *has_ended).await.unwrap();
        Ok(())
    });
    let builder = Worker::<Set>::builder(backend.clone()).queues(&[Set::Large]).concurrency(1);
    let worker = builder.handler(handler).build().await.unwrap();
    let handle = worker.handle();
    let worker = Running::start_built(worker);
    let producer = Producer::<Set>::new_undeclared(backend.clone());
    for _ in 0..LARGE_JOBS {
        producer.enqueue(&Mebibyte("x".repeat(1 << 20))).await.unwrap();
    }
    eventually("the worker has all jobs", async || admin.ready(queue).await == 0).await;

    let before = memory("self", "VmHWM").unwrap();
    handle.pause(Set::Large).unwrap();
    let waiting = u32::from(LARGE_JOBS - 1);
    eventually("the waiting jobs are back", async || admin.ready(queue).await == waiting).await;
    let growth = memory("self", "VmHWM").unwrap() - before;
    assert!(growth < LARGE_JOBS.into(), "{growth} MiB");

    ends.send_replace(true);
    worker.stop().await;
    clear(&backend, &admin, &[queue], &[]).await;
}
