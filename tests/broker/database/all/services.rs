//! The calls with which a service enqueues, runs and tests its jobs.

use std::{
    future::pending,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use futures_util::future::try_join_all;
use queuey::{Chain, prelude::*, recurring::Schedule};
use queuey_broker_tests::{Running, eventually, is_long, until};
use queuey_sqlx::{Group, Unique};
use tokio::{runtime::Handle, sync::Semaphore, time::sleep};

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "service")]
pub(crate) enum Service {
    Work,
    #[queue(shards = 2)]
    Ordered,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Job)]
#[job(queue = [Service::Work, Service::Ordered], name = "mail")]
pub(crate) struct Mail(pub(crate) usize);

/// Shards need a job with a key.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Service::Ordered, name = "keyed", key = 0)]
struct Keyed(u8);

#[derive(Debug, PartialEq, Serialize, Deserialize, Job)]
#[job(queue = Service::Work, name = "reindex", unique)]
pub(crate) struct Reindex(pub(crate) usize);

#[derive(Debug, PartialEq, Serialize, Deserialize, Job)]
#[job(queue = Service::Work, name = "render", concurrency = 1)]
#[job(retry(max_attempts = 100, backoff = "fixed", delay = "10ms"))]
struct Render(usize);

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Service::Work, name = "tick", every = "1s")]
struct Tick;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "neighbour")]
enum Neighbour {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Neighbour::Work, name = "mail")]
struct NeighboursMail;

pub(crate) type Jobs<DB> = queuey_sqlx::Store<Service, DB>;

pub(crate) async fn start(database: &Store<DB>, poll_interval: Duration) -> (Jobs<DB>, Arc<MemoryBackend>) {
    let backend = Arc::new(MemoryBackend::new());
    let builder = Jobs::builder(database.pool.clone(), backend.clone())
        .relay(|relay| relay.poll_interval(poll_interval))
        .tracker(|tracker| tracker.lease(HOUR));
    (builder.start().await.unwrap(), backend)
}

pub(crate) fn succeed<J: Job>() -> impl JobHandler<Job = J> {
    FnHandler::<J, _>::new(async |_, _| Ok(()))
}

#[tokio::test]
async fn a_store_enqueues_each_kind_of_job_by_itself() {
    let database = Store::<DB>::shared().await;
    let (store, backend) = start(&database, HOUR).await;
    for number in 0..2 {
        store.enqueue(&Mail(number)).await.unwrap();
        until("the relay publishes before its next poll", || backend.pending(Service::Work).len() > number)
            .await;
    }
    store.enqueue_after(&Mail(2), HOUR).await.unwrap();
    store.enqueue_many(&[Render(0), Render(1)]).await.unwrap();
    store.enqueue_chain(Chain::of(&Mail(3)).then(&Mail(4))).await.unwrap();
    store.enqueue_group(Group::of(&[Mail(5)]).then(&Mail(6))).await.unwrap();
    for number in [7, 8] {
        store
            .enqueue_unique_with(&Mail(number), Unique::key(1).replace(), EnqueueOptions::after(HOUR))
            .await
            .unwrap();
    }
    let ids = try_join_all((0..8).map(|_| store.enqueue(&Reindex(1)))).await.unwrap();
    assert_eq!(ids, [ids[0]; 8]);
    let twin = || EnqueueOptions::now().job_id(uuid::Uuid::max());
    store
        .enqueue_group(Group::new().job_with(&Mail(9), twin()).job_with(&Mail(9), twin()))
        .await
        .unwrap_err();

    assert_eq!(store.enqueued::<Mail>(&backend).await.unwrap(), [0, 1, 2, 3, 5, 8].map(Mail));
    assert_eq!(store.enqueued::<Render>(&backend).await.unwrap(), [0, 1].map(Render));
    let worker =
        store.worker().handler(succeed::<Mail>()).handler(succeed::<Reindex>()).handler(succeed::<Render>());
    assert_eq!(store.run_all(&backend, worker.allow_missing_handlers()).await.unwrap().succeeded, 11);
    assert_eq!(store.enqueued::<Mail>(&backend).await.unwrap(), []);
}

#[tokio::test]
async fn a_test_sees_each_job_once_beside_a_running_relay() {
    let database = Store::<DB>::shared().await;
    let (store, backend) = start(&database, MOMENT).await;
    database.enqueue(&NeighboursMail, EnqueueOptions::now()).await;
    let scoped = Jobs::builder(database.pool.clone(), backend.clone()).scope("other").without_relay();
    scoped.start().await.unwrap().enqueue(&Mail(0)).await.unwrap();

    let mut expected = Vec::new();
    for number in 0..if is_long() || DB::KIND == "postgres" { 200 } else { 20 } {
        let queue = [MailQueue::Work, MailQueue::Ordered][number % 2];
        store.enqueue(&Mail(number).on(queue)).await.unwrap();
        expected.push(Mail(number));
        assert_eq!(store.enqueued::<Mail>(&backend).await.unwrap(), expected);
        assert_eq!(store.enqueued::<Reindex>(&backend).await.unwrap(), []);
    }

    let mut tx = store.begin().await.unwrap();
    store.on(&mut tx).enqueue_after(&Reindex(1), HOUR).await.unwrap();
    assert_eq!(store.on(&mut tx).enqueued::<Reindex>(&backend).await.unwrap(), [Reindex(1)]);
    assert_eq!(store.on(&mut tx).enqueued::<Mail>(&backend).await.unwrap(), expected);
    tx.rollback().await.unwrap();
    assert_eq!(store.enqueued::<Reindex>(&backend).await.unwrap(), []);
}

#[tokio::test]
async fn a_run_stops_the_store_and_frees_the_keys_of_aborted_jobs() {
    let database = Store::<DB>::shared().await;
    let (store, backend) = start(&database, MOMENT).await;
    store.enqueue(&Render(0)).await.unwrap();
    let builder = store.worker().allow_missing_handlers().shutdown_timeout(MOMENT);
    let worker = builder.handler(FnHandler::<Render, _>::new(|_, _| pending())).build().await.unwrap();
    let handle = worker.handle();
    let report =
        store.run_until(worker, until("the job runs", || handle.stats().started == 1)).await.unwrap();
    assert_eq!(report.aborted.len(), 1);
    assert!(!has_relay(&store) && !backend.is_closed());

    // The aborted run had a lease of an hour.
    let store = Jobs::start(database.pool.clone(), backend.clone()).await.unwrap();
    let builder = store.worker().allow_missing_handlers().close_backend_on_shutdown(true);
    let worker = builder.handler(succeed::<Render>()).build().await.unwrap();
    let handle = worker.handle();
    store.run_until(worker, until("the job succeeds", || handle.stats().succeeded == 1)).await.unwrap();
    assert!(!has_relay(&store) && backend.is_closed());
}

pub(crate) fn has_relay(store: &Jobs<DB>) -> bool {
    format!("{store:?}").contains("has_relay: true")
}

#[tokio::test]
async fn a_thread_keeps_its_key_after_a_timeout() {
    let database = Store::<DB>::shared().await;
    let (store, _) = start(&database, MOMENT).await;
    let threads = Arc::new(AtomicUsize::new(0));
    let gate = Arc::new(Semaphore::new(0));
    let handler =
        FnHandler::<Render, _>::with((threads.clone(), gate.clone()), async |(threads, gate), _, ctx| {
            threads.fetch_add(1, SeqCst);
            ctx.blocking(move |_| Handle::current().block_on(gate.acquire()).unwrap_err()).await;
            Ok(())
        });
    store.enqueue_many(&[Render(0), Render(1)]).await.unwrap();
    let worker =
        Running::start(store.worker().allow_missing_handlers().job_timeout(MOMENT * 10).handler(handler))
            .await;
    let is_reported = async || worker.handle.health().checks.iter().any(|check| check.name == "threads");
    eventually("the thread outlives its timeout", is_reported).await;
    assert_eq!(threads.load(SeqCst), 1);
    gate.close();
    worker.until_ended(2).await;
}

#[tokio::test]
async fn a_worker_without_schedules_runs_only_the_enqueued_jobs() {
    let database = Store::<DB>::shared().await;
    let (store, backend) = start(&database, MOMENT).await;
    store.enqueue(&Render(0)).await.unwrap();
    let slow = FnHandler::<Render, _>::new(async |_, _| {
        sleep(Duration::from_millis(2_500)).await;
        Ok(())
    });
    let schedule = Schedule::every(Duration::from_secs(1)).job(|_| Mail(0));
    let worker = store.worker().allow_missing_handlers().handler(slow).handler(succeed::<Mail>());
    let stats = store
        .run_all(&backend, worker.handler(succeed::<Tick>()).schedule(schedule).without_schedules())
        .await
        .unwrap();
    assert_eq!(stats.succeeded, 1);

    let worker = store.worker().allow_missing_handlers().handler(succeed::<Mail>()).without_schedules();
    let later = Schedule::every(Duration::from_secs(1)).job(|_| Mail(0));
    Running::start(worker.schedule(later)).await.until_ended(1).await;
}
