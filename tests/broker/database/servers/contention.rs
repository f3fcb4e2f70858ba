//! Unique keys and marks beside open transactions.

use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, captured, eventually, is_long, until};
use queuey_sqlx::{Once, Relay, Unique, UniqueJob};
use sqlx::{Transaction, pool::PoolOptions};
use tokio::time::{sleep, timeout};

use crate::{
    DB,
    all::contention::enqueue,
    jobs::{MOMENT, Order, Work, envelope, memory, worker},
    test_database::Store,
};

/// The unique keys, without the rows that only serve as locks.
const HELD: &str = "queuey_once where name like 'un%' and expires_at > 0";

/// Returns a published unique job, and an open transaction that has locked its key.
pub(crate) async fn job_with_locked_key(store: &Store<DB>) -> (Envelope, Transaction<'static, DB>) {
    let (backend, mut tx) = (memory().await, store.pool.begin().await.unwrap());
    enqueue(store, &mut tx, 0, Unique::key(0)).await;
    tx.commit().await.unwrap();
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let mut open = store.pool.begin().await.unwrap();
    enqueue(store, &mut open, 0, Unique::key(0)).await;
    (backend.pending(Work).remove(0), open)
}

#[tokio::test]
async fn locked_keys_leave_the_pool_to_other_jobs() {
    let store = Store::<DB>::never_blind().await;
    let (backend, (log, _guard)) = (memory().await, captured());
    let key = |order: usize| if order < 4 { Unique::key(order) } else { Unique::key(order).until_started() };
    let mut open = store.pool.begin().await.unwrap();
    for order in 0..8 {
        let mut tx = store.pool.begin().await.unwrap();
        enqueue(&store, &mut tx, order, key(order)).await;
        tx.commit().await.unwrap();
    }
    for order in 0..8 {
        assert!(matches!(enqueue(&store, &mut open, order, key(order)).await, UniqueJob::Exists(_)));
    }
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let (pool, runs) = (PoolOptions::<DB>::new().max_connections(2), Arc::new(AtomicUsize::new(0)));
    let counted = runs.clone();
    let worker = worker(backend.clone(), move |_, _| {
        counted.fetch_add(1, SeqCst);
        async { Ok(()) }
    });
    let running = Running::start(worker.layer(Once::new(pool.connect_lazy(&store.url).unwrap()))).await;
    until("the jobs wait", || running.ended() == 4 && running.stats().requeued >= 8).await;
    assert!(log.text().contains("an open transaction has locked"));
    if is_long() {
        sleep(Duration::from_secs(180)).await;
    }
    backend.publish(&envelope(9), None).await.unwrap();
    running.until_ended(5).await;
    assert_eq!((running.ended(), runs.load(SeqCst)), (5, 5));
    open.commit().await.unwrap();
    running.until_ended(9).await;
    assert_eq!(runs.load(SeqCst), 9);
    eventually("all keys are free", async || store.count(HELD).await == 0).await;
}

#[tokio::test]
async fn a_key_is_released_after_the_time_limit_of_a_hook() {
    let store = Store::<DB>::shared().await;
    let (job, open) = job_with_locked_key(&store).await;
    let once = Once::new(store.pool.clone());
    timeout(MOMENT, once.before_cancel(&job)).await.unwrap_err();
    open.commit().await.unwrap();
    eventually("the key is free", async || store.count(HELD).await == 0).await;
}

#[tokio::test]
async fn an_open_transaction_holds_up_only_its_own_keys() {
    let store = Store::<DB>::shared().await;
    let expired = |order| Unique::key(order).for_(Duration::from_nanos(1));
    let mut tx = store.pool.begin().await.unwrap();
    for order in 0..10 {
        enqueue(&store, &mut tx, order, expired(order)).await;
    }
    tx.commit().await.unwrap();
    sleep(MOMENT).await;
    let mut open = store.pool.begin().await.unwrap();
    enqueue(&store, &mut open, 0, expired(0)).await;
    assert!(
        !store
            .enqueuer::<Work>()
            .await
            .on(&mut open)
            .release_unique::<Order>(Unique::key("missing"))
            .await
            .unwrap()
    );
    let relay = Relay::new(store.pool.clone(), memory().await).spawn();
    eventually("the other keys are deleted", async || store.count(HELD).await == 1).await;
    relay.stop().await;
    let mut tx = store.pool.begin().await.unwrap();
    for order in 10..50 {
        enqueue(&store, &mut tx, order, expired(order)).await;
    }
    tx.commit().await.unwrap();
    open.commit().await.unwrap();
}
