//! Tests that connections, subscriptions, queues and delayed jobs recover from failures.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use futures_util::StreamExt;
use lapin::{
    Channel, Connection, ConnectionProperties,
    options::{QueueDeclareOptions, QueueDeleteOptions},
    types::{AMQPValue, FieldTable},
};
use queuey::{
    Backend, Envelope, Error, RabbitMqBackend, RabbitMqOptions, queue_settings::QueueConfig,
    rabbitmq_settings::ConnectionEvent,
};
use queuey_broker_tests::{Fault, Frame, Node, Proxy, eventually, shared_broker, with_hold_queues};
use queuey_core::{Delivery, DeliveryStream, Settlement};
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;

use crate::fixtures::{command_line::run, raw_client};

const SECOND: Duration = Duration::from_secs(1);

struct Scene {
    proxy: Proxy,
    backend: RabbitMqBackend,
    events: Arc<Mutex<Vec<ConnectionEvent>>>,
    config: QueueConfig,
    /// Direct channel to the broker, bypassing the proxy.
    operator: Channel,
    _operators: Connection,
}

impl Scene {
    /// Connects a backend through a proxy, and declares one queue.
    async fn set(label: &str, options: RabbitMqOptions) -> Self {
        let url = shared_broker();
        let proxy = Proxy::start(&url).await;
        let events = Arc::new(Mutex::new(Vec::new()));
        let heard = events.clone();
        let options = options.on_event(move |event| heard.lock().unwrap().push(event));
        let backend = RabbitMqBackend::with_options(proxy.url(), options).await.unwrap();
        let config = simple_queue(format!("test.recovery.{label}.{}", uuid::Uuid::now_v7().simple()));
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let operators = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
        let operator = operators.create_channel().await.unwrap();
        Scene { proxy, backend, events, config, operator, _operators: operators }
    }

    fn job(&self, label: &str) -> Envelope {
        Envelope::raw("job", &self.config.name, to_raw_value(label).unwrap())
    }

    async fn publish(&self, label: &str) {
        self.backend.publish(&self.job(label), None).await.unwrap();
    }

    async fn consume(&self) -> DeliveryStream {
        self.backend.consume(&self.config).await.unwrap()
    }

    async fn delete(&self, queue: &str) {
        self.operator.queue_delete(queue.into(), QueueDeleteOptions::default()).await.unwrap();
    }

    /// Delays the reply to the next declare on the connection that has declared last. A hold queue ages during that
    /// time, so the confirm of the following publish is late.
    fn stall_next_declare_ok(&self, time: Duration) {
        let last = self.proxy.frames().into_iter().rfind(|frame| frame.name == "queue.declare-ok").unwrap();
        self.proxy.plan(Frame { ordinal: last.ordinal + 1, ..last }, Fault::Stall(time));
    }

    fn heard(&self, wanted: impl Fn(&ConnectionEvent) -> bool) -> usize {
        self.events.lock().unwrap().iter().filter(|event| wanted(event)).count()
    }

    async fn end(self) {
        self.backend.close().await.unwrap();
        let name = &self.config.name;
        for queue in [name.clone(), format!("{name}.dead"), format!("{name}.deferred.1000")] {
            let _ = self.operator.queue_delete(queue.into(), QueueDeleteOptions::default()).await;
        }
    }
}

fn label(delivery: &dyn Delivery) -> String {
    serde_json::from_str(delivery.envelope().payload.get()).unwrap()
}

async fn next(stream: &mut DeliveryStream) -> Box<dyn Delivery> {
    tokio::time::timeout(30 * SECOND, stream.next()).await.expect("nothing came").unwrap().unwrap()
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < 30 * SECOND, "never came true: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_connection_is_restored_with_its_consumers() {
    let scene = Scene::set("lost", RabbitMqOptions::default()).await;
    let mut stream = scene.consume().await;
    scene.publish("first").await;
    let held = next(&mut stream).await;
    for round in 0..3 {
        scene.proxy.cut();
        scene.publish(&format!("after cut {round}")).await;
    }
    held.lost().await;
    assert!(held.ack().await.expect_err("acked over a lost channel").delivery.is_none());
    let mut labels = Vec::new();
    while labels.len() < 4 {
        let delivery = next(&mut stream).await;
        labels.push(label(&*delivery));
        // A late cut may still lose this delivery.
        if delivery.ack().await.is_err() {
            labels.pop();
        }
    }
    labels.sort();
    assert_eq!(labels, ["after cut 0", "after cut 1", "after cut 2", "first"]);
    assert!(scene.heard(|event| matches!(event, ConnectionEvent::Recovered { .. })) >= 2);
    let health = scene.backend.health().await;
    assert!(health.connected && health.consuming == [scene.config.name.clone()], "{health:?}");
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_queue_is_recreated_and_consumed() {
    let scene = Scene::set("deleted", RabbitMqOptions::default()).await;
    let mut stream = scene.consume().await;
    for round in 0..3 {
        scene.delete(&scene.config.name).await;
        until("it is told", || {
            scene.heard(|event| matches!(event, ConnectionEvent::ConsumerResumed { .. })) == round + 1
        })
        .await;
        scene.publish("after").await;
        next(&mut stream).await.ack().await.unwrap();
    }
    assert_eq!(scene.heard(|event| matches!(event, ConnectionEvent::ConnectionLost)), 0);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mismatched_hold_queue_fails_only_enqueues_with_its_delay() {
    let scene = Scene::set("mismatch", with_hold_queues()).await;
    let foreign = format!("{}.deferred.3000", scene.config.name);
    let mut arguments = FieldTable::default();
    arguments.insert("x-message-ttl".into(), AMQPValue::LongInt(5));
    scene
        .operator
        .queue_declare(foreign.as_str().into(), QueueDeclareOptions::default(), arguments)
        .await
        .unwrap();
    let mut stream = scene.consume().await;
    scene.publish("needs it").await;
    let delivery = next(&mut stream).await;
    let successor = delivery.envelope().next_attempt();
    let settling = tokio::spawn(delivery.settle(Settlement::Retry { next: successor, delay: 3 * SECOND }));
    let mut retried = None;
    for round in 0..5 {
        let error = scene.backend.publish(&scene.job("x"), Some(3 * SECOND)).await.expect_err("held");
        assert!(matches!(&error, Error::QueueMismatch { queue, .. } if *queue == foreign), "{error}");
        scene.backend.publish(&scene.job("x"), Some(SECOND)).await.unwrap();
        scene.publish(&format!("bystander {round}")).await;
        let delivery = next(&mut stream).await;
        // On a busy machine the retry is due before the last round.
        if label(&*delivery) == "needs it" {
            retried = Some(delivery);
        } else {
            delivery.ack().await.unwrap();
        }
    }
    // A retry falls back to a slightly longer delay, whereas an enqueue fails.
    settling.await.unwrap().unwrap();
    let again = loop {
        if let Some(delivery) = retried.take() {
            break delivery;
        }
        let delivery = next(&mut stream).await;
        if label(&*delivery) == "needs it" {
            break delivery;
        }
        delivery.ack().await.unwrap();
    };
    assert_eq!(again.envelope().attempt, 2);
    again.ack().await.unwrap();
    scene.delete(&foreign).await;
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_job_with_a_late_confirm_is_neither_lost_nor_early() {
    let scene = Scene::set("late", with_hold_queues()).await;
    let mut stream = scene.consume().await;
    for stall in [0, 400, 700, 1_200, 1_700, 1_900, 2_300] {
        let start = Instant::now();
        let job = scene.job(&stall.to_string());
        scene.stall_next_declare_ok(Duration::from_millis(stall));
        scene.backend.publish(&job, Some(SECOND)).await.unwrap();
        // The job arrives at least once, and never early.
        let delivery = loop {
            let delivery = next(&mut stream).await;
            if label(&*delivery) == stall.to_string() {
                break delivery;
            }
            delivery.ack().await.unwrap();
        };
        assert!(start.elapsed() >= SECOND);
        delivery.ack().await.unwrap();
    }
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_enqueue_during_an_outage_times_out_and_sends_nothing() {
    // The timeout also limits the requests that must succeed.
    let options = RabbitMqOptions::default().publish_timeout(5 * SECOND);
    let scene = Scene::set("outage", options).await;
    scene.proxy.close_new();
    scene.proxy.cut();
    until("the loss is noticed", || {
        scene.heard(|event| matches!(event, ConnectionEvent::ConnectionLost)) > 0
    })
    .await;
    for _ in 0..2 {
        let start = Instant::now();
        let error = scene.backend.publish(&scene.job("x"), None).await.expect_err("published");
        assert!(matches!(error, Error::NotConnected), "{error}");
        // The default timeout is 30 s.
        assert!(start.elapsed() < 20 * SECOND);
    }
    let health = scene.backend.health().await;
    assert!(!health.connected && health.reconnecting.is_some_and(|r| r.attempts > 0 && !r.reason.is_empty()));
    scene.proxy.accept_new().await;
    until("it is back", || scene.heard(|event| matches!(event, ConnectionEvent::Recovered { .. })) > 0).await;
    scene.publish("third").await;
    let delivery = next(&mut scene.consume().await).await;
    assert_eq!(label(&*delivery), "third");
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn properties_that_lapin_can_not_parse_stop_neither_a_scan_nor_a_job() {
    let (scene, url) = (Scene::set("unreadable", RabbitMqOptions::default()).await, shared_broker());
    let queue = scene.config.name.as_str();
    raw_client::publish_nested(&url, queue, &scene.job("nested").to_bytes());
    raw_client::publish_unreadable(&url, queue, &scene.job("binary").to_bytes());
    raw_client::publish_nested(&url, queue, b"no job");
    let peeked = run(&url, &["queue", "peek", queue, "--json", "--count-a-delivery"]).await;
    assert_eq!(peeked.objects().len(), 3, "{}", peeked.talk);

    let mut stream = scene.consume().await;
    for expected in ["nested", "binary"] {
        let delivery = next(&mut stream).await;
        assert_eq!(label(&*delivery), expected);
        delivery.ack().await.unwrap();
    }
    assert!(matches!(stream.next().await, Some(Err(Error::Malformed { .. }))));
    assert_eq!(scene.heard(|event| matches!(event, ConnectionEvent::ConnectionLost)), 0);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_leader_makes_no_backlog_look_empty() {
    let node = Node::start().await;
    let backend = queuey::connect(node.url()).await.unwrap();
    backend.declare(&[QueueConfig::new("late")]).await.unwrap();
    let count = async || backend.count_ready_jobs("late").await.ok();
    eventually("the empty queue is counted", async || count().await == Some(0)).await;
    backend.publish(&Envelope::raw("job", "late", Default::default()), None).await.unwrap();

    node.ctl(&["eval", "sys:suspend('%2F_late')."]).await;
    let late = count().await;
    node.ctl(&["eval", "sys:resume('%2F_late')."]).await;
    assert_eq!(late, None);
    eventually("the job is counted", async || count().await == Some(1)).await;
}
