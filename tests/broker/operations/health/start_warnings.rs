//! Warnings of a start that depend on the state of the broker.

use queuey::{Backend, RabbitMqBackend, prelude::*};
use queuey_broker_tests::{Node, captured_at};
use queuey_tests::simple_queue;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "warned")]
enum Warned {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Warned::Work, name = "lookup", rate = "100/d")]
struct Lookup;

/// Builds a worker, and returns the warnings.
async fn build(node: &Node) -> String {
    let backend = queuey::connect(node.url()).await.unwrap();
    let (log, _guard) = captured_at("queuey_core=warn");
    let handler = FnHandler::<Lookup, _>::new(async |_, _| Ok(()));
    drop(Worker::<Warned>::builder(backend.clone()).handler(handler).build().await.unwrap());
    backend.close().await.unwrap();
    log.text()
}

#[tokio::test]
async fn a_worker_warns_if_the_broker_has_no_records_of_a_daily_quota() {
    let node = Node::options().start().await;
    assert!(build(&node).await.contains("whole quota"));
    assert_eq!(build(&node).await, "");
}

#[tokio::test]
async fn a_worker_with_a_daily_quota_is_built_during_an_alarm() {
    let node = Node::options().start().await;
    node.memory_alarm(true).await;
    assert!(build(&node).await.contains("whole quota"));
    node.memory_alarm(false).await;
}

#[tokio::test]
async fn a_start_on_another_product_warns_once() {
    let node = Node::options().start().await;
    let set = |properties| format!("application:set_env(rabbit, server_properties, {properties}).");
    node.ctl(&["eval", &set(r#"[{product, "OtherMQ"}]"#)]).await;
    let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
    node.ctl(&["eval", &set("[]")]).await;
    let (log, _guard) = captured_at("queuey_rabbitmq=warn");
    for queue in ["first", "second"] {
        backend.declare(&[simple_queue(queue)]).await.unwrap();
    }
    assert_eq!(log.lines_with(&["is not RabbitMQ", "OtherMQ"]), 1, "{}", log.text());
}
