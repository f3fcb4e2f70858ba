//! Tests of failures in the middle of a publish batch, and of their effect on other publishes.

use std::{sync::Arc, time::Instant};

use lapin::types::{AMQPValue, FieldTable};
use queuey::{Backend, Envelope, Error, RabbitMqBackend, RabbitMqOptions};
use queuey_broker_tests::{Admin, Fault, Node, Proxy, eventually, shared_broker, unique};
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, table};

fn job(queue: &str, payload: &str) -> Envelope {
    Envelope::raw("job", queue, to_raw_value(payload).unwrap())
}

/// Suspends or resumes the Erlang process of a queue. `act` is `suspend` or `resume`.
async fn queue_process(node: &Node, act: &str, queue: &str) {
    let lookup = format!("rabbit_amqqueue:lookup(rabbit_misc:r(<<\"/\">>, queue, <<\"{queue}\">>))");
    node.ctl(&["eval", &format!("{{ok, Q}} = {lookup}, sys:{act}(amqqueue:get_pid(Q)).")]).await;
}

/// Connects through a proxy that cuts the connection after the first message, before its confirm.
async fn cut_after_the_first(url: &str, options: RabbitMqOptions) -> (Proxy, Arc<RabbitMqBackend>) {
    let proxy = Proxy::start(url).await;
    let (backend, _) = connect(proxy.url(), options).await;
    proxy.plan("1>content.body#1".parse().unwrap(), Fault::CutAfter);
    (proxy, backend)
}

/// Returns options whose publish timeout outlasts a suspended queue, even on a busy machine.
fn patient() -> RabbitMqOptions {
    RabbitMqOptions::default().publish_timeout(300 * SECOND)
}

async fn declare(admin: &Admin, queue: &str, arguments: &[(&str, AMQPValue)]) {
    let mut all: FieldTable = table(arguments);
    all.insert("x-expires".into(), AMQPValue::LongInt(600_000));
    admin.declare(queue, all).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sent_publish_is_unconfirmed_when_reconnecting_is_off() {
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), unique("breaking", "no_reconnect"));
    declare(&admin, &queue, &[]).await;
    let (_proxy, backend) = cut_after_the_first(&url, RabbitMqOptions::default().reconnect(None)).await;
    let result = backend.publish(&job(&queue, "there"), None).await;
    eventually("it has arrived", async || admin.ready(&queue).await == 1).await;
    assert!(matches!(result, Err(Error::Unconfirmed { .. })), "{result:?}");
    // This publish is never sent.
    let result = backend.publish(&job(&queue, "later"), None).await;
    assert!(matches!(result, Err(Error::GaveUp { .. })), "{result:?}");
    assert_eq!(admin.ready(&queue).await, 1);
    clear(&backend, &admin, &[&queue], &[]).await;
}

/// The queue has room for one message, so it nacks the republished copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_nack_of_a_republished_message_is_reported_as_unconfirmed() {
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), unique("breaking", "refused"));
    let full = [
        ("x-max-length", AMQPValue::LongInt(1)),
        ("x-overflow", AMQPValue::LongString("reject-publish".into())),
    ];
    declare(&admin, &queue, &full).await;
    let (_proxy, backend) = cut_after_the_first(&url, RabbitMqOptions::default()).await;
    let result = backend.publish(&job(&queue, "there"), None).await;
    eventually("it has arrived", async || admin.ready(&queue).await == 1).await;
    assert!(matches!(result, Err(Error::Unconfirmed { .. })), "{result:?}");
    let result = backend.publish(&job(&queue, "too many"), None).await;
    assert!(matches!(result, Err(Error::Refused { .. })), "{result:?}");
    clear(&backend, &admin, &[&queue], &[]).await;
}

/// After a message closes its channel, the rest of its batch is republished in isolation. An isolated publish
/// that gets no confirm must not block the next.
#[tokio::test(flavor = "multi_thread")]
async fn an_isolated_publish_to_a_stalled_queue_blocks_no_other_queue() {
    let node = Node::options().conf("max_message_size = 20000").start().await;
    let (backend, _) = connect(node.url(), patient()).await;
    let (admin, healthy) = (Admin::new(node.url()), unique("breaking", "alone"));
    let stuck = format!("{healthy}.stuck");
    backend.declare(&[simple_queue(&healthy), simple_queue(&stuck)]).await.unwrap();
    queue_process(&node, "suspend", &stuck).await;
    let large = "x".repeat(30_000);
    let waiting = tokio::spawn({
        let backend = backend.clone();
        let jobs = [job(&stuck, "1"), job(&stuck, "2"), job(&stuck, "3"), job(&healthy, &large)];
        async move { backend.publish_many(&jobs).await }
    });
    // The publisher needs a second to detect a stalled queue.
    let start = Instant::now();
    while start.elapsed() < 4 * SECOND {
        let jobs = [job(&healthy, "1"), job(&healthy, &large), job(&healthy, "2")];
        let results = backend.publish_many(&jobs).await;
        assert!(matches!(results[..], [Ok(()), Err(Error::TooLarge { .. }), Ok(())]), "{results:?}");
    }
    assert!(!waiting.is_finished(), "the others had to wait for the queue");
    queue_process(&node, "resume", &stuck).await;
    let results = waiting.await.unwrap();
    assert!(matches!(results[..], [Ok(()), Ok(()), Ok(()), Err(Error::TooLarge { .. })]), "{results:?}");
    clear(&backend, &admin, &[&healthy, &stuck], &[]).await;
}

/// `publish_many` sends chunks of 1,000 jobs. A stalled queue would cause a timeout in every chunk.
#[tokio::test(flavor = "multi_thread")]
async fn publish_many_stops_after_an_unconfirmed_chunk() {
    let node = Node::start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default().publish_timeout(4 * SECOND)).await;
    let (admin, healthy) = (Admin::new(node.url()), unique("breaking", "rows"));
    let stuck = format!("{healthy}.stuck");
    backend.declare(&[simple_queue(&healthy), simple_queue(&stuck)]).await.unwrap();
    queue_process(&node, "suspend", &stuck).await;
    let to = |nr: usize| if nr % 100 == 50 { &stuck } else { &healthy };
    let jobs: Vec<_> = (0..4_000).map(|nr| job(to(nr), &nr.to_string())).collect();
    let results = backend.publish_many(&jobs).await;
    assert!(matches!(results[50], Err(Error::Unconfirmed { .. })), "{:?}", results[50]);
    let tried = results[1_000..].iter().filter(|result| !matches!(result, Err(Error::NotConnected))).count();
    assert_eq!(tried, 0);
    queue_process(&node, "resume", &stuck).await;
    backend.publish(&job(&stuck, "at last"), None).await.unwrap();
    let arrived = results.iter().filter(|result| result.is_ok()).count();
    assert_eq!(admin.take_all(&healthy).await.len(), arrived, "what was not sent is not there");
    clear(&backend, &admin, &[&healthy, &stuck], &[]).await;
}

/// The broker stops reading from the whole connection if a channel has too many messages for a stalled queue.
#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_publishes_to_a_stalled_queue_block_no_other_queue() {
    let node = Node::start().await;
    let (backend, _) = connect(node.url(), patient()).await;
    let (admin, healthy) = (Admin::new(node.url()), unique("breaking", "thousand"));
    let stuck = format!("{healthy}.stuck");
    backend.declare(&[simple_queue(&healthy), simple_queue(&stuck)]).await.unwrap();
    queue_process(&node, "suspend", &stuck).await;
    let waiting = tokio::spawn({
        let (backend, stuck) = (backend.clone(), stuck.clone());
        async move {
            let jobs: Vec<_> = (0..1_000).map(|nr| job(&stuck, &nr.to_string())).collect();
            backend.publish_many(&jobs).await
        }
    });
    // The publisher needs a second to detect a stalled queue.
    let start = Instant::now();
    while start.elapsed() < 4 * SECOND {
        backend.publish(&job(&healthy, "goes on"), None).await.unwrap();
    }
    assert!(!waiting.is_finished(), "the others had to wait for the queue");
    queue_process(&node, "resume", &stuck).await;
    assert!(waiting.await.unwrap().iter().all(Result::is_ok));
    assert_eq!(admin.take_all(&stuck).await.len(), 1_000);
    clear(&backend, &admin, &[&healthy, &stuck], &[]).await;
}

/// With this limit, the publisher has three channels for its queues.
#[tokio::test(flavor = "multi_thread")]
async fn many_queues_keep_their_order_on_few_channels_beside_stalled_queues() {
    let node = Node::options().conf("channel_max = 30").start().await;
    let (backend, events) = connect(node.url(), patient()).await;
    let admin = Admin::new(node.url());
    let queues: Vec<_> = (0..40).map(|nr| unique("breaking", &format!("turns{nr}"))).collect();
    for queue in &queues {
        declare(&Admin::new(node.url()), queue, &[]).await;
    }
    let (stuck, healthy) = queues.split_at(3);
    for queue in stuck {
        queue_process(&node, "suspend", queue).await;
    }
    let stuck_jobs: Vec<_> = stuck.iter().map(|queue| job(queue, "late")).collect();
    let jobs: Vec<_> = healthy.iter().cycle().take(1_200).map(|queue| job(queue, "prompt")).collect();
    let (late, prompt) = tokio::join!(backend.publish_many(&stuck_jobs), async {
        let results = backend.publish_many(&jobs).await;
        for queue in stuck {
            queue_process(&node, "resume", queue).await;
        }
        results
    });
    assert!(late.iter().chain(&prompt).all(Result::is_ok));
    for queue in &healthy[..3] {
        let found = admin.take_all(queue).await;
        let found = found.iter().map(|message| Envelope::from_bytes(&message.body).unwrap().job_id);
        assert!(found.eq(jobs.iter().filter(|job| job.queue == *queue).map(|job| job.job_id)), "{queue}");
    }
    assert_eq!(events.lost(), 0);
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_whose_headers_exceed_a_frame_fails_alone() {
    use queuey::operate::Operate as _;
    use queuey_core::operate::Message;

    let url = shared_broker();
    let (backend, events) = connect(&url, patient()).await;
    let (admin, queue) = (Admin::new(&url), unique("breaking", "frame"));
    let other = format!("{queue}.other");
    backend.declare(&[simple_queue(&queue), simple_queue(&other)]).await.unwrap();
    let mut messages = ["before", "oversized", "after"].map(Message::new);
    messages[1].headers.insert("long".into(), "x".repeat(140_000).into());
    let jobs: Vec<_> = (0..300).map(|nr| job(&other, &nr.to_string())).collect();
    let (put, others) = tokio::join!(backend.put(&queue, &messages), backend.publish_many(&jobs));
    assert!(matches!(put[..], [Ok(()), Err(Error::Backend(_)), Ok(())]), "{put:?}");
    assert!(others.iter().all(Result::is_ok), "{others:?}");
    assert_eq!((events.lost(), admin.ready(&queue).await), (0, 2));
    clear(&backend, &admin, &[&queue, &other], &[]).await;
}
