//! The state of a job that waits for a place, and the jobs that pass it.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Running, captured, eventually, until};
use queuey_sqlx::{Group, JobState, Relay, Unique, UniqueJob};
use tokio::time::sleep;
use uuid::Uuid;

use super::{App, Call, Render, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Remote, pass},
};

async fn set_limit(app: &App, limit: Option<u32>) {
    app.store.set_concurrency::<Sync>("a", limit).await.unwrap();
}

async fn enqueue_unique(app: &App, unique: Unique, options: EnqueueOptions) -> UniqueJob {
    let mut tx = app.pool.begin().await.unwrap();
    let job = app.store.on(&mut tx).enqueue_unique_with(&sync("a", 0), unique, options).await.unwrap();
    tx.commit().await.unwrap();
    job
}

#[tokio::test]
async fn a_cancelled_group_is_out_of_the_way_when_the_call_returns() {
    let app = App::new(Store::<DB>::shared().await).await;
    let mut tx = app.pool.begin().await.unwrap();
    let group = Group::new().jobs_from((1..1_500).map(|number| sync("a", number)));
    let group = app.store.on(&mut tx).enqueue_group(group).await.unwrap();
    tx.commit().await.unwrap();
    app.publish().await;
    app.store.tracker.cancel_group(group).await.unwrap();
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    assert_eq!((app.held().await, app.on_broker().contains(&0)), (0, true));
}

#[tokio::test]
async fn an_urgent_job_passes_the_reservation_of_an_ordinary_one() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit([sync("a", 0), sync("a", 1)]).await;
    for number in [2, 3] {
        app.enqueue(&sync("a", number), EnqueueOptions::now().priority(5)).await;
        app.publish().await;
    }
    assert_eq!(app.on_broker(), [2, 0]);
}

#[tokio::test]
async fn a_job_that_a_worker_holds_keeps_its_unique_key_and_is_no_start() {
    let app = App::new(Store::<DB>::never_blind().await).await;
    let enqueue = || enqueue_unique(&app, Unique::key(0).until_started(), EnqueueOptions::now());
    let id = enqueue().await.id();
    app.publish().await;
    set_limit(&app, Some(0)).await;
    let worker = app.worker().await;
    until("the job is held", || worker.running.stats().requeued == 1).await;
    assert_eq!((enqueue().await, worker.running.stats().started), (UniqueJob::Exists(id), 0));
}

#[tokio::test]
async fn a_job_that_a_worker_holds_uses_no_permit() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.set_concurrency::<Call>("", Some(0)).await.unwrap();
    let worker = app.worker().await;
    app.store.producer.enqueue(&Call(0)).await.unwrap();
    app.until_held(1).await;
    app.store.set_concurrency::<Call>("", None).await.unwrap();
    app.publish().await;
    until("the job starts or is deferred", || !worker.is_quiet() || worker.running.stats().deferred > 0)
        .await;
    assert!(!worker.is_quiet());
}

#[tokio::test]
async fn a_job_that_keeps_deferring_starves_no_held_job() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..4).map(|number| sync("a", number))).await;
    let mut worker = app.worker().await;
    let mut order = Vec::new();
    for _ in 0..5 {
        app.publish().await;
        let run = worker.next().await;
        order.push(run.number);
        let held = worker.running.stats().requeued;
        worker.end(run, Err(JobError::deferred(MOMENT))).await;
        until("the job returns", || !worker.is_quiet() || worker.running.stats().requeued > held).await;
    }
    assert_eq!(order, [0, 1, 2, 3, 0]);
}

#[tokio::test]
async fn a_job_with_a_spare_status_reads_as_waiting_and_leaves_a_paused_key() {
    let app = App::new(Store::<DB>::shared().await).await;
    let builder = queuey_sqlx::Store::<Tenants, DB>::builder(app.pool.clone(), app.backend.clone());
    let other = builder.scope("eu").without_relay().start().await.unwrap();
    let ids = [1, 2].map(Uuid::from_u128);
    for enqueuer in [&app.store, &other] {
        let mut tx = app.pool.begin().await.unwrap();
        for id in ids {
            enqueuer.on(&mut tx).enqueue_with(&sync("a", 0), EnqueueOptions::now().job_id(id)).await.unwrap();
        }
        tx.commit().await.unwrap();
    }
    Relay::new(app.pool.clone(), app.backend.clone()).scope("eu").run_once().await.unwrap();
    for (id, state) in ids.into_iter().zip([JobState::Waiting, JobState::Held]) {
        assert_eq!(other.tracker.status::<Sync>(id).await.unwrap().unwrap().state, state);
    }
    other.tracker.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    app.sql("update queuey_jobs set state = 'cancelled' where owner = '=eu'").await;
    app.sql("update queuey_limits set check_at = 1").await;
    let _relay = Relay::new(app.pool.clone(), app.backend.clone()).scope("eu").poll_interval(MOMENT).spawn();
    eventually("the cancelled job leaves", async || app.held().await == 0).await;
}

#[tokio::test]
async fn a_schedule_without_overlap_has_one_held_run() {
    let app = App::new(Store::<DB>::shared().await).await;
    set_limit(&app, Some(0)).await;
    let schedule = Schedule::every(Duration::from_secs(1)).overlap(false);
    let worker = App::worker_of(app.store.worker().schedule(schedule.job(|_| sync("a", 0)))).await;
    until("three runs have arrived", || {
        worker.running.stats().requeued + worker.running.stats().discarded >= 3
    })
    .await;
    assert_eq!(app.held().await, 1);

    // The run is released, and then purged.
    app.sql("delete from queuey_outbox").await;
    let stats = || worker.running.stats();
    let skipped = stats().discarded;
    until("three more runs are skipped", || stats().discarded >= skipped + 3).await;
    assert_eq!(app.held().await, 1);
}

#[tokio::test]
async fn a_debounced_job_expires_while_it_is_held() {
    let app = App::new(Store::<DB>::shared().await).await;
    set_limit(&app, Some(0)).await;
    let expiry = Duration::from_secs(1);
    enqueue_unique(&app, Unique::key(0).debounce(MOMENT, HOUR), EnqueueOptions::now().expires_after(expiry))
        .await;
    let worker = app.worker().await;
    let _relay = app.relay();
    sleep(expiry * 3).await;
    set_limit(&app, None).await;
    until("the job starts or expires", || !worker.is_quiet() || worker.running.stats().expired > 0).await;
    assert!(worker.is_quiet());
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "notify", rate = "1/h")]
struct Notify;

#[tokio::test]
async fn a_job_that_waits_for_the_database_keeps_its_expiry_and_its_permit() {
    let app = App::new(Store::<DB>::shared().await).await;
    let handler = |sender| FnHandler::<Notify, _>::with(sender, |to, _, ctx| pass(to, 0, ctx));
    let mut worker =
        Remote::of(|sender| app.store.worker().queues(&[Tenants::Work]).handler(handler(sender))).await;
    app.hide_keys(true).await;
    let options = EnqueueOptions::now().expires_after(Duration::from_secs(2));
    app.store.producer.enqueue_with(&Notify, options).await.unwrap();
    let stats = || worker.running.stats();
    until("the job expires or is deferred", || stats().expired + stats().deferred > 0).await;
    assert_eq!((stats().expired, stats().started), (1, 0));
    app.hide_keys(false).await;
    app.store.producer.enqueue(&Notify).await.unwrap();
    run_all(&mut worker, 1).await;
}

#[tokio::test]
async fn a_build_warns_of_limited_jobs_beside_unlimited_ones() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (log, _guard) = captured();
    let builder = || app.store.worker().handler(FnHandler::<Render, _>::new(async |_, _| Ok(())));
    let warnings = || log.text().matches("a queue without unlimited jobs").count();
    Running::start(builder()).await.stop().await;
    assert_eq!(warnings(), 0);
    Running::start(builder().handler(FnHandler::<Notify, _>::new(async |_, _| Ok(())))).await.stop().await;
    assert_eq!(warnings(), 1);
}

#[tokio::test]
async fn health_misses_no_relay_while_a_late_import_moves() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..200).map(|number| sync("a", number))).await;
    app.sql(&format!("update queuey_outbox set due_at = due_at - {}", HOUR.as_millis())).await;
    let worker = app.worker().await;
    for row in 0..50 {
        app.sql(&format!("delete from queuey_outbox where id = {row}")).await;
        sleep(MOMENT * 10).await;
        assert_eq!(worker.problem(), None);
    }
}

#[tokio::test]
async fn the_own_delay_of_a_debounced_job_is_no_part_of_its_age() {
    let app = App::new(Store::<DB>::shared().await).await;
    enqueue_unique(&app, Unique::key(0).debounce(MOMENT, HOUR), EnqueueOptions::after(HOUR)).await;
    app.sql("update queuey_outbox set due_at = 1; update queuey_once set due_at = 1").await;
    app.publish().await;
    assert_eq!(app.backend.pending(Tenants::Work)[0].age(), Duration::ZERO);
}
