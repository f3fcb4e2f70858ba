//! Batch handlers together with the worker's other settings.

use std::time::Duration;

use queuey::{
    BatchResult, FnBatchHandler, JobBatch,
    job_handling::BatchHandler,
    testing::{drain, run_batch},
    worker_monitoring::CheckState,
};
use queuey_tests::{Running, until};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Set {
    #[queue(retry(max_attempts = 1))]
    Rows,
    #[queue(rate = "5/s", rate_over = "each worker")]
    Limited,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Rows, name = "row")]
struct Row(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Limited, name = "request")]
struct Request;

/// Handler that records its calls, each of which takes a second.
struct Writer(Log<Vec<u8>>);

impl BatchHandler for Writer {
    type Job = Row;

    async fn handle(&self, mut jobs: JobBatch<Row>) -> BatchResult {
        note(&self.0, jobs.take_jobs().into_iter().map(|row| row.0).collect());
        sleep(SECOND).await;
        Ok(())
    }

    fn size(&self) -> usize {
        4
    }

    fn concurrency(&self) -> usize {
        2
    }
}

/// Enqueues `count` rows. The odd rows have a higher priority.
async fn with_rows(count: u8) -> (Arc<MemoryBackend>, WorkerBuilder<Set>) {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for row in 0..count {
        producer.enqueue_with(&Row(row), EnqueueOptions::now().priority(row % 2)).await.unwrap();
    }
    (backend.clone(), Worker::<Set>::builder(backend))
}

#[tokio::test(start_paused = true)]
async fn a_call_takes_one_slot_and_spans_priorities() {
    let ((_, builder), calls) = (with_rows(12).await, Log::default());
    let worker = Running::start(builder.concurrency(3).batch_handler(Writer(calls.clone()))).await;
    sleep(SECOND / 4).await;
    assert_eq!(noted(&calls), [[1, 3, 5, 7], [9, 11, 0, 2]]);
    assert!(worker.handle.health().checks.iter().all(|check| check.state == CheckState::Ok));
    let report = worker.stop().await;
    assert_eq!((report.finished, report.returned), (8, 4));
}

#[tokio::test(start_paused = true)]
async fn a_layer_can_skip_and_delay_single_jobs_of_a_batch() {
    static PERMIT: Semaphore = Semaphore::const_new(1);
    let ((backend, builder), calls) = (with_rows(4).await, Log::default());
    let builder = builder.batch_handler(Writer(calls.clone())).layer(async |ctx: JobContext, next: Next| {
        if ctx.priority == 1 {
            return Err(JobError::discard_msg("odd"));
        }
        let _permit = PERMIT.acquire().await?;
        next.run(ctx).await
    });
    let stats = drain(&backend, builder.allow_missing_handlers().build().await.unwrap()).await.unwrap();
    assert_eq!((stats.succeeded, stats.discarded, noted(&calls)), (2, 2, vec![vec![0], vec![2]]));
}

#[tokio::test(start_paused = true)]
async fn a_panic_a_timeout_and_a_late_requeue_fail_the_attempts() {
    let (backend, builder) = with_rows(6).await;
    let handler = FnBatchHandler::<Row, _>::new(2, async |jobs| match jobs[0].0 {
        1 => panic!("broken"),
        5 => std::future::pending().await,
        _ => {
            jobs.context(1).cancelled().await;
            jobs.fail(1, JobError::requeue());
            Ok(())
        }
    });
    static SEEN: Mutex<Vec<(bool, bool)>> = Mutex::new(Vec::new());
    let builder =
        builder.batch_handler(handler.timeout(SECOND)).layer(async |ctx: JobContext, next: Next| {
            next.run(ctx)
                .await
                .inspect_err(|error| SEEN.lock().unwrap().push((error.is_panic(), error.is_timeout())))
        });
    let stats = drain(&backend, builder.allow_missing_handlers().build().await.unwrap()).await.unwrap();
    assert_eq!((stats.succeeded, stats.dead_total()), (1, 5));
    assert_eq!(*SEEN.lock().unwrap(), [true, true, false, false, false].map(|panic| (panic, !panic)));
}

#[tokio::test(start_paused = true)]
async fn an_endless_batch_is_dropped_and_requeued_at_the_shutdown_timeout() {
    let ((backend, builder), guard) = (with_rows(3).await, Arc::new(()));
    let handler = FnBatchHandler::<Row, _>::with(3, Arc::downgrade(&guard), async |guard, _| {
        let _guard = guard.upgrade();
        std::future::pending().await
    });
    let worker = Running::start(builder.batch_handler(handler)).await;
    until("the call runs", || Arc::strong_count(&guard) == 2).await;
    assert_eq!(worker.stop().await.aborted.len(), 3);
    assert_eq!((backend.pending(Set::Rows).len(), Arc::strong_count(&guard)), (3, 1));
}

#[tokio::test(start_paused = true)]
async fn a_rate_counts_the_jobs_of_a_batch() {
    let ((backend, builder), start) = (with_rows(0).await, Instant::now());
    let producer = Producer::<Set>::new(backend).await.unwrap();
    for _ in 0..30 {
        producer.enqueue(&Request).await.unwrap();
    }
    let worker =
        Running::start(builder.batch_handler(FnBatchHandler::<Request, _>::new(10, async |_| Ok(())))).await;
    worker.until_ended(30).await;
    assert_eq!(start.elapsed().as_secs(), 4);
}

#[tokio::test]
async fn invalid_batch_settings_fail_the_build() {
    for (size, concurrency, within, wanted) in [
        (0, 1, SECOND, "its size is zero"),
        (5, 0, SECOND, "is zero, so nothing could run"),
        (20_000, 3, SECOND, "a prefetch of 80000"),
        (usize::MAX, usize::MAX, SECOND, "above 65535"),
        (5, 1, Duration::MAX, "use at most 7m 30s"),
    ] {
        let handler =
            FnBatchHandler::<Row, _>::new(size, async |_| Ok(())).within(within).concurrency(concurrency);
        let error = with_rows(0).await.1.batch_handler(handler).build().await.unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
    }
}

#[tokio::test]
async fn run_batch_returns_the_result_of_each_job() {
    async fn write(jobs: JobBatch<Row>) -> Result<(), Fatal> {
        jobs.fail(1, JobError::requeue());
        Err(Fatal::new("full"))
    }
    let results = run_batch(write, &[Row(0), Row(1)]).await;
    let errors: Vec<_> = results.into_iter().map(|result| result.unwrap_err().to_string()).collect();
    assert_eq!(errors, ["fatal: full", "requeued"]);
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_batch_keep_their_order_answers_and_chains() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Bank {
        #[queue(kind = "quorum", shards = 2)]
        Ledger,
        Prices,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Bank::Ledger, name = "book", key = customer)]
    struct Book {
        customer: u8,
        step: u8,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Bank::Prices, name = "price", answer = u8)]
    struct Price(u8);
    #[handler(batch = 10)]
    async fn book(jobs: JobBatch<Book>, State(calls): State<Log<Vec<u8>>>) {
        note(&calls, jobs.iter().map(|job| job.step).collect());
    }
    #[handler(batch = 3)]
    async fn price(jobs: JobBatch<Price>) -> BatchResult {
        (0..jobs.len()).try_for_each(|at| jobs.context(at).set_answer::<Price>(&(jobs[at].0 * 2)))
    }
    let (backend, calls) = (Arc::new(MemoryBackend::new()), Log::<Vec<u8>>::default());
    let producer = Producer::<Bank>::new(backend.clone()).await.unwrap();
    for number in 0..6 {
        producer.enqueue(&Book { customer: number / 2, step: number % 2 }).await.unwrap();
    }
    queuey::Chain::of(&Price(0)).then(&Book { customer: 0, step: 2 }).enqueue(&producer).await.unwrap();
    let worker =
        Running::start(Worker::<Bank>::builder(backend).discover_handlers().state(calls.clone())).await;
    let (one, two) = tokio::join!(producer.ask(&Price(1), SECOND), producer.ask(&Price(2), SECOND));
    assert_eq!((one.unwrap(), two.unwrap()), (2, 4));
    worker.until_ended(10).await;
    assert_eq!(noted(&calls), [vec![0; 3], vec![1; 3], vec![2]]);
    worker.stop().await;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Crashing {
    Classic,
    #[queue(kind = "classic", max_priority = 0, redelivery_limit = 0)]
    Unlimited,
    #[queue(kind = "quorum")]
    Quorum,
    #[queue(redelivery_limit = 1)]
    Strict,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Crashing::Classic, Crashing::Unlimited, Crashing::Quorum, Crashing::Strict], name = "insert")]
struct Insert(u16);

/// Returns the sizes of the calls that finish 150 jobs after a number of crashes.
async fn calls_after(crashes: usize, queue: InsertQueue) -> Vec<usize> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Crashing>::new(backend.clone()).await.unwrap();
    for number in 0..150 {
        producer.enqueue(&Insert(number).on(queue)).await.unwrap();
    }
    let start = async |sizes: &Log<usize>, takes: Duration| {
        let handler =
            FnBatchHandler::<Insert, _>::with(100, sizes.clone(), move |sizes: Log<_>, jobs| async move {
                note(&sizes, jobs.len());
                sleep(takes).await;
                Ok(())
            });
        Running::start(Worker::<Crashing>::builder(backend.clone()).batch_handler(handler)).await
    };
    for _ in 0..crashes {
        let crashing = start(&Log::default(), 100 * SECOND).await;
        sleep(10 * SECOND).await;
        crashing.cut_off().await;
    }
    let sizes = Log::default();
    start(&sizes, SECOND / 20).await.until_ended(150).await;
    noted(&sizes)
}

#[tokio::test(start_paused = true)]
async fn one_crash_keeps_the_batches_unless_a_second_would_exceed_the_limit() {
    for queue in [InsertQueue::Classic, InsertQueue::Unlimited, InsertQueue::Quorum] {
        assert_eq!(calls_after(1, queue).await, [100, 50], "{queue:?}");
        assert_eq!(calls_after(2, queue).await, [1; 150], "{queue:?}");
    }
    assert_eq!(calls_after(1, InsertQueue::Strict).await, [1; 150]);
}

#[tokio::test]
#[expect(unused_must_use, reason = "the compiler must warn of results that a test ignores")]
async fn a_test_cannot_ignore_the_results_of_a_batch_unnoticed() {
    let failing = async |_: JobBatch<Row>| JobResult::Err(JobError::fatal_msg("unnoticed"));
    run_batch(failing, &[Row(0)]).await;
    assert!(run_batch(failing, &[Row(0)]).await[0].is_err());
}
