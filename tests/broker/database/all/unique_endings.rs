//! The key of a unique job that ends without a run.

use queuey::{prelude::*, queue_settings::Rate};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{JobState, Once, Unique, UniqueJob};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, is_blind},
    tracked_application::{Export, Plain, Remote, Shop, Site},
};

pub(crate) async fn worker(site: &Site<DB>) -> Remote {
    let once = Once::new(site.pool.clone());
    Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone()).control(true)).await
}

pub(crate) fn later(tag: &str) -> EnqueueOptions {
    EnqueueOptions::after(HOUR).tag(tag)
}

pub(crate) fn enqueued(job: UniqueJob) -> Uuid {
    let UniqueJob::Enqueued(id) = job else { panic!("the key is held: {job:?}") };
    id
}

#[tokio::test]
async fn a_cancellation_frees_the_key_before_it_returns() {
    let site = Site::new(Store::<DB>::shared().await).await;
    worker(&site).await.running.stop().await;
    let poll = async |key, tag| site.enqueue_keyed(&Plain(0), Unique::key(key), later(tag)).await;
    let (other, _) = (poll(1, "other").await.id(), poll(2, "poll").await);
    site.producer.cancel_tag("poll").await.unwrap();
    let second = enqueued(poll(2, "poll").await);
    site.producer.cancel(second).await.unwrap();
    enqueued(poll(2, "poll").await);
    assert_eq!(poll(1, "other").await, UniqueJob::Exists(other));
}

#[tokio::test]
async fn workers_free_the_key_and_end_the_status_of_a_cancelled_tag() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let first = worker(&site).await;
    let poll = async |key| site.enqueue_keyed(&Export(0), Unique::key(key), later("poll")).await;
    let (cancelled, without_tracker) =
        (poll(1).await.id(), Producer::<Shop>::new_undeclared(site.backend.clone()));
    without_tracker.cancel_tag("poll").await.unwrap();
    site.until_state(cancelled, JobState::Cancelled).await;
    eventually("the key is free", async || poll(1).await.id() != cancelled).await;

    // A worker that starts later reads the cancellation again, which is older than the new job.
    let (newer, witness) = (poll(1).await.id(), poll(2).await.id());
    first.running.stop().await;
    without_tracker.cancel(witness).await.unwrap();
    let _second = worker(&site).await;
    site.until_state(witness, JobState::Cancelled).await;
    eventually("the other key is free", async || poll(2).await.id() != witness).await;
    assert_eq!((poll(1).await, site.state(newer).await), (UniqueJob::Exists(newer), Some(JobState::Waiting)));
}

#[tokio::test]
async fn a_key_lapses_with_its_job_unless_the_job_has_started() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let brief = || EnqueueOptions::now().expires_after(MOMENT);
    for unique in [Unique::key(1), Unique::key(1).until_started(), Unique::key(2).debounce(MOMENT, HOUR)] {
        site.enqueue_keyed(&Plain(0), unique.clone(), brief()).await;
        tokio::time::sleep(MOMENT * 5).await;
        enqueued(site.enqueue_keyed(&Plain(0), unique, brief()).await);
    }
    site.sql("delete from queuey_outbox; delete from queuey_once").await;

    site.enqueue_keyed(&Plain(0), Unique::key(1), EnqueueOptions::now().expires_after(HOUR)).await;
    site.publish().await;
    let _running = worker(&site).await.next().await;
    let in_two_hours = (std::time::UNIX_EPOCH.elapsed().unwrap() + HOUR * 2).as_millis();
    assert_eq!(
        site.count(&format!("queuey_once where name like 'unique:%' and expires_at > {in_two_hours}")).await,
        1
    );
}

#[tokio::test]
async fn the_newest_job_replaces_a_delayed_and_a_published_one_but_no_running_one() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let replace =
        async |number, options| site.enqueue_keyed(&Export(number), Unique::key(1).replace(), options).await;
    let delayed = enqueued(replace(0, later("poll")).await);
    let published = enqueued(replace(1, EnqueueOptions::now()).await);
    site.publish().await;
    // A blind enqueue leaves the replaced row until it is due.
    let left = usize::from(is_blind(&site.pool).await);
    assert_eq!(site.count("queuey_outbox").await, left);
    site.sql("update queuey_outbox set due_at = 1").await;
    assert_eq!(replace(9, EnqueueOptions::now().job_id(published)).await, UniqueJob::Exists(published));
    let newest = enqueued(replace(2, EnqueueOptions::now()).await);
    assert_eq!([site.state(delayed).await, site.state(published).await], [Some(JobState::Cancelled); 2]);
    site.publish().await;
    let mut worker = worker(&site).await;
    let run = worker.next().await;
    until("the replaced jobs end", || worker.running.stats().cancelled == 1 + left as u64).await;
    assert_eq!((run.number, worker.is_quiet()), (2, true));

    enqueued(replace(3, EnqueueOptions::now()).await);
    site.publish().await;
    assert_eq!((worker.next().await.number, site.state(newest).await), (3, Some(JobState::Running)));
}

#[tokio::test]
async fn a_replacement_keeps_the_upper_bound_of_a_debounce() {
    let store = Store::<DB>::shared().await;
    let (site, mut due) = (Site::new(store).await, Vec::new());
    for (number, quiet) in [(0, HOUR), (1, HOUR * 2), (2, HOUR * 5)] {
        let unique = Unique::key(1).debounce(quiet, quiet * 3).replace();
        let status = site
            .status(enqueued(site.enqueue_keyed(&Export(number), unique, EnqueueOptions::now()).await))
            .await;
        due.push((status.due_at_ms.unwrap() - status.updated_at_ms + 1_800_000) / 3_600_000);
    }
    assert_eq!(
        (due, site.count("queuey_outbox where envelope like '%\"payload\":2%'").await),
        (vec![1, 2, 3], 1)
    );
    assert_eq!(site.count("queuey_outbox").await, if is_blind(&site.pool).await { 3 } else { 1 });
}

#[tokio::test]
async fn a_job_beyond_the_upper_bound_of_its_debounce_is_not_replaced() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let enqueue = async |number, unique: Unique| {
        enqueued(site.enqueue_keyed(&Export(number), unique.replace(), EnqueueOptions::now()).await)
    };
    let (plain, debounced) = (Unique::key(1), Unique::key(1).debounce(HOUR, HOUR));
    // A job without a debounce has no bound to pass on.
    let (first, second) = (enqueue(0, plain).await, enqueue(1, debounced.clone()).await);
    site.sql("update queuey_once set latest_at = 1").await;
    let third = enqueue(2, debounced).await;
    assert_eq!(site.state(first).await, Some(JobState::Cancelled));
    for status in [site.status(second).await, site.status(third).await] {
        assert_eq!(status.state, JobState::Waiting);
        assert!(status.due_at_ms.unwrap() > status.updated_at_ms + 1_800_000);
    }
}

#[tokio::test]
async fn a_repeated_id_replaces_no_newer_job() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let replace = async |number: u64| {
        let options = EnqueueOptions::now().job_id(Uuid::from_u128(number.into()));
        site.enqueue_keyed(&Plain(number), Unique::key(1).replace(), options).await
    };
    let (replaced, finished) = (enqueued(replace(1).await), enqueued(replace(2).await));
    assert_eq!(replace(1).await, UniqueJob::Exists(replaced));
    site.publish().await;
    let mut worker = worker(&site).await;
    let run = worker.next().await;
    assert_eq!(run.number, 2);
    run.end(Ok(()));
    site.until_idle().await;
    enqueued(replace(3).await);
    assert_eq!(replace(2).await, UniqueJob::Exists(finished));
    site.publish().await;
    assert_eq!(worker.next().await.number, 3);
}

#[tokio::test]
async fn a_tracked_job_runs_under_the_id_of_a_job_whose_tag_was_cancelled() {
    let store = Store::<DB>::shared().await;
    let (site, options) =
        (Site::new(store).await, EnqueueOptions::now().job_id(Uuid::from_u128(1)).tag("poll"));
    worker(&site).await.running.stop().await;
    site.producer.enqueue_with(&Export(0), options.clone()).await.unwrap();
    site.producer.cancel_tag("poll").await.unwrap();
    let mut worker = worker(&site).await;
    until("the first job ends", || worker.running.stats().cancelled == 1).await;
    tokio::time::sleep(MOMENT).await;
    site.producer.enqueue_with(&Export(1), options).await.unwrap();
    until("the second job starts or ends", || !worker.is_quiet() || worker.running.stats().cancelled > 1)
        .await;
    assert!(!worker.is_quiet());
    assert_eq!(worker.next().await.number, 1);
}

#[tokio::test]
async fn the_tag_of_a_unique_job_spares_a_status_with_the_same_id() {
    let store = Store::<DB>::shared().await;
    let (site, id) = (Site::new(store).await, Uuid::from_u128(1));
    let _worker = worker(&site).await;
    site.enqueue(&Export(0), EnqueueOptions::after(HOUR).job_id(id)).await;
    site.enqueue_keyed(&Plain(1), Unique::key(1), later("poll").job_id(id)).await;
    let witness = site.enqueue(&Export(2), later("poll")).await;
    site.producer.cancel_tag("poll").await.unwrap();
    site.until_state(witness, JobState::Cancelled).await;
    assert_eq!(site.state(id).await, Some(JobState::Waiting));
}

#[tokio::test]
async fn a_store_passes_over_a_holder_whose_key_its_cancellation_could_not_free() {
    let site = Site::new(Store::<DB>::shared().await).await;
    worker(&site).await.running.stop().await;
    let parts =
        queuey_sqlx::Store::<Shop, DB>::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    let poll = async |tx: &mut sqlx::Transaction<'_, DB>, key| {
        parts.on(tx).enqueue_unique_with(&Plain(0), Unique::key(key), later("poll")).await.unwrap()
    };
    let other = site.enqueue_keyed(&Plain(0), Unique::key(1), later("other")).await.id();
    let mut tx = site.pool.begin().await.unwrap();
    if DB::KIND == "mysql" {
        // The transaction's snapshot precedes the holder.
        DB::run(&mut tx, "select tag from queuey_tags").await.unwrap();
    }
    site.enqueue_keyed(&Plain(0), Unique::key(2), later("poll")).await;
    site.hide_keys(true).await;
    parts.producer.cancel_tag("poll").await.unwrap();
    site.hide_keys(false).await;
    let second = enqueued(poll(&mut tx, 2).await);
    assert_eq!([poll(&mut tx, 1).await, poll(&mut tx, 2).await], [other, second].map(UniqueJob::Exists));

    // The transaction has locked this key.
    parts.producer.cancel(other).await.unwrap();
    enqueued(poll(&mut tx, 1).await);
}

#[tokio::test]
async fn a_tag_frees_the_key_of_a_job_that_commits_after_the_cancellation() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let _worker = worker(&site).await;
    let parts =
        queuey_sqlx::Store::<Shop, DB>::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    let mut tx = site.pool.begin().await.unwrap();
    parts.on(&mut tx).enqueue_unique_with(&Plain(0), Unique::key(1), later("poll")).await.unwrap();
    Producer::<Shop>::new_undeclared(site.backend.clone()).cancel_tag("poll").await.unwrap();
    tx.commit().await.unwrap();
    eventually("the key is free", async || site.count("queuey_once where key_mode is not null").await == 0)
        .await;
}

reindex_on!(Limited Version "versions.work", |it| it.rate(Rate::per_second(3.try_into().unwrap())));

#[tokio::test]
async fn replaced_jobs_use_no_rate() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let parts = queuey_sqlx::Store::<Limited, _>::without_relay(site.pool.clone(), site.backend.clone())
        .await
        .unwrap();
    for number in 0..=30 {
        site.enqueue_unique(&Version(0, number), Unique::key(1).replace()).await;
    }
    site.publish().await;
    let worker =
        Running::start(parts.worker().handler(FnHandler::<Version, _>::new(async |_, _| Ok(())))).await;
    until("all versions end", || (worker.stats().cancelled, worker.stats().succeeded) == (30, 1)).await;
    // Each start has used the rate. The worker asks in advance once it has met a replaced job.
    assert!(worker.stats().started < 20, "{:?}", worker.stats());
}
