//! Priorities within a worker, and ordered queues with questions, pauses, former shards and hanging jobs.

use std::time::Duration;

use queuey::EnqueueOptions;
use queuey_tests::{Running, queue_set, until};

use crate::fixtures::*;

#[tokio::test(start_paused = true)]
async fn the_higher_priority_starts_first_among_those_that_wait_in_the_worker() {
    queue_set!(Set { Work: |queue| queue.prefetch(32) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        number: u32,
    }
    let order: Log<u32> = Log::default();
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let handler = FnHandler::<Task, _>::with(order.clone(), async |order, job: Task, _| {
        note(&order, job.number);
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(())
    });
    for number in 0..16 {
        producer.enqueue(&Task { number }).await.unwrap();
    }
    let worker =
        Running::start(Worker::<Set>::builder(backend.clone()).concurrency(1).handler(handler)).await;
    until("all wait in the worker", || backend.unsettled(Set::Work.name()) == 16).await;
    for (number, priority) in [(16, 3), (17, 10), (18, 10)] {
        let options = EnqueueOptions::now().priority(priority);
        producer.enqueue_with(&Task { number }, options).await.unwrap();
    }
    worker.until_ended(19).await;
    worker.stop().await;
    let expected: Vec<u32> = [0, 17, 18, 16].into_iter().chain(1..16).collect();
    assert_eq!(noted(&order), expected);
}

/// Defines a test with 40 jobs of 25 minutes in twelve slots. Jobs that wait 15 minutes are requeued.
macro_rules! overdue {
    ($name:ident, $kind:expr) => {
        #[tokio::test(start_paused = true)]
        async fn $name() {
            queue_set!(Set { Work: |queue| queue.kind($kind).prefetch(16) });
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Set::Work, name = "task")]
            struct Task {
                number: u32,
            }
            let order: Log<(u32, u32)> = Log::default();
            let backend = Arc::new(MemoryBackend::new());
            let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
            for number in 0..40 {
                producer.enqueue(&Task { number }).await.unwrap();
            }
            let handler =
                FnHandler::<Task, _>::with(order.clone(), async |order, job: Task, ctx: JobContext| {
                    note(&order, (job.number, ctx.redeliveries));
                    tokio::time::sleep(Duration::from_secs(25 * 60)).await;
                    Ok(())
                });
            let builder = Worker::<Set>::builder(backend.clone()).concurrency(12).handler(handler);
            let worker = Running::start(builder.job_timeout(Duration::MAX)).await;
            worker.until_ended(40).await;
            assert!(worker.stats().requeued > 0, "nothing waited too long");
            assert_eq!(worker.stats().dead_total(), 0);
            worker.stop().await;
            let started = noted(&order);
            assert!(started.iter().map(|(number, _)| *number).eq(0..40), "{started:?}");
            assert!(started.iter().all(|(_, redeliveries)| *redeliveries == 0), "{started:?}");
        }
    };
}

overdue!(overdue_deliveries_keep_their_order_and_redelivery_count, QueueKind::Classic);
overdue!(overdue_deliveries_keep_their_order_on_a_quorum_queue, QueueKind::Quorum);

#[tokio::test(start_paused = true)]
async fn a_question_that_cannot_run_again_frees_its_key() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Set {
        #[queue(kind = "quorum", shards = 1, retry(max_attempts = 2, backoff = "fixed", delay = "60s"))]
        Work,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "keyed_question", key = key, answer = u8)]
    struct KeyedQuestion {
        key: u8,
        fails: bool,
    }
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let handler = FnHandler::answering(|job: KeyedQuestion, _| async move {
        if job.fails { Err(JobError::retryable("down")) } else { Ok(7) }
    });
    let worker = Worker::<Set>::builder(backend).handler(handler).build().await.unwrap();
    let asking = async move {
        let ask = |fails| producer.ask(&KeyedQuestion { key: 1, fails }, Duration::from_secs(5));
        ask(true).await.unwrap_err();
        assert_eq!(ask(false).await.unwrap(), 7);
    };
    worker.run_until(asking).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_short_pause_hands_the_shards_over() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "keyed", key = key)]
    struct Keyed {
        key: u8,
    }
    let backend = Arc::new(MemoryBackend::new());
    let start = || {
        let handler = FnHandler::<Keyed, _>::new(async |_, _| {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(())
        });
        Running::start(Worker::<Set>::builder(backend.clone()).concurrency(1).handler(handler))
    };
    let (owner, producer) = (start().await, Producer::<Set>::new(backend.clone()).await.unwrap());
    producer.try_enqueue_many(&[0, 1, 2, 3].map(|key| Keyed { key })).await.unwrap();
    until("the first job runs", || owner.stats().started == 1).await;
    let other = start().await;
    owner.handle.pause_for(Set::Work, Duration::from_secs(60)).unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!((owner.stats().succeeded, other.stats().succeeded), (1, 3));
}

#[tokio::test(start_paused = true)]
async fn a_late_job_in_a_former_shard_runs_with_a_warning() {
    macro_rules! release {
        ($set:ident, $job:ident, $shards:literal) => {
            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            enum $set {
                #[queue(name = "ledger", kind = "quorum", shards = $shards)]
                Work,
            }
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = $set::Work, name = "book", key = key)]
            struct $job {
                key: u8,
            }
        };
    }
    release!(Old, OldBook, 1);
    release!(New, NewBook, 2);
    let (backend, (log, _guard)) = (Arc::new(MemoryBackend::new()), queuey_tests::captured());
    let old_producer = Producer::<Old>::new(backend.clone()).await.unwrap();
    old_producer.enqueue(&OldBook { key: 0 }).await.unwrap();
    let handler = FnHandler::<NewBook, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<New>::builder(backend).handler(handler)).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!((worker.ended(), log.lines_with(&["former shards"])), (1, 0));
    old_producer.enqueue(&OldBook { key: 0 }).await.unwrap();
    worker.until_ended(2).await;
    assert_eq!(log.lines_with(&["WARN", "arrived in former shards"]), 1);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_job_runs_again_after_a_day_without_an_ack_timeout() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "hanging", key = key)]
    struct Hanging {
        key: u8,
    }
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Hanging { key: 0 }).await.unwrap();
    let handler = FnHandler::<Hanging, _>::new(async |_, ctx: JobContext| {
        if ctx.redeliveries == 0 {
            ctx.cancelled().await;
        }
        Ok(())
    });
    let worker =
        Running::start(Worker::<Set>::builder(backend).job_timeout(Duration::MAX).handler(handler)).await;
    for (hours, starts) in [(23, 1), (2, 2)] {
        tokio::time::sleep(Duration::from_secs(hours * 3_600)).await;
        assert_eq!(worker.stats().started, starts);
    }
}
