//! The tracker changes the unique key of its job.

use queuey::{Layer, Next, prelude::*};
use queuey_broker_tests::eventually;
use queuey_sqlx::{JobState, Unique};
use sqlx::{Postgres, Transaction};
use uuid::Uuid;

use crate::{
    all::concurrency::{App, Sync, run_all, sync},
    jobs::HOUR,
    test_database::{Db, Store},
};

const KEYS: &str = "queuey_once where name like 'unique:%' and expires_at > 0";

/// The tracker of another crate. Beside it, `Once` claims each unique job, as earlier releases do.
struct Other;

impl Layer for Other {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some("other::Tracker")
    }

    fn is_tracker(&self) -> bool {
        true
    }
}

/// Returns an application with a published unique job.
async fn with_job() -> (App, Uuid) {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let mut tx = app.pool.begin().await.unwrap();
    let job = app.store.on(&mut tx).enqueue_unique(&sync("a", 0), Unique::key(0)).await.unwrap();
    tx.commit().await.unwrap();
    app.publish().await;
    (app, job.id())
}

async fn lock_keys(app: &App) -> Transaction<'static, Postgres> {
    let mut tx = app.pool.begin().await.unwrap();
    Postgres::run(&mut tx, &format!("select name from {KEYS} for update")).await.unwrap();
    tx
}

#[tokio::test]
async fn a_locked_key_holds_up_no_settlement_and_is_released_later() {
    let (app, id) = with_job().await;
    let open = lock_keys(&app).await;
    run_all(&mut app.worker().await, 1).await;
    assert_eq!(app.state(id).await, JobState::Succeeded);
    open.commit().await.unwrap();
    eventually("the key is free", async || app.count(KEYS).await == 0).await;
}

#[tokio::test]
async fn a_locked_key_still_lapses_with_a_job_that_is_held() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let mut tx = app.pool.begin().await.unwrap();
    let options = EnqueueOptions::now().expires_after(HOUR);
    app.store.on(&mut tx).enqueue_unique_with(&sync("a", 0), Unique::key(0), options).await.unwrap();
    tx.commit().await.unwrap();
    app.publish().await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    let expiry = format!("select expires_at::text from {KEYS}");
    let before = app.sql(&expiry).await;
    let open = lock_keys(&app).await;
    let _worker = app.worker().await;
    app.until_held(1).await;
    open.commit().await.unwrap();
    assert_eq!(app.sql(&expiry).await, before);
}

#[tokio::test]
async fn once_releases_the_key_beside_the_tracker_of_another_crate() {
    let (app, _) = with_job().await;
    let builder =
        Worker::builder(app.store.producer.backend().clone()).layer(app.store.once.clone()).layer(Other);
    run_all(&mut App::worker_of(builder).await, 1).await;
    assert_eq!(app.count(KEYS).await, 0);
}
