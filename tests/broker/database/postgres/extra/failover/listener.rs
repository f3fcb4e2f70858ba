//! The connection on which a relay hears of commits.

use std::time::Instant;

use queuey::prelude::*;
use queuey_broker_tests::{DatabaseProxy, until};
use sqlx::{PgPool, Postgres};
use tokio::time::timeout;

use crate::{
    jobs::{HOUR, Order, Work, memory},
    servers::extra::failover::application::{DEADLINE, print_time},
    test_database::Store,
};

#[tokio::test]
async fn a_silent_listener_is_replaced() {
    let database = Store::<Postgres>::shared().await;
    let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
    let pool = PgPool::connect(&proxy.url(&database.url)).await.unwrap();
    let backend = memory().await;
    // Polls would hide a missed notification.
    let builder = queuey_sqlx::Store::<Work, _>::builder(pool, backend.clone());
    let store = builder.relay(|relay| relay.poll_interval(HOUR)).start().await.unwrap();
    let enqueue = async |order| database.enqueue(&Order(order), EnqueueOptions::now()).await;
    let published = async |jobs| until("the job is published", || backend.pending(Work).len() == jobs).await;
    until("the relay listens", || proxy.listeners() == 1).await;
    enqueue(1).await;
    published(1).await;

    proxy.silence_listeners();
    let start = Instant::now();
    enqueue(2).await;
    let replaced = until("the relay listens again", || proxy.listeners() == 1);
    timeout(DEADLINE, replaced).await.expect("the listener is replaced");
    print_time("the listener is replaced", start);
    published(2).await;
    enqueue(3).await;
    published(3).await;
    timeout(DEADLINE, store.stop()).await.expect("the store stops");
}
