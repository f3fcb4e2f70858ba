//! Held jobs that end without a run, and runs that end without their worker.

use std::time::Duration;

use queuey::{Chain, outbox::OutboxTables, prelude::*};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Group, JobState, Tables, Unique};

use super::{App, Bill, Poll, PollQueue, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Remote, pass},
};

#[tokio::test]
async fn the_jobs_of_a_key_share_their_wait_for_a_handler() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..3).map(|number| Bill("a".to_owned(), number))).await;
    app.commit([sync("a", 3)]).await;
    let mut worker = Remote::of(|sender| {
        let handler = FnHandler::<Sync, _>::with(sender, |to, job, ctx| pass(to, job.1, ctx));
        let builder = app.store.worker().queues(&[Tenants::Work]).allow_missing_handlers();
        builder.wait_for_handler(MOMENT).handler(handler)
    })
    .await;
    let _relay = app.relay();
    assert_eq!(run_all(&mut worker, 1).await, [3]);
    until("the others are dead", || app.backend.dead_letters(Tenants::Work).len() == 3).await;
    assert_eq!(worker.running.stats().deferred, 1);
}

#[tokio::test]
async fn the_members_of_a_cancelled_group_leave_a_paused_key() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay, tracker) = (app.worker().await, app.relay(), &app.store.tracker);
    tracker.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    let (group, mut tx) =
        (Group::new().jobs_from((0..50).map(|number| sync("a", number))), app.pool.begin().await.unwrap());
    let group = app.store.on(&mut tx).enqueue_group(group).await.unwrap();
    tx.commit().await.unwrap();
    app.commit([sync("a", 50)]).await;
    app.until_held(51).await;
    tracker.cancel_group(group).await.unwrap();
    app.sql("update queuey_limits set check_at = 1").await;
    until("the members have ended", || worker.running.stats().cancelled == 50).await;
    app.until_held(1).await;
    tracker.set_concurrency::<Sync>("a", None).await.unwrap();
    assert_eq!(run_all(&mut worker, 1).await, [50]);
}

#[tokio::test]
async fn a_cancelled_backlog_of_large_jobs_leaves_in_small_steps() {
    let store = Store::<DB>::shared().await;
    let (app, large) = (App::new(store).await, EnqueueOptions::now().metadata("text", "x".repeat(40_000)));
    let members =
        (0..200).fold(Group::new(), |group, number| group.job_with(&sync("a", number), large.clone()));
    let mut tx = app.pool.begin().await.unwrap();
    let group = app.store.on(&mut tx).enqueue_group(members).await.unwrap();
    tx.commit().await.unwrap();
    app.enqueue(&sync("a", 200), large).await;
    app.publish().await;
    app.store.tracker.cancel_group(group).await.unwrap();
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    let steps = app.sql("select concat(count(*), '') from queuey_outbox group by due_at").await;
    assert!(steps.iter().all(|jobs| jobs.parse::<u32>().unwrap() < 100), "{steps:?}");
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 1).await, [200]);
}

#[tokio::test]
async fn an_expiry_that_a_release_has_removed_releases_no_job() {
    #[derive(Serialize, Deserialize)]
    struct Freed(String, u64);

    impl Job for Freed {
        type Queue = Tenants;
        const NAME: &'static str = "freed";
        const QUEUE: Tenants = Tenants::Work;
    }

    let store = Store::<DB>::shared().await;
    let app = App::new(store).await;
    app.commit((0..8).map(|number| sync("a", number))).await;
    app.sql(r#"update queuey_outbox set envelope = replace(envelope, '"limit":1', '"limit":1,"expires_after_ms":0')"#).await;
    for table in [
        "queuey_outbox set envelope = replace(envelope, ':sync', ':freed')",
        "queuey_jobs set job_type = 'freed'",
    ] {
        app.sql(&format!("update {table}")).await;
    }
    let builder =
        Worker::builder(app.backend.clone()).layer(app.store.tracker.clone()).queues(&[Tenants::Work]);
    let handler = |sender| FnHandler::<Freed, _>::with(sender, |to, job, ctx| pass(to, job.1, ctx));
    let (mut worker, _relay) = (Remote::of(|sender| builder.handler(handler(sender))).await, app.relay());
    for left in (0..8).rev() {
        let run = worker.next().await;
        app.until_held(left).await;
        worker.end(run, Ok(())).await;
    }
    assert!(worker.running.stats().requeued < 8, "{}", worker.running.stats().requeued);
}

#[tokio::test]
async fn a_debounced_job_frees_its_place_when_it_is_postponed() {
    let app = App::new(Store::<DB>::shared().await).await;
    let enqueue = async |quiet| {
        let (mut tx, unique) = (app.pool.begin().await.unwrap(), Unique::key("a").debounce(quiet, HOUR * 2));
        app.store.on(&mut tx).enqueue_unique(&sync("a", 1), unique).await.unwrap();
        tx.commit().await.unwrap();
    };
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    enqueue(MOMENT).await;
    eventually("the job is held", async || {
        app.publish().await;
        app.held().await == 1
    })
    .await;
    enqueue(HOUR).await;
    app.commit([sync("a", 2)]).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.publish().await;
    assert_eq!((app.on_broker(), app.count("queuey_outbox where tries = 0").await), (vec![2], 1));
}

#[tokio::test]
async fn expired_jobs_in_a_paused_queue_hold_up_no_other_type() {
    let store = Store::<DB>::shared().await;
    let (app, brief) = (App::new(store).await, EnqueueOptions::now().expires_after(MOMENT));
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    let polls = Vec::from_iter((0..200).map(|number| Poll("a".to_owned(), number).on(PollQueue::Paused)));
    let mut tx = app.pool.begin().await.unwrap();
    app.store.on(&mut tx).enqueue_many_with(&polls, brief.clone()).await.unwrap();
    tx.commit().await.unwrap();
    app.publish().await;
    tokio::time::sleep(MOMENT * 2).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    app.enqueue(&sync("a", 1), brief).await;
    app.commit([sync("a", 2)]).await;
    app.publish().await;
    tokio::time::sleep(MOMENT * 2).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.publish().await;
    assert!(app.on_broker().contains(&2));
}

#[tokio::test]
async fn an_expired_job_takes_no_place_and_ends_its_chain() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit([sync("a", 0)]).await;
    let mut tx = app.pool.begin().await.unwrap();
    let chain =
        Chain::of_with(&sync("a", 1), EnqueueOptions::now().expires_after(MOMENT)).then(&sync("b", 2));
    let ids = app.store.on(&mut tx).enqueue_chain(chain).await.unwrap();
    tx.commit().await.unwrap();
    app.commit([sync("a", 3), sync("a", 4)]).await;
    app.publish().await;
    let mut worker = app.worker().await;
    tokio::time::sleep(MOMENT * 2).await;
    run_all(&mut worker, 1).await;
    eventually("the expired job and the next one are released", async || app.held().await == 1).await;
    let _relay = app.relay();
    assert_eq!(run_all(&mut worker, 2).await, [3, 4]);
    eventually("the chain has ended", async || app.state(ids[1]).await == JobState::Cancelled).await;
}

#[tokio::test]
async fn a_held_unique_job_keeps_its_key_and_can_be_replaced() {
    let app = App::new(Store::<DB>::never_blind().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit([sync("a", 0)]).await;
    let first = worker.next().await;
    let enqueue = async |number, unique| {
        let mut tx = app.pool.begin().await.unwrap();
        let job = app.store.on(&mut tx).enqueue_unique(&Bill("a".to_owned(), number), unique).await.unwrap();
        tx.commit().await.unwrap();
        job.id()
    };
    let held = enqueue(1, Unique::key("a").until_started()).await;
    app.until_held(1).await;
    assert_eq!(enqueue(2, Unique::key("a").until_started()).await, held);
    enqueue(3, Unique::key("a").replace()).await;
    worker.end(first, Ok(())).await;
    assert_eq!((run_all(&mut worker, 1).await, app.state(held).await), (vec![3], JobState::Cancelled));
}

#[tokio::test]
async fn the_place_of_a_crashed_run_is_free_when_its_lease_ends() {
    let store = Store::<DB>::shared().await;
    let app = App::with_lease(store, Duration::from_secs(3)).await;
    app.commit([sync("a", 0), sync("a", 1)]).await;
    app.publish().await;
    // A worker whose pool is closed renews nothing, and frees nothing.
    let pool = crate::test_database::connect::<DB>(&app.url);
    let tracker = queuey_sqlx::Tracker::new(pool.clone()).lease(Duration::from_secs(3));
    let mut crashed =
        App::worker_of(Worker::builder(app.backend.clone() as Arc<dyn Backend>).layer(tracker)).await;
    let _first = crashed.next().await;
    crashed.running.handle.pause(Tenants::Work).unwrap();
    pool.close().await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn a_job_that_a_shutdown_aborts_starts_again_before_its_lease_would_end() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    let pool = crate::test_database::connect::<DB>(&app.url);
    let builder = queuey_sqlx::Store::<Tenants, DB>::builder(pool.clone(), app.backend.clone());
    let ending = builder.tracker(|it| it.lease(HOUR)).without_relay().start().await.unwrap();
    let mut worker = App::worker_of(ending.worker().shutdown_timeout(MOMENT)).await;
    let _aborted = worker.next().await;
    worker.running.stop().await;
    ending.stop().await;
    // A closed pool writes nothing, like a process that has exited.
    pool.close().await;
    assert_eq!(run_all(&mut app.worker().await, 1).await, [0]);
}

#[tokio::test]
async fn a_held_retry_that_an_operator_deletes_is_cancelled() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (id, mut worker) = (app.store.producer.enqueue(&sync("a", 0)).await.unwrap(), app.worker().await);
    let run = worker.next().await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    worker.end(run, Err(JobError::retry_after(MOMENT, "busy"))).await;
    app.until_held(1).await;
    Tables::new(app.pool.clone()).delete(1).await.unwrap();
    assert_eq!((app.held().await, app.state(id).await), (0, JobState::Cancelled));
}

#[tokio::test]
async fn the_end_of_another_type_with_the_same_id_releases_no_job() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (id, mut worker) = (app.store.producer.enqueue(&sync("a", 0)).await.unwrap(), app.worker().await);
    run_all(&mut worker, 1).await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    app.enqueue(&Bill("a".to_owned(), 1), EnqueueOptions::now().job_id(id)).await;
    app.commit([Bill("a".to_owned(), 2)]).await;
    app.publish().await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    assert_eq!(app.held().await, 1);
}

#[tokio::test]
async fn the_cancelled_copies_of_reused_ids_keep_no_reservation() {
    let app = App::new(Store::<DB>::shared().await).await;
    let mut worker = App::worker_of(app.store.worker().control(true)).await;
    for number in 0..8 {
        if number == 4 {
            app.store.cancel_tag("import").await.unwrap();
            eventually("all are cancelled", async || {
                app.count("queuey_jobs where state = 'cancelled'").await == 4
            })
            .await;
        }
        let options = EnqueueOptions::now().tag("import").job_id(uuid::Uuid::from_u64_pair(1, number % 4));
        app.enqueue(&sync("a", number), options).await;
        if number == 3 {
            app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
            app.publish().await;
        }
    }
    app.publish().await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    let _relay = app.relay();
    let mut numbers = run_all(&mut worker, 4).await;
    numbers.sort_unstable();
    assert_eq!(numbers, [4, 5, 6, 7]);
}

#[tokio::test]
async fn a_job_that_is_held_after_an_aborted_run_does_not_expire() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.producer.enqueue_with(&sync("a", 0), EnqueueOptions::now().expires_after(HOUR)).await.unwrap();
    let mut first = App::worker_of(app.store.worker().shutdown_timeout(MOMENT)).await;
    drop(first.next().await);
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    first.running.stop().await;
    let worker = app.worker().await;
    app.until_held(1).await;
    // The job is old, and the broker has not counted its requeue.
    let stored = app.sql("select concat(envelope, '') from queuey_outbox").await.remove(0);
    let mut job = queuey::Envelope::from_bytes(stored.as_bytes()).unwrap();
    job.enqueued_at_ms = 1;
    job.redeliveries = 0;
    let changed = String::from_utf8_lossy(&job.to_bytes()).into_owned();
    app.sql(&format!("update queuey_outbox set envelope = '{changed}'")).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.publish().await;
    until("the job starts or expires", || !worker.is_quiet() || worker.running.stats().expired > 0).await;
    assert!(!worker.is_quiet());
}
