//! Handlers that fail in unusual ways.

use std::fmt;

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });

/// The job alternates between deferring and failing.
#[tokio::test(start_paused = true)]
async fn attempts_and_deferrals_through_mixes() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "failures-3")]
    struct Task;
    let backend = MemoryBackend::new();
    let p = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
    p.enqueue(&Task).await.unwrap();
    let seen: Log<(u32, u32, u8, bool)> = Log::default();
    let worker = Running::start(
        Worker::<Set>::builder(Arc::new(backend.clone()))
            .retry_override(Set::Work, RetryPolicy::exponential(5))
            .handler(FnHandler::<Task, _>::with(seen.clone(), async |seen, _, ctx: JobContext| {
                note(&seen, (ctx.attempt, ctx.deferrals, ctx.priority, ctx.is_last_attempt()));
                match noted(&seen).len() % 2 {
                    1 => Err(JobError::deferred(Duration::ZERO)),
                    _ => Err(JobError::retryable_msg("x")),
                }
            })),
    )
    .await;
    worker.until_ended(1).await;
    worker.stop().await;
    println!("{:?}", noted(&seen));
    assert_eq!(noted(&seen).len(), 10);
    assert_eq!(backend.dead_letters(Set::Work.name()).len(), 1);
}

/// Covers panics in destructors, in `Display`, after a yield and with non-string payloads.
#[tokio::test(start_paused = true)]
async fn nasty_handlers_do_not_stop_the_worker() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "failures-4")]
    struct Task {
        n: u32,
    }
    struct Bomb;
    impl Drop for Bomb {
        fn drop(&mut self) {
            if !std::thread::panicking() {
                panic!("in drop");
            }
        }
    }
    #[derive(Debug)]
    struct BadError;
    impl fmt::Display for BadError {
        fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
            panic!("in display")
        }
    }
    impl std::error::Error for BadError {}
    let backend = MemoryBackend::new();
    let p = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
    for n in 0..8 {
        p.enqueue(&Task { n }).await.unwrap();
    }
    let worker = Running::start(
        Worker::<Set>::builder(Arc::new(backend.clone()))
            .job_timeout(Duration::from_secs(1))
            .layer(async |ctx: JobContext, next: Next| {
                if ctx.attempt == 77 {
                    return Ok(());
                }
                next.run(ctx).await
            })
            .handler(FnHandler::<Task, _>::new(async |job: Task, _| match job.n {
                0 => {
                    let _b = Bomb;
                    std::future::pending().await
                }
                1 => {
                    let _b = Bomb;
                    Ok(())
                }
                2 => Err(JobError::retryable(BadError)),
                3 => std::panic::panic_any(Bomb),
                4 => std::panic::panic_any(7_u8),
                5 => {
                    let _b = Bomb;
                    Err(JobError::fatal(BadError))
                }
                6 => {
                    tokio::task::yield_now().await;
                    panic!("late")
                }
                _ => Ok(()),
            })),
    )
    .await;
    worker.until_ended(8).await;
    let stats = worker.stats();
    worker.stop().await;
    println!("{:?}", stats.total);
    for (e, why) in backend.dead_letters(Set::Work.name()) {
        println!("{} {why}", e.payload);
    }
    assert_eq!((stats.succeeded, stats.dead_total()), (1, 7));
}

/// A quorum queue always dead-letters expired jobs.
#[tokio::test(start_paused = true)]
async fn no_false_warning_of_destroyed_jobs_on_a_quorum_queue() {
    queue_set!(Q { Work: |queue| queue.kind(QueueKind::Quorum).message_ttl(Duration::from_secs(5)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Q::Work, name = "task")]
    struct Task;
    #[derive(Clone, Default)]
    struct Captured(Arc<Mutex<Vec<u8>>>);
    impl std::io::Write for Captured {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let log = Captured::default();
    let l = log.clone();
    let subscriber =
        tracing_subscriber::fmt().with_writer(move || l.clone()).with_ansi(false).without_time().finish();
    let _guard = tracing::subscriber::set_default(subscriber);
    let backend = Arc::new(MemoryBackend::new());
    let worker =
        Worker::<Q>::builder(backend).handler(FnHandler::<Task, _>::new(async |_, _| Ok(()))).build().await;
    assert!(worker.is_ok());
    let text = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert!(!text.contains("are destroyed"), "{text}");
}
