//! Limited jobs whose id or unique key is enqueued again.

use std::time::UNIX_EPOCH;

use queuey::{Chain, prelude::*};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{JobState, Unique, UniqueJob};
use tokio::time::sleep;
use uuid::Uuid;

use super::{App, Render, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Remote, late_retry},
};

pub(crate) const ID: Uuid = Uuid::from_u128(1);

pub(crate) fn same_id() -> EnqueueOptions {
    EnqueueOptions::now().job_id(ID)
}

async fn enqueue_unique(app: &App, number: u64, unique: Unique, options: EnqueueOptions) -> UniqueJob {
    let mut tx = app.pool.begin().await.unwrap();
    let job = app.store.on(&mut tx).enqueue_unique_with(&sync("a", number), unique, options).await.unwrap();
    tx.commit().await.unwrap();
    job
}

async fn until_idle(app: &App) {
    until("the queue is idle", || app.backend.is_idle(&[Tenants::Work])).await;
}

#[tokio::test]
async fn the_unique_key_of_a_job_that_a_worker_holds_lapses_with_the_job() {
    let app = App::new(Store::<DB>::shared().await).await;
    let keys_after = async |time| {
        let ms = UNIX_EPOCH.elapsed().unwrap().saturating_add(time).as_millis();
        app.count(&format!("queuey_once where name like 'unique:%' and expires_at > {ms}")).await
    };
    enqueue_unique(&app, 0, Unique::key(1), same_id().expires_after(HOUR)).await;
    app.publish().await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    let mut worker = app.worker().await;
    until_idle(&app).await;
    assert_eq!([keys_after(HOUR / 2).await, keys_after(HOUR * 2).await], [1, 0]);

    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.publish().await;
    let _running = worker.next().await;
    assert_eq!(keys_after(HOUR * 2).await, 1);
}

#[tokio::test]
async fn the_id_of_a_replaced_job_runs_if_it_is_enqueued_again() {
    let app = App::new(Store::<DB>::shared().await).await;
    enqueue_unique(&app, 0, Unique::key(1).replace(), same_id()).await;
    app.publish().await;
    enqueue_unique(&app, 1, Unique::key(1).replace(), EnqueueOptions::now()).await;
    app.enqueue(&sync("a", 2), same_id()).await;
    let mut worker = app.worker().await;
    until_idle(&app).await;
    assert_eq!(app.state(ID).await, JobState::Waiting);
    let _relay = app.relay();
    assert_eq!(run_all(&mut worker, 2).await, [1, 2]);
}

#[tokio::test]
async fn copies_of_a_running_job_wait_in_the_database() {
    let app = App::new(Store::<DB>::shared().await).await;
    for _ in 0..5 {
        app.enqueue(&Render(0), same_id()).await;
    }
    app.publish().await;
    let mut worker = app.worker().await;
    let first = worker.next().await;
    until("the copies have arrived", || worker.running.stats().requeued >= 4).await;
    assert_eq!(app.count("queuey_outbox").await, 4);

    let _relay = app.relay();
    app.commit([Render(1)]).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
    worker.end(first, Ok(())).await;
    until("the copies have ended", || worker.running.stats().discarded == 4).await;
    assert!(worker.is_quiet());
}

#[tokio::test]
async fn an_expired_copy_of_a_started_job_keeps_no_reservation() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.producer.enqueue_with(&sync("a", 0), same_id()).await.unwrap();
    let mut worker = app.worker().await;
    let run = worker.next().await;
    worker.end(run, late_retry()).await;
    worker.running.stop().await;
    app.enqueue(&sync("a", 0), same_id().expires_after(MOMENT * 10)).await;
    app.commit([sync("a", 1)]).await;
    app.publish().await;
    sleep(MOMENT * 20).await;
    let worker = app.worker().await;
    until("the copy expires", || worker.running.stats().expired == 1).await;
    assert_eq!(app.count(&format!("queuey_limits where places like '%{ID}%'")).await, 0);
}

#[tokio::test]
async fn the_status_ends_if_the_running_copy_is_cancelled_and_the_held_one_expires() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.producer.enqueue_with(&sync("a", 0), same_id().tag("old")).await.unwrap();
    sleep(MOMENT).await;
    app.enqueue(&sync("a", 1), same_id().expires_after(MOMENT)).await;
    sleep(MOMENT * 2).await;
    let mut worker = App::worker_of(app.store.worker().control(true)).await;
    let run = worker.next().await;
    app.store.cancel_tag("old").await.unwrap();
    run.ctx.cancelled().await;
    run.end(Err(JobError::requeue()));
    until_idle(&app).await;
    let _relay = app.relay();
    until("the copy expires", || worker.running.stats().expired == 1).await;
    assert_eq!(app.state(ID).await, JobState::Cancelled);
}

#[tokio::test]
async fn a_duplicate_keeps_no_new_job_from_its_unique_key() {
    let app = App::new(Store::<DB>::never_blind().await).await;
    let is_passed_over = async |unique: Unique| {
        enqueue_unique(&app, 0, unique.clone(), same_id()).await;
        enqueue_unique(&app, 1, unique, EnqueueOptions::now()).await.id() != ID
    };
    app.store.producer.enqueue_with(&sync("a", 0), same_id()).await.unwrap();
    assert!(!is_passed_over(Unique::key(0).until_started()).await);
    let mut worker = app.worker().await;
    let run = worker.next().await;
    assert!(is_passed_over(Unique::key(1).until_started()).await && !is_passed_over(Unique::key(2)).await);
    worker.end(run, Ok(())).await;
    assert!(is_passed_over(Unique::key(2)).await);
    assert_eq!(enqueue_unique(&app, 0, Unique::key(1).replace(), same_id()).await, UniqueJob::Exists(ID));
}

#[tokio::test]
async fn the_id_of_a_replaced_job_does_not_take_its_key_again() {
    let store = Store::<DB>::shared().await;
    let (app, unstarted) = (App::new(store).await, || Unique::key(1).until_started());
    enqueue_unique(&app, 0, unstarted(), same_id()).await;
    enqueue_unique(&app, 1, Unique::key(1).replace(), EnqueueOptions::now()).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 1).await, [1]);
    assert_eq!(enqueue_unique(&app, 2, unstarted(), same_id()).await, UniqueJob::Exists(ID));
    enqueue_unique(&app, 3, unstarted(), EnqueueOptions::now()).await;
    assert_eq!(run_all(&mut worker, 1).await, [3]);
}

#[tokio::test]
async fn a_unique_copy_of_a_running_job_waits_in_the_database() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.set_concurrency::<Sync>("a", Some(2)).await.unwrap();
    let publish = async || {
        enqueue_unique(&app, 0, Unique::key(1).until_started(), same_id()).await;
        app.publish().await;
    };
    publish().await;
    let mut worker = app.worker().await;
    let _running = worker.next().await;
    publish().await;
    until("the copy has arrived", || worker.running.stats().requeued > 0).await;
    assert_eq!((app.count("queuey_outbox").await, worker.is_quiet()), (1, true));
}

#[tokio::test]
async fn a_unique_enqueue_leaves_the_status_of_another_scope_alone() {
    let app = App::new(Store::<DB>::never_blind().await).await;
    app.enqueue(&sync("a", 0), same_id()).await;
    app.sql("update queuey_jobs set owner = '=staging', state = 'succeeded'").await;
    assert_eq!(enqueue_unique(&app, 1, Unique::key(1).replace(), same_id()).await, UniqueJob::Enqueued(ID));
    let second = enqueue_unique(&app, 2, Unique::key(1).until_started(), EnqueueOptions::now()).await;
    assert_eq!(second, UniqueJob::Exists(ID));

    app.sql("update queuey_jobs set state = 'waiting'").await;
    enqueue_unique(&app, 3, Unique::key(1).replace(), EnqueueOptions::now()).await;
    assert_eq!(app.count("queuey_jobs where owner = '=staging' and state = 'waiting'").await, 1);

    let tags = async || app.count(&format!("queuey_tags where tagged = '{ID}'")).await;
    let before = tags().await;
    app.enqueue(&sync("a", 4), same_id()).await;
    assert_eq!(tags().await, before, "the other status has no newer copy");
}

#[tokio::test]
async fn a_unique_enqueue_finds_a_status_under_the_former_name() {
    #[derive(Serialize, Deserialize)]
    struct Renamed;
    impl Job for Renamed {
        type Queue = Tenants;
        const NAME: &'static str = "renamed";
        const ALIASES: &'static [&'static str] = &[Sync::NAME];
        const QUEUE: Tenants = Tenants::Work;
        const IS_TRACKED: bool = true;
    }
    let store = Store::<DB>::shared().await;
    let app = App::new(store).await;
    enqueue_unique(&app, 0, Unique::key(1), same_id()).await;
    app.sql("update queuey_jobs set state = 'succeeded'").await;
    let replaced = enqueue_unique(&app, 1, Unique::key(2).replace(), EnqueueOptions::now()).await.id();
    let mut tx = app.pool.begin().await.unwrap();
    for unique in [Unique::key(1), Unique::key(2).replace()] {
        let job = app.store.on(&mut tx).enqueue_unique(&Renamed, unique).await.unwrap();
        assert!(matches!(job, UniqueJob::Enqueued(_)));
    }
    tx.commit().await.unwrap();
    assert_eq!((app.state(replaced).await, app.count("queuey_jobs").await), (JobState::Cancelled, 4));
}

/// Lets a job with the tag `old` die, and replays it into its paused key.
async fn hold_replay(app: &App) -> Remote {
    app.store.producer.enqueue_with(&sync("a", 0), same_id().tag("old")).await.unwrap();
    let mut worker = App::worker_of(app.store.worker().control(true)).await;
    let run = worker.next().await;
    worker.end(run, Err(JobError::fatal_msg("broken"))).await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    app.backend.publish(&app.backend.dead_letters(Tenants::Work)[0].0.replayed(), None).await.unwrap();
    app.until_held(1).await;
    sleep(MOMENT).await;
    worker
}

#[tokio::test]
async fn the_cancelled_tag_of_a_replay_spares_a_later_job_with_its_id() {
    let app = App::new(Store::<DB>::shared().await).await;
    let mut worker = hold_replay(&app).await;
    app.store.cancel_tag("old").await.unwrap();
    app.enqueue(&sync("a", 1), same_id()).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    let _relay = app.relay();
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn a_held_replay_reads_as_cancelled_at_once() {
    let app = App::new(Store::<DB>::shared().await).await;
    let _worker = hold_replay(&app).await;
    app.store.cancel(ID).await.unwrap();
    eventually("the status ends", async || app.state(ID).await == JobState::Cancelled).await;
}

#[tokio::test]
async fn a_cancelled_replay_leaves_the_status_of_a_dead_newer_copy() {
    let app = App::new(Store::<DB>::shared().await).await;
    let mut worker = hold_replay(&app).await;
    app.store.cancel_tag("old").await.unwrap();
    app.enqueue(&sync("b", 1), same_id()).await;
    app.publish().await;
    let run = worker.next().await;
    worker.end(run, Err(JobError::fatal_msg("broken"))).await;
    app.store.set_concurrency::<Sync>("a", None).await.unwrap();
    app.publish().await;
    until("the replay ends", || worker.running.stats().cancelled == 1).await;
    assert_eq!(app.state(ID).await, JobState::Dead);
}

#[tokio::test]
async fn the_replay_of_a_cancelled_chain_reopens_its_later_jobs() {
    let app = App::new(Store::<DB>::shared().await).await;
    let chain = Chain::of(&sync("a", 0)).then(&sync("b", 1)).then(&sync("b", 2)).tag("old");
    let ids = chain.enqueue(&app.store.producer).await.unwrap();
    let mut worker = App::worker_of(app.store.worker().control(true)).await;
    let run = worker.next().await;
    worker.end(run, Err(JobError::fatal_msg("broken"))).await;
    app.store.cancel_tag("old").await.unwrap();
    eventually("the chain ends", async || app.state(ids[2]).await == JobState::Cancelled).await;
    sleep(MOMENT).await;
    app.backend.publish(&app.backend.dead_letters(Tenants::Work)[0].0.replayed(), None).await.unwrap();
    assert_eq!(run_all(&mut worker, 1).await, [0]);
    let _second = worker.next().await;
    assert_eq!(app.state(ids[2]).await, JobState::Waiting);
}
