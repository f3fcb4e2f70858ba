//! The property `expiration`.

use queuey::Source;

use super::*;
use crate::fixtures::backend_and_jobs::SECOND;

#[tokio::test(flavor = "multi_thread")]
async fn messages_run_that_wait_in_a_backlog_beyond_their_expiration() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "order")]
    struct Order(u32);
    let node = Node::start().await;
    let source = Source::queue("orders").json::<Order>().declare();
    let worker = Running::start(builder::<Order>(node.url()).await.source(source)).await;
    publish(&node, ["", "orders"], 1, "{}").await;
    worker.until_ended(1).await;
    worker.handle.pause(Set::Work).unwrap();
    publish(&node, ["", "orders"], 200, r#"{"expiration": "2000"}"#).await;
    tokio::time::sleep(3 * SECOND).await;
    worker.handle.resume(Set::Work).unwrap();
    worker.until_ended(201).await;
    assert_eq!(worker.stats().succeeded, 201);
    worker.stop().await;
}
