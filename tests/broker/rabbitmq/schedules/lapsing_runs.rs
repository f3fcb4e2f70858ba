//! Runs that a worker drops or ends: for their expiry, and for a lost lock.

use std::time::Duration;

use queuey::{Envelope, RabbitMqOptions, prelude::*};
use queuey_broker_tests::{Admin, Running, queue_set, shared_broker};

use crate::fixtures::backend_and_jobs::connect;

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn the_rounding_of_a_delay_does_not_count_towards_the_expiry() {
    queue_set!(Set { Work, Quorum: |queue| queue.kind(QueueKind::Quorum) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, expires_after = "1s")]
    struct Code;
    let url = shared_broker();
    let (backend, _) = connect(&url, RabbitMqOptions::default().retry_granularity(HOUR)).await;
    let handler = FnHandler::<Code, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;

    // The jobs arrive as they would after their wait: within the rounding, beyond it, without a delay, and on a queue
    // whose delays are rounded to seconds.
    let (near, far) = (HOUR / 2, 2 * HOUR);
    for (queue, age, is_delayed) in
        [(Set::Work, near, true), (Set::Work, far, true), (Set::Work, near, false), (Set::Quorum, near, true)]
    {
        let mut job = Envelope::new(&Code).unwrap();
        queue.name().clone_into(&mut job.queue);
        job.enqueued_at_ms -= age.as_millis() as u64;
        job.due_at_ms = is_delayed.then_some(job.enqueued_at_ms + 1);
        backend.publish(&job, None).await.unwrap();
    }
    worker.until_ended(4).await;
    assert_eq!((worker.stats().succeeded, worker.stats().expired), (1, 3));
    worker.stop().await;
    for queue in Set::all() {
        Admin::new(&url).delete_all(queue.name(), &[]).await;
    }
}
