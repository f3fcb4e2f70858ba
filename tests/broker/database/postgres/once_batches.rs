//! The transactions that the jobs of `Once` share, and the jobs that do without the layer.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{Once, Unique};
use sqlx::{Postgres, pool::PoolOptions};

use crate::{
    all::once_batches::plain,
    jobs::{MOMENT, envelope, memory},
    test_database::{Db, Store},
    tracked_application::{Plain, Remote, Shop, Site},
};

#[tokio::test]
async fn concurrent_jobs_share_their_claims_renewals_and_marks() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    for number in 0..16 {
        site.enqueue_keyed(&Plain(number), Unique::key(number), EnqueueOptions::now()).await;
    }
    site.publish().await;
    let once = Once::new(site.pool.clone()).lease(Duration::from_secs(6));
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    let runs = worker.take::<16>().await;
    // `xmin` is the transaction that has written a row.
    let writers = async |prefix: &str| {
        site.sql(&format!("select distinct xmin::text from queuey_once where name like '{prefix}:%'")).await
    };
    let claimed = writers("claim").await;
    eventually("all leases are renewed", async || {
        writers("claim").await.iter().all(|it| !claimed.contains(it))
    })
    .await;
    let renewed = writers("claim").await;
    runs.into_iter().for_each(|run| run.end(Ok(())));
    worker.running.until_ended(16).await;
    let counts = [claimed.len(), renewed.len(), writers("done").await.len()];
    assert!(counts.iter().all(|count| (1..=8).contains(count)), "{counts:?}");
    assert_eq!(site.count("queuey_once where expires_at > 0").await, 16);
}

#[tokio::test]
async fn renewals_skip_a_locked_claim() {
    let (site, jobs) =
        (Site::new(Store::<Postgres>::shared().await).await, Vec::from_iter((0..8).map(plain)));
    let once = Once::new(site.pool.clone()).lease(Duration::from_secs(3));
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    site.backend.publish_many(&jobs).await;
    let (_runs, mut open) = (worker.take::<8>().await, site.pool.begin().await.unwrap());
    let lock = format!("select name from queuey_once where job_id = '{}' for update", jobs[0].job_id);
    Postgres::run(&mut open, &lock).await.unwrap();
    let waits = "pg_stat_activity where datname = current_database() and wait_event = 'transactionid'";
    for _ in 0..2 {
        let latest = site.sql("select max(expires_at)::text from queuey_once").await.remove(0);
        eventually("the other claims are renewed", async || {
            assert_eq!(site.count(waits).await, 0);
            site.count(&format!("queuey_once where expires_at > {latest}")).await == 7
        })
        .await;
    }
}

#[tokio::test]
async fn a_claim_that_the_database_refuses_fails_alone() {
    let (store, backend, jobs) =
        (Store::<Postgres>::shared().await, memory().await, Vec::from_iter((0..12).map(envelope)));
    store
        .sql(&format!(
            "alter table queuey_once add constraint refusal check (job_id <> '{}')",
            jobs[5].job_id
        ))
        .await;
    backend.publish_many(&jobs).await;
    let running = Running::start(store.worker(backend, async |_, _| Ok(())).await).await;
    running.until_ended(11).await;
    store.sql("alter table queuey_once drop constraint refusal").await;
    running.until_ended(12).await;
}

#[tokio::test]
async fn jobs_that_wait_for_a_silent_database_leave_their_slot_to_excepted_jobs() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    let pool = PoolOptions::<Postgres>::new().max_connections(1).acquire_timeout(Duration::from_secs(2));
    let pool = pool.connect(&site.url).await.unwrap();
    let (only_connection, once) =
        (pool.acquire().await.unwrap(), Once::new(pool).except::<Plain>().lease(MOMENT * 100));
    // If each of these jobs waited for its own timeout, they would outlast the test.
    site.producer.try_enqueue_many(&Vec::from_iter((0..100).map(|_| Guarded))).await.unwrap();
    site.producer.enqueue(&Plain(0)).await.unwrap();
    let mut worker = Remote::start(&site.backend, |it| {
        let guarded = FnHandler::<Guarded, _>::new(async |_, _| Ok(()));
        it.handler(guarded).concurrency(1).layer(once).layer(site.tracker.clone())
    })
    .await;
    worker.next().await.end(Ok(()));
    drop(only_connection);
    until("all jobs have run", || worker.running.stats().succeeded == 101).await;
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "guarded")]
struct Guarded;
