//! Tests of channel limits: each refusal closes a channel, but must not exhaust the connection.

use std::{fmt::Debug, time::Duration};

use futures_util::future::join_all;
use queuey::{Error, operate::Operate as _, ops::QueueHandle, prelude::*};
use queuey_broker_tests::{
    Admin, Fault, Frame, Node, Proxy, Running, eventually, queue_set, shared_broker, unique, until,
};
use queuey_core::store::QueueParts;
use queuey_tests::simple_queue;
use tokio::task::JoinSet;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect, drain, is_long, job};

/// Counts the open channels of `user`.
async fn channels(node: &Node, user: &str) -> usize {
    let users = r#"[io:format("~s~n", [User]) || [{user, User}] <- rabbit_channel:info_all([user])], ok."#;
    let all = node.ctl(&["eval", users]).await;
    all.lines().filter(|line| line.trim() == user).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_publishes_keep_the_connection_and_succeed_once_permitted() {
    let node = Node::start().await;
    let work = simple_queue(unique("channels", "refused"));
    node.ctl(&["add_user", "mute", "secret"]).await;
    node.ctl(&["set_permissions", "mute", ".*", "^$", ".*"]).await;
    let (backend, events) =
        connect(&node.url().replace("guest:guest", "mute:secret"), RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let mut tasks = JoinSet::new();
    for _ in 0..64 {
        let (backend, work) = (backend.clone(), work.clone());
        tasks.spawn(async move {
            for _ in 0..12_000 / 64 + 1 {
                let error = backend.publish(&job(&work, "a"), None).await.expect_err("published");
                assert!(matches!(error, Error::AccessRefused { .. }), "{error}");
            }
        });
    }
    tasks.join_all().await;
    assert!(channels(&node, "mute").await <= 10);
    node.ctl(&["set_permissions", "mute", ".*", ".*", ".*"]).await;
    // The backend caches a refusal for half a second.
    eventually("it is allowed", async || backend.publish(&job(&work, "b"), None).await.is_ok()).await;
    assert_eq!(events.lost(), 0);
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_that_is_refused_for_ever_leaves_channels_for_the_others() {
    // Each refusal closes a channel, here on a backend that also consumes.
    let (most, times) = if is_long() { (2047, 2_200) } else { (128, 200) };
    let node = Node::options().conf(&format!("channel_max = {most}")).start().await;
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let (work, other) = (simple_queue(unique("channels", "work")), simple_queue(unique("channels", "x")));
    backend.declare(&[work.clone(), other.clone()]).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    let foreign = other.clone().max_priority(3);
    for _ in 0..times {
        let error = backend.declare(std::slice::from_ref(&foreign)).await.expect_err("declared");
        assert!(matches!(error, Error::QueueMismatch { .. }), "{error}");
    }
    let mut others = backend.consume(&other).await.unwrap();
    for (config, stream) in [(&work, &mut stream), (&other, &mut others)] {
        backend.publish(&job(config, "a"), None).await.unwrap();
        assert_eq!(crate::fixtures::backend_and_jobs::drain(stream, 1).await, ["a"]);
    }
    assert!(backend.health().await.connected);
    assert_eq!(events.lost(), 0);
    eventually("those that are not needed are closed", || async { channels(&node, "guest").await <= 12 })
        .await;
    drop((stream, others));
    clear(&backend, &Admin::new(node.url()), &[&work.name, &other.name], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_connection_outlasts_more_refusals_than_it_has_channels() {
    let node = Node::options().conf("channel_max = 128").start().await;
    node.ctl(&["set_vhost_limits", "-p", "/", r#"{"max-connections": 1}"#]).await;
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let work = simple_queue(unique("channels", "only"));
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let foreign = work.clone().max_priority(3);
    for _ in 0..200 {
        let error = backend.declare(std::slice::from_ref(&foreign)).await.expect_err("declared");
        assert!(matches!(error, Error::QueueMismatch { .. }), "{error}");
    }
    backend.publish(&job(&work, "a"), Some(SECOND)).await.unwrap();
    assert_eq!(events.lost(), 0);

    // The second connection is the backend's own, and the third that of a scan.
    let empty = simple_queue(unique("channels", "empty"));
    let full = simple_queue(unique("channels", "full"));
    backend.declare(&[empty.clone(), full.clone()]).await.unwrap();
    backend.publish(&job(&full, "a"), None).await.unwrap();
    for (connections, queue, removed) in [(2, empty, 0), (3, full, 1)] {
        node.ctl(&["set_vhost_limits", "-p", "/", &format!(r#"{{"max-connections": {connections}}}"#)]).await;
        let report = QueueHandle::new(QueueParts::of(backend.clone()), queue, "channels.log".to_owned())
            .clear()
            .await
            .unwrap();
        let has_all = report.gaps.iter().all(|gap| gap.text.starts_with("hold queues"));
        assert!(has_all && report.removed == removed, "{connections} connections: {report:?}");
    }
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_consumes_more_queues_than_a_connection_has_channels() {
    let node = Node::options().conf("channel_max = 128").start().await;
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let queues =
        Vec::from_iter((0..150).map(|number| simple_queue(unique("channels", &format!("wide{number}")))));
    backend.declare(&queues).await.unwrap();
    let mut streams = Vec::new();
    for queue in &queues {
        streams.push(backend.consume(queue).await.unwrap());
    }
    for (queue, stream) in queues.iter().zip(&mut streams) {
        backend.publish(&job(queue, "a"), None).await.unwrap();
        assert_eq!(drain(stream, 1).await, ["a"]);
    }
    assert_eq!(events.lost(), 0);
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_declares_that_exhaust_a_connection_all_succeed() {
    let node = Node::options().conf("channel_max = 128").start().await;
    let work = Vec::from_iter((0..10).map(|_| simple_queue(unique("channels", "many"))));
    for (connections, callers) in [(1, 16)].into_iter().chain([(-1, 64); 8]) {
        node.ctl(&["set_vhost_limits", "-p", "/", &format!(r#"{{"max-connections": {connections}}}"#)]).await;
        let (backend, _) = connect(node.url(), RabbitMqOptions::default().publish_timeout(90 * SECOND)).await;
        let results = join_all((0..callers).map(|_| backend.declare(&work))).await;
        assert!(results.iter().all(Result::is_ok), "{connections} connections: {results:?}");
        backend.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_request_keeps_the_connection() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let work = simple_queue(unique("channels", "given_up"));
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    for number in 1..=5 {
        // The broker replies by closing the channel, while the client also closes it.
        let answer = format!("2<channel.close#{number}").parse().unwrap();
        cancel_at(&proxy, answer, backend.level("missing")).await;
        backend.publish(&job(&work, "a"), None).await.unwrap();
        // This request ends after the stall. It uses an existing queue, so the broker closes no channel.
        backend.level(&work.name).await.unwrap();
    }
    assert_eq!(events.lost(), 0);
    clear(&backend, &Admin::new(&url), &[&work.name], &[]).await;
}

/// Drops `request` while the proxy stalls `answer`.
async fn cancel_at(proxy: &Proxy, answer: Frame, request: impl Future<Output: Debug>) {
    let struck = proxy.struck().len();
    proxy.plan(answer, Fault::Stall(SECOND / 2));
    tokio::select! {
        biased;
        () = until("the answer is stalled", || proxy.struck().len() > struck) => {}
        result = request => panic!("it ended before the stall: {result:?}"),
    }
}

/// The broker's late reply to the cancelled declare closes its channel.
#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_declare_does_not_fail_the_next_declare() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let [work, other] = ["refused", "next"].map(|name| simple_queue(unique("channels", name)));
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let foreign = [work.clone().max_priority(3)];
    cancel_at(&proxy, "1<channel.close#1".parse().unwrap(), backend.declare(&foreign)).await;
    backend.declare(std::slice::from_ref(&other)).await.unwrap();
    assert_eq!(proxy.struck().len(), 1);
    clear(&backend, &Admin::new(&url), &[&work.name, &other.name], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redeclaring_queues_does_not_exhaust_a_replacement_connection() {
    let node = Node::options().conf("channel_max = 128").start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let queues: Vec<_> =
        (0..120).map(|number| simple_queue(unique("channels", &format!("many.{number}")))).collect();
    for some in queues.chunks(40) {
        backend.declare(some).await.unwrap();
    }
    let connections = async || node.ctl(&["list_connections", "pid"]).await;
    eventually("they stay", async || {
        let before = connections().await;
        tokio::time::sleep(3 * SECOND).await;
        connections().await == before
    })
    .await;
    backend.publish(&job(&queues[119], "a"), None).await.unwrap();
    backend.close().await.unwrap();
}

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_limit_is_reported_and_the_worker_starts_once_it_is_raised() {
    let node = Node::start().await;
    node.ctl(&["add_vhost", "small"]).await;
    node.ctl(&["set_permissions", "-p", "small", "guest", ".*", ".*", ".*"]).await;
    node.ctl(&["set_vhost_limits", "-p", "small", r#"{"max-connections": 1}"#]).await;
    let url = node.url().replace("%2f", "small");
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let Err(error) = RabbitMqBackend::connect(&url).await else { panic!("there were two") };
    let error = format!("{error:?}");
    assert!(error.contains("takes no more connections") && !error.contains("encoded"), "{error}");
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    eventually("it says that it can't consume", || async {
        let health = backend.health().await;
        !health.connected && health.reconnecting.is_some_and(|why| why.reason.contains("no more connections"))
    })
    .await;
    node.ctl(&["clear_vhost_limits", "-p", "small"]).await;
    worker.until_ended(1).await;
    assert!(backend.health().await.connected);
    worker.stop().await;
    backend.close().await.unwrap();
}

#[test]
fn a_backend_whose_runtime_has_ended_returns_errors_without_hanging() {
    let url = shared_broker();
    let runtime = || tokio::runtime::Runtime::new().unwrap();
    let work = simple_queue(unique("channels", "runtime"));
    let first = runtime();
    let backend = first.block_on(async {
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        backend.declare(std::slice::from_ref(&work)).await.unwrap();
        drop(backend.consume(&work).await.unwrap());
        backend
    });
    first.shutdown_timeout(Duration::from_secs(5));
    runtime().block_on(async {
        let all = async {
            let errors = [
                backend.publish(&job(&work, "a"), None).await.expect_err("published"),
                backend.publish(&job(&work, "a"), Some(SECOND)).await.expect_err("held"),
                backend.declare(std::slice::from_ref(&work)).await.expect_err("declared"),
                backend.consume(&work).await.err().expect("consumed"),
                backend.publish_many(&[job(&work, "a")]).await.remove(0).expect_err("published"),
            ];
            for error in errors {
                assert!(error.to_string().contains("the runtime it was made on has ended"), "{error}");
            }
            assert!(!backend.health().await.connected);
            backend.close().await.unwrap();
        };
        tokio::time::timeout(SLACK, all).await.expect("every call is bounded");
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        clear(&backend, &Admin::new(&url), &[&work.name], &[]).await;
    });
}

/// One channel for each queue and a few more are enough.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_of_many_queues_starts_with_few_channels() {
    let node = Node::options().conf("channel_max = 30").start().await;
    let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
    let queues: Vec<_> =
        (0..24).map(|number| simple_queue(unique("channels", &format!("few{number}")))).collect();
    backend.declare(&queues).await.unwrap();
    backend.prepare_holds(&queues).await.unwrap();
    let mut streams = Vec::new();
    for queue in &queues {
        streams.push(backend.consume(queue).await.unwrap());
    }
    for (queue, stream) in queues.iter().zip(&mut streams) {
        backend.publish(&job(queue, "a"), None).await.unwrap();
        assert_eq!(drain(stream, 1).await, ["a"]);
    }
    assert_eq!(events.lost(), 0);
}
