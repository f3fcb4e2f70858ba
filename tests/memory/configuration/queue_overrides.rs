//! Settings of a queue that the worker's builder replaces.

use std::time::Duration;

use queuey_tests::Running;
use tokio::time::sleep;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(concurrency = 4)]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail;

/// Returns the number of endless jobs that start within 90 s.
async fn starts(change: impl FnOnce(WorkerBuilder<Shop>) -> WorkerBuilder<Shop>) -> u64 {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
    producer.try_enqueue_many(&[const { Mail }; 50]).await.unwrap();
    let endless = FnHandler::<Mail, _>::new(async |_, _| std::future::pending().await);
    let worker = Running::start(change(Worker::<Shop>::builder(backend).handler(endless))).await;
    sleep(Duration::from_secs(90)).await;
    worker.stats().started
}

#[tokio::test(start_paused = true)]
async fn the_builder_replaces_the_concurrency_and_the_rate_of_a_queue() {
    assert_eq!(starts(|builder| builder).await, 4);
    assert_eq!(starts(|builder| builder.queue_concurrency(Shop::Mails, 40)).await, 40);
    assert_eq!(starts(|builder| builder.queue_rate(Shop::Mails, "1/m".parse().unwrap())).await, 2);
}

#[tokio::test(start_paused = true)]
async fn the_rate_of_the_builder_applies_to_the_jobs_in_a_former_queue() {
    queuey_tests::queue_set!(Set { Current, Former });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Current, name = "moved")]
    struct Moved;
    let backend = Arc::new(MemoryBackend::new());
    let builder = Worker::<Set>::builder(backend.clone()).queue_rate(Set::Current, "1/m".parse().unwrap());
    let worker = Running::start(builder.handler(FnHandler::<Moved, _>::new(async |_, _| Ok(())))).await;
    for _ in 0..5 {
        let payload = serde_json::value::to_raw_value(&Moved).unwrap();
        backend
            .publish(&queuey::Envelope::raw(Moved::NAME, Set::Former.name(), payload), None)
            .await
            .unwrap();
    }
    sleep(Duration::from_secs(90)).await;
    assert_eq!(worker.stats().started, 2);
}
