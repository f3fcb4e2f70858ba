//! Tests of delay levels, the replicated delay queues of a quorum queue.

use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant},
};

use queuey::{
    Error,
    prelude::*,
    queue_settings::{MAX_DELAY, QueueKind},
    rabbitmq_settings::{ConnectionEvent, Holds},
};
use queuey_broker_tests::{
    Admin, Fault, Node, Proxy, eventually, node_release, shared_broker, unique, until,
};
use queuey_rabbitmq::topology::{HEADER_AVAILABLE_AT_MS, HEADER_NOT_BEFORE_MS, delay_level_name};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, connect, dead, drain, job, label, next};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

fn quorum(name: &str) -> QueueConfig {
    simple_queue(unique("levels", name)).kind(QueueKind::Quorum)
}

#[tokio::test(flavor = "multi_thread")]
async fn delay_levels_never_deliver_early_to_either_queue_kind() {
    let node = Node::start().await;
    let replicated = RabbitMqOptions::default().holds(Holds::Replicated);
    for (config, options) in
        [(quorum("own"), RabbitMqOptions::default()), (simple_queue(unique("levels", "any")), replicated)]
    {
        let (backend, _) = connect(node.url(), options).await;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let mut stream = backend.consume(&config).await.unwrap();
        let mut due = HashMap::new();
        for number in 0..150 {
            let delay = Duration::from_millis(fastrand::u64(1..8_500));
            let name = number.to_string();
            due.insert(name.clone(), Instant::now() + delay);
            backend.publish(&job(&config, &name), Some(delay)).await.unwrap();
        }
        for _ in 0..150 {
            let delivery = next(&mut stream).await;
            let name = label(&*delivery);
            let early = due.remove(&name).expect("once").checked_duration_since(Instant::now());
            assert_eq!(early, None, "job {name} is early");
            delivery.ack().await.unwrap();
        }
        backend.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_deleted_while_jobs_are_delayed_are_recreated() {
    let node = Node::start().await;
    let (admin, config) = (Admin::new(node.url()), quorum("gone"));
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let mut stream = backend.consume(&config).await.unwrap();
    // This delay must outlast two short delays and the recreation of the queues.
    backend.publish(&job(&config, "waits"), Some(14 * SECOND)).await.unwrap();
    // Delete an empty level and the work queue.
    backend.publish(&job(&config, "first"), Some(SECOND)).await.unwrap();
    assert_eq!(drain(&mut stream, 1).await, ["first"]);
    admin.delete(&delay_level_name(&config.name, 0)).await;
    admin.delete(&config.name).await;
    let resumed = |event: &ConnectionEvent| matches!(event, ConnectionEvent::ConsumerResumed { .. });
    eventually("it is consumed again", || async { events.count(resumed) == 1 }).await;
    backend.publish(&job(&config, "again"), Some(SECOND)).await.unwrap();
    assert_eq!(drain(&mut stream, 2).await, ["again", "waits"]);
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_queue_is_bound_to_its_delay_levels_again() {
    let url = shared_broker();
    let (admin, config) = (Admin::new(&url), quorum("anew"));
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    for name in ["before", "after"] {
        // A worker also redeclares the queue at the end of a pause.
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        backend.publish(&job(&config, name), Some(2 * SECOND)).await.unwrap();
        eventually("it is back", || async { admin.ready(&config.name).await == 1 }).await;
        admin.delete(&config.name).await;
    }
    backend.close().await.unwrap();
    admin.delete_all(&config.name, &[]).await;
    admin.delete_levels(&config.name, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_deleted_during_an_outage_is_recreated_although_binds_are_slow() {
    let url = shared_broker();
    let (admin, config, proxy) = (Admin::new(&url), quorum("slow"), Proxy::start(&url).await);
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let delay_job = async |count| {
        backend.publish(&job(&config, "late"), Some(3 * SECOND)).await.unwrap();
        eventually("it is due", || async { admin.ready(&config.name).await == count }).await;
    };
    delay_job(1).await;
    admin.delete(&delay_level_name(&config.name, 0)).await;
    // The first bind belongs to the reconnect.
    proxy.plan("2<queue.bind-ok#2".parse().unwrap(), Fault::Stall(3 * SECOND));
    proxy.cut();
    until("it connects again", || proxy.connections() == 2).await;
    delay_job(2).await;
    assert_eq!(proxy.struck().len(), 1);
    backend.close().await.unwrap();
    admin.delete_all(&config.name, &[]).await;
    admin.delete_levels(&config.name, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quorum_queue_allows_a_delay_of_a_year_and_reuses_a_classic_dead_letter_queue() {
    let node = Node::start().await;
    let (admin, config) = (Admin::new(node.url()), quorum("long"));
    let classic = simple_queue(&config.name);
    let (backend, _) = connect(node.url(), queuey_broker_tests::with_hold_queues()).await;
    backend.declare(std::slice::from_ref(&classic)).await.unwrap();
    let error = backend.publish(&job(&classic, "a"), Some(365 * DAY)).await.expect_err("held");
    assert!(matches!(error, Error::DelayTooLong { max: MAX_DELAY, .. }), "{error}");
    backend.close().await.unwrap();
    // Migrate like an operator: recreate the queue and keep its dead-letter queue.
    admin.delete(&config.name).await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let kinds = node.ctl(&["list_queues", "name", "type"]).await;
    let kind = |queue: &str| kinds.lines().find_map(|line| line.strip_prefix(queue)?.strip_prefix('\t'));
    assert_eq!((kind(&config.name), kind(&dead(&config.name))), (Some("quorum"), Some("classic")));
    backend.publish(&job(&config, "a"), Some(365 * DAY)).await.unwrap();
    eventually("it waits", || async { admin.ready(&delay_level_name(&config.name, 24)).await == 1 }).await;
    let error = backend.publish(&job(&config, "a"), Some(389 * DAY)).await.expect_err("held");
    assert!(matches!(error, Error::DelayTooLong { .. }), "{error}");
    backend.close().await.unwrap();
}

/// A publish to a missing exchange closes its channel.
#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_level_exchange_is_recreated_without_failing_other_publishes() {
    let node = Node::start().await;
    let (admin, config) = (Admin::new(node.url()), quorum("exchange"));
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let mut stream = backend.consume(&config).await.unwrap();
    backend.publish(&job(&config, "before"), Some(SECOND)).await.unwrap();
    assert_eq!(drain(&mut stream, 1).await, ["before"]);
    admin.delete_exchange(&delay_level_name(&config.name, 0)).await;
    let (now, later) = (job(&config, "now"), job(&config, "later"));
    let (now, later) = tokio::join!(backend.publish(&now, None), backend.publish(&later, Some(SECOND)));
    now.unwrap();
    later.unwrap();
    // Publishes in flight on the closed channel are republished, so they may arrive twice.
    let mut there = HashSet::new();
    while there.len() < 2 {
        there.extend(drain(&mut stream, 1).await);
    }
    assert_eq!(there, HashSet::from(["now", "later"].map(String::from)));
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mismatched_level_is_reported_and_its_jobs_wait_in_the_next_lower_one() {
    let url = shared_broker();
    let (admin, config) = (Admin::new(&url), quorum("taken"));
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let level = |level| delay_level_name(&config.name, level);
    admin.declare(&level(6), Default::default()).await.unwrap();
    let before_ms = queuey_core::backend::now_ms();
    for seconds in [64, 65] {
        backend.publish(&job(&config, "a"), Some(SECOND * seconds)).await.unwrap();
    }
    let waiting = admin.take_all(&level(5)).await;
    assert_eq!(waiting.len(), 2);
    // Workers enforce the first header, and the tools show the second.
    for name in [HEADER_NOT_BEFORE_MS, HEADER_AVAILABLE_AT_MS] {
        let due_ms = waiting[0].properties.headers().as_ref().unwrap().inner()[name].as_long_long_int();
        assert!(due_ms.unwrap() as u64 >= before_ms + 64_000, "{name}");
    }
    let reports = backend.health().await.late_delays;
    assert!(matches!(&reports[..], [(_, why)] if why.contains(&level(6))), "{reports:?}");
    backend.close().await.unwrap();
    admin.delete_all(&config.name, &[]).await;
    for level in 0..7 {
        let level = delay_level_name(&config.name, level);
        admin.delete(&level).await;
        admin.delete_exchange(&level).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deferral_goes_ahead_of_a_quorum_queues_backlog_from_4_0_on() {
    let node = Node::start().await;
    let (admin, config) = (Admin::new(node.url()), quorum("priorities"));
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    for label in ["a", "b", "c"] {
        backend.publish(&job(&config, label), None).await.unwrap();
    }
    let mut deferred = job(&config, "deferred");
    deferred.priority = config.deferral_priority();
    backend.defer(&deferred, SECOND).await.unwrap();
    eventually("all are there", async || admin.ready(&config.name).await == 4).await;
    let order = drain(&mut backend.consume(&config).await.unwrap(), 4).await;
    let version = node.ctl(&["version"]).await;
    let place = if version.starts_with("3.") { 3 } else { 0 };
    assert_eq!(order[place], "deferred", "{order:?} on {version}");
    backend.close().await.unwrap();
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn jobs_due_while_the_only_node_is_down_arrive_after_its_restart() {
        // RabbitMQ 3.x repeats an unconfirmed dead-lettering only after this timeout, by default three minutes.
        let timeout = "[{rabbit, [{dead_letter_worker_publisher_confirm_timeout, 5000}]}].";
        let options = Node::options().advanced(if node_release().starts_with("3.") { timeout } else { "" });
        let node = options.start().await;
        let (admin, config) = (Admin::new(node.url()), quorum("restarted"));
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        for number in 0..200 {
            let delay = Duration::from_millis(2_000 + number * 50);
            backend.publish(&job(&config, &number.to_string()), Some(delay)).await.unwrap();
        }
        node.stop().await;
        tokio::time::sleep(5 * SECOND).await;
        node.restart().await;
        let (start, mut there) = (Instant::now(), 0);
        while there < 200 && start.elapsed() < 400 * SECOND {
            tokio::time::sleep(SECOND / 2).await;
            there = admin.ready(&config.name).await;
        }
        println!("{there} there after {:?}", start.elapsed());
        // A job that was moving between two levels may be duplicated.
        let (mut stream, mut numbers) = (backend.consume(&config).await.unwrap(), HashSet::new());
        while numbers.len() < 200 {
            numbers.extend(drain(&mut stream, 1).await);
        }
        backend.close().await.unwrap();
    }
}
