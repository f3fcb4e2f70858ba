//! Shutdowns that a handler or a hook begins.

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });

/// The first handler triggers the shutdown.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_job_starts_after_a_shutdown() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "shutdowns-2")]
    struct Task;
    let mut late = 0;
    for _ in 0..if is_long() { 3_000 } else { 500 } {
        let backend = MemoryBackend::new();
        let p = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
        for _ in 0..6 {
            p.enqueue(&Task).await.unwrap();
        }
        let slot: Arc<std::sync::OnceLock<WorkerHandle>> = Arc::default();
        let begun: Log<bool> = Log::default();
        let worker = Worker::<Set>::builder(Arc::new(backend.clone()))
            .allow_missing_handlers()
            .concurrency(1)
            .handler(FnHandler::<Task, _>::with(
                (slot.clone(), begun.clone()),
                async |(slot, begun): (Arc<std::sync::OnceLock<WorkerHandle>>, Log<bool>), _, _| {
                    let h = slot.get().unwrap();
                    note(&begun, h.is_shutdown());
                    h.shutdown();
                    Ok(())
                },
            ))
            .build()
            .await
            .unwrap();
        let _ = slot.set(worker.handle());
        tokio::spawn(worker.run()).await.unwrap().unwrap();
        if noted(&begun).len() > 1 {
            late += 1;
        }
    }
    assert_eq!(late, 0, "of 3000");
}

#[tokio::test(start_paused = true)]
async fn shutdown_from_the_hook_does_not_hang() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "shutdowns-6")]
    struct Task;
    let backend = MemoryBackend::new();
    let p = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
    p.enqueue(&Task).await.unwrap();
    let slot: Arc<std::sync::OnceLock<WorkerHandle>> = Arc::default();
    let s = slot.clone();
    let worker = Worker::<Set>::builder(Arc::new(backend.clone()))
        .allow_missing_handlers()
        .handler(FnHandler::<Task, _>::new(async |_, _| Err(JobError::fatal_msg("x"))))
        .on_dead_letter(FnDeadLetterHook::new(move |_: DeadLetter| {
            s.get().unwrap().shutdown();
            std::future::ready(())
        }))
        .build()
        .await
        .unwrap();
    let _ = slot.set(worker.handle());
    let report = tokio::time::timeout(Duration::from_secs(1), worker.run()).await.unwrap().unwrap();
    assert_eq!((report.finished, backend.dead_letters(Set::Work.name()).len()), (1, 1));
}

/// Ends its worker after one job, as the recipe for autoscaling says.
struct OneJob(Arc<std::sync::OnceLock<WorkerHandle>>);

impl Layer for OneJob {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    async fn before_settle(&self, _: &queuey::Settling<'_>) -> Result<(), queuey::BoxError> {
        self.0.get().unwrap().shutdown();
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn failing_jobs_use_up_their_attempts_if_each_worker_ends_before_its_first_settlement() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "one-per-process", retry(max_attempts = 2, delay = "1s", backoff = "fixed"))]
    struct Task;
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().try_enqueue_many(&[Task, Task]).await.unwrap();
    for _ in 0..4 {
        let slot = Arc::new(std::sync::OnceLock::new());
        let builder = Worker::<Set>::builder(backend.clone())
            .allow_missing_handlers()
            .prefetch(1)
            .handler(FnHandler::<Task, _>::new(async |_, _| Err(JobError::retryable_msg("down"))))
            .layer(OneJob(slot.clone()));
        let worker = builder.build().await.unwrap();
        let handle = slot.get_or_init(|| worker.handle());
        tokio::time::timeout(Duration::from_secs(60), worker.run()).await.unwrap().unwrap();
        assert_eq!(handle.stats().started, 1);
    }
    assert_eq!(backend.dead_letters(Set::Work.name()).len(), 2);
}
