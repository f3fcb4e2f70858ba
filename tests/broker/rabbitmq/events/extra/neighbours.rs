//! One exchange, subscriber, key or queue is in trouble, and harms only itself.

use std::{collections::BTreeMap, time::Duration};

use futures_util::future::join_all;
use lapin::types::{AMQPValue, FieldTable};
use queuey::{
    Error, Event, Source,
    events::{ExchangeKind, Message},
    prelude::*,
};
use queuey_broker_tests::{
    Admin, Node, Running, eventually, in_own_process, is_long, queue_set, require_4_3, until,
};
use queuey_sqlx::Relay;
use tokio::time::sleep;

use crate::events::{Runs, Sqlite};

queue_set!(Set { Work: |queue| QueueConfig::new(queue.name) });

#[derive(Serialize, Event)]
#[event(exchange = "amq.topic", key = "{key}")]
struct Sent {
    key: &'static str,
    number: u32,
}

fn to(exchange: &str) -> EnqueueOptions {
    EnqueueOptions::now().exchange(exchange)
}

async fn connect<Q: QueueSet>(node: &Node) -> (WorkerBuilder<Q>, Producer<Q>) {
    let backend = queuey::connect(node.url()).await.unwrap();
    (
        Worker::<Q>::builder(backend.clone()).allow_missing_handlers().close_backend_on_shutdown(false),
        Producer::new(backend).await.unwrap(),
    )
}

async fn subscribe(admin: &Admin, queue: &str, exchange: &str) {
    admin.declare(queue, FieldTable::default()).await.unwrap();
    let channel = admin.channel().await;
    channel
        .queue_bind(queue.into(), exchange.into(), "#".into(), Default::default(), Default::default())
        .await
        .unwrap();
}

async fn set_policy(node: &Node, name: &str, pattern: &str, definition: &str) {
    node.ctl(&["set_policy", "-p", &vhost(node), name, pattern, definition, "--apply-to", "queues"]).await;
}

fn vhost(node: &Node) -> String {
    node.url().rsplit('/').next().unwrap().replace("%2f", "/")
}

fn health_says(worker: &Running, text: &str) -> bool {
    worker.handle.health().checks.iter().any(|check| check.detail.contains(text))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_is_refused_as_a_source() {
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "read")]
    struct Read;
    let node = Node::start().await;
    let kind = BTreeMap::from([("x-queue-type".into(), AMQPValue::LongString("stream".into()))]);
    Admin::new(node.url()).declare("log", kind.into()).await.unwrap();
    let builder = connect::<Set>(&node).await.0.handler(Runs::<Read>::new().handler());
    let error = builder.source(Source::queue("log").json::<Read>()).build().await.map(drop).unwrap_err();
    assert!(format!("{:#}", anyhow::Error::new(error)).contains("it is a stream"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_one_exchange_run_while_another_is_missing() {
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "both", on(exchange = "legacy", key = "one"), on(exchange = "fresh", key = "one", declare = "topic"))]
    struct Both {}
    let (node, runs, event) = (Node::start().await, Runs::<Both>::new(), Sent { key: "one", number: 0 });
    let (builder, producer) = connect::<Set>(&node).await;
    producer.declare_exchange("legacy", ExchangeKind::Topic).await.unwrap();
    drop(builder.handler(runs.handler()).build().await.unwrap());
    Admin::new(node.url()).delete_exchange("legacy").await;
    let worker = Running::start(connect::<Set>(&node).await.0.handler(runs.handler())).await;
    producer.publish_with(&event, to("fresh")).await.unwrap();
    runs.at_least(1).await;
    assert!(health_says(&worker, "exchange `legacy` is missing"));
    producer.declare_exchange("legacy", ExchangeKind::Topic).await.unwrap();
    until("the binding returns", || !health_says(&worker, "legacy")).await;
    producer.publish_with(&event, to("legacy")).await.unwrap();
    runs.at_least(2).await;
    worker.stop().await;
}

queue_set!(Keyed { Work: |queue| QueueConfig::new(queue.name).shards(1) });

#[derive(Clone, Serialize, Deserialize, Job)]
#[job(queue = Keyed::Work, name = "book", key = key, on(exchange = "amq.topic", key = "#"))]
struct Book {
    key: String,
    number: u32,
}

/// Starts a paused worker whose shard takes five jobs, and publishes 200 events with two keys.
async fn fill_shard(node: &Node, runs: &Runs<Book>) -> Running {
    set_policy(node, "full", r"\.s1\.0$", r#"{"max-length": 5, "overflow": "reject-publish"}"#).await;
    let (builder, producer) = connect::<Keyed>(node).await;
    let worker = builder.handler(runs.handler()).build().await.unwrap();
    for number in 0..200 {
        producer.publish(&Sent { key: ["even", "odd"][number as usize % 2], number }).await.unwrap();
    }
    worker.handle().pause(Keyed::Work).unwrap();
    Running::start_built(worker)
}

#[tokio::test(flavor = "multi_thread")]
async fn events_keep_their_order_and_run_once_behind_a_full_shard() {
    let (node, runs) = (Node::start().await, Runs::<Book>::new());
    let worker = fill_shard(&node, &runs).await;
    worker.handle.resume(Keyed::Work).unwrap();
    let mut numbers = Vec::from_iter(runs.at_least(200).await.into_iter().map(|(job, ..)| job.number));
    numbers.sort_by_key(|number| number % 2);
    assert_eq!(numbers, Vec::from_iter((0..200).step_by(2).chain((1..200).step_by(2))));
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mover_keeps_its_events_beyond_the_consumer_timeout() {
    let (node, runs) = (Node::start().await, Runs::<Book>::new());
    require_4_3(node.url());
    set_policy(&node, "timeout", r"\.intake\.", r#"{"consumer-timeout": 1000}"#).await;
    let worker = fill_shard(&node, &runs).await;
    until("the move fails", || health_says(&worker, "cannot move")).await;
    let (admin, intake) = (Admin::new(node.url()), format!("{}.intake.book", Keyed::Work.name()));
    for _ in 0..20 {
        assert_eq!(admin.ready(&intake).await, 0);
        sleep(Duration::from_millis(150)).await;
    }
    worker.cut_off().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_subscriber_floods_no_other_and_stops_no_other_exchange() {
    // The pauses are those of ten minutes with the default.
    let (pause, outage) = if is_long() { (1_000, 600_000) } else { (10, 6_000) };
    let (node, database) = (Node::start().await, Sqlite::new().await);
    let (admin, enqueuer) = (Admin::new(node.url()), database.enqueuer::<Set>().await);
    set_policy(&node, "full", "^full$", r#"{"max-length": 0, "overflow": "reject-publish"}"#).await;
    for (queue, exchange) in [("full", "amq.topic"), ("healthy", "amq.topic"), ("other", "amq.fanout")] {
        subscribe(&admin, queue, exchange).await;
    }
    let mut tx = database.pool.begin().await.unwrap();
    for number in 0..20 {
        enqueuer.on(&mut tx).publish(&Sent { key: "one", number }).await.unwrap();
    }
    enqueuer.on(&mut tx).publish_with(&Sent { key: "one", number: 0 }, to("amq.fanout")).await.unwrap();
    tx.commit().await.unwrap();
    let (pause, backend) = (Duration::from_millis(pause), queuey::connect(node.url()).await.unwrap());
    let relay = Relay::new(database.pool.clone(), backend)
        .batch_size(10)
        .retry_pause(pause)
        .poll_interval(pause)
        .spawn();
    sleep(Duration::from_millis(outage)).await;
    eventually("the other exchange gets its event", async || admin.ready("other").await == 1).await;
    let copies = admin.ready("healthy").await;
    println!("a healthy subscriber got 20 events {copies} times");
    assert!((20..=200).contains(&copies), "{copies}");
    let error: String =
        sqlx::query_scalar("select max(error) from queuey_outbox").fetch_one(&database.pool).await.unwrap();
    assert!(error.contains("exchange `amq.topic` is only partly delivered"), "{error}");
    node.ctl(&["clear_policy", "-p", &vhost(&node), "full"]).await;
    sqlx::raw_sql("update queuey_outbox set due_at = 0 where due_at > 0")
        .execute(&database.pool)
        .await
        .unwrap();
    eventually("the full subscriber gets each event", async || admin.ready("full").await == 20).await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_routing_key_fails_only_its_own_events() {
    let node = Node::start().await;
    subscribe(&Admin::new(node.url()), "all", "amq.topic").await;
    node.ctl(&["set_topic_permissions", "-p", &vhost(&node), "guest", "amq.topic", "^open$", ".*"]).await;
    let (producer, long) = (connect::<Set>(&node).await.1, &*"x".repeat(250).leak());
    for closed in ["closed", long] {
        let events = Vec::from_iter(
            (0..40).map(|number| Sent { key: if number == 20 { closed } else { "open" }, number }),
        );
        for (event, result) in
            events.iter().zip(join_all(events.iter().map(|event| producer.publish(event))).await)
        {
            match event.key {
                "open" => _ = result.unwrap(),
                _ => assert!(matches!(result, Err(Error::AccessRefused { .. })), "{result:?}"),
            }
        }
    }
}

fn peak_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse::<u64>().unwrap() / 1_024
}

/// Runs a worker on 40 queues that each have `backlog` copies of a message, and returns the growth of its memory in MiB.
async fn move_backlogs(backlog: usize, body: &[u8], encoding: &str) -> u64 {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "import")]
    struct Import(String);
    let node = Node::start().await;
    let admin = Admin::new(node.url());
    let mut builder = connect::<Set>(&node).await.0.handler(FnHandler::<Import, _>::new(async |_, _| Ok(())));
    for queue in (0..40).map(|number| format!("large.{number}")) {
        admin.declare(&queue, FieldTable::default()).await.unwrap();
        for _ in 0..backlog {
            let properties = lapin::BasicProperties::default()
                .with_delivery_mode(2)
                .with_content_encoding(encoding.into());
            admin.publish(&queue, body, properties).await;
        }
        builder = builder.source(Source::queue(queue).map(|message: &Message| message.text().map(Import)));
    }
    let (idle, worker) = (peak_mib(), Running::start(builder).await);
    for done in 1..=backlog as u64 {
        worker.until_ended(40 * done).await;
    }
    assert_eq!(worker.stats().succeeded, 40 * backlog as u64);
    worker.stop().await;
    println!(
        "40 times {backlog} messages of {} bytes: {} MiB, and {idle} MiB before",
        body.len(),
        peak_mib()
    );
    peak_mib() - idle
}

#[tokio::test(flavor = "multi_thread")]
async fn the_outbox_keeps_the_order_of_events_beside_a_full_subscriber() {
    #[derive(Serialize, Event)]
    #[event(exchange = "amq.topic", key = "{key}", order = account)]
    struct Booked {
        key: &'static str,
        account: u32,
        number: u32,
    }
    let (node, database) = (Node::start().await, Sqlite::new().await);
    let (admin, enqueuer) = (Admin::new(node.url()), database.enqueuer::<Set>().await);
    set_policy(&node, "full", "^full$", r#"{"max-length": 0, "overflow": "reject-publish"}"#).await;
    for queue in ["full", "healthy"] {
        subscribe(&admin, queue, "amq.topic").await;
    }
    let mut tx = database.pool.begin().await.unwrap();
    for number in 0..100 {
        // Events with different routing keys may take different channels.
        let key = ["opened", "paid", "closed"][number as usize % 3];
        enqueuer.on(&mut tx).publish(&Booked { key, account: 7, number }).await.unwrap();
    }
    tx.commit().await.unwrap();
    let relay = Relay::new(database.pool.clone(), queuey::connect(node.url()).await.unwrap());
    assert_eq!(relay.run_once().await.unwrap(), 0);
    let number =
        |body: &[u8]| serde_json::from_slice::<serde_json::Value>(body).unwrap()["number"].as_u64().unwrap();
    let numbers = admin.take_all("healthy").await.into_iter().map(|event| number(&event.body));
    assert_eq!(Vec::from_iter(numbers), Vec::from_iter(0..100));
    let row: String = sqlx::query_scalar("select min(envelope) from queuey_outbox")
        .fetch_one(&database.pool)
        .await
        .unwrap();
    assert!(row.contains(r#""order":"7""#), "{row}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unroutable_events_keep_their_order_and_hold_up_no_other_exchange() {
    #[derive(Serialize, Event)]
    #[event(exchange = "amq.topic", key = "booked", order = 0)]
    struct Booked(u32, u32);
    let (node, database) = (Node::start().await, Sqlite::new().await);
    let (admin, enqueuer) = (Admin::new(node.url()), database.enqueuer::<Set>().await);
    subscribe(&admin, "other", "amq.fanout").await;
    let mut tx = database.pool.begin().await.unwrap();
    for number in 0..30 {
        enqueuer.on(&mut tx).publish(&Booked(7, number)).await.unwrap();
    }
    enqueuer.on(&mut tx).publish_with(&Booked(7, 0), to("amq.fanout")).await.unwrap();
    enqueuer.on(&mut tx).publish_with(&Sent { key: "one", number: 0 }, to("amq.fanout")).await.unwrap();
    tx.commit().await.unwrap();
    let relay = Relay::new(database.pool.clone(), queuey::connect(node.url()).await.unwrap());
    let relay = relay.queues::<Set>().batch_size(10).spawn();
    eventually("the other exchange gets its events", async || admin.ready("other").await == 2).await;
    subscribe(&admin, "late", "amq.topic").await;
    eventually("all events arrive", async || admin.ready("late").await == 30).await;
    let bodies = admin.take_all("late").await.into_iter().map(|event| String::from_utf8(event.body).unwrap());
    assert_eq!(Vec::from_iter(bodies), Vec::from_iter((0..30).map(|number| format!("[7,{number}]"))));
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_run_that_have_passed_from_one_exchange_to_another() {
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "passed", on(exchange = "amq.topic", key = "one"), on(exchange = "inner", key = "b.*", declare = "topic"))]
    struct Passed {}
    let (node, runs) = (Node::start().await, Runs::<Passed>::new());
    let (builder, producer) = connect::<Set>(&node).await;
    let (worker, admin) = (Running::start(builder.handler(runs.handler())).await, Admin::new(node.url()));
    let channel = admin.channel().await;
    for outer in ["amq.topic", "amq.fanout"] {
        channel
            .exchange_bind("inner".into(), outer.into(), "b.#".into(), Default::default(), Default::default())
            .await
            .unwrap();
        producer.publish_with(&Sent { key: "b.x", number: 0 }, to(outer)).await.unwrap();
    }
    runs.at_least(2).await;
    worker.stop().await;
}

mod alone {
    use super::*;

    #[test]
    fn forty_backlogs_of_large_messages_stay_within_the_budget() {
        in_own_process(async {
            assert!(
                move_backlogs(if is_long() { 80 } else { 8 }, &vec![b'x'; 1 << 20], "utf-8").await <= 256
            );
        });
    }

    #[test]
    #[ignore = "long: scripts/test --all"]
    fn forty_backlogs_of_compressed_messages_stay_within_the_budget() {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut encoder, &vec![b'x'; 7 << 20]).unwrap();
        in_own_process(async { assert!(move_backlogs(2, &encoder.finish().unwrap(), "gzip").await <= 256) });
    }
}
