//! A relay beside a second one, at its stop, and without its permission to publish.

use lapin::types::FieldTable;
use queuey::{Event, prelude::*, worker_monitoring::BackendProbe};
use queuey_broker_tests::{Admin, Node, Proxy, captured_at, eventually, shared_broker, until};
use queuey_sqlx::Relay;
use sqlx::Sqlite;
use tokio::time::timeout;

use crate::{
    all::stores::{Application, start_idle, start_idle_until_stop},
    jobs::{HOUR, MOMENT, Order, Work, memory},
    process::Process,
    test_database::{Store, connect},
    tracked_application::{Plain, Shop},
};

#[derive(Serialize, Event)]
#[event(exchange = "amq.topic", key = "sent")]
struct Sent;

#[tokio::test]
async fn only_a_second_relay_of_the_same_rows_stands_by() {
    let database = Store::<Sqlite>::shared().await;
    let url = shared_broker();
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    // The relay of a killed process counts in none of the cases.
    Process::start(&database.url, &url, "committed").reached().await;
    Admin::new(&url).delete_all(Work.name(), &[]).await;

    let all = Relay::new(connect::<Sqlite>(&database.url), memory().await);
    let work = all.clone().queues::<Work>();
    for (first, second, standbys) in [
        (&work, &work, 1),
        (&work, &all, 1),
        (&all, &work, 1),
        (&work, &all.clone().queues::<Shop>(), 0),
        (&all, &all.clone().scope("eu"), 0),
    ] {
        let (log, _guard) = captured_at("queuey_sqlx=debug");
        let standing_by = || log.lines_with(&["INFO", "stands by"]);
        let mut running = Vec::new();
        for relay in [first, second] {
            running.push(relay.spawn());
            let checked = || log.lines_with(&["the only relay"]) + standing_by();
            until("the relay has checked for others", || checked() == running.len()).await;
        }
        assert_eq!(standing_by(), standbys, "{}", log.text());
        for relay in running {
            relay.stop().await;
        }
    }
}

#[tokio::test]
async fn a_second_store_publishes_nothing_until_the_first_relay_has_ended() {
    let database = Store::<Sqlite>::shared().await;
    let first = start_idle(&database, memory().await).await;
    let backend = memory().await;
    let start = async || {
        let builder = Application::builder(connect::<Sqlite>(&database.url), backend.clone());
        builder.relay(|relay| relay.poll_interval(MOMENT)).start().await.unwrap()
    };
    let [second, script] = [start().await, start().await];
    script.enqueue(&Order(1)).await.unwrap();
    script.stop().await;
    assert_eq!(database.count("queuey_outbox").await, 1);

    first.stop().await;
    until("the second relay takes over", || backend.pending(Work).len() == 1).await;
    second.stop().await;
}

#[tokio::test]
async fn a_second_relay_takes_only_the_queues_that_the_first_lacks() {
    let database = Store::<Sqlite>::shared().await;
    let first = start_idle(&database, memory().await).await;
    let backend = memory().await;
    backend.declare(&[Shop::Work.config()]).await.unwrap();
    database.enqueue(&Order(1), EnqueueOptions::now()).await;
    let mut tx = database.pool.begin().await.unwrap();
    database.enqueuer::<Work>().await.on(&mut tx).publish(&Sent).await.unwrap();
    tx.commit().await.unwrap();
    database.enqueue(&Plain(1), EnqueueOptions::now()).await;

    let second = Relay::new(connect::<Sqlite>(&database.url), backend.clone()).poll_interval(MOMENT);
    let second = second.queues::<Work>().queues::<Shop>().spawn();
    until("the second relay takes its own queue", || backend.pending(Shop::Work).len() == 1).await;
    eventually("its batch ends", async || database.count("queuey_outbox").await < 3).await;
    assert_eq!(database.count("queuey_outbox where tries = 0").await, 2);

    first.stop().await;
    until("the second relay takes over", || backend.pending(Work).len() == 1).await;
    second.stop().await;
}

#[tokio::test]
async fn a_store_that_has_not_enqueued_stops_without_a_batch() {
    let database = Store::<Sqlite>::shared().await;
    let store = start_idle(&database, memory().await).await;
    database.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.stop().await;
    assert_eq!(database.count("queuey_outbox").await, 1);
}

#[tokio::test]
async fn a_stop_gives_up_its_last_batch_if_the_broker_is_blocked_or_silent() {
    let url = shared_broker();
    for fault in [|proxy: &Proxy| proxy.set_alarm(true), Proxy::stall] {
        let database = Store::<Sqlite>::shared().await;
        let proxy = Proxy::start(&url).await;
        let options = RabbitMqOptions::default().publish_timeout(HOUR).blocked_timeout(HOUR);
        let backend = RabbitMqBackend::with_options(proxy.url(), options).await.unwrap();
        let store = start_idle_until_stop(&database, Arc::new(backend)).await;
        fault(&proxy);
        database.enqueue(&Order(1), EnqueueOptions::now()).await;
        timeout(HOUR / 60, store.stop()).await.unwrap();
        assert_eq!(database.count("queuey_outbox where tries = 0").await, 1);
        proxy.cut();
    }
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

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
    let enqueuer = database.enqueuer::<Work>().await;
    let mut tx = database.pool.begin().await.unwrap();
    for number in 0..12 {
        enqueuer.on(&mut tx).enqueue(&Order(number)).await.unwrap();
        enqueuer.on(&mut tx).publish(&Sent).await.unwrap();
    }
    enqueuer.on(&mut tx).publish_with(&Sent, open()).await.unwrap();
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
