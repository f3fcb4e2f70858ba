//! The transactions that the jobs of `Once` share, and the jobs that do without the layer.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, until};
use queuey_sqlx::{Once, Unique};

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Order, envelope, memory, worker},
    test_database::{Store, connect},
    tracked_application::{Export, Mail, Plain, Remote, Shop, Site, broker},
};

pub(crate) fn plain(number: u64) -> Envelope {
    EnqueueOptions::now().into_envelope(&Plain(number)).unwrap().0
}

#[tokio::test]
async fn workers_that_get_all_jobs_twice_run_each_once() {
    const JOBS: usize = 40;
    let store = Store::<DB>::shared().await;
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

#[tokio::test]
async fn an_expired_claim_and_an_expired_mark_are_replaced() {
    let store = Store::<DB>::shared().await;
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

#[tokio::test]
async fn the_name_of_a_unique_key_stays_text() {
    let store = Store::<DB>::shared().await;
    let (backend, mut job) = (memory().await, envelope(0));
    let name = "unique:x\",\\\\ ?'); delete from queuey_once; --";
    job.metadata.insert("queuey.unique".to_owned(), name.to_owned());
    backend.publish_many(&[job, envelope(1)]).await;
    let running = Running::start(store.worker(backend, async |_, _| Ok(())).await).await;
    running.until_ended(2).await;
    assert_eq!((running.stats().succeeded, store.count("queuey_once").await), (2, 2));
}

#[tokio::test]
async fn excepted_jobs_run_without_the_table_unless_they_have_a_key() {
    let site = Site::new(Store::<DB>::shared().await).await;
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
    let is_failing = |check: &queuey::worker_monitoring::Check| {
        check.name == "once" && check.detail.contains("queuey_once")
    };
    until("health shows the outage", || worker.running.handle.health().checks.iter().any(is_failing)).await;
    site.hide_keys(false).await;
    worker.next().await.end(Ok(()));
    worker.running.until_ended(3).await;
    assert_eq!(site.count("queuey_once where name like 'unique:%' and expires_at > 0").await, 0);
}

#[tokio::test]
async fn a_job_that_waits_for_its_mark_has_no_slot() {
    let site = Site::new(Store::<DB>::shared().await).await;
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
