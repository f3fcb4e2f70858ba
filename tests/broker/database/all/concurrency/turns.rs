//! Job types that share a key take turns, also if the queue of one is slow or paused.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::until;
use queuey_sqlx::{JobState, RelayHandle, Unique};

use super::{App, Call, Poll, PollQueue, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    test_database::Store,
    tracked_application::{Remote, Run, pass},
};

/// Jobs of the type [`Poll`] have lost their places to a run of [`Sync`], and their queue has been paused since.
struct Scene {
    app: App,
    worker: Remote,
    slow: Remote,
    _relay: RelayHandle,
}

impl Scene {
    /// Returns the scene and that run. `count` jobs have waited for `trip_ms` on the broker.
    async fn new(store: Store<DB>, count: u32, trip_ms: i64) -> (Self, Run) {
        let app = App::new(store).await;
        app.store.set_concurrency::<Sync>("a", Some(count)).await.unwrap();
        app.commit((0..count).map(|_| Poll("a".to_owned(), 0).on(PollQueue::Paused))).await;
        app.publish().await;
        app.store.set_concurrency::<Sync>("a", None).await.unwrap();
        app.commit((1..3).map(|number| sync("a", number))).await;
        age_places(&app, trip_ms).await;
        let (mut worker, _relay) = (app.worker().await, app.relay());
        let overtaking = worker.next().await;
        let slow = Remote::of(|sender| {
            let handler = FnHandler::<Poll, _>::with(sender, |to, job, ctx| pass(to, job.1, ctx));
            app.store.worker().queues(&[Tenants::Paused]).handler(handler)
        })
        .await;
        app.until_held(u64::from(count) + 1).await;
        slow.running.handle.pause(Tenants::Paused).unwrap();
        (Scene { app, worker, slow, _relay }, overtaking)
    }

    /// Checks that no other job starts until the queue resumes, and that its job runs then.
    async fn assert_the_place_is_kept(&mut self) {
        tokio::time::sleep(Duration::from_secs(3)).await;
        assert!(self.worker.is_quiet());
        self.slow.running.handle.resume(Tenants::Paused).unwrap();
        assert_eq!(run_all(&mut self.slow, 1).await, [0]);
    }
}

/// Makes the places of the only key older, as if that time had passed.
async fn age_places(app: &App, by_ms: i64) {
    let age = |place: &str| {
        let fields = place.split(':').enumerate().map(|(index, field)| match index {
            2 | 3 => (field.parse::<i64>().unwrap() - by_ms).to_string(),
            _ => field.to_owned(),
        });
        Vec::from_iter(fields).join(":") + " "
    };
    let places = app.sql("select places from queuey_limits").await.concat();
    let places = String::from_iter(places.split_whitespace().map(age));
    app.sql(&format!("update queuey_limits set places = '{places}', check_at = 1")).await;
}

#[tokio::test]
async fn a_job_that_has_lost_its_place_keeps_the_next() {
    let store = Store::<DB>::shared().await;
    let (mut scene, overtaking) = Scene::new(store, 1, 2_000).await;
    scene.worker.end(overtaking, Ok(())).await;
    scene.assert_the_place_is_kept().await;
    assert_eq!(run_all(&mut scene.worker, 1).await, [2]);
}

#[tokio::test]
async fn a_job_that_has_lost_its_place_may_take_as_long_again() {
    let store = Store::<DB>::shared().await;
    let (mut scene, overtaking) = Scene::new(store, 1, 300_000).await;
    scene.worker.end(overtaking, Ok(())).await;
    scene.app.until_held(1).await;
    age_places(&scene.app, 300_000).await;
    scene.assert_the_place_is_kept().await;
}

#[tokio::test]
async fn a_retry_leaves_the_place_to_a_job_that_has_lost_its_own() {
    let store = Store::<DB>::shared().await;
    let (mut scene, overtaking) = Scene::new(store, 1, 2_000).await;
    scene.worker.end(overtaking, Err(JobError::retryable_msg("later"))).await;
    scene.assert_the_place_is_kept().await;
    assert_eq!(run_all(&mut scene.worker, 2).await, [1, 2]);
}

#[tokio::test]
async fn a_paused_queue_keeps_other_types_back_only_once() {
    let store = Store::<DB>::shared().await;
    let (mut scene, overtaking) = Scene::new(store, 5, 2_000).await;
    scene.worker.end(overtaking, Ok(())).await;
    scene.app.until_held(5).await;
    age_places(&scene.app, 60_000).await;
    assert_eq!(run_all(&mut scene.worker, 1).await, [2]);
}

#[tokio::test]
async fn a_job_that_is_late_on_the_broker_reads_as_waiting() {
    let app = App::new(Store::<DB>::shared().await).await;
    let late = app.commit([Poll("a".to_owned(), 0).on(PollQueue::Paused)]).await[0];
    let others = app.commit((1..3).map(|number| sync("a", number))).await;
    app.publish().await;
    age_places(&app, 60_000).await;
    let _relay = app.relay();
    app.until_held(1).await;
    assert_eq!([app.state(late).await, app.state(others[1]).await], [JobState::Waiting, JobState::Held]);
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Tenants::Work, name = "hook", concurrency = 1, concurrency_by = customer, rate = "1/h", rate_by = host)]
struct Hook {
    customer: u64,
    host: u64,
}

#[tokio::test]
async fn a_job_that_waits_for_its_rate_key_keeps_no_other_rate_key_back() {
    let app = App::new(Store::<DB>::shared().await).await;
    let handler = |sender| FnHandler::<Hook, _>::with(sender, |to, job, ctx| pass(to, job.host, ctx));
    let mut worker =
        Remote::of(|sender| app.store.worker().queues(&[Tenants::Work]).handler(handler(sender))).await;
    let _relay = app.relay();
    app.commit([1, 1, 1, 2].map(|host| Hook { customer: 1, host })).await;
    assert_eq!(run_all(&mut worker, 2).await, [1, 2]);
}

#[tokio::test]
async fn a_replaced_job_that_waits_for_its_rate_loses_its_reservation() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.store.set_concurrency::<Call>("", Some(1)).await.unwrap();
    app.commit([Call(0)]).await;
    run_all(&mut worker, 1).await;
    for number in 1..=2 {
        let mut tx = app.pool.begin().await.unwrap();
        app.store.on(&mut tx).enqueue_unique(&Call(number), Unique::key(1).replace()).await.unwrap();
        tx.commit().await.unwrap();
        until("the job waits for its rate", || worker.running.stats().deferred == number).await;
    }
}

#[tokio::test]
async fn a_job_that_expires_while_it_waits_for_its_rate_keeps_no_reservation() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit([Call(0)]).await;
    run_all(&mut worker, 1).await;
    for number in 1..=3 {
        app.enqueue(&Call(number), EnqueueOptions::now().expires_after(Duration::from_secs(200))).await;
    }
    until("all jobs have asked for a permit", || worker.running.stats().deferred == 3).await;
}
