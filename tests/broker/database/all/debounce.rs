//! Jobs that wait for a debounce.

use std::time::Instant;

use queuey::prelude::*;
use queuey_broker_tests::{Running, eventually};
use queuey_sqlx::{
    Error, Once, Relay, Unique,
    UniqueJob::{Enqueued, Exists},
};

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Order, Work, memory, worker},
    test_database::Store,
};

#[tokio::test]
async fn a_debounced_job_is_due_after_the_last_enqueue() {
    let store = Store::<DB>::shared().await;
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
    let error = store.enqueuer::<Work>().await.on(&mut tx).enqueue_unique(&Order(1), mistake).await;
    assert!(matches!(error, Err(Error::Queue(queuey::Error::InvalidOption { .. }))));
}

#[tokio::test]
async fn a_debounced_job_is_due_at_its_upper_bound_despite_further_enqueues() {
    let store = Store::<DB>::shared().await;
    let (backend, start, quiet) = (memory().await, Instant::now(), MOMENT * 50);
    let relay = Relay::new(store.pool.clone(), backend);
    eventually("the job is published", async || {
        store.enqueue_unique(&Order(1), Unique::key(1).debounce(quiet, quiet * 2)).await;
        relay.run_once().await.unwrap() == 1
    })
    .await;
    assert!(start.elapsed() >= quiet);
}

#[tokio::test]
async fn a_cancellation_frees_the_key_of_a_delayed_job() {
    let store = Store::<DB>::shared().await;
    let (backend, keys) = (memory().await, [Unique::key(0).for_(HOUR), Unique::key(1).debounce(HOUR, HOUR)]);
    let worker = store.worker(backend.clone(), async |_, _| Ok(())).await.control(true);
    let running = Running::start(worker).await;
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
