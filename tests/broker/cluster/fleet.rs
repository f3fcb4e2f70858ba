//! Cancelling and shared rates on a cluster with the broker's default settings.

use queuey::{Envelope, QueueKind::Quorum, cancel::cancel_stream_names, control::control_name, prelude::*};
use queuey_broker_tests::{Cluster, Node, Running, queue_set, until};
use queuey_tests::{Starts, shared_rate};

use crate::SECOND;

/// Returns a backend that begins on `first`, and knows all nodes.
async fn connect_at(cluster: &Cluster, first: &Node) -> Arc<RabbitMqBackend> {
    let others = cluster.members().iter().map(Node::url).filter(|url| *url != first.url());
    let options = RabbitMqOptions::default().with_addresses(others);
    Arc::new(RabbitMqBackend::with_options(first.url(), options).await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_find_a_replica_of_the_streams_and_survive_each_node() {
    queue_set!(Set { Work: |queue| shared_rate(queue.kind(Quorum), "10/s") });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "call")]
    struct Call;
    let Some(cluster) = Cluster::start_with_defaults().await else { return };
    let ([home, others @ ..], starts) = (cluster.members(), Starts::default()) else { panic!("no members") };
    if queuey_broker_tests::broker_version() == "4.3" {
        let policy = r#"{"consumer-disconnected-timeout":2000}"#;
        home.ctl(&["set_policy", "--apply-to", "quorum_queues", "leaders", r"\.rate-permits$", policy]).await;
    }
    let start = |backend| {
        Running::start(Worker::<Set>::builder(backend).control(true).handler(starts.handler::<Call>()))
    };
    let producer = Producer::<Set>::new(queuey::connect(home.url()).await.unwrap()).await.unwrap();
    let first = start(queuey::connect(home.url()).await.unwrap()).await;
    let cancelled = Envelope::new(&Call).unwrap();
    producer.cancel(cancelled.job_id).await.unwrap();
    first.stop().await;

    // Only the first node keeps its replicas.
    let control = control_name([Set::Work.name()]);
    let streams = Vec::from_iter(cancel_stream_names(&control).into_iter().chain([control]));
    let change = |function: &str| {
        let names = Vec::from_iter(streams.iter().map(|name| format!("<<\"{name}\">>"))).join(",");
        format!("[ok = rabbit_stream_queue:{function}(<<\"/\">>, Name, node()) || Name <- [{names}]].")
    };
    for node in others {
        node.ctl(&["eval", &change("delete_replica")]).await;
    }
    let blank = start(queuey::connect(others[0].url()).await.unwrap()).await;
    until("health names the repair", || {
        blank.handle.health().checks.iter().any(|check| check.detail.contains("add_replica"))
    })
    .await;
    blank.stop().await;
    for node in others {
        let worker = start(connect_at(&cluster, node).await).await;
        producer.backend().publish(&cancelled, None).await.unwrap();
        producer.enqueue(&Call).await.unwrap();
        worker.until_ended(2).await;
        assert_eq!(worker.stats().cancelled, 1);
        worker.stop().await;
    }
    for node in others {
        node.ctl(&["eval", &change("add_replica")]).await;
    }

    // Without the policy, the broker keeps the leader of a killed node for a minute.
    producer.enqueue_many(&Vec::from_iter((0..3_000).map(|_| Call))).await;
    let worker = start(connect_at(&cluster, home).await).await;
    for node in cluster.members() {
        worker.until_ended(worker.ended() + 10).await;
        let (before, began) = (starts.count(), std::time::Instant::now());
        node.kill9().await;
        until("jobs continue", || starts.count() > before + 30).await;
        println!("30 jobs after a kill took {:?}", began.elapsed());
        assert!(began.elapsed() < 50 * SECOND);
        node.restart().await;
    }
    worker.stop().await;
}
