//! Tests for brokers that others run, where a user may not declare queues or streams are missing.

use queuey::{Error, prelude::*, rabbitmq_settings::TopologyMode};
use queuey_broker_tests::{Admin, Node, QueueState, Running, until};

use crate::{
    command_line::run_for,
    fixtures::backend_and_jobs::{SECOND, connect},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "hosted")]
enum Plain {
    #[queue(retry(max_attempts = 2, base = "1s"))]
    Mails,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "hosted")]
enum Ordered {
    #[queue(shards = 2, retry(max_attempts = 2, base = "1s"))]
    Books,
}

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Plain::Mails, name = "mail")]
struct Mail;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Ordered::Books, name = "book", key = 0)]
struct Book(u32);

async fn declare(node: &Node, queue: impl QueueSet, flags: &[&str]) {
    let ran = run_for(node, &[queue.config()], &[&["topology", "declare", "--yes"], flags].concat()).await;
    assert_eq!(ran.code, 0, "{}", ran.talk);
}

/// Checks that a user without the permission to configure gets errors until the delay levels exist, and then runs a
/// delay, a retry and a deferral.
async fn run_without_declaring<J: Job + Default>() {
    let node = Node::options().management().start().await;
    node.ctl(&["add_user", "guarded", "secret"]).await;
    node.ctl(&["set_permissions", "guarded", "^$", ".*", ".*"]).await;
    let url = node.url().replace("guest:guest", "guarded:secret");
    let build = |backend: Arc<RabbitMqBackend>| {
        let handler = FnHandler::<J, _>::new(async |_, ctx: JobContext| match (ctx.attempt, ctx.deferrals) {
            (1, _) => Err(JobError::retryable_msg("not yet")),
            (_, 0) => Err(JobError::deferred(SECOND)),
            _ => Ok(()),
        });
        Worker::<J::Queue>::builder(backend).handler(handler).build()
    };
    declare(&node, J::QUEUE, &[]).await;
    declare(&node, J::QUEUE, &["--delays", "--dry-run"]).await;
    let mut clients = Vec::new();
    for mode in [TopologyMode::Verify, TopologyMode::Assume] {
        let (backend, events) = connect(&url, RabbitMqOptions::default().topology(mode)).await;
        let producer = Producer::<J::Queue>::new(backend.clone()).await.unwrap();
        let delayed = producer.enqueue_after(&J::default(), SECOND).await;
        for error in [delayed.expect_err("delayed"), build(backend.clone()).await.expect_err("built")] {
            let Error::AccessRefused { what } = &error else { panic!("{mode:?}: {error}") };
            let levels = format!("{}.delay.*", J::QUEUE.name());
            assert!(what.contains(&levels) && what.contains("topology declare --delays"), "{mode:?}: {what}");
        }
        clients.push((backend, events, producer));
    }

    declare(&node, J::QUEUE, &["--delays"]).await;
    for (backend, events, producer) in clients {
        let worker = Running::start_built(build(backend).await.unwrap());
        producer.enqueue_after(&J::default(), 100 * 24 * 3_600 * SECOND).await.unwrap();
        producer.enqueue_after(&J::default(), 2 * SECOND).await.unwrap();
        worker.until_ended(1).await;
        let stats = worker.stats();
        assert_eq!((stats.succeeded, stats.retried, stats.deferred, events.lost()), (1, 1, 1, 0));
        worker.stop().await;
    }
    let ran = run_for(&node, &[J::QUEUE.config()], &["topology", "verify"]).await;
    assert_eq!(ran.code, 0, "{}{}", ran.data, ran.talk);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_not_declare_runs_retries_and_delays() {
    run_without_declaring::<Mail>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_not_declare_runs_retries_and_delays_on_shards() {
    run_without_declaring::<Book>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_without_any_stream_passes_the_doctor_and_is_paused_by_a_marker() {
    let node = Node::options().management().start().await;
    let (admin, queue) = (Admin::new(node.url()), Plain::Mails.name());
    let backend = queuey::connect(node.url()).await.unwrap();
    let builder = Worker::<Plain>::builder(backend.clone()).control(true).pause_by_markers();
    let worker = Running::start(builder.handler(FnHandler::<Mail, _>::new(async |_, _| Ok(())))).await;
    let producer = Producer::<Plain>::new(backend).await.unwrap();
    producer.enqueue(&Mail).await.unwrap();
    worker.until_ended(1).await;
    // The default policy of a cluster on Amazon MQ.
    let limit = r#"{"max-length": 500000, "overflow": "reject-publish"}"#;
    node.ctl(&["set_policy", "default", ".*", limit, "--apply-to", "queues"]).await;
    let ran = run_for(&node, &[Plain::Mails.config()], &["doctor", "--strict"]).await;
    assert!(ran.code == 0 && !ran.data.contains("control(true)"), "{}{}", ran.data, ran.talk);
    assert!(ran.talk.contains("not checked in full: jobs"), "{}", ran.talk);
    assert!(ran.data.contains("pause_by_markers") && !ran.data.contains("untested"), "{}", ran.data);
    let command = async |verb| {
        run_for(&node, &[Plain::Mails.config()], &["queue", verb, queue, "--marker", "--yes"]).await
    };

    let ran = command("pause").await;
    assert_eq!(ran.code, 0, "{}{}", ran.data, ran.talk);
    producer.enqueue(&Mail).await.unwrap();
    assert_eq!((admin.queue(queue).await, worker.ended()), (Some(QueueState { ready: 1, consumers: 0 }), 1));
    let ran = command("resume").await;
    assert_eq!(ran.code, 0, "{}{}", ran.data, ran.talk);
    until("the queue is resumed", || worker.ended() == 2).await;
    worker.stop().await;
    let listed = node.ctl(&["list_queues", "name", "type"]).await;
    assert!(listed.lines().all(|line| line.starts_with(queue) && line.ends_with("quorum")), "{listed}");
}
