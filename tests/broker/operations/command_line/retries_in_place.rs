//! Tests of the `queuey` binary on queues that use `retry_in_place`.

use std::{
    slice,
    sync::Arc,
    time::{Duration, Instant},
};

use lapin::{BasicProperties, types::AMQPValue};
use queuey::{
    Backend, DeadLetterCause, DeadLetterMode, QueueConfig, QueueKind, Settlement, backend::now_ms,
    prelude::*, topology::HEADER_NOT_BEFORE_MS,
};
use queuey_broker_tests::{Admin, ClosedPort, Node, Running, eventually, require_4_3};
use queuey_tests::simple_queue;
use serde_json::Value;

use crate::{
    command_line::{Ran, run},
    fixtures::backend_and_jobs::{SECOND, connect, job, label, next, table},
};

/// Starts a node with the management API and small frames. Needs RabbitMQ 4.3.
async fn start_node() -> Node {
    let node = Node::options().management().conf("frame_max = 8192").start().await;
    require_4_3(node.url());
    node
}

async fn command(node: &Node, line: &str) -> Ran {
    let api = node.management_url();
    let arguments: Vec<_> = line.split(' ').chain(["--json", "--yes", "--mgmt-url", &api]).collect();
    run(node.url(), &arguments).await
}

fn in_place() -> RabbitMqOptions {
    RabbitMqOptions::default().retry_in_place(true)
}

fn quorum(name: &str) -> QueueConfig {
    simple_queue(name).kind(QueueKind::Quorum)
}

/// Declares `queue`, and leaves one job in it whose second attempt is due after `delay`.
async fn leave_a_retry(node: &Node, queue: &QueueConfig, delay: Duration) {
    let (backend, _) = connect(node.url(), in_place()).await;
    backend.declare(slice::from_ref(queue)).await.unwrap();
    backend.publish(&job(queue, "retried"), None).await.unwrap();
    let mut stream = backend.consume(queue).await.unwrap();
    let delivery = next(&mut stream).await;
    let next = delivery.envelope().next_attempt();
    delivery.settle(Settlement::Retry { next, delay }).await.unwrap();
    drop(stream);
    backend.flush(queue).await.unwrap();
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_count_and_keep_a_job_that_waits_inside_its_queue() {
    let node = start_node().await;
    Admin::new(node.url()).declare("elsewhere", Default::default()).await.unwrap();
    leave_a_retry(&node, &quorum("inside"), 300 * SECOND).await;
    // These commands start before the statistics include the job.
    let (retired, moved, waited, pruned) = tokio::join!(
        command(&node, "queue retire inside --blind"),
        command(&node, "queue move inside elsewhere --holds"),
        command(&node, "queue wait inside --empty --timeout 15s"),
        command(&node, "topology prune"),
    );
    assert_eq!((retired.code, waited.code, pruned.code), (5, 3, 0), "{}{}", retired.talk, waited.data);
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
    let node = start_node().await;
    let (from, to, admin) = (quorum("due.from"), quorum("due.to"), Admin::new(node.url()));
    leave_a_retry(&node, &from, SECOND).await;
    let (backend, _) = connect(node.url(), in_place()).await;
    backend.declare(&[from.clone(), to.clone()]).await.unwrap();
    let enqueued = Instant::now();
    // Earlier versions enqueued delayed jobs in this form.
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
async fn dead_letters_that_the_broker_routed_are_listed_and_replayed() {
    let node = start_node().await;
    let (queue, admin) = (quorum("routed"), Admin::new(node.url()));
    let route = r#"{"dead-letter-exchange":"","dead-letter-routing-key":"routed.dead",
        "dead-letter-strategy":"at-least-once","overflow":"reject-publish"}"#;
    node.ctl(&["set_policy", "routed", "^routed$", route, "--apply-to", "queues"]).await;
    admin.declare("routed.dead", Default::default()).await.unwrap();
    let (backend, _) = connect(node.url(), in_place().dead_letters(DeadLetterMode::Reject)).await;
    backend.declare(slice::from_ref(&queue)).await.unwrap();
    backend.publish(&job(&queue, "fails"), None).await.unwrap();
    let mut stream = backend.consume(&queue).await.unwrap();
    let first = next(&mut stream).await;
    let retry = Settlement::Retry { next: first.envelope().next_attempt(), delay: SECOND / 10 };
    first.settle(retry).await.unwrap();
    let death = Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason: "broken".repeat(2_000) };
    next(&mut stream).await.settle(death).await.unwrap();
    eventually("the dead letter is routed", async || admin.ready("routed.dead").await == 1).await;

    let letter = command(&node, "dead ls routed").await.objects().remove(0);
    let texts = ["queue", "cause", "reason"].map(|key| letter[key].as_str());
    assert_eq!(texts, ["routed", "fatal", &"broken".repeat(2_000)[..2_048]].map(Some));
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

/// Runs `doctor` until a finding about the option has `state` and contains `text`.
async fn doctor_reports(node: &Node, state: &str, text: &str) {
    let matches = |row: &Value| {
        row["about"] == "retry_in_place" && row["state"] == state && row["detail"].to_string().contains(text)
    };
    eventually(text, async || command(node, "doctor").await.objects().iter().any(matches)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_mentions_the_option_only_for_policies_that_conflict_with_it() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "advised")]
    enum Advised {
        #[queue(kind = "quorum")]
        Work,
        #[queue(kind = "quorum", shards = 2)]
        WorkInOrder,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Advised::Work, name = "advised")]
    struct Task;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Advised::WorkInOrder, name = "ordered", key = 0)]
    struct Ordered(u8);
    let node = start_node().await;
    let start_worker = |backend: Arc<RabbitMqBackend>| {
        let handler = FnHandler::<Task, _>::with((), async |(), _, _: JobContext| Ok(()));
        let ordered = FnHandler::<Ordered, _>::new(async |_, _| Ok(()));
        Running::start(Worker::<Advised, _>::builder(backend).handler(handler).handler(ordered).control(true))
    };
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let worker = start_worker(backend).await;
    let findings = command(&node, "doctor").await.objects();
    assert!(findings.iter().all(|row| row["about"] != "retry_in_place"), "{findings:?}");
    worker.stop().await;

    let limits = r#"{"message-ttl":60000,"max-length":9,"overflow":"reject-publish"}"#;
    node.ctl(&["set_policy", "limits", r"^advised\.work$", limits, "--apply-to", "quorum_queues"]).await;
    doctor_reports(&node, "fine", "leave it off while policy `limits`").await;
    let worker = start_worker(connect(node.url(), in_place()).await.0).await;
    doctor_reports(&node, "problem", "message-ttl 60000 on `advised.work`").await;
    doctor_reports(&node, "problem", "max-length 9 on `advised.work`").await;
    worker.stop().await;
}
