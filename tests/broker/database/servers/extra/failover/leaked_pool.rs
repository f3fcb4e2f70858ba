//! A worker whose handlers have leaked its pool, beside a healthy one.

use futures_util::future::try_join_all;
use queuey::prelude::*;
use queuey_broker_tests::{Running, until};
use sqlx::pool::PoolOptions;
use tokio::sync::Semaphore;

use crate::{DB, test_database::Store};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "leak")]
enum Shop {
    Work,
    Free,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "plain")]
struct Plain;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "tracked", tracked)]
struct Tracked;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Free, name = "ping")]
struct Ping;

type Jobs = queuey_sqlx::Store<Shop, DB>;

/// Returns a handler that ends when `barrier` is closed.
fn handler<J: Job>(barrier: &Arc<Semaphore>) -> impl JobHandler<Job = J> + use<J> {
    let barrier = barrier.clone();
    FnHandler::<J, _>::new(move |_, _| {
        let barrier = barrier.clone();
        async move {
            barrier.acquire().await.unwrap_err();
            Ok(())
        }
    })
}

async fn start_worker(
    store: &Jobs,
    backend: &Arc<MemoryBackend>,
    queues: &[Shop],
    barrier: &Arc<Semaphore>,
) -> Running {
    let builder = store
        .worker_on(backend.clone())
        .queues(queues)
        .handler(handler::<Plain>(barrier))
        .handler(handler::<Tracked>(barrier));
    let has_pings = queues.contains(&Shop::Free);
    Running::start(if has_pings {
        builder.handler(FnHandler::<Ping, _>::new(async |_, _| Ok(())))
    } else {
        builder
    })
    .await
}

fn health_says(worker: &Running, text: &str) -> bool {
    worker.handle.health().checks.iter().any(|check| check.detail.contains(text))
}

#[tokio::test]
async fn a_worker_with_a_leaked_pool_leaves_its_jobs_to_the_other_until_it_has_a_connection() {
    let database = Store::<DB>::shared().await;
    let backend = Arc::new(MemoryBackend::new());
    let pool = PoolOptions::<DB>::new().max_connections(3).connect(&database.url).await.unwrap();
    let leaking = Jobs::builder(pool.clone(), backend.clone())
        .once(|once| once.except_queue(Shop::Free))
        .start()
        .await
        .unwrap();
    let healthy = Jobs::start(database.pool.clone(), backend.clone()).await.unwrap();
    let barrier = Arc::new(Semaphore::new(0));
    let sick = start_worker(&leaking, &backend, &[Shop::Work, Shop::Free], &barrier).await;
    healthy.enqueue(&Plain).await.unwrap();
    healthy.enqueue(&Tracked).await.unwrap();
    until("two jobs run", || sick.stats().started == 2).await;
    let leaked = try_join_all((0..3).map(|_| pool.acquire())).await.unwrap();
    barrier.close();
    let add_jobs = async || {
        for _ in 0..10 {
            healthy.enqueue(&Plain).await.unwrap();
            healthy.enqueue(&Tracked).await.unwrap();
        }
    };

    add_jobs().await;
    until("health names the pool", || {
        health_says(&sick, "hold all connections of this process's database pool")
    })
    .await;
    assert!(health_says(&sick, "enlarge the pool"));
    // An earlier start could take all jobs before the pool holds up any for long enough.
    let well = start_worker(&healthy, &backend, &[Shop::Work], &barrier).await;
    until("the other worker has run all jobs", || well.stats().succeeded == 20).await;
    until("the jobs that ran during the leak have ended", || sick.stats().succeeded == 2).await;
    let returned = sick.stats().requeued;
    add_jobs().await;
    healthy.producer.enqueue(&Ping).await.unwrap();
    until("each worker has run its jobs", || [&well, &sick].map(|it| it.stats().succeeded) == [40, 3]).await;
    assert_eq!(sick.stats().requeued, returned);
    let health = sick.handle.health();
    assert!(health.live && health.ready && !health_says(&sick, "no consumer"), "{health:?}");

    well.stop().await;
    drop(leaked);
    add_jobs().await;
    until("the worker has resumed", || sick.stats().succeeded == 23 && !health_says(&sick, "database pool"))
        .await;
    sick.stop().await;
    tokio::join!(leaking.stop(), healthy.stop());
}
