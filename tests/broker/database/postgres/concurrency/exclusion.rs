//! A live lease excludes every other run of a limited job.

use queuey_broker_tests::until;
use queuey_sqlx::Tracker;
use sqlx::Postgres;
use tokio::time::sleep;

use crate::{
    all::concurrency::{App, Sync, exclusion::LEASE, run_all, sync},
    test_database::Store,
    tracked_application::Site,
};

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
        site.change_tracker(|tracker| tracker.exclusive_runs(is_exclusive));
        let second = site.worker_with_copy(&redelivery).await;
        until("the redelivery runs or waits", || !second.is_quiet() || second.running.stats().requeued > 0)
            .await;
        assert_eq!(second.is_quiet(), is_exclusive);
    }
}
