//! Runs that a worker drops or ends: for their expiry, and for a lost lock.

use std::{future::pending, time::Duration};

use queuey::{Envelope, RabbitMqOptions, prelude::*, recurring::Schedule};
use queuey_broker_tests::{Admin, Proxy, Running, queue_set, shared_broker, until, with_hold_queues};

use crate::fixtures::backend_and_jobs::{SECOND, connect};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn the_rounding_of_a_delay_does_not_count_towards_the_expiry() {
    queue_set!(Set { Work, Quorum: |queue| queue.kind(QueueKind::Quorum) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "code", expires_after = "1s")]
    struct Code;
    let url = shared_broker();
    let (backend, _) = connect(&url, with_hold_queues().retry_granularity(HOUR)).await;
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

#[tokio::test]
async fn a_run_ends_when_its_worker_loses_the_lock() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "report")]
    struct Report;
    let url = shared_broker();
    let (proxy, runs) = (Proxy::start(&url).await, Arc::new(()));
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let shared = Arc::downgrade(&runs);
    let handler = FnHandler::<Report, _>::new(move |_, _| {
        let run = shared.upgrade();
        async move {
            let _run = run;
            pending().await
        }
    });
    let schedule = Schedule::every(SECOND).overlap(false).job(|_| Report);
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler).schedule(schedule)).await;
    until("a run starts", || Arc::strong_count(&runs) == 2).await;

    proxy.refuse_new().await;
    proxy.cut();
    until("the run ends", || Arc::strong_count(&runs) == 1).await;
    worker.cut_off().await;
    let admin = Admin::new(&url);
    admin.delete(&format!("{}.cron", Set::Work.name())).await;
    admin.delete_all(Set::Work.name(), &[]).await;
}
