//! Connections that stop replying without a reset, while the server keeps their sessions.

use queuey::prelude::*;
use queuey_broker_tests::{DatabaseProxy, Running, until};
use sqlx::Postgres;

use crate::{
    all::stores::Application,
    jobs::{HOUR, Order, memory},
    servers::extra::failover::silence::{check_silent_batch, check_stop},
    test_database::Store,
};

#[tokio::test]
async fn jobs_continue_after_silence_in_the_middle_of_a_batch() {
    check_silent_batch().await;
}

#[tokio::test]
async fn a_store_stops_while_its_database_is_silent() {
    check_stop().await;
}

#[tokio::test]
async fn a_claim_that_arrives_after_its_timeout_does_not_hold_up_its_job() {
    let database = Store::<Postgres>::shared().await;
    let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
    let pool = Application::<Postgres>::open_pool(&proxy.url(&database.url)).await.unwrap();
    let builder = Application::builder(pool, memory().await).once(|once| once.lease(HOUR));
    let store = builder.without_relay().start().await.unwrap();
    let worker =
        Running::start(store.worker().handler(FnHandler::<Order, _>::new(async |_, _| Ok(())))).await;
    // The first job learns the version of the tables, and the second the database's time.
    for number in 1..=2 {
        store.producer.enqueue(&Order(number)).await.unwrap();
        worker.until_ended(number as u64).await;
    }

    let stall = proxy.stall().await;
    store.producer.enqueue(&Order(3)).await.unwrap();
    until("the worker has given up the claim", || worker.stats().requeued > 0).await;
    drop(stall);
    worker.until_ended(3).await;
    assert_eq!(worker.stats().succeeded, 3);
}
