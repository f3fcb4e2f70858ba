//! The isolation of suspected poison jobs, on brokers that count requeues and on those that don't.

use std::sync::Mutex;

use queuey::{FnBatchHandler, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Running, broker_version, captured, eventually, queue_set, shared_broker};

use crate::fixtures::backend_and_jobs::{clear, connect, next};

queue_set!(Set {
    Work: |queue| queue.kind(QueueKind::Quorum).redelivery_limit(6),
    Low: |queue| queue.kind(QueueKind::Quorum).redelivery_limit(4),
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Low, name = "row")]
struct Row;

#[tokio::test]
async fn counted_requeues_are_forgiven_in_an_isolation_and_make_a_low_limit_of_a_batch_warn() {
    let url = shared_broker();
    let counts_requeues = broker_version(&url) < (4, 3);
    let admin = Admin::new(&url);
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    assert!(producer.enqueue_many(&[Task, Task]).await.iter().all(Result::is_ok));
    for _crash in 0..4 {
        let mut stream = backend.consume(&Set::Work.config()).await.unwrap();
        let deliveries = [next(&mut stream).await, next(&mut stream).await];
        drop(stream);
        drop(deliveries);
        eventually("both are back", async || admin.ready(Set::Work.name()).await == 2).await;
    }

    let (log, _guard) = captured();
    let counts = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<Task, _>::with(counts.clone(), async |counts, _, ctx: JobContext| {
        counts.lock().unwrap().push(ctx.redeliveries);
        Ok(())
    });
    let builder = Worker::<Set>::builder(backend.clone()).handler(handler);
    let worker =
        Running::start(builder.batch_handler(FnBatchHandler::<Row, _>::new(10, async |_| Ok(())))).await;
    worker.until_ended(2).await;
    worker.stop().await;
    // The second job has left the worker while the first was isolated. Isolation begins at three.
    assert_eq!(*counts.lock().unwrap(), [4, if counts_requeues { 3 } else { 4 }]);
    assert_eq!(log.text().contains("the rest of its batch dead letters"), counts_requeues, "{}", log.text());

    let queues = [Set::Work.name(), Set::Low.name()];
    clear(&backend, &admin, &queues, &[]).await;
    for queue in queues {
        admin.delete_levels(queue, 0).await;
    }
}
