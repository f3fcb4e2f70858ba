//! Unique keys and marks in a database that others use too.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use futures_util::future::join_all;
use queuey::prelude::*;
use queuey_broker_tests::{Running, captured, eventually, is_long, until};
use queuey_sqlx::{Once, Relay, Store as Jobs, Unique, UniqueJob};
use sqlx::Transaction;
use tokio::time::sleep;

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Order, Work, memory, worker},
    test_database::{Db, Store, add_fact, connect},
};

pub(crate) async fn enqueue(
    store: &Store<DB>,
    tx: &mut Transaction<'_, DB>,
    order: usize,
    unique: Unique,
) -> UniqueJob {
    store.enqueuer::<Work>().await.on(tx).enqueue_unique(&Order(order), unique).await.unwrap()
}

#[tokio::test]
async fn a_key_until_the_start_misses_no_change() {
    let store = Store::<DB>::shared().await;
    let (backend, pool, shops) =
        (memory().await, connect::<DB>(&store.url), if is_long() { 1_000 } else { 40 });
    // The index of a shop is the highest number of its updates that a job has seen.
    let indexes = Arc::new(Vec::from_iter((0..shops).map(|_| AtomicUsize::new(0))));
    let (once, relay) = (Once::new(pool.clone()), Relay::new(pool.clone(), backend.clone()));
    let written = indexes.clone();
    let worker = worker(backend.clone(), move |Order(shop), _| {
        let (pool, written) = (pool.clone(), written.clone());
        async move {
            let sql = format!("select fact from facts where kind = '{shop}'");
            let updates = DB::run(&mut *pool.acquire().await?, &sql).await?.len();
            sleep(MOMENT * 5).await;
            written[shop].fetch_max(updates, SeqCst);
            Ok(())
        }
    });
    let (_running, relay) = (Running::start(worker.layer(once)).await, relay.poll_interval(MOMENT).spawn());
    let update = async |shop: usize| {
        let mut tx = store.pool.begin().await?;
        store
            .enqueuer::<Work>()
            .await
            .on(&mut tx)
            .enqueue_unique(&Order(shop), Unique::key(shop).until_started())
            .await?;
        add_fact::<DB>(&mut tx, &shop.to_string(), "").await?;
        if DB::KIND != "sqlite" {
            sleep(MOMENT / 2).await;
        }
        anyhow::Ok(tx.commit().await?)
    };
    join_all((0..8).map(async |first| {
        for shop in (first..shops).step_by(8).flat_map(|shop| [shop; 5]) {
            // SQLite can time out on its lock, and MySQL can report a deadlock.
            eventually("the update commits", async || update(shop).await.is_ok()).await;
            sleep(MOMENT).await;
        }
    }))
    .await;
    eventually("the outbox is empty", async || store.count("queuey_outbox").await == 0).await;
    until("all jobs have run", || backend.is_idle(&[Work])).await;
    relay.stop().await;
    assert_eq!(indexes.iter().filter(|index| index.load(SeqCst) != 5).count(), 0);
}

#[tokio::test]
async fn a_handler_can_enqueue_its_successor_under_its_own_key() {
    let store = Store::<DB>::shared().await;
    let enqueue_page = async |jobs: Jobs<Work, DB>, page| {
        let mut tx = jobs.pool.begin().await.unwrap();
        assert!(matches!(
            jobs.on(&mut tx).enqueue_unique(&Order(page), Unique::key("poll").until_started()).await.unwrap(),
            UniqueJob::Enqueued(_)
        ));
        tx.commit().await.unwrap();
    };
    let (backend, jobs) = (memory().await, store.enqueuer().await);
    let worker = store
        .worker(backend.clone(), move |Order(page), _| {
            let enqueuing = enqueue_page(jobs.clone(), page + 1);
            async move {
                enqueuing.await;
                Ok(())
            }
        })
        .await;
    let running = Running::start(worker).await;
    // A key of another mode says nothing about a later run.
    let mut tx = store.pool.begin().await.unwrap();
    enqueue(&store, &mut tx, 0, Unique::key("poll").for_(HOUR)).await;
    DB::run(&mut *tx, "delete from queuey_outbox").await.unwrap();
    tx.commit().await.unwrap();
    enqueue_page(store.enqueuer().await, 0).await;
    for pages in 1..=3 {
        assert_eq!(Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap(), 1);
        running.until_ended(pages).await;
    }
    assert_eq!((running.stats().succeeded, running.stats().retried), (3, 0));
}

#[tokio::test]
async fn a_successor_that_meets_the_key_of_its_running_job_is_reported() {
    let store = Store::<DB>::shared().await;
    let enqueue_page = async |jobs: Jobs<Work, DB>| {
        let mut tx = jobs.pool.begin().await.unwrap();
        jobs.on(&mut tx).enqueue_unique(&Order(0), Unique::key("poll")).await.unwrap();
        tx.commit().await.unwrap();
        Ok(())
    };
    let (backend, jobs, (log, _guard)) = (memory().await, store.enqueuer().await, captured());
    let worker = store.worker(backend.clone(), move |_, _| enqueue_page(jobs.clone())).await;
    let running = Running::start(worker).await;
    for _ in 0..2 {
        enqueue_page(store.enqueuer().await).await.unwrap();
    }
    Relay::new(store.pool.clone(), backend).run_once().await.unwrap();
    running.until_ended(1).await;
    assert_eq!(log.text().matches("use `Unique::until_started`").count(), 1);
}
