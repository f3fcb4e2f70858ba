//! The cancellation signal of a job's context at a timeout, a shutdown and the job's end, and extreme
//! timeouts and delays.

use std::time::Duration;

use queuey::Cancelled;
use queuey_tests::{Running, queue_set, until};
use tokio::time::Instant;

use crate::fixtures::*;

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(3, Duration::from_secs(1))) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

async fn enqueued(jobs: usize) -> Arc<MemoryBackend> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..jobs {
        producer.enqueue(&Task).await.unwrap();
    }
    backend
}

#[tokio::test(start_paused = true)]
async fn huge_timeouts_do_not_fail_a_job() {
    let all_seconds = Duration::from_secs(u64::MAX);
    let nearly_an_instant = Duration::from_secs(i64::MAX as u64) - Duration::from_secs(3_000);
    for limit in
        [Duration::MAX, all_seconds, nearly_an_instant, Duration::MAX / 2, Duration::from_secs(1 << 40)]
    {
        let backend = enqueued(1).await;
        let builder = Worker::<Set>::builder(backend.clone())
            .job_timeout(Duration::from_millis(1))
            .shutdown_timeout(limit)
            .handler(
                FnHandler::<Task, _>::new(async |_, _| {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    Ok(())
                })
                .timeout(limit),
            );
        let worker = Running::start(builder).await;
        worker.until_ended(1).await;
        assert_eq!(worker.stats().succeeded, 1, "{limit:?}: {:?}", worker.stats());
        worker.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_excessive_delay_dead_letters_the_job() {
    for error in [JobError::deferred(Duration::MAX), JobError::retry_after(Duration::MAX, "later")] {
        let backend = enqueued(1).await;
        let error = Mutex::new(Some(error));
        let handler = FnHandler::<Task, _>::new(move |_, _| {
            std::future::ready(Err(error.lock().unwrap().take().unwrap()))
        });
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
        worker.until_ended(1).await;
        assert_eq!(worker.stats().dead["undeliverable"], 1);
        worker.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_requeue_at_the_timeout_uses_an_attempt() {
    // The job needs 20 s and has a timeout of 10 s.
    let backend = enqueued(1).await;
    let told = Log::<Cancelled>::default();
    let handler = FnHandler::<Task, _>::with(told.clone(), async |told, _, ctx: JobContext| {
        tokio::select! {
            () = tokio::time::sleep(Duration::from_secs(20)) => Ok(()),
            why = ctx.cancelled() => {
                note(&told, why);
                Err(JobError::requeue())
            }
        }
    })
    .timeout(Duration::from_secs(10));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    let stats = worker.stats();
    assert_eq!((stats.started, stats.retried, stats.requeued, stats.dead["exhausted"]), (3, 2, 0, 1));
    assert_eq!(noted(&told), [Cancelled::TimeLimit; 3]);
    let reason = &backend.dead_letters(Set::Work.name())[0].1;
    assert!(reason.ends_with("handed back unfinished at its time limit of 10s"), "{reason}");
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_requeue_during_shutdown_uses_no_attempt_even_near_the_timeout() {
    let backend = enqueued(1).await;
    let told = Log::<Cancelled>::default();
    let handler = FnHandler::<Task, _>::with(told.clone(), async |told, _, ctx: JobContext| {
        note(&told, ctx.cancelled().await);
        tokio::time::sleep(Duration::from_millis(500)).await;
        Err(JobError::requeue())
    })
    .timeout(Duration::from_secs(10));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    tokio::time::sleep(Duration::from_millis(8_900)).await;
    worker.stop().await;
    assert_eq!(noted(&told), [Cancelled::Shutdown]);
    let back = &backend.pending(Set::Work.name())[0];
    assert_eq!((back.attempt, back.redeliveries), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn with_cancelled_affects_only_its_own_context() {
    let backend = enqueued(2).await;
    let told = Log::<Cancelled>::default();
    let layer_told = told.clone();
    let builder = Worker::<Set>::builder(backend)
        .layer(move |ctx: JobContext, next: Next| {
            let told = layer_told.clone();
            async move {
                note(&told, ctx.clone().with_cancelled().cancelled().await);
                note(&told, ctx.clone().with_cancelled_for(Cancelled::Lost).cancelled().await);
                next.run(ctx).await
            }
        })
        .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())));
    let worker = Running::start(builder).await;
    worker.until_ended(2).await;
    assert!(!worker.handle.is_shutdown());
    assert_eq!(noted(&told).len(), 4);
    assert!(noted(&told).contains(&Cancelled::Shutdown) && noted(&told).contains(&Cancelled::Lost));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn spawned_tasks_see_cancellation_when_the_job_ends() {
    let backend = enqueued(100).await;
    let told = Log::<(Cancelled, Instant)>::default();
    let handler = FnHandler::<Task, _>::with(told.clone(), async |told, _, ctx: JobContext| {
        let cancelled = ctx.cancelled();
        tokio::spawn(async move { note(&told, (cancelled.await, Instant::now())) });
        Ok(())
    })
    .timeout(Duration::from_secs(3600));
    let start = Instant::now();
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    until("all were told", || noted(&told).len() == 100).await;
    for (why, at) in noted(&told) {
        assert_eq!(why, Cancelled::Ended);
        assert!(at - start < Duration::from_secs(1));
    }
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn cancelled_resolves_at_once_after_the_job_ended() {
    let backend = enqueued(1).await;
    let kept = Log::<JobContext>::default();
    let handler = FnHandler::<Task, _>::with(kept.clone(), async |kept, _, ctx| {
        note(&kept, ctx);
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    assert_eq!(noted(&kept)[0].cancelled().await, Cancelled::Ended);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_spawned_task_outlives_the_timeout_and_overlaps_the_retry() {
    let backend = enqueued(1).await;
    let log = Log::<(u32, &'static str)>::default();
    let handler = FnHandler::<Task, _>::with(log.clone(), async |log: Log<_>, _, ctx: JobContext| {
        note(&log, (ctx.attempt, "begun"));
        if ctx.attempt == 2 {
            return Ok(());
        }
        let spawned = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(60)).await;
            note(&log, (ctx.attempt, "ended"));
        });
        spawned.await.map_err(JobError::retryable)
    })
    .timeout(Duration::from_secs(10));
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler)).await;
    worker.until_ended(1).await;
    until("both are over", || noted(&log).len() == 3).await;
    assert_eq!(noted(&log), [(1, "begun"), (2, "begun"), (1, "ended")]);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_kept_context_stays_ended_while_later_jobs_run() {
    let kept = Log::<JobContext>::default();
    let handler = FnHandler::<Task, _>::with(kept.clone(), async |kept, _, ctx: JobContext| {
        note(&kept, ctx.clone());
        if noted(&kept).len() == 2 {
            assert_eq!(ctx.cancelled().await, Cancelled::Shutdown);
        }
        Ok(())
    });
    let builder = Worker::<Set>::builder(enqueued(2).await).handler(handler).concurrency(1);
    let worker = Running::start(builder).await;
    until("the second job runs", || noted(&kept).len() == 2).await;
    let reason = tokio::time::timeout(Duration::from_secs(1), noted(&kept)[0].cancelled()).await;
    assert_eq!((reason, worker.stats().in_flight), (Ok(Cancelled::Ended), 1));
    worker.stop().await;
}
