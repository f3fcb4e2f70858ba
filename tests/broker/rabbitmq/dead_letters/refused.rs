//! Tests that valid jobs still run behind messages that cannot be dead-lettered.

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Admin, Node, Running, eventually, queue_set};

use crate::fixtures::backend_and_jobs::{connect, dead};

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

#[tokio::test(flavor = "multi_thread")]
async fn valid_jobs_run_behind_malformed_and_poison_messages_that_cannot_be_dead_lettered() {
    let node = Node::start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let (admin, queue, dead) = (Admin::new(node.url()), Set::Work.name(), dead(Set::Work.name()));
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let full = r#"{"max-length": 0, "overflow": "reject-publish"}"#;
    node.ctl(&["set_policy", "full", r"\.dead$", full, "--apply-to", "queues"]).await;
    for _ in 0..Set::Work.config().prefetch {
        admin.publish(queue, b"no job", Default::default()).await;
        let mut given_up = Envelope::raw("task", queue, Default::default());
        given_up.redeliveries = 21;
        admin.publish(queue, &given_up.to_bytes(), Default::default()).await;
    }
    for _ in 0..100 {
        producer.enqueue(&Task).await.unwrap();
    }
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker = Worker::<Set>::builder(backend.clone()).handler(handler).build().await.unwrap();
    let worker = Running::start_built(worker);
    eventually("the good ones are done", async || worker.stats().succeeded == 100).await;
    assert_eq!((worker.stats().dead_total(), worker.stats().malformed), (0, 0));
    node.ctl(&["clear_policy", "full"]).await;
    eventually("the others are kept", async || admin.ready(&dead).await == 32).await;
    worker.stop().await;
}
