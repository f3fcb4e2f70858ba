//! Tests that a worker stops on permanent failures and survives transient failures.

use std::time::Duration;

use queuey::{Error, prelude::*, rabbitmq_settings::TopologyMode};
use queuey_broker_tests::{Admin, Node, Running, eventually, queue_set, shared_broker, until};
use tokio::{sync::Notify, time::timeout};

/// Erlang code that closes only the publishing connections, as a node failure may do.
const CUT: &str = r#"
    [rabbit_networking:close_connection(Pid, "a test") ||
        [{pid, Pid}, {client_properties, Client}] <- rabbit_networking:connection_info_all([pid, client_properties]),
        {<<"connection_name">>, longstr, Name} <- Client, binary:match(Name, <<"(publish)">>) =/= nomatch]."#;

/// The job cannot reach a delay queue, so a worker that kept consuming would run it again too early.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_cannot_publish_stops_and_runs_no_deferred_job_early() {
    queue_set!(Own { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Work, name = "later")]
    struct Later;
    let node = Node::start().await;
    let backend = RabbitMqBackend::with_options(node.url(), RabbitMqOptions::default().reconnect(None));
    let backend = Arc::new(backend.await.unwrap());
    let cut = Arc::new(Notify::new());
    let handler = FnHandler::<Later, _>::with(cut.clone(), async |cut, _, _| {
        cut.notified().await;
        Err(JobError::deferred(Duration::from_secs(3_600)))
    });
    Producer::<Own>::new(backend.clone()).await.unwrap().enqueue(&Later).await.unwrap();
    let builder = Worker::<Own>::builder(backend).handler(handler);
    let worker = Running::start(builder.shutdown_timeout(Duration::from_secs(3))).await;
    until("it runs", || worker.stats().in_flight == 1).await;
    node.ctl(&["eval", CUT]).await;
    // Let the worker notice the closed connection before the handler returns.
    tokio::time::sleep(Duration::from_secs(1)).await;
    cut.notify_one();
    let handle = worker.handle.clone();
    let ended = timeout(Duration::from_secs(60), worker.join()).await.expect("the worker ends");
    assert!(matches!(ended, Err(Error::GaveUp { .. })), "{ended:?}");
    assert_eq!((handle.stats().started, handle.stats().dead_total()), (1, 0));
    eventually("the broker has it", async || Admin::new(node.url()).ready(Own::Work.name()).await == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_paused_queue_does_not_affect_other_queues() {
    let url = shared_broker();
    queue_set!(Own { Gone, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Gone, name = "first")]
    struct First;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Other, name = "second")]
    struct Second;
    let admin = Admin::new(&url);
    let owner = Arc::new(RabbitMqBackend::connect(&url).await.unwrap());
    let producer = Producer::<Own>::new(owner.clone()).await.unwrap();
    // In `Verify` mode the worker cannot recreate the queue.
    let options = RabbitMqOptions::default().topology(TopologyMode::Verify);
    let backend = Arc::new(RabbitMqBackend::with_options(&url, options).await.unwrap());
    let builder = Worker::<Own>::builder(backend).handler(FnHandler::<First, _>::new(async |_, _| Ok(())));
    let worker = Running::start(builder.handler(FnHandler::<Second, _>::new(async |_, _| Ok(())))).await;
    let has_consumers = async |count| admin.queue(Own::Gone.name()).await.unwrap().consumers == count;
    // A queue that is missing at the first subscribe ends the worker.
    eventually("the worker has subscribed", || has_consumers(1)).await;
    worker.handle.pause(Own::Gone).unwrap();
    eventually("nobody consumes it", || has_consumers(0)).await;
    admin.delete(Own::Gone.name()).await;
    worker.handle.resume(Own::Gone).unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    producer.enqueue(&Second).await.unwrap();
    worker.until_ended(1).await;
    owner.declare(&[Own::Gone.config()]).await.unwrap();
    producer.enqueue(&First).await.unwrap();
    worker.until_ended(2).await;
    worker.stop().await;
    admin.delete_all(Own::Gone.name(), &[]).await;
    admin.delete_all(Own::Other.name(), &[]).await;
}
