//! `JobContext::blocking`: an attempt lasts as long as its threads.

use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    thread,
    time::Duration,
};

use queuey::{
    Cancelled, FnBatchHandler, JobBatch, job_handling::StopToken, testing::drain,
    worker_monitoring::CheckState,
};
use queuey_tests::{Running, captured, queue_set, until};
use tokio::{runtime::Handle, sync::Semaphore, time::timeout};

use crate::fixtures::*;

const MOMENT: Duration = Duration::from_millis(20);

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, MOMENT)) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "render")]
struct Render;

/// Work that blocks until the test opens the gate.
struct Gate {
    entered: AtomicUsize,
    open: Semaphore,
}

impl Gate {
    fn new() -> Arc<Self> {
        Arc::new(Gate { entered: AtomicUsize::new(0), open: Semaphore::new(0) })
    }

    async fn pass(self: Arc<Self>, ctx: &JobContext) {
        ctx.blocking(move |_| {
            self.entered.fetch_add(1, SeqCst);
            Handle::current().block_on(self.open.acquire()).unwrap_err();
        })
        .await;
    }
}

async fn with_jobs(jobs: usize) -> (Arc<MemoryBackend>, WorkerBuilder<Set>) {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..jobs {
        producer.enqueue(&Render).await.unwrap();
    }
    (backend.clone(), Worker::<Set>::builder(backend).concurrency(1))
}

fn thread_check(worker: &Running) -> Option<queuey::worker_monitoring::Check> {
    worker.handle.health().checks.into_iter().find(|check| check.name == "threads")
}

async fn assert_slot_is_kept(builder: WorkerBuilder<Set>, gate: &Gate) {
    let (log, _guard) = captured();
    let worker = Running::start(builder).await;
    until("the log names the thread", || log.lines_with(&["WARN", "has outlived", "render"]) > 0).await;
    let check = thread_check(&worker).unwrap();
    assert!(check.state == CheckState::Degraded && check.detail.contains("`render`"), "{check:?}");
    assert_eq!((gate.entered.load(SeqCst), worker.stats().retried, worker.ended()), (1, 0, 0));

    gate.open.close();
    worker.until_ended(2).await;
    assert!(thread_check(&worker).is_none());
}

#[tokio::test]
async fn a_thread_keeps_its_slot_after_a_timeout() {
    let gate = Gate::new();
    let handler = FnHandler::<Render, _>::with(gate.clone(), async |gate, _, ctx| {
        gate.pass(&ctx).await;
        Ok(())
    });
    assert_slot_is_kept(with_jobs(2).await.1.job_timeout(MOMENT).handler(handler), &gate).await;
}

#[tokio::test]
async fn a_thread_keeps_its_slot_after_the_handler_has_dropped_the_call() {
    let gate = Gate::new();
    let handler = FnHandler::<Render, _>::with(gate.clone(), async |gate, _, ctx| {
        Ok(timeout(MOMENT, gate.pass(&ctx)).await?)
    });
    assert_slot_is_kept(with_jobs(2).await.1.handler(handler), &gate).await;
}

#[tokio::test]
async fn a_thread_keeps_all_jobs_of_its_batch() {
    let gate = Gate::new();
    let shared = gate.clone();
    let handler = FnBatchHandler::<Render, _>::new(2, move |jobs: JobBatch<Render>| {
        let gate = shared.clone();
        async move {
            gate.pass(jobs.context(1)).await;
            Ok(())
        }
    });
    assert_slot_is_kept(
        with_jobs(2).await.1.job_timeout(MOMENT).batch_handler(handler.within(Duration::from_secs(60))),
        &gate,
    )
    .await;
}

#[tokio::test]
async fn a_shutdown_aborts_a_job_that_waits_for_its_thread() {
    let handler = FnHandler::<Render, _>::with(Gate::new(), async |gate, _, ctx| {
        gate.pass(&ctx).await;
        Ok(())
    });
    let (backend, builder) = with_jobs(1).await;
    let worker = Running::start(builder.job_timeout(MOMENT).shutdown_timeout(MOMENT).handler(handler)).await;
    until("the thread outlives its timeout", || thread_check(&worker).is_some()).await;
    assert_eq!(worker.stop().await.aborted.len(), 1);
    assert_eq!(backend.pending(Set::Work).len(), 1);
}

fn work_until_stopped(stop: &StopToken) -> JobResult {
    loop {
        stop.check()?;
        thread::sleep(MOMENT / 10);
    }
}

#[tokio::test]
async fn work_that_stops_at_its_timeout_uses_up_its_attempts() {
    let handler =
        FnHandler::<Render, _>::new(async |_, ctx: JobContext| ctx.blocking(work_until_stopped).await);
    let (backend, builder) = with_jobs(1).await;
    let worker = builder.job_timeout(MOMENT * 10).handler(handler).build().await.unwrap();
    let stats = drain(&backend, worker).await.unwrap();
    assert_eq!((stats.retried, stats.dead_total()), (1, 1));
}

#[tokio::test]
async fn work_that_stops_at_a_shutdown_is_requeued() {
    let handler =
        FnHandler::<Render, _>::new(async |_, ctx: JobContext| ctx.blocking(work_until_stopped).await);
    let (backend, builder) = with_jobs(1).await;
    let worker = Running::start(builder.handler(handler)).await;
    until("the job runs", || worker.stats().started == 1).await;
    assert_eq!(worker.stop().await.aborted.len(), 0);
    assert_eq!(backend.pending(Set::Work)[0].attempt, 1);
}

#[tokio::test]
async fn the_context_of_a_unit_test_passes_its_reason() {
    let ctx = JobContext::new::<Render>(1, 1);
    assert_eq!(ctx.blocking(StopToken::reason).await, None);
    assert_eq!(ctx.with_cancelled().blocking(StopToken::reason).await, Some(Cancelled::Shutdown));
}

#[tokio::test]
async fn work_that_ignores_a_shutdown_learns_of_its_end() {
    let ctx = JobContext::new::<Render>(1, 1).with_cancelled();
    let stop = ctx.blocking(StopToken::clone).await;
    assert_eq!(stop.reason(), Some(Cancelled::Ended));
}

#[tokio::test(start_paused = true)]
async fn a_paused_clock_waits_for_the_work_whose_log_and_panic_belong_to_the_job() {
    let (log, _guard) = captured();
    let handler = FnHandler::<Render, _>::new(async |_, ctx: JobContext| {
        ctx.blocking(|_| {
            thread::sleep(MOMENT * 5);
            tracing::info!("drawing");
            panic!("no ink")
        })
        .await
    });
    let (backend, builder) = with_jobs(1).await;
    drain(&backend, builder.job_timeout(MOMENT).handler(handler).build().await.unwrap()).await.unwrap();
    let (_, reason) = &backend.dead_letters(Set::Work)[0];
    assert!(reason.ends_with("panicked: no ink"), "{reason}");
    assert_eq!(log.lines_with(&["drawing", "render"]), 2, "{}", log.text());
}
