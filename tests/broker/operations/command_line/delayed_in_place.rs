//! Tests of the `queuey` binary on jobs that wait inside their queue, and on the headers that the option
//! `retry_in_place` of 0.1.1 has written.

use std::{slice, time::Instant};

use lapin::{BasicProperties, types::AMQPValue};
use queuey::{
    Backend, RabbitMqOptions,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, ClosedPort, Node, eventually, require_4_3};
use queuey_core::backend::now_ms;
use queuey_rabbitmq::topology::{
    HEADER_ATTEMPTS, HEADER_COUNTERS, HEADER_DEAD_AT, HEADER_DEATH_CAUSE, HEADER_DEATH_REASON,
    HEADER_NOT_BEFORE_MS, HEADER_ORIGINAL_QUEUE,
};
use queuey_tests::simple_queue;

use crate::{
    command_line::{Ran, run},
    fixtures::backend_and_jobs::{SECOND, connect, job, label, next, table},
};

async fn command(node: &Node, line: &str) -> Ran {
    let api = node.management_url();
    let arguments: Vec<_> = line.split(' ').chain(["--json", "--yes", "--mgmt-url", &api]).collect();
    run(node.url(), &arguments).await
}

fn quorum(name: &str) -> QueueConfig {
    simple_queue(name).kind(QueueKind::Quorum)
}

fn text(text: &str) -> AMQPValue {
    AMQPValue::LongString(text.into())
}

/// Declares `queue`, and leaves one job that waits inside it for five minutes.
async fn leave_a_waiting_job(node: &Node, queue: &QueueConfig) {
    require_4_3(node.url());
    let delays = r#"{"delayed-retry-type":"all","delayed-retry-min":300000}"#;
    node.ctl(&["set_policy", "delays", &queue.name, delays, "--apply-to", "quorum_queues"]).await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(slice::from_ref(queue)).await.unwrap();
    backend.publish(&job(queue, "waiting"), None).await.unwrap();
    let mut stream = backend.consume(queue).await.unwrap();
    next(&mut stream).await.requeue().await.unwrap();
    drop(stream);
    backend.flush(queue).await.unwrap();
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_count_and_keep_a_job_that_waits_inside_its_queue() {
    let node = Node::options().management().start().await;
    Admin::new(node.url()).declare("elsewhere", Default::default()).await.unwrap();
    leave_a_waiting_job(&node, &quorum("inside")).await;
    // These commands start before the statistics include the job.
    let (retired, waited, pruned) = tokio::join!(
        command(&node, "queue retire inside --blind"),
        command(&node, "queue wait inside --empty --timeout 15s"),
        command(&node, "topology prune"),
    );
    assert_eq!((retired.code, waited.code, pruned.code), (5, 3, 0), "{}{}", retired.talk, waited.data);
    let moved = command(&node, "queue move inside elsewhere --holds").await;
    assert_eq!((moved.code, &moved.objects()[0]["remaining"]), (4, &1.into()), "{}", moved.talk);
    assert!(moved.talk.contains("1 delayed jobs wait inside"), "{}", moved.talk);

    let retired = command(&node, "queue retire inside --blind").await;
    assert!(retired.talk.contains("waiting inside it (1)"), "{}", retired.talk);
    let waited = command(&node, "queue wait inside --empty --timeout 1s").await;
    assert_eq!(waited.objects()[0]["delayed_in_place"], 1);
    let closed = ClosedPort::new();
    let api = format!("http://{}", closed.address());
    let blind = run(node.url(), &["queue", "retire", "inside", "--yes", "--mgmt-url", &api]).await;
    assert!(blind.code == 5 && blind.talk.contains("--blind"), "{}", blind.talk);
    let row = command(&node, "stats inside").await.objects().remove(0);
    assert_eq!(["ready", "in_hand", "held"].map(|key| row[key].as_u64()), [0, 0, 1].map(Some));
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_jobs_keep_their_attempt_and_their_due_time() {
    let node = Node::options().management().start().await;
    let (from, to, admin) = (quorum("due.from"), quorum("due.to"), Admin::new(node.url()));
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(&[from.clone(), to.clone()]).await.unwrap();
    let properties =
        BasicProperties::default().with_headers(table(&[(HEADER_COUNTERS, text("2 0 0 0 0 0 1"))]));
    admin.publish(&from.name, &job(&from, "retried").to_bytes(), properties.with_priority(0)).await;
    let enqueued = Instant::now();
    let due = AMQPValue::LongLongInt(i64::try_from(now_ms()).unwrap() + 5_001);
    let properties = BasicProperties::default().with_headers(table(&[(HEADER_NOT_BEFORE_MS, due)]));
    admin.publish(&from.name, &job(&from, "delayed").to_bytes(), properties.with_priority(0)).await;
    eventually("both jobs are ready", async || admin.ready(&from.name).await == 2).await;
    let moved = command(&node, "queue move due.from due.to").await;
    assert_eq!((moved.code, &moved.objects()[0]["moved"]), (0, &2.into()), "{}", moved.talk);
    let mut stream = backend.consume(&to).await.unwrap();
    for expected in [("retried", 2), ("delayed", 1)] {
        let delivery = next(&mut stream).await;
        assert_eq!((&*label(&*delivery), delivery.envelope().attempt), expected);
        delivery.ack().await.unwrap();
    }
    assert!(enqueued.elapsed() >= 5 * SECOND, "the delayed job was early");
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_with_the_annotations_of_0_1_1_are_listed_and_replayed() {
    let node = Node::options().management().start().await;
    let (queue, admin) = (quorum("routed"), Admin::new(node.url()));
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(slice::from_ref(&queue)).await.unwrap();
    let body = job(&queue, "fails").to_bytes();
    let headers = table(&[
        (HEADER_COUNTERS, text("2 0 0 0 0 0 1")),
        (HEADER_DEATH_CAUSE, text("fatal")),
        (HEADER_DEATH_REASON, text("broken")),
        (HEADER_ORIGINAL_QUEUE, text("routed")),
        (HEADER_ATTEMPTS, AMQPValue::LongLongInt(2)),
        (HEADER_DEAD_AT, AMQPValue::LongLongInt(i64::try_from(now_ms() / 1_000).unwrap())),
    ]);
    admin.publish("routed.dead", &body, BasicProperties::default().with_headers(headers)).await;
    let mut stream = backend.consume(&queue).await.unwrap();

    let letter = command(&node, "dead ls routed").await.objects().remove(0);
    let texts = ["queue", "cause", "reason"].map(|key| letter[key].as_str());
    assert_eq!(texts, ["routed", "fatal", "broken"].map(Some));
    assert!(
        letter["attempts"] == 2 && letter["dead_at"].as_str() >= letter["enqueued_at"].as_str(),
        "{letter}"
    );
    let replayed = command(&node, "dead replay routed --all").await;
    assert_eq!(replayed.code, 0, "{}", replayed.talk);
    let again = next(&mut stream).await;
    assert_eq!((again.envelope().attempt, again.envelope().replays), (1, 1));
    again.ack().await.unwrap();
    backend.close().await.unwrap();
}
