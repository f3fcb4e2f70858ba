//! A relay without its permission to publish.

use lapin::types::FieldTable;
use queuey::{BackendProbe, Event, prelude::*};
use queuey_broker_tests::{Admin, Node, eventually, until};
use queuey_sqlx::{Outbox, Relay};
use sqlx::Sqlite;

use crate::{
    jobs::{MOMENT, Order, Work},
    test_database::Store,
};

#[derive(Serialize, Event)]
#[event(exchange = "amq.topic", key = "sent")]
struct Sent;

#[tokio::test]
async fn forbidden_rows_use_no_try_block_no_other_and_resume_by_themselves() {
    let database = Store::<Sqlite>::shared().await;
    let node = Node::start().await;
    let admin = Admin::new(node.url());
    let channel = admin.channel().await;
    for (queue, exchange) in [("closed", "amq.topic"), ("open", "amq.fanout")] {
        admin.declare(queue, FieldTable::default()).await.unwrap();
        let binding =
            channel.queue_bind(queue.into(), exchange.into(), "#".into(), <_>::default(), <_>::default());
        binding.await.unwrap();
    }
    node.ctl(&["add_user", "relay", "secret"]).await;
    let allow = async |write| node.ctl(&["set_permissions", "relay", ".*", write, ".*"]).await;
    allow("^amq.fanout$").await;
    let backend = queuey::connect(&node.url().replace("guest:guest", "relay:secret")).await.unwrap();
    admin.declare(Work.name(), FieldTable::default()).await.unwrap();

    // A refused job fails no event of the same connection.
    let open = || EnqueueOptions::now().exchange("amq.fanout");
    let producer = Producer::<Work>::new_undeclared(backend.clone());
    assert!(matches!(producer.enqueue(&Order(0)).await, Err(queuey::Error::AccessRefused { .. })));
    producer.publish_with(&Sent, open()).await.unwrap();

    // Most forbidden events fail without closing a channel.
    for _ in 0..100 {
        producer.publish(&Sent).await.unwrap_err();
    }
    let closed = node.log().await.matches("'amq.topic' in vhost '/' refused for user 'relay'").count();
    assert!(closed < 50, "{closed}");

    // The permitted event is behind several batches, each of whose rows has one try left.
    let outbox = Outbox::<Work>::new();
    let mut tx = database.pool.begin().await.unwrap();
    for number in 0..12 {
        outbox.enqueue(&mut tx, &Order(number)).await.unwrap();
        outbox.publish(&mut tx, &Sent).await.unwrap();
    }
    outbox.publish_with(&mut tx, &Sent, open()).await.unwrap();
    tx.commit().await.unwrap();
    database.sql("update queuey_outbox set tries = 9").await;
    let relay =
        Relay::new(database.pool.clone(), backend.clone()).batch_size(5).poll_interval(MOMENT).spawn();
    eventually("the permitted event arrives", async || admin.ready("open").await == 2).await;
    let probe = BackendProbe::new(&backend);
    let names_refusal = |detail: &str| detail.matches("0 set aside (access refused").count() == 2;
    assert_eq!(database.count("queuey_outbox where due_at is null or tries <> 9").await, 0);
    until("health names the refusal", || probe.health().checks.iter().any(|it| names_refusal(&it.detail)))
        .await;

    allow(".*").await;
    eventually("all rows are published", async || database.count("queuey_outbox").await == 0).await;
    assert_eq!([admin.ready(Work.name()).await, admin.ready("closed").await], [12, 12]);
    relay.stop().await;
}
