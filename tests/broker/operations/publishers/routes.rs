//! Events whose routing key matches no binding of their job.

use std::time::Duration;

use lapin::{ExchangeKind, options::ExchangeDeclareOptions};
use queuey_broker_tests::Admin;

use super::*;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "order", on(exchange = "durable", key = "orders"), on(exchange = "transient", key = "*"))]
#[job(on(exchange = "topics", key = "order.placed"))]
struct Order(u32);

/// Starts a node with two fanout exchanges and a topic exchange.
async fn start_node() -> Node {
    let node = Node::start().await;
    let admin = Admin::new(node.url());
    let channel = admin.channel().await;
    for name in ["durable", "transient", "topics"] {
        let kind = if name == "topics" { ExchangeKind::Topic } else { ExchangeKind::Fanout };
        let options = ExchangeDeclareOptions { durable: name != "transient", ..Default::default() };
        channel.exchange_declare(name.into(), kind, options, Default::default()).await.unwrap();
    }
    node
}

async fn start_worker<J: Job>(url: &str) -> Running {
    Running::start(builder::<J>(url).await.wait_for_handler(Duration::ZERO)).await
}

/// Binds a key that the job lacks, as an operator or another release does.
async fn bind<J: Job>(node: &Node, key: &str) {
    let (admin, intake) = (Admin::new(node.url()), format!("{}.intake.{}", J::QUEUE.name(), J::NAME));
    let (channel, (options, arguments)) = (admin.channel().await, Default::default());
    channel.queue_bind(intake.into(), "topics".into(), key.into(), options, arguments).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_a_fanout_run_with_any_key_and_those_of_another_binding_do_not() {
    let node = start_node().await;
    let worker = start_worker::<Order>(node.url()).await;
    bind::<Order>(&node, "order.paid").await;
    for route in [["durable", ""], ["durable", "a.b"], ["transient", "a.b"], ["topics", "order.paid"]] {
        publish(&node, route, 5, "{}").await;
    }
    worker.until_ended(20).await;
    assert_eq!(worker.stats().succeeded, 15);
    assert!(worker.handle.health().checks.iter().any(|check| check.detail.contains("`any_key`")));
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_with_the_empty_key_run_if_the_broker_hides_the_kind_of_their_exchange() {
    let node = start_node().await;
    node.ctl(&["add_user", "subscriber", "guest"]).await;
    node.ctl(&["set_permissions", "subscriber", Set::Work.name(), ".*", ".*"]).await;
    let worker = start_worker::<Order>(&node.url().replace("guest:", "subscriber:")).await;
    publish(&node, ["durable", ""], 5, "{}").await;
    worker.until_ended(5).await;
    assert_eq!(worker.stats().succeeded, 5);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_any_key_the_events_of_bcc_and_of_an_operators_binding_run() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "audit", on(exchange = "topics", key = "audit", any_key = true))]
    struct Audit(u32);
    let node = start_node().await;
    let worker = start_worker::<Audit>(node.url()).await;
    bind::<Audit>(&node, "order.paid").await;
    publish(&node, ["topics", "order.paid"], 5, "{}").await;
    publish(&node, ["topics", "user.left"], 5, r#"{"headers": {"BCC": ["audit"]}}"#).await;
    worker.until_ended(10).await;
    assert_eq!(worker.stats().succeeded, 10);
    worker.stop().await;
}
