//! A live lease excludes every other run of a limited job.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::until;
use tokio::time::timeout;

use super::{App, Tenants, sync};
use crate::{DB, test_database::Store, tracked_application::PATIENCE};

pub(crate) const LEASE: Duration = Duration::from_secs(6);

#[tokio::test]
async fn a_redelivery_waits_for_the_place_of_its_earlier_run() {
    let app = App::new(Store::<DB>::shared().await).await;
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

#[tokio::test]
async fn a_run_learns_that_it_has_lost_its_place() {
    let store = Store::<DB>::shared().await;
    let app = App::with_lease(store, LEASE).await;
    let mut worker = app.worker().await;
    app.store.producer.enqueue(&sync("a", 0)).await.unwrap();
    let run = worker.next().await;
    app.sql(&format!("update queuey_limits set places = '{}:1:0:9000000000000:0'", uuid::Uuid::max())).await;
    assert_eq!(format!("{:?}", timeout(PATIENCE, run.ctx.cancelled()).await.unwrap()), "Displaced");
}
