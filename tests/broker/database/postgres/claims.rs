//! Jobs that wait for the claim of a crashed worker, or for the database.

use std::{future::pending, sync::Mutex, time::Duration};

use queuey::{Envelope, FnBatchHandler, JobBatch, prelude::*, queue_settings::QueueKind, testing::drain};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{Once, Relay, Unique};
use sqlx::Postgres;

use crate::{
    jobs::{HOUR, MOMENT, Order, Work, envelope, memory, worker},
    test_database::Store,
};

reindex_on!(Ledger Book "waits.ledger", |queue| queue.kind(QueueKind::Quorum).shards(1));

/// Runs jobs in a worker until all have their claims, and ends the worker without releasing the claims.
async fn crash<J: Job>(store: &Store<Postgres>, backend: &Arc<MemoryBackend>, claims: usize) {
    let pool = crate::test_database::connect::<Postgres>(&store.url);
    let handler = FnHandler::<J, _>::new(async |_, _| pending().await);
    let worker = Worker::<J::Queue>::builder(backend.clone()).handler(handler).layer(Once::new(pool.clone()));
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
    let worker = Worker::<Work>::builder(backend).batch_handler(handler);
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
        let jobs = store.enqueuer::<Work>().await;
        let worker = store
            .worker(backend.clone(), move |Order(left), _| {
                let jobs = jobs.clone();
                async move {
                    let mut tx = jobs.pool.begin().await?;
                    if left > 0 {
                        jobs.on(&mut tx).enqueue_unique(&Order(left - 1), key()).await?;
                    }
                    Ok(tx.commit().await?)
                }
            })
            .await;
        drain(&backend, worker.build().await.unwrap()).await.unwrap();
    }
    assert_eq!(backend.acked(Work).len(), 4);
}
