//! Several queue sets and applications in one database.

use queuey::{
    prelude::*,
    worker_monitoring::{BackendProbe, CheckState},
};
use queuey_broker_tests::{Node, eventually, until};
use queuey_sqlx::Relay;
use sqlx::Postgres;

use crate::{
    jobs::{Order, rabbit},
    test_database::Store,
};

#[tokio::test]
async fn relays_of_two_virtual_hosts_report_each_other_and_spare_foreign_rows() {
    let store = Store::<Postgres>::shared().await;
    let node = Node::start().await;
    node.ctl(&["add_vhost", "other"]).await;
    node.ctl(&["set_permissions", "-p", "other", "guest", ".*", ".*", ".*"]).await;
    let (own, other) =
        (rabbit(node.url()).await, queuey::connect(&node.url().replace("%2f", "other")).await.unwrap());
    let own_relay = Relay::new(store.pool.clone(), own);
    let running = own_relay.spawn();
    eventually("the relay is registered", async || store.count("queuey_once").await == 1).await;
    running.stop().await;

    let (probe, _foreign) =
        (BackendProbe::new(&other), Relay::new(store.pool.clone(), other.clone()).spawn());
    let check = || probe.health().checks.pop().unwrap();
    until("the check names the cause", || check().detail.contains("several virtual hosts")).await;
    assert_eq!((check().state, probe.health().ready), (CheckState::Degraded, true));
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    eventually("the row has failed", async || {
        store.count("queuey_outbox where error is not null").await == 1
    })
    .await;
    assert_eq!(store.count("queuey_outbox where tries = 0").await, 1);
    eventually("its own relay publishes it", async || own_relay.run_once().await.unwrap() == 1).await;
}
