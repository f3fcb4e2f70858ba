//! Extreme timeouts, times and limits, and the unwind safety of the memory backend.

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

fn ok() -> impl JobHandler<Job = Task> {
    FnHandler::<Task, _>::new(async |_, _| Ok(()))
}

/// `Duration::MAX` means no timeout.
#[tokio::test(start_paused = true)]
async fn a_shutdown_timeout_of_duration_max_waits_for_a_long_job() {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task).await.unwrap();
    let long = FnHandler::<Task, _>::new(async |_, _| {
        tokio::time::sleep(Duration::from_secs(600)).await;
        Ok(())
    });
    let worker =
        Running::start(Worker::<Set>::builder(backend.clone()).handler(long).shutdown_timeout(Duration::MAX))
            .await;
    until("the job runs", || worker.stats().started == 1).await;
    let report = worker.stop().await;
    assert_eq!((report.finished, report.aborted.len(), backend.succeeded(Set::Work).len()), (1, 0, 1));
}

#[tokio::test(start_paused = true)]
async fn ack_timeout_of_duration_max() {
    queue_set!(Q { Work: |queue| queue.kind(QueueKind::Quorum).ack_timeout(Duration::MAX) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Q::Work, name = "t")]
    struct T;
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Q>::new(backend.clone()).await.unwrap().enqueue(&T).await.unwrap();
    let worker = Running::start(
        Worker::<Q>::builder(backend.clone()).handler(FnHandler::<T, _>::new(async |_, _| Ok(()))),
    )
    .await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(worker.stats().succeeded, 1);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn job_timeout_of_duration_max_and_concurrency_max() {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task).await.unwrap();
    let worker = Running::start(
        Worker::<Set>::builder(backend.clone())
            .handler(ok())
            .job_timeout(Duration::MAX)
            .concurrency(usize::MAX),
    )
    .await;
    worker.until_ended(1).await;
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn at_far_past_and_future() {
    use std::time::{SystemTime, UNIX_EPOCH};
    let backend = Arc::new(MemoryBackend::new());
    let p = Producer::<Set>::new(backend.clone()).await.unwrap();
    for t in [
        UNIX_EPOCH,
        UNIX_EPOCH - Duration::from_secs(u32::MAX as u64 * 2),
        SystemTime::now() - Duration::from_secs(1),
    ] {
        p.enqueue_with(&Task, EnqueueOptions::at(t)).await.unwrap();
    }
    assert_eq!(backend.pending(Set::Work.name()).len(), 3);
    for t in [
        SystemTime::now() + Duration::from_secs(86400 * 365 * 1000),
        UNIX_EPOCH + Duration::from_secs(i64::MAX as u64),
    ] {
        assert!(matches!(
            p.enqueue_with(&Task, EnqueueOptions::at(t)).await,
            Err(Error::DelayTooLong { .. })
        ));
    }
    let longest = Duration::from_secs((1 << 25) - 1);
    for d in [Duration::MAX, longest + Duration::from_nanos(1)] {
        assert!(p.enqueue_after(&Task, d).await.is_err());
        assert!(p.defer(&Task, d).await.is_err());
    }
    p.enqueue_after(&Task, longest).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn max_attempts_zero_shows_the_same_number_everywhere() {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task).await.unwrap();
    let mut policy = RetryPolicy::none();
    policy.max_attempts = 0;
    let seen: Log<u32> = Log::default();
    let (a, b) = (seen.clone(), seen.clone());
    let worker = Running::start(
        Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<Task, _>::with(a, async |a, _, ctx: JobContext| {
                note(&a, ctx.max_attempts);
                Err(JobError::retryable_msg("x"))
            }))
            .job_retry_override::<Task>(policy)
            .on_dead_letter(FnDeadLetterHook::new(move |dead: DeadLetter| {
                note(&b, dead.max_attempts);
                std::future::ready(())
            })),
    )
    .await;
    worker.until_ended(1).await;
    worker.stop().await;
    assert_eq!(noted(&seen), [1, 1]);
}

#[test]
fn a_memory_backend_and_an_inbox_can_be_used_inside_catch_unwind() {
    let (backend, inbox) = (MemoryBackend::new(), queuey_core::backend::Inbox::new("asker".to_owned()));
    let borrowed = std::panic::catch_unwind(|| format!("{backend:?} {inbox:?}"));
    assert!(borrowed.unwrap().contains("asker"));
}

#[tokio::test(start_paused = true)]
async fn a_worker_runs_with_the_largest_value_of_each_setting() {
    queue_set!(Wide {
        Work: |queue| QueueConfig::new(queue.name).concurrency(usize::MAX).max_deferrals(u32::MAX),
        Ordered: |queue| QueueConfig::new(queue.name).concurrency(usize::MAX).shards(2),
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [Wide::Work, Wide::Ordered], name = "slow")]
    struct Slow;
    // Shards need a job with a key.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Wide::Ordered, name = "keyed", key = 0)]
    struct Keyed(u8);
    for queues in [&[Wide::Work][..], Wide::all()] {
        let backend = Arc::new(MemoryBackend::new());
        let producer = Producer::<Wide>::new(backend.clone()).await.unwrap();
        let slow = FnHandler::<Slow, _>::new(async |_, _| {
            tokio::time::sleep(Duration::from_secs(3)).await;
            Ok(())
        });
        let builder = Worker::<Wide>::builder(backend)
            .queues(queues)
            .handler(slow.concurrency(usize::MAX).timeout(Duration::MAX))
            .concurrency(usize::MAX)
            .control(true)
            .wait_for_cancel_log(Duration::MAX)
            .wait_for_handler(Duration::MAX)
            .shutdown_timeout(Duration::MAX);
        let worker = Running::start(builder).await;
        for _ in 0..10 {
            producer.enqueue(&Slow).await.unwrap();
            producer.enqueue(&Slow.on(SlowQueue::Ordered)).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(worker.ended(), 10 * queues.len() as u64);
        worker.handle.pause_for(Wide::Work, Duration::MAX).unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        worker.stop().await;
    }
}
