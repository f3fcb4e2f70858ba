//! Unique jobs beside a transaction that stays open, and many of them in one call.

use std::time::{Duration, Instant};

use queuey::prelude::*;
use queuey_broker_tests::{Running, captured, eventually, until};
use queuey_sqlx::Store as Jobs;
use tokio::time::timeout;

use crate::{
    DB,
    all::extra::bad_days::{Rebuild, Refresh, TrackedRebuild, TrackedRefresh, jobs, site_with_store},
    test_database::{Db, Store, connect},
    tracked_application::{Plain, Shop},
};

fn succeed<J: Job>() -> impl JobHandler<Job = J> {
    FnHandler::<J, _>::new(async |_, _| Ok(()))
}

async fn worker(store: &Jobs<Shop, DB>) -> Running {
    let builder = store.worker().queues(&[Shop::Work]).concurrency(4).handler(succeed::<Plain>());
    let builder = builder.handler(succeed::<Refresh>()).handler(succeed::<Rebuild>());
    Running::start(builder.handler(succeed::<TrackedRefresh>()).handler(succeed::<TrackedRebuild>())).await
}

#[tokio::test]
async fn an_import_holds_up_only_the_jobs_that_must_follow_its_commit() {
    let database = Store::<DB>::never_blind().await;
    const KEYS: u64 = 50;
    let (site, store) = site_with_store(database).await;
    let (log, _guard) = captured();
    let import = async || {
        let mut tx = site.pool.begin().await.unwrap();
        store.on(&mut tx).enqueue_many(&jobs(0..KEYS, Rebuild)).await.unwrap();
        store.on(&mut tx).enqueue_many(&jobs(0..KEYS, Refresh)).await.unwrap();
        store.on(&mut tx).enqueue_many(&jobs(0..KEYS, TrackedRebuild)).await.unwrap();
        store.on(&mut tx).enqueue_many(&jobs(0..KEYS, TrackedRefresh)).await.unwrap();
        tx
    };
    import().await.commit().await.unwrap();
    site.publish().await;
    let open = import().await;
    store.producer.enqueue(&Plain(0)).await.unwrap();

    let began = Instant::now();
    let worker = worker(&store).await;
    worker.until_ended(2 * KEYS + 1).await;
    until("each other job has left the queue", || worker.stats().requeued >= 2 * KEYS).await;
    let text = log.text();
    let waits = Vec::from_iter(text.lines().filter(|line| line.contains("an open transaction has locked")));
    assert!((1..KEYS as usize).contains(&waits.len()), "{waits:#?}");
    // The tracked jobs come after the first failed wait, so they only probe.
    let probes = waits.iter().filter(|line| line.contains("tracked_")).count() as u64;
    assert!(probes <= began.elapsed().as_secs() / 5, "{waits:#?}");
    assert_eq!(worker.stats().succeeded, 2 * KEYS + 1);

    open.commit().await.unwrap();
    worker.until_ended(4 * KEYS + 1).await;
    assert_eq!((worker.stats().succeeded, worker.stats().retried), (4 * KEYS + 1, 0));
    let held = "queuey_once where name like 'un%' and expires_at > 0";
    eventually("all keys are free", async || site.count(held).await == 0).await;
}

#[tokio::test]
async fn an_ended_job_frees_its_key_although_its_worker_stops_during_an_import() {
    let database = Store::<DB>::shared().await;
    let (site, store) = site_with_store(database).await;
    let enqueue = async |numbers| {
        let mut tx = site.pool.begin().await.unwrap();
        let ids = store.on(&mut tx).enqueue_many(&jobs(numbers, Rebuild)).await.unwrap();
        (tx, ids)
    };
    let (tx, ended) = enqueue(0..4).await;
    tx.commit().await.unwrap();
    site.publish().await;
    let (open, _) = enqueue(0..4).await;
    let stopping = Jobs::without_relay(connect::<DB>(&site.url), site.backend.clone()).await.unwrap();
    let first = worker(&stopping).await;
    first.until_ended(4).await;
    first.stop().await;
    stopping.stop().await;
    // A closed pool writes nothing, like a process that has exited.
    stopping.pool.close().await;
    open.commit().await.unwrap();

    for numbers in [0..1, 1..3] {
        let (tx, new) = enqueue(numbers.clone()).await;
        tx.commit().await.unwrap();
        assert!(new.iter().all(|id| !ended.contains(id)));
        let (tx, again) = enqueue(numbers).await;
        tx.commit().await.unwrap();
        assert_eq!(again, new);
    }
    let _relay = site.relay();
    let held = "queuey_once where name like 'un%' and expires_at > 0";
    eventually("a relay frees the last key", async || site.count(held).await == 3).await;
    let next = worker(&store).await;
    next.until_ended(3).await;
    assert_eq!((next.stats().succeeded, next.stats().discarded), (3, 0));
}

#[tokio::test]
async fn an_ended_job_is_acknowledged_only_after_its_knock_is_stored() {
    let database = Store::<DB>::never_blind().await;
    let (site, store) = site_with_store(database).await;
    store.enqueue(&Rebuild(0)).await.unwrap();
    site.publish().await;
    let mut import = site.pool.begin().await.unwrap();
    store.on(&mut import).enqueue(&Rebuild(0)).await.unwrap();
    let earlier = uuid::Uuid::now_v7();
    // A sweep that deletes the expired knock of an earlier holder locks it like this.
    let knock = site
        .sql("select concat('knock', substr(name, 7)) from queuey_once order by expires_at desc limit 1")
        .await
        .concat();
    site.sql(&format!(
        "insert into queuey_once (name, token, job_id, expires_at) values ('{knock}', '{earlier}', '{earlier}', 1)"
    ))
    .await;
    let mut sweep = site.pool.begin().await.unwrap();
    DB::run(&mut sweep, &format!("delete from queuey_once where name = '{knock}'")).await.unwrap();

    let worker = worker(&store).await;
    eventually("the job has its mark", async || {
        site.count("queuey_once where name like 'done:%'").await == 1
    })
    .await;
    store.producer.enqueue(&Plain(0)).await.unwrap();
    let ended = timeout(Duration::from_secs(3), worker.until_ended(2)).await;
    assert!(ended.is_err(), "the job has ended without a knock");
    sweep.commit().await.unwrap();
    worker.until_ended(2).await;
    assert_eq!(site.count(&format!("queuey_once where name = '{knock}' and expires_at > 1")).await, 1);
    import.commit().await.unwrap();
}
