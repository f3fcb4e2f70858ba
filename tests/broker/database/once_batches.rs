//! The transactions that the jobs of `Once` share, and the jobs that do without the layer.

use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{Once, Unique};
use sqlx::{MySql, Postgres, pool::PoolOptions};

use crate::{
    jobs::{HOUR, MOMENT, Order, envelope, memory, worker},
    test_database::{Db, Store, connect},
    tracked_application::{Export, Mail, Plain, Remote, Shop, Site, broker},
};

on_each_database!(shared:
    workers_that_get_all_jobs_twice_run_each_once,
    an_expired_claim_and_an_expired_mark_are_replaced,
    the_name_of_a_unique_key_stays_text,
    a_job_that_waits_for_its_mark_has_no_slot,
    excepted_jobs_run_without_the_table_unless_they_have_a_key,
);

fn plain(number: u64) -> Envelope {
    EnqueueOptions::now().into_envelope(&Plain(number)).unwrap().0
}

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
async fn a_locked_claim_holds_up_only_its_own_job_on_postgres() {
    check_locked_claim(Store::<Postgres>::shared().await).await;
}

#[tokio::test]
async fn a_locked_claim_holds_up_only_its_own_job_on_mysql() {
    check_locked_claim(Store::<MySql>::shared().await).await;
}

async fn check_locked_claim<DB: Db>(store: Store<DB>) {
    let (site, jobs) = (Site::new(store).await, Vec::from_iter((0..12).map(plain)));
    let once = Once::new(site.pool.clone()).lease(HOUR);
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    site.backend.publish_many(&jobs).await;
    let runs = worker.take::<12>().await;
    let name = site
        .sql(&format!("select name from queuey_once where job_id = '{}'", jobs[5].job_id))
        .await
        .remove(0);
    let mut open = site.pool.begin().await.unwrap();
    DB::run(&mut open, &format!("select name from queuey_once where name = '{name}' for update"))
        .await
        .unwrap();
    runs.into_iter().for_each(|run| run.end(Ok(())));
    worker.running.until_ended(11).await;
    assert_eq!(site.count("queuey_once where name like 'claim:%'").await, 1);
    open.commit().await.unwrap();
    worker.running.until_ended(12).await;
    assert_eq!((worker.running.stats().succeeded, worker.running.stats().requeued), (12, 0));
}

#[tokio::test]
async fn a_locked_key_beside_a_locked_claim_fails_no_neighbour_on_mysql() {
    let site = Site::new(Store::<MySql>::shared().await).await;
    for number in 0..12 {
        site.enqueue_keyed(&Plain(number), Unique::key(number), EnqueueOptions::now()).await;
    }
    site.publish().await;
    // A small pool has one lane.
    let once = Once::new(PoolOptions::<MySql>::new().max_connections(4).connect_lazy(&site.url).unwrap())
        .lease(HOUR);
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    let (runs, mut open) = (worker.take::<12>().await, site.pool.begin().await.unwrap());
    for (run, row) in runs[5..].iter().zip(["claim:%", "unique:%"]) {
        let sql = format!(
            "select name from queuey_once where job_id = '{}' and name like '{row}' and expires_at > 0",
            run.ctx.job_id
        );
        let name = site.sql(&sql).await.remove(0);
        MySql::run(&mut open, &format!("select name from queuey_once where name = '{name}' for update"))
            .await
            .unwrap();
    }
    runs.into_iter().for_each(|run| run.end(Ok(())));
    worker.running.until_ended(10).await;
    open.commit().await.unwrap();
    worker.running.until_ended(12).await;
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
    let running =
        Running::start(worker(backend, async |_, _| Ok(())).layer(Once::new(store.pool.clone()))).await;
    running.until_ended(11).await;
    store.sql("alter table queuey_once drop constraint refusal").await;
    running.until_ended(12).await;
}

async fn workers_that_get_all_jobs_twice_run_each_once<DB: Db>(store: Store<DB>) {
    const JOBS: usize = 40;
    let (runs, mut workers) = (Arc::new([const { AtomicUsize::new(0) }; JOBS]), Vec::new());
    let jobs = Vec::from_iter((0..JOBS).map(envelope).flat_map(|job| [job.clone(), job]));
    for _ in 0..3 {
        let (backend, runs) = (memory().await, runs.clone());
        let worker = worker(backend.clone(), move |Order(order), _| {
            runs[order].fetch_add(1, SeqCst);
            async { Ok(()) }
        });
        let once = Once::new(connect::<DB>(&store.url));
        workers.push((backend, Running::start(worker.layer(once)).await));
    }
    for (backend, _) in &workers {
        backend.publish_many(&jobs).await;
    }
    for (_, running) in &workers {
        running.until_ended(jobs.len() as u64).await;
    }
    assert!(runs.iter().all(|runs| runs.load(SeqCst) == 1));
    assert_eq!(store.count("queuey_once").await, JOBS);
}

async fn an_expired_claim_and_an_expired_mark_are_replaced<DB: Db>(store: Store<DB>) {
    let (site, job) = (Site::new(store).await, plain(0));
    let start = async || {
        let (backend, once) = (broker().await, Once::new(site.pool.clone()).lease(HOUR));
        backend.publish_many(&[job.clone(), plain(1)]).await;
        let mut worker = Remote::start(&backend, |it| it.layer(once).layer(site.tracker.clone())).await;
        let runs = worker.take::<2>().await;
        (worker, runs)
    };
    let _stale = start().await;
    for _ in 0..2 {
        site.sql("update queuey_once set expires_at = 1").await;
        let (worker, runs) = start().await;
        runs.into_iter().for_each(|run| run.end(Ok(())));
        worker.running.until_ended(2).await;
        assert_eq!(site.count("queuey_once where name like 'done:%' and expires_at > 1").await, 2);
    }
}

async fn the_name_of_a_unique_key_stays_text<DB: Db>(store: Store<DB>) {
    let (backend, mut job) = (memory().await, envelope(0));
    let name = "unique:x\",\\\\ ?'); delete from queuey_once; --";
    job.metadata.insert("queuey.unique".to_owned(), name.to_owned());
    backend.publish_many(&[job, envelope(1)]).await;
    let running =
        Running::start(worker(backend, async |_, _| Ok(())).layer(Once::new(store.pool.clone()))).await;
    running.until_ended(2).await;
    assert_eq!((running.stats().succeeded, store.count("queuey_once").await), (2, 2));
}

async fn excepted_jobs_run_without_the_table_unless_they_have_a_key<DB: Db>(store: Store<DB>) {
    let site = Site::new(store).await;
    site.enqueue_keyed(&Plain(1), Unique::key(1), EnqueueOptions::now()).await;
    site.publish().await;
    site.hide_keys(true).await;
    let once = Once::new(site.pool.clone()).except::<Plain>().except_queue(Shop::Mails).lease(MOMENT * 100);
    let mut worker = Remote::start(&site.backend, |it| {
        let mails = FnHandler::<Mail, _>::new(async |_, _| Ok(()));
        it.queues(&[Shop::Work, Shop::Mails]).handler(mails).layer(once).layer(site.tracker.clone())
    })
    .await;
    site.producer.enqueue(&Mail(String::new())).await.unwrap();
    site.producer.enqueue(&Plain(0)).await.unwrap();
    let run = worker.next().await;
    assert_eq!(run.number, 0);
    run.end(Ok(()));
    worker.running.until_ended(2).await;
    // The excepted jobs keep the queue from counting as stalled.
    let is_failing = |check: &queuey::Check| check.name == "once" && check.detail.contains("queuey_once");
    until("health shows the outage", || worker.running.handle.health().checks.iter().any(is_failing)).await;
    site.hide_keys(false).await;
    worker.next().await.end(Ok(()));
    worker.running.until_ended(3).await;
    assert_eq!(site.count("queuey_once where name like 'unique:%' and expires_at > 0").await, 0);
}

async fn a_job_that_waits_for_its_mark_has_no_slot<DB: Db>(store: Store<DB>) {
    let site = Site::new(store).await;
    let once = Once::new(site.pool.clone());
    let mut worker =
        Remote::start(&site.backend, |it| it.concurrency(1).layer(once).layer(site.tracker.clone())).await;
    site.producer.enqueue(&Plain(0)).await.unwrap();
    let unmarked = worker.next().await;
    site.hide_keys(true).await;
    site.producer.enqueue(&Export(1)).await.unwrap();
    unmarked.end(Ok(()));
    assert_eq!((worker.next().await.number, worker.running.ended()), (1, 0));
    site.hide_keys(false).await;
    worker.running.until_ended(1).await;
}

#[tokio::test]
async fn jobs_that_wait_for_a_silent_database_leave_their_slot_to_excepted_jobs() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    let pool = PoolOptions::<Postgres>::new().max_connections(1).acquire_timeout(Duration::from_secs(2));
    let pool = pool.connect(&site.url).await.unwrap();
    let (only_connection, once) =
        (pool.acquire().await.unwrap(), Once::new(pool).except::<Plain>().lease(MOMENT * 100));
    // If each of these jobs waited for its own timeout, they would outlast the test.
    site.producer.enqueue_many(&Vec::from_iter((0..100).map(|_| Guarded))).await;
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
