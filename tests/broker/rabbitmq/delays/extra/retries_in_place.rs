//! Retries in place: the cases that the conformance suite leaves out.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use futures_util::{StreamExt, future::try_join_all};
use lapin::{
    BasicProperties,
    types::{AMQPValue, DecimalValue},
};
use queuey::{
    Backend, Credentials, Delivery, DeliveryStream, Error, QueueConfig, QueueKind, RabbitMqBackend,
    RabbitMqOptions, TopologyMode, topology,
};
use queuey_broker_tests::{
    Admin, Fault, Node, Proxy, can_retry_in_place, require_4_3, shared_broker, unique,
};
use queuey_tests::{captured, captured_at, eventually, simple_queue, until};

use crate::fixtures::{
    backend_and_jobs::{Events, SECOND, SLACK, clear, connect, dead, drain, job, label, next, table},
    raw_client::publish_unreadable,
};

const DELAY: Duration = Duration::from_millis(600);

fn in_place() -> RabbitMqOptions {
    RabbitMqOptions::default().retry_in_place(true)
}

fn quorum(name: &str) -> QueueConfig {
    simple_queue(unique("in-place", name)).kind(QueueKind::Quorum)
}

/// Returns the shared broker, which must be able to retry in place.
fn broker() -> String {
    let url = shared_broker();
    require_4_3(&url);
    url
}

/// A consumed queue.
struct Scene {
    backend: Arc<RabbitMqBackend>,
    events: Events,
    admin: Admin,
    config: QueueConfig,
    stream: DeliveryStream,
}

impl Scene {
    async fn new(url: &str, options: RabbitMqOptions, config: QueueConfig) -> Self {
        let (backend, events) = connect(url, options).await;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let stream = backend.consume(&config).await.unwrap();
        Scene { backend, events, admin: Admin::new(url), config, stream }
    }

    /// Enqueues a job and receives it.
    async fn deliver(&mut self, label: &str) -> Box<dyn Delivery> {
        self.backend.publish(&job(&self.config, label), None).await.unwrap();
        next(&mut self.stream).await
    }

    /// Retries a job, and asserts that its next attempt arrives after the delay.
    async fn retried(&mut self, delivery: Box<dyn Delivery>, delay: Duration) -> Box<dyn Delivery> {
        let (start, expected) = (Instant::now(), delivery.envelope().next_attempt());
        delivery.retry(expected.clone(), delay).await.unwrap();
        let delivery = next(&mut self.stream).await;
        assert!(start.elapsed() >= delay);
        assert_eq!(*delivery.envelope(), expected);
        delivery
    }

    /// Takes a new job through one retry to its acknowledgement.
    async fn retry_one(&mut self, delay: Duration) {
        let delivery = self.deliver("retried").await;
        self.retried(delivery, delay).await.ack().await.unwrap();
    }

    /// Publishes a job as another client would.
    async fn publish_with(&self, label: &str, properties: BasicProperties) {
        self.admin.publish(&self.config.name, &job(&self.config, label).to_bytes(), properties).await;
    }

    /// Publishes a job with a due time straight to the queue, and asserts that it arrives after that time.
    async fn receive_when_due(&mut self, delay: Duration, counters: Option<&str>) -> Box<dyn Delivery> {
        let due = SystemTime::now() + delay;
        let due_ms = i64::try_from(due.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap() + 1;
        let mut headers = vec![(topology::HEADER_NOT_BEFORE_MS, AMQPValue::LongLongInt(due_ms))];
        headers.extend(counters.map(|text| (topology::HEADER_COUNTERS, AMQPValue::LongString(text.into()))));
        self.publish_with("due", BasicProperties::default().with_headers(table(&headers))).await;
        let delivery = next(&mut self.stream).await;
        assert!(SystemTime::now() >= due);
        delivery
    }

    async fn has_delay_levels(&self) -> bool {
        self.admin.exists(&topology::delay_level_name(&self.config.name, 0)).await
    }

    async fn end(self) {
        drop(self.stream);
        clear(&self.backend, &self.admin, &[&self.config.name], &[]).await;
        self.admin.delete_levels(&self.config.name, 2).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_is_lost_with_its_connection_is_neither_repeated_nor_early() {
    let url = broker();
    let proxy = Proxy::start(&url).await;
    let mut scene = Scene::new(proxy.url(), in_place(), quorum("lost")).await;
    let delivery = scene.deliver("lost").await;
    proxy.stall();
    let (start, second) = (Instant::now(), delivery.envelope().next_attempt());
    delivery.retry(second, 2 * SECOND).await.unwrap();
    proxy.cut();
    proxy.resume();
    assert_eq!(next(&mut scene.stream).await.envelope().attempt, 2);
    assert!(start.elapsed() >= 2 * SECOND);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redeliveries_of_earlier_attempts_never_add_up_to_the_brokers_limit() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("limit").redelivery_limit(2)).await;
    let mut delivery = scene.deliver("unlucky").await;
    for _ in 0..8 {
        drop(delivery);
        delivery = next(&mut scene.stream).await;
        assert_eq!((delivery.redelivered(), delivery.delivery_count()), (true, Some(1)));
        delivery = scene.retried(delivery, Duration::from_millis(20)).await;
        assert_eq!((delivery.redelivered(), delivery.delivery_count()), (false, Some(0)));
    }
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_without_the_option_keeps_counters_and_due_times() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("off")).await;
    let delivery = scene.deliver("retried").await;
    let delivery = scene.retried(delivery, Duration::ZERO).await;
    let Scene { backend, config, stream, .. } = scene;
    drop(stream);
    delivery.requeue().await.unwrap();
    backend.flush(&config).await.unwrap();

    let mut scene = Scene::new(&url, RabbitMqOptions::default(), config).await;
    let delivery = next(&mut scene.stream).await;
    assert_eq!(delivery.envelope().attempt, 2);
    scene.retried(delivery, Duration::ZERO).await.ack().await.unwrap();
    scene.receive_when_due(DELAY, None).await.ack().await.unwrap();
    scene.end().await;
}

#[tokio::test]
async fn a_job_that_an_earlier_version_enqueued_with_a_due_time_waits_in_place() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("stored")).await;
    scene.receive_when_due(DELAY, None).await.ack().await.unwrap();
    assert!(!scene.has_delay_levels().await);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn delayed_enqueues_and_long_retries_wait_in_delay_levels() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("long")).await;
    scene.backend.publish(&job(&scene.config, "delayed"), Some(SECOND)).await.unwrap();
    assert!(scene.has_delay_levels().await);
    let delivery = next(&mut scene.stream).await;
    assert!(!delivery.redelivered());
    delivery.requeue().await.unwrap();
    let delivery = next(&mut scene.stream).await;
    assert!(delivery.redelivered());
    let second = delivery.envelope().next_attempt();
    delivery.retry(second, 512 * SECOND).await.unwrap();
    assert_eq!(scene.admin.ready(&topology::delay_level_name(&scene.config.name, 9)).await, 1);
    scene.admin.delete_levels(&scene.config.name, 9).await;
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expiration_of_a_foreign_job_ends_with_its_first_run() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("expiration")).await;
    scene.publish_with("expires", BasicProperties::default().with_expiration("2000".into())).await;
    let delivery = next(&mut scene.stream).await;
    scene.retried(delivery, 3 * SECOND).await.ack().await.unwrap();
    assert!(scene.has_delay_levels().await);
    scene.end().await;
}

#[tokio::test]
async fn a_header_that_breaks_the_connection_stops_no_queue_and_the_option_returns_later() {
    let url = broker();
    let (log, _guard) = captured();
    let mut scene = Scene::new(&url, in_place(), quorum("decimal")).await;
    let classic = simple_queue(unique("in-place", "unrelated"));
    scene.backend.declare(std::slice::from_ref(&classic)).await.unwrap();
    scene.backend.publish(&job(&classic, "running"), None).await.unwrap();
    let mut unrelated = scene.backend.consume(&classic).await.unwrap();
    let running = next(&mut unrelated).await;

    let amount = table(&[("amount", AMQPValue::DecimalValue(DecimalValue { scale: 2, value: 999 }))]);
    scene.publish_with("decimal", BasicProperties::default().with_headers(amount)).await;
    assert_eq!(drain(&mut scene.stream, 1).await, ["decimal"]);
    assert_eq!(log.lines_with(&["WARN", "AMQP 1.0 has failed", "reason"]), 1, "{}", log.text());
    running.ack().await.unwrap();

    let held = scene.deliver("held").await;
    tokio::time::pause();
    tokio::time::advance(300 * SECOND).await;
    tokio::time::resume();
    until("the option returns", || log.lines_with(&["retrying in place"]) == 2).await;
    held.ack().await.unwrap();
    // A due time would follow the advanced clock.
    scene.retry_one(Duration::ZERO).await;
    assert_eq!(scene.events.lost(), 0);
    drop(unrelated);
    scene.admin.delete_all(&classic.name, &[]).await;
    scene.end().await;
}

#[tokio::test]
async fn a_worker_that_cannot_open_the_connection_uses_delay_levels() {
    let url = broker();
    let (log, _guard) = captured();
    let proxy = Proxy::start(&url).await;
    proxy.plan("3>amqp1.open#1".parse().unwrap(), Fault::CutAfter);
    let mut scene = Scene::new(proxy.url(), in_place(), quorum("unopened")).await;
    scene.retry_one(DELAY).await;
    assert_eq!(log.lines_with(&["WARN", "AMQP 1.0 has failed"]), 1, "{}", log.text());
    assert_eq!((scene.has_delay_levels().await, scene.events.lost()), (true, 0));
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_of_a_running_job_survives_the_deletion_of_its_queue() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("deleted")).await;
    let running = scene.deliver("running").await;
    scene.admin.delete(&scene.config.name).await;
    eventually("the queue is recreated", || scene.admin.exists(&scene.config.name)).await;
    scene.retried(running, DELAY).await.ack().await.unwrap();
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dead_letter_of_a_foreign_message_keeps_its_properties_and_simple_headers() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("foreign")).await;
    let headers = [
        ("bytes", AMQPValue::ByteArray(vec![0xff, 0].into())),
        ("date", AMQPValue::Timestamp(1_700_000_000)),
        ("long", AMQPValue::LongString("x".repeat(5_000).into())),
        ("small", AMQPValue::ShortInt(-7)),
    ];
    let sent = BasicProperties::default().with_reply_to("re/plies é".into()).with_app_id("shop".into());
    let sent = sent.with_timestamp(1_700_000_001).with_type("order".into()).with_headers(table(&headers));
    scene.admin.publish(&scene.config.name, b"<x/>", sent.clone()).await;
    assert!(matches!(scene.stream.next().await, Some(Err(Error::Malformed { .. }))));
    let kept = scene.admin.take_all(&dead(&scene.config.name)).await.remove(0).properties;
    assert_eq!(
        (kept.reply_to(), kept.app_id(), kept.timestamp(), kept.kind()),
        (sent.reply_to(), sent.app_id(), sent.timestamp(), sent.kind())
    );
    for (name, value) in &headers {
        assert_eq!(kept.headers().as_ref().unwrap().inner().get(*name), Some(value), "{name}");
    }
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_type_that_is_not_utf8_damages_neither_a_job_nor_a_malformed_message() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("type")).await;
    publish_unreadable(&url, &scene.config.name, &job(&scene.config, "valid").to_bytes());
    let delivery = next(&mut scene.stream).await;
    scene.retried(delivery, Duration::ZERO).await.ack().await.unwrap();
    publish_unreadable(&url, &scene.config.name, b"<x/>");
    assert!(matches!(scene.stream.next().await, Some(Err(Error::Malformed { .. }))));
    let kept = scene.admin.take_all(&dead(&scene.config.name)).await.remove(0);
    assert_eq!((&kept.body[..], kept.properties.app_id()), (&b"<x/>"[..], &Some("raw".into())));
    scene.end().await;
}

#[tokio::test]
async fn a_job_that_the_broker_redelivers_early_waits_anyway() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("early")).await;
    for delay in [Duration::from_millis(200), 2 * SECOND] {
        let delivery = scene.receive_when_due(delay, Some("3 0 0 0 0 0 1")).await;
        assert_eq!(delivery.envelope().attempt, 3);
        delivery.ack().await.unwrap();
    }
    scene.end().await;
}

#[tokio::test]
async fn a_queue_with_a_ttl_uses_delay_queues() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("ttl").message_ttl(2 * SECOND)).await;
    scene.retry_one(3 * SECOND).await;
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consuming_continues_after_an_ack_timeout_and_after_the_queue_is_deleted() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("timeout").ack_timeout(5 * SECOND)).await;
    let slow = scene.deliver("slow").await;
    assert_eq!(drain(&mut scene.stream, 1).await, ["slow"]);
    tokio::time::timeout(SLACK, slow.lost()).await.unwrap();
    assert!(slow.ack().await.is_err());

    scene.admin.delete(&scene.config.name).await;
    eventually("the queue is recreated", || scene.admin.exists(&scene.config.name)).await;
    scene.retry_one(DELAY).await;
    assert!(!scene.has_delay_levels().await);
    assert_eq!(scene.events.lost(), 0);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn more_consumers_than_one_connection_has_sessions_all_receive_jobs() {
    let url = broker();
    let mut scene = Scene::new(&url, in_place(), quorum("many").prefetch(1)).await;
    let mut held = vec![scene.deliver("first").await];
    let mut streams = try_join_all((0..70).map(|_| scene.backend.consume(&scene.config))).await.unwrap();
    let jobs: Vec<_> = streams.iter().map(|_| job(&scene.config, "one each")).collect();
    assert!(scene.backend.publish_many(&jobs).await.iter().all(Result::is_ok));
    for stream in &mut streams {
        held.push(next(stream).await);
    }
    assert_eq!((label(&*held[70]).as_str(), scene.events.lost()), ("one each", 0));
    scene.end().await;
}

#[tokio::test]
async fn an_idle_connection_stays_open_and_renews_its_password() {
    let url = broker();
    let (log, _guard) = captured_at("queuey_rabbitmq=debug");
    let login = url.parse::<lapin::uri::AMQPUri>().unwrap().authority.userinfo;
    let calls = Arc::new(AtomicUsize::new(0));
    let options = in_place().heartbeat(2 * SECOND).credentials(move || {
        // The first three calls are the logins of the three connections.
        let valid_for = if calls.fetch_add(1, SeqCst) < 3 { 7 * SECOND } else { SECOND };
        std::future::ready(Ok(Credentials::new(&login.username, &login.password).valid_for(valid_for)))
    });
    let mut scene = Scene::new(&url, options, quorum("renewed")).await;
    until("two renewals", || log.lines_with(&["is renewed", "in place"]) >= 2).await;
    scene.retry_one(DELAY).await;
    assert_eq!(scene.events.lost(), 0, "{}", log.text());
    scene.end().await;
}

#[tokio::test]
async fn short_retries_need_only_the_permission_to_read_and_continue_in_an_alarm() {
    broker();
    let node = Node::start().await;
    let queues = [quorum("allowed"), quorum("forbidden"), quorum("allowed-missing")];
    let (owner, _) = connect(node.url(), in_place()).await;
    owner.declare(&queues[..2]).await.unwrap();
    owner.publish(&job(&queues[0], "job"), None).await.unwrap();
    node.ctl(&["add_user", "reader", "secret"]).await;
    node.ctl(&["set_permissions", "reader", "^$", "^$", "allowed"]).await;

    let url = node.url().replace("guest:guest", "reader:secret");
    let (log, _guard) = captured_at("queuey_rabbitmq=debug");
    let login = || std::future::ready(Ok(Credentials::new("reader", "secret").valid_for(SECOND)));
    let options = in_place().topology(TopologyMode::Assume).credentials(login);
    let mut scene = Scene::new(&url, options, queues[0].clone()).await;
    let delivery = next(&mut scene.stream).await;
    scene.backend.declare(&queues).await.unwrap();
    let refused = scene.backend.prepare_holds(&queues[..1]).await;
    assert!(matches!(refused, Err(Error::AccessRefused { .. })), "long delays need more: {refused:?}");
    for _ in 0..2 {
        let refused = scene.backend.consume(&queues[1]).await.err();
        assert!(matches!(refused, Some(Error::AccessRefused { .. })), "{refused:?}");
        let missing = scene.backend.consume(&queues[2]).await.err();
        assert!(matches!(missing, Some(Error::UnknownQueue(_))), "{missing:?}");
    }
    node.memory_alarm(true).await;
    scene.retried(delivery, DELAY).await.ack().await.unwrap();
    let renewals = |who| log.lines_with(&["is renewed", who]);
    let before = renewals("consum");
    until("a renewal falls due in the alarm", || renewals("consum") >= before + 2).await;
    let before = renewals("in place");
    node.memory_alarm(false).await;
    until("the renewal follows the alarm", || renewals("in place") > before).await;
    assert_eq!(log.lines_with(&["WARN", "in place"]), 0, "{}", log.text());
    assert_eq!(scene.events.lost(), 0);
}

mod each_version {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_large_job_on_a_queue_with_an_odd_name_is_retried() {
        let url = shared_broker();
        let mut scene = Scene::new(&url, in_place(), quorum("é/%2f+?")).await;
        let delivery = scene.deliver(&"x".repeat(400_000)).await;
        scene.retried(delivery, DELAY).await.ack().await.unwrap();
        assert_eq!(scene.has_delay_levels().await, !can_retry_in_place(&url));
        assert_eq!(scene.events.lost(), 0);
        scene.end().await;
    }
}
