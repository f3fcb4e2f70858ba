//! Jobs that wait: for a debounce, for the claim of a crashed worker, and for the database.

use std::{
    future::pending,
    sync::Mutex,
    time::{Duration, Instant},
};

use queuey::{Envelope, FnBatchHandler, JobBatch, QueueKind, prelude::*, testing::drain};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{
    Error, Once, Outbox, Relay, Unique,
    UniqueJob::{Enqueued, Exists},
};
use sqlx::Postgres;

use crate::{
    jobs::{HOUR, MOMENT, Order, Work, envelope, memory, worker},
    test_database::{Db, Store},
};

on_each_database!(shared:
    a_debounced_job_is_due_after_the_last_enqueue,
    a_debounced_job_is_due_at_its_upper_bound_despite_further_enqueues,
    a_cancellation_frees_the_key_of_a_delayed_job,
);

reindex_on!(Ledger Book "waits.ledger", |queue| queue.kind(QueueKind::Quorum).shards(1));

async fn a_debounced_job_is_due_after_the_last_enqueue<DB: Db>(store: Store<DB>) {
    let (backend, key) = (memory().await, Unique::key(1).debounce(HOUR, HOUR * 5));
    let relay = Relay::new(store.pool.clone(), backend.clone());
    let publish_after = async |minutes: u64| {
        let ms = minutes * 60_000;
        store.sql(&format!("update queuey_outbox set due_at = due_at - {ms}")).await;
        store
            .sql(&format!("update queuey_once set due_at = due_at - {ms}, latest_at = latest_at - {ms}"))
            .await;
        relay.run_once().await.unwrap()
    };
    let id = store.enqueue_unique(&Order(1), key.clone()).await.id();
    assert_eq!(publish_after(50).await, 0);
    assert_eq!(store.enqueue_unique(&Order(2), key.clone()).await, Exists(id));
    assert_eq!([publish_after(20).await, publish_after(39).await, publish_after(2).await], [0, 0, 1]);
    let worker =
        worker(backend, async |Order(order), _| (order == 1).then_some(()).ok_or_else(JobError::requeue));
    Running::start(worker.layer(Once::new(store.pool.clone()))).await.until_ended(1).await;
    assert!(matches!(store.enqueue_unique(&Order(3), key).await, Enqueued(_)));

    let (mut tx, mistake) = (store.pool.begin().await.unwrap(), Unique::key(2).debounce(HOUR * 2, HOUR));
    let error = Outbox::<Work>::new().enqueue_unique(&mut tx, &Order(1), mistake).await;
    assert!(matches!(error, Err(Error::Queue(queuey::Error::InvalidOption { .. }))));
}

async fn a_debounced_job_is_due_at_its_upper_bound_despite_further_enqueues<DB: Db>(store: Store<DB>) {
    let (backend, start, quiet) = (memory().await, Instant::now(), MOMENT * 50);
    let relay = Relay::new(store.pool.clone(), backend);
    eventually("the job is published", async || {
        store.enqueue_unique(&Order(1), Unique::key(1).debounce(quiet, quiet * 2)).await;
        relay.run_once().await.unwrap() == 1
    })
    .await;
    assert!(start.elapsed() >= quiet);
}

async fn a_cancellation_frees_the_key_of_a_delayed_job<DB: Db>(store: Store<DB>) {
    let (backend, keys) = (memory().await, [Unique::key(0).for_(HOUR), Unique::key(1).debounce(HOUR, HOUR)]);
    let worker = worker(backend.clone(), async |_, _| Ok(())).control(true);
    let running = Running::start(worker.layer(Once::new(store.pool.clone()))).await;
    let mut ids = Vec::new();
    for key in &keys {
        ids.push(store.enqueue_unique(&Order(0), key.clone()).await.id());
    }
    Producer::<Work>::new_undeclared(backend).cancel_many(&ids).await.unwrap();
    let is_free =
        async |key: &Unique| matches!(store.enqueue_unique(&Order(0), key.clone()).await, Enqueued(_));
    eventually("the key is free", || is_free(&keys[1])).await;
    assert!(!is_free(&keys[0]).await);
    running.stop().await;
}

/// Runs jobs in a worker until all have their claims, and ends the worker without releasing the claims.
async fn crash<J: Job>(store: &Store<Postgres>, backend: &Arc<MemoryBackend>, claims: usize) {
    let pool = crate::test_database::connect::<Postgres>(&store.url);
    let handler = FnHandler::<J, _>::new(async |_, _| pending().await);
    let worker =
        Worker::<J::Queue, _>::builder(backend.clone()).handler(handler).layer(Once::new(pool.clone()));
    let running = Running::start(worker).await;
    eventually("the jobs run", async || store.count("queuey_once").await == claims).await;
    pool.close().await;
    running.cut_off().await;
}

#[tokio::test]
async fn the_claims_of_a_crashed_worker_hold_up_no_other_job_of_a_batch_queue() {
    let store = Store::<Postgres>::shared().await;
    let backend = memory().await;
    backend.publish_many(&Vec::from_iter((0..100).map(envelope))).await;
    crash::<Order>(&store, &backend, 16).await;
    store.sql("update queuey_once set expires_at = expires_at + 3600000").await;
    let handler = FnBatchHandler::<Order, _>::new(20, async |_: JobBatch<Order>| Ok(())).within(MOMENT);
    let worker = Worker::<Work, _>::builder(backend).batch_handler(handler);
    let running = Running::start(worker.layer(Once::new(store.pool.clone()))).await;
    running.until_ended(84).await;
    store.sql("delete from queuey_once where name like 'claim:%'").await;
    until("all jobs have run", || running.stats().succeeded == 100).await;
}

#[tokio::test]
async fn the_claim_of_a_job_on_an_ordered_queue_has_a_short_lease() {
    let store = Store::<Postgres>::shared().await;
    let backend = memory().await;
    backend.declare(&[Ledger.config()]).await.unwrap();
    backend.publish(&Envelope::new(&Book(1, 1)).unwrap(), None).await.unwrap();
    crash::<Book>(&store, &backend, 1).await;
    assert_eq!(
        store.count("queuey_once where expires_at < extract(epoch from now()) * 1000 + 6000").await,
        1
    );
}

#[tokio::test]
async fn a_job_keeps_its_priority_while_the_database_fails() {
    let store = Store::<Postgres>::shared().await;
    let (backend, priorities) = (memory().await, Arc::new(Mutex::new(Vec::new())));
    let seen = priorities.clone();
    let worker = worker(backend.clone(), move |_, ctx| {
        seen.lock().unwrap().push(ctx.priority);
        async { Ok(()) }
    });
    store.hide_keys(true).await;
    let running =
        Running::start(worker.layer(Once::new(store.pool.clone()).lease(Duration::from_secs(1)))).await;
    Producer::<Work>::new_undeclared(backend)
        .enqueue_with(&Order(1), EnqueueOptions::now().priority(9))
        .await
        .unwrap();
    until("the job is requeued", || running.stats().requeued > 1).await;
    store.hide_keys(false).await;
    running.until_ended(1).await;
    assert_eq!(*priorities.lock().unwrap(), [9]);
}

#[tokio::test]
async fn a_test_can_alternate_between_the_relay_and_a_worker() {
    let store = Store::<Postgres>::shared().await;
    let (backend, key) = (memory().await, || Unique::key(1).debounce(HOUR, HOUR));
    let relay = Relay::new(store.pool.clone(), backend.clone());
    store.enqueue_unique(&Order(3), key()).await;
    loop {
        store
            .sql("update queuey_outbox set due_at = 0 where due_at between 1 and 1e15; update queuey_once set due_at = null")
            .await;
        if relay.run_once().await.unwrap() == 0 {
            break;
        }
        let pool = store.pool.clone();
        let worker = worker(backend.clone(), move |Order(left), _| {
            let pool = pool.clone();
            async move {
                let mut tx = pool.begin().await?;
                if left > 0 {
                    Outbox::<Work>::new().enqueue_unique(&mut tx, &Order(left - 1), key()).await?;
                }
                Ok(tx.commit().await?)
            }
        });
        drain(&backend, worker.layer(Once::new(store.pool.clone())).build().await.unwrap()).await.unwrap();
    }
    assert_eq!(backend.acked(Work).len(), 4);
}
