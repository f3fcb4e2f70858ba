//! Warnings of `build()` that depend on the state of the broker.

use queuey::prelude::*;
use queuey_broker_tests::{Node, captured_at};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "warned", defaults = "production")]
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
