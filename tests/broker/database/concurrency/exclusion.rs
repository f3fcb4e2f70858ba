//! A live lease excludes every other run of a limited job.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::until;
use queuey_sqlx::Tracker;
use sqlx::Postgres;
use tokio::time::{sleep, timeout};

use super::{App, Sync, Tenants, run_all, sync};
use crate::{
    test_database::{Db, Store},
    tracked_application::{PATIENCE, Site},
};

on_each_database!(shared:
    a_redelivery_waits_for_the_place_of_its_earlier_run,
    a_run_learns_that_it_has_lost_its_place,
);

const LEASE: Duration = Duration::from_secs(6);

async fn a_redelivery_waits_for_the_place_of_its_earlier_run<DB: Db>(store: Store<DB>) {
    let app = App::new(store).await;
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    let redelivery = app.backend.pending(Tenants::Work).remove(0).redelivered();
    let mut worker = app.worker().await;
    let run = worker.next().await;
    // After an outage, only the place shows that the run may be alive.
    app.sql("update queuey_jobs set due_at = 1").await;
    app.backend.publish(&redelivery, None).await.unwrap();
    until("the redelivery runs or waits", || !worker.is_quiet() || worker.running.stats().requeued > 0).await;
    assert_eq!(worker.running.stats().started, 1);
    worker.end(run, Ok(())).await;
    until("the redelivery is discarded", || worker.running.stats().discarded == 1).await;
}

async fn a_run_learns_that_it_has_lost_its_place<DB: Db>(store: Store<DB>) {
    let app = App::with_lease(store, LEASE).await;
    let mut worker = app.worker().await;
    app.store.producer.enqueue(&sync("a", 0)).await.unwrap();
    let run = worker.next().await;
    app.sql(&format!("update queuey_limits set places = '{}:1:0:9000000000000:0'", uuid::Uuid::max())).await;
    assert_eq!(format!("{:?}", timeout(PATIENCE, run.ctx.cancelled()).await.unwrap()), "Displaced");
}

#[tokio::test]
async fn an_outage_that_outlasts_the_lease_gives_no_place_away() {
    let app = App::with_lease(Store::<Postgres>::shared().await, LEASE).await;
    app.commit([sync("a", 0), sync("a", 1)]).await;
    app.publish().await;
    let mut worker = app.worker().await;
    let run = worker.next().await;
    app.sql("alter table queuey_limits rename to limits; alter table queuey_jobs rename to jobs").await;
    sleep(LEASE + LEASE / 3).await;
    app.sql("alter table limits rename to queuey_limits; alter table jobs rename to queuey_jobs").await;
    // A process that has seen no outage is the first to reach the key.
    Tracker::new(app.pool.clone()).set_concurrency::<Sync>("a", None).await.unwrap();
    assert_eq!(app.held().await, 1);

    let _relay = app.relay();
    worker.end(run, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn the_redelivery_of_an_unlimited_job_waits_only_with_exclusive_runs() {
    let mut site = Site::new(Store::<Postgres>::shared().await).await;
    let redelivery = site.export(0).await.redelivered();
    let mut first = site.worker().await;
    let _run = first.next().await;
    for is_exclusive in [true, false] {
        site.tracker = site.tracker.clone().exclusive_runs(is_exclusive);
        let second = site.worker_with_copy(&redelivery).await;
        until("the redelivery runs or waits", || !second.is_quiet() || second.running.stats().requeued > 0)
            .await;
        assert_eq!(second.is_quiet(), is_exclusive);
    }
}
