//! Deliveries that wait in the worker for a slot.

use std::time::Duration;

use futures_util::StreamExt;
use queuey_tests::{Running, queue_set, until};
use tokio::time::Instant;

use crate::fixtures::*;

#[tokio::test(start_paused = true)]
async fn a_delivery_waiting_half_the_ack_timeout_is_requeued() {
    queue_set!(Set {
        Work: |queue| queue.kind(QueueKind::Quorum).ack_timeout(Duration::from_secs(20)).prefetch(3)
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let slow = FnHandler::<Task, _>::new(async |_, ctx: JobContext| {
        ctx.cancelled().await;
        Ok(())
    });
    let first = Running::start(
        Worker::<Set>::builder(backend.clone()).job_timeout(Duration::MAX).handler(slow).concurrency(1),
    )
    .await;
    for _ in 0..3 {
        producer.enqueue(&Task).await.unwrap();
    }
    until("it holds all three", || backend.unsettled(Set::Work.name()) == 3).await;
    let quick: Log<Instant> = Log::default();
    let handler = FnHandler::<Task, _>::with(quick.clone(), async |quick, _job, _ctx| {
        note(&quick, Instant::now());
        Ok(())
    });
    let start = Instant::now();
    let second = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    until("the second one got one", || !noted(&quick).is_empty()).await;
    assert!(noted(&quick)[0] - start >= Duration::from_secs(9));
    assert!(first.stats().requeued >= 2);
    assert_eq!(first.stop().await.finished, 1);
    second.until_ended(2).await;
    second.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_isolation_ends_with_the_delivery_that_waited() {
    queue_set!(Set {
        Work: |queue| queue
            .kind(QueueKind::Quorum)
            .ack_timeout(Duration::from_secs(20))
            .redelivery_limit(2)
            .message_ttl(Duration::from_secs(5))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let slow = FnHandler::<Task, _>::new(async |_, ctx: JobContext| {
        ctx.cancelled().await;
        Ok(())
    });
    let builder = || Worker::<Set>::builder(backend.clone()).job_timeout(Duration::MAX);
    producer.enqueue(&Task).await.unwrap();
    let mut elsewhere = backend.consume(&Set::Work.config()).await.unwrap();
    drop(elsewhere.next().await.unwrap().unwrap());
    let suspect = elsewhere.next().await.unwrap().unwrap();
    producer.enqueue(&Task).await.unwrap();
    let worker = Running::start(builder().handler(slow)).await;
    until("the other one runs", || worker.stats().in_flight == 1).await;
    // The second redelivery requires isolation, but the running job never ends.
    drop((suspect, elsewhere));
    until("it waits", || backend.unsettled(Set::Work.name()) == 2).await;
    // After ten seconds the job is requeued, and its TTL has expired.
    until("it was handed back", || worker.stats().requeued == 1).await;
    // If the worker still waited for the isolation, it would spin and the paused clock would never advance.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(worker.stop().await.finished, 1);
}
