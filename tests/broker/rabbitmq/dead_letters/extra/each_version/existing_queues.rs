//! Tests of dead-letter queues and exchanges that belong to an existing deployment.

use std::sync::Arc;

use lapin::{BasicProperties, options::QueueBindOptions, types::FieldTable};
use queuey::{RabbitMqBackend, events::ExchangeKind, prelude::*};
use queuey_broker_tests::{Admin, Node, eventually};
use queuey_tests::simple_queue;

use crate::fixtures::command_line::run_for;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "named-dead")]
enum Shop {
    #[queue(dead_letter_queue = "mails-failed")]
    Mails,
    #[queue(kind = "quorum", message_ttl = "1s")]
    #[queue(
        dead_letter_queue = "orders-failed",
        dead_letter_exchange = "named-dlx",
        dead_letter_key = "orders"
    )]
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "named-dead.mail")]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "named-dead.order")]
struct Order;

async fn bind(admin: &Admin) {
    let (options, arguments) = (QueueBindOptions::default(), FieldTable::default());
    let channel = admin.channel().await;
    channel
        .queue_bind("orders-failed".into(), "named-dlx".into(), "orders".into(), options, arguments)
        .await
        .unwrap();
}

/// Creates the deployment's queues and exchange one by one. A producer starts only after the last.
async fn create_deployment(backend: &Arc<RabbitMqBackend>, admin: &Admin) -> Producer<Shop> {
    let refusal = async || Producer::<Shop>::new(backend.clone()).await.map(drop).unwrap_err().to_string();
    assert!(refusal().await.contains("-failed`, is missing on the broker"));
    for queue in ["mails-failed", "orders-failed"] {
        admin.declare(queue, FieldTable::default()).await.unwrap();
    }
    assert!(refusal().await.contains("`dead_letter_exchange`, `named-dlx`, is missing"));
    let transport = queuey::Backend::intake_transport(&**backend);
    transport.declare_exchange("named-dlx", ExchangeKind::Direct).await.unwrap();
    Producer::new(backend.clone()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_reach_the_queues_of_an_existing_deployment_and_are_replayed_from_there() {
    let node = Node::options().management().start().await;
    let (backend, admin) =
        (Arc::new(RabbitMqBackend::connect(node.url()).await.unwrap()), Admin::new(node.url()));
    let producer = create_deployment(&backend, &admin).await;
    let has = async |queue, count| eventually(queue, async || admin.ready(queue).await == count).await;

    let worker = Worker::<Shop>::builder(backend.clone())
        .handler(FnHandler::<Mail, _>::new(|_, _| async { Err(JobError::fatal_msg("no")) }))
        .handler(FnHandler::<Order, _>::new(|_, _| async { Err(JobError::fatal_msg("no")) }));
    let worker = worker.build().await.unwrap();
    let handle = worker.handle();
    let running = tokio::spawn(worker.run());
    producer.enqueue(&Mail).await.unwrap();
    admin.publish(Shop::Mails.name(), b"no envelope", BasicProperties::default()).await;
    has("mails-failed", 2).await;

    // The exchange leads nowhere yet.
    producer.enqueue(&Order).await.unwrap();
    eventually("health reports it", async || !backend.health().await.held_up.is_empty()).await;
    bind(&admin).await;
    has("orders-failed", 1).await;
    handle.shutdown();
    running.await.unwrap().unwrap();

    // The broker takes the same route for an expired job.
    producer.enqueue(&Order).await.unwrap();
    has("orders-failed", 2).await;
    assert!(!admin.exists("named-dead.mails.dead").await && !admin.exists("named-dead.orders.dead").await);

    let known = [Shop::Mails.config(), Shop::Orders.config()];
    let ran = run_for(&node, &[], &["dead", "ls", "named-dead.mails"]).await;
    assert!(ran.code != 0 && ran.talk.contains("give `--spec`"), "{}", ran.talk);
    let rows = run_for(&node, &known, &["stats", "--json"]).await.objects();
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["dead"])), [2, 2], "{rows:?}");
    assert_eq!(run_for(&node, &known, &["topology", "verify"]).await.code, 0);
    run_for(&node, &known, &["dead", "replay", "named-dead.mails", "--all", "--yes"]).await;
    has(Shop::Mails.name(), 1).await;
    has("mails-failed", 1).await;

    admin.take_all("orders-failed").await;
    let unused = [simple_queue("named-dead.unused").dead_letter_queue("orders-failed")];
    backend.declare(&unused).await.unwrap();
    let ran = run_for(&node, &unused, &["queue", "retire", &unused[0].name, "--yes", "--blind"]).await;
    assert!(!admin.exists(&unused[0].name).await, "{}", ran.talk);
    assert!(admin.exists("orders-failed").await);
}
