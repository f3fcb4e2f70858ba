//! Tests that broker policies affect queuey's queues as docs/operating/rabbitmq.md describes.

use std::time::{Duration, Instant};

use queuey::{
    Backend, Error, RabbitMqBackend,
    job_handling::DeadLetterCause,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, Node, eventually, unique, with_hold_queues};
use queuey_core::{DeliveryStream, Settlement};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, dead, drain, hold, job, label, next};

/// A queue with a policy that also matches its hold queues and its dead-letter queue.
struct Scene<'a> {
    node: &'a Node,
    backend: &'a RabbitMqBackend,
    admin: &'a Admin,
    config: QueueConfig,
}

impl<'a> Scene<'a> {
    async fn set(
        node: &'a Node,
        backend: &'a RabbitMqBackend,
        admin: &'a Admin,
        policy: (&str, &str),
    ) -> Self {
        let (name, definition) = policy;
        let config = simple_queue(unique("policies", name)).prefetch(100);
        let pattern = format!("^{}", config.name.replace('.', r"\."));
        node.ctl(&["set_policy", name, &pattern, definition, "--apply-to", "queues"]).await;
        let scene = Scene { node, backend, admin, config };
        scene.declare().await;
        scene
    }

    async fn declare(&self) {
        self.backend.declare(std::slice::from_ref(&self.config)).await.unwrap();
    }

    async fn consume(&self) -> DeliveryStream {
        self.backend.consume(&self.config).await.unwrap()
    }

    async fn publish(&self, label: &str) -> queuey::Result<()> {
        self.backend.publish(&job(&self.config, label), None).await
    }

    async fn hold(&self, label: &str, delay: Duration) {
        self.backend.publish(&job(&self.config, label), Some(delay)).await.unwrap();
    }

    async fn ready(&self) -> u32 {
        self.admin.ready(&self.config.name).await
    }

    /// Asserts that an enqueue, a delay, a deferral, a retry and dead-lettering work, with no job early.
    async fn all_features_work(&self) {
        let mut stream = self.consume().await;
        let start = Instant::now();
        self.hold("delayed", SECOND).await;
        self.backend.defer(&job(&self.config, "deferred"), SECOND).await.unwrap();
        for label in ["retried", "dead", "done"] {
            self.publish(label).await.unwrap();
        }
        let mut ended = Vec::new();
        while ended.len() < 5 {
            let delivery = next(&mut stream).await;
            let label = label(&*delivery);
            let attempt = delivery.envelope().attempt;
            let settlement = match label.as_str() {
                "retried" if attempt == 1 => {
                    let next = delivery.envelope().next_attempt();
                    Settlement::Retry { next, delay: SECOND }
                }
                "dead" => dead_letter(),
                _ => Settlement::Ack,
            };
            let waits = matches!(&*label, "delayed" | "deferred") || attempt == 2;
            assert!(!waits || start.elapsed() >= SECOND, "{label} was early");
            let is_end = !matches!(settlement, Settlement::Retry { .. });
            delivery.settle(settlement).await.unwrap();
            if is_end {
                ended.push(label);
            }
        }
        ended.sort();
        assert_eq!(ended, ["dead", "deferred", "delayed", "done", "retried"]);
        drop(stream);
        self.backend.flush(&self.config).await.unwrap();
    }

    async fn has_dead_letters(&self, count: u32) {
        let dead = dead(&self.config.name);
        eventually("the dead letter is there", || async { self.admin.ready(&dead).await == count }).await;
    }

    async fn end(self, holds: &[Duration]) {
        let holds = [&[SECOND], holds].concat();
        for queue in holds.iter().map(|wait| hold(&self.config.name, *wait)).chain([dead(&self.config.name)])
        {
            self.admin.delete(&queue).await;
        }
        self.admin.delete(&self.config.name).await;
    }
}

fn dead_letter() -> Settlement {
    Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason: "broken".into() }
}

/// Checks that `drop-head` silently drops the oldest jobs, even confirmed jobs.
async fn drop_head(scene: Scene<'_>) {
    scene.all_features_work().await;
    scene.has_dead_letters(1).await;
    for number in 0..12 {
        scene.publish(&number.to_string()).await.unwrap();
    }
    let kept: Vec<_> = (2..12).map(|number| number.to_string()).collect();
    assert_eq!(drain(&mut scene.consume().await, 10).await, kept);
    scene.end(&[]).await;
}

/// Checks `reject-publish` on a full queue: an enqueue fails, a retry waits for room, and a delayed job that
/// becomes due is lost.
async fn reject_publish(scene: Scene<'_>) {
    scene.all_features_work().await;
    scene.has_dead_letters(1).await;
    let mut stream = scene.consume().await;
    scene.publish("retried").await.unwrap();
    let delivery = next(&mut stream).await;
    drop(stream);
    // The consumer is cancelled in the background, and would take jobs out of the queue until then.
    eventually("the consumer is gone", || async {
        scene.admin.queue(&scene.config.name).await.is_some_and(|queue| queue.consumers == 0)
    })
    .await;
    for number in 0..10 {
        scene.publish(&number.to_string()).await.unwrap();
    }
    let error = scene.publish("one too many").await.expect_err("published");
    assert!(matches!(&error, Error::Refused { queue, .. } if *queue == scene.config.name), "{error}");
    let retry = Settlement::Retry { next: delivery.envelope().next_attempt(), delay: Duration::ZERO };
    let mut settling = delivery.settle(retry);
    assert!(tokio::time::timeout(SECOND, &mut settling).await.is_err(), "settled without room");
    // The hold queue still accepts the job.
    scene.hold("held", SECOND).await;
    let held = hold(&scene.config.name, SECOND);
    eventually("the hold is over", || async { scene.admin.ready(&held).await == 0 }).await;
    assert_eq!(scene.ready().await, 10);
    let mut stream = scene.consume().await;
    settling.await.unwrap();
    let mut left = drain(&mut stream, 11).await;
    assert_eq!(left.pop().as_deref(), Some("retried"));
    assert_eq!(left, (0..10).map(|number| number.to_string()).collect::<Vec<_>>());
    drop(stream);
    scene.end(&[]).await;
}

/// Checks that `message-ttl` drops older messages and cuts longer delays short. Shorter delays are
/// unaffected.
async fn message_ttl(scene: Scene<'_>) {
    scene.all_features_work().await;
    eventually("the dead letter is gone", || async {
        scene.admin.ready(&dead(&scene.config.name)).await == 0
    })
    .await;
    scene.publish("unread").await.unwrap();
    eventually("it is gone", || async { scene.ready().await == 0 }).await;
    let mut stream = scene.consume().await;
    scene.hold("held", 600 * SECOND).await;
    assert_eq!(drain(&mut stream, 1).await, ["held"], "ten minutes were over in a second");
    drop(stream);
    scene.end(&[600 * SECOND]).await;
}

/// Checks that `expires` deletes unused queues, including hold queues with jobs, and that they are recreated.
async fn expires(scene: Scene<'_>) {
    scene.all_features_work().await;
    scene.hold("held", 30 * SECOND).await;
    // Passive declares would keep the queues from expiring.
    eventually("all is gone", || async {
        !scene.node.queues().await.iter().any(|name| name.contains(&scene.config.name))
    })
    .await;
    let error = scene.publish("late").await.expect_err("published");
    assert!(matches!(error, Error::Unroutable { .. }), "{error}");
    scene.declare().await;
    let mut stream = scene.consume().await;
    scene.publish("dead").await.unwrap();
    let delivery = next(&mut stream).await;
    assert_eq!(label(&*delivery), "dead");
    scene.admin.delete(&dead(&scene.config.name)).await;
    delivery.settle(dead_letter()).await.unwrap();
    scene.has_dead_letters(1).await;
    drop(stream);
    scene.end(&[30 * SECOND]).await;
}

/// Checks that `dead-letter-exchange` has no effect: a hold queue's own route takes precedence.
async fn dead_letter_exchange(scene: Scene<'_>) {
    scene.all_features_work().await;
    scene.has_dead_letters(1).await;
    assert_eq!(scene.ready().await, 0);
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_do_what_is_documented_and_no_more() {
    let node = Node::start().await;
    let ((backend, events), admin) = (connect(node.url(), with_hold_queues()).await, Admin::new(node.url()));
    let set = async |name, definition| Scene::set(&node, &backend, &admin, (name, definition)).await;
    let scenes = (
        set("drop-head", r#"{"max-length": 10, "overflow": "drop-head"}"#).await,
        set("reject-publish", r#"{"max-length": 10, "overflow": "reject-publish"}"#).await,
        set("message-ttl", r#"{"message-ttl": 1000}"#).await,
        set("dead-letter-exchange", r#"{"dead-letter-exchange": "amq.fanout"}"#).await,
        // Set up last, because the queue must be used before it expires.
        set("expires", r#"{"expires": 10000}"#).await,
    );
    tokio::join!(
        drop_head(scenes.0),
        reject_publish(scenes.1),
        message_ttl(scenes.2),
        dead_letter_exchange(scenes.3),
        expires(scenes.4),
    );
    assert_eq!(events.lost(), 0);
    clear(&backend, &admin, &[], &[]).await;
}

/// After a nack for a full quorum queue, RabbitMQ 3.10 keeps nacking on that channel even without the limit.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_are_taken_again_once_the_limit_of_their_queue_is_lifted() {
    let node = Node::start().await;
    let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
    for kind in [QueueKind::Classic, QueueKind::Quorum] {
        let config = simple_queue(format!("limited.{kind:?}")).kind(kind);
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let full = r#"{"max-length": 2, "overflow": "reject-publish"}"#;
        node.ctl(&["set_policy", "full", "^limited", full, "--apply-to", "queues"]).await;
        eventually("the queue is full", async || {
            matches!(backend.publish(&job(&config, "one"), None).await, Err(Error::Refused { .. }))
        })
        .await;
        // Provoke a nack on every publishing channel.
        for _ in 0..20 {
            let _ = backend.publish(&job(&config, "one"), None).await;
        }
        node.ctl(&["clear_policy", "full"]).await;
        eventually("it takes jobs again", async || backend.publish(&job(&config, "one"), None).await.is_ok())
            .await;
        for _ in 0..20 {
            backend.publish(&job(&config, "one"), None).await.unwrap();
        }
    }
}
