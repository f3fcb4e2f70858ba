//! Deliveries in flight at a shutdown: their count in the run report, and the time limits of the drain and of
//! hooks.

use std::time::Duration;

use futures_util::StreamExt;
use queuey::{Error, WorkerHandle};
use queuey_core::Settlement;
use queuey_tests::{Hooked, Running, queue_set, until};

use crate::fixtures::{
    faulty_backend::{Fate, Faulty},
    *,
};

queue_set!(Set { Work: |queue| queue.prefetch(4) });
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task {
    number: u32,
}

async fn enqueue(backend: &MemoryBackend, jobs: u32) {
    let producer = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
    for number in 0..jobs {
        producer.enqueue(&Task { number }).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_was_spawned_when_the_stop_came_does_not_begin() {
    let backend = MemoryBackend::new();
    enqueue(&backend, 3).await;
    let (begun, slot) = (Log::<u32>::default(), Arc::new(Mutex::new(None::<WorkerHandle>)));
    type State = (Log<u32>, Arc<Mutex<Option<WorkerHandle>>>);
    let handler = FnHandler::<Task, _>::with(
        (begun.clone(), slot.clone()),
        async |(begun, slot): State, job: Task, _| {
            note(&begun, job.number);
            slot.lock().unwrap().as_ref().unwrap().shutdown();
            Ok(())
        },
    );
    let worker = Worker::<Set>::builder(Arc::new(backend.clone())).handler(handler).build().await.unwrap();
    *slot.lock().unwrap() = Some(worker.handle());
    let report = worker.run().await.unwrap();
    assert_eq!(noted(&begun), [0]);
    assert_eq!((report.finished, report.returned, report.aborted.len()), (1, 2, 0));
    assert_eq!(backend.pending(Set::Work.name()).len(), 2);
}

/// A hook that overruns the 1 s shutdown timeout: slightly for dead letters, by far for malformed messages.
struct SlowHook;

impl DeadLetterHook for SlowHook {
    async fn on_dead_letter(&self, _: DeadLetter) {
        tokio::time::sleep(Duration::from_millis(1_050)).await;
    }

    async fn on_malformed(&self, _: Malformed) {
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_settled_after_the_deadline_is_not_reported_as_aborted() {
    let backend = MemoryBackend::new();
    enqueue(&backend, 1).await;
    backend.publish_bytes(Set::Work.name(), "no job").unwrap();
    let handler = FnHandler::<Task, _>::new(async |_, _| Err(JobError::fatal_msg("bad")));
    let builder = Worker::<Set>::builder(Arc::new(backend.clone())).handler(handler);
    let worker = builder.on_dead_letter(SlowHook).shutdown_timeout(Duration::from_secs(1)).build();
    let worker = worker.await.unwrap();
    let (handle, stats) = (worker.handle(), worker.handle());
    let stopping = async {
        until("it was run", || stats.stats().started == 1).await;
        handle.shutdown();
    };
    let (report, ()) = tokio::join!(worker.run(), stopping);
    let report = report.unwrap();
    assert_eq!((report.finished, report.returned, report.aborted.len()), (1, 0, 0));
    assert_eq!((stats.stats().requeued, backend.dead_letters(Set::Work.name()).len()), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_redelivery_whose_copy_fails_in_a_shutdown_is_returned() {
    let gate = Arc::new(tokio::sync::Notify::new());
    let (begun, opened) = (Log::<()>::default(), gate.clone());
    let noting = begun.clone();
    let backend = Faulty::new(move |settlement| match settlement {
        Settlement::Redeliver { .. } => {
            note(&noting, ());
            Fate::ComesBack
        }
        _ => Fate::Passes,
    });
    let backend = backend.settling(move || {
        let opened = opened.clone();
        Box::pin(async move { opened.notified().await })
    });
    enqueue(&backend.inner, 1).await;
    drop(backend.inner.consume(&Set::Work.config()).await.unwrap().next().await);
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker =
        Running::start(Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))).handler(handler)).await;
    until("the copy is being made", || !noted(&begun).is_empty()).await;
    let handle = worker.handle.clone();
    handle.shutdown();
    tokio::time::sleep(Duration::from_millis(1)).await;
    gate.notify_waiters();
    tokio::time::sleep(Duration::from_millis(1)).await;
    gate.notify_waiters();
    let report = worker.join().await.unwrap();
    assert_eq!((report.finished, report.returned, report.aborted.len()), (0, 1, 0));
    assert_eq!((handle.stats().started, handle.stats().requeued), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn the_report_is_available_after_a_consumer_is_lost() {
    let backend = MemoryBackend::new();
    enqueue(&backend, 4).await;
    let broken = Faulty::passing(backend.clone());
    let handler = FnHandler::<Task, _>::new(async |_, _| std::future::pending().await);
    let builder = Worker::<Set>::builder(Arc::new(Hooked(broken.clone())))
        .concurrency(2)
        .shutdown_timeout(Duration::from_secs(1))
        .handler(handler);
    let worker = Running::start(builder).await;
    until("two run, two wait", || worker.stats().in_flight == 2 && backend.unsettled(Set::Work.name()) == 4)
        .await;
    let handle = worker.handle.clone();
    assert_eq!(handle.report(), None);
    broken.stop_consumers();
    let error = worker.join().await.unwrap_err();
    assert!(matches!(error, Error::ConsumerStopped(_)), "{error:?}");
    let report = handle.report().unwrap();
    assert_eq!((report.finished, report.returned, report.aborted.len()), (0, 2, 2));
    assert_eq!(backend.pending(Set::Work.name()).len(), 4);
}

#[tokio::test(start_paused = true)]
async fn the_report_counts_each_in_flight_delivery_once() {
    // Stop a busy worker at many different moments.
    for step in 0..120_u64 {
        let backend = MemoryBackend::new();
        enqueue(&backend, 12).await;
        let handler = FnHandler::<Task, _>::new(async |job: Task, _| {
            tokio::time::sleep(Duration::from_millis(u64::from(job.number % 5) * 7 + 1)).await;
            if job.number.is_multiple_of(3) { Err(JobError::retryable_msg("again")) } else { Ok(()) }
        });
        let builder = Worker::<Set>::builder(Arc::new(backend.clone()))
            .concurrency(2)
            .retry_override(Set::Work, RetryPolicy::fixed(3, Duration::from_millis(5)))
            .shutdown_timeout(Duration::from_millis(step % 12))
            .handler(handler);
        // Make half of the jobs redeliveries.
        let mut stream = backend.consume(&Set::Work.config().prefetch(6)).await.unwrap();
        let mut hands = Vec::new();
        for _ in 0..6 {
            hands.push(stream.next().await.unwrap().unwrap());
        }
        drop((hands, stream));
        let worker = Running::start(builder).await;
        tokio::time::sleep(Duration::from_micros(step * 331)).await;
        let (handle, before) = (worker.handle.clone(), worker.stats());
        let in_hand = backend.unsettled(Set::Work.name()) as u64;
        let report = worker.stop().await;
        let reported = report.finished + report.returned + report.aborted.len() as u64;
        assert_eq!(reported, in_hand, "step {step}: {report:?}");
        let after = handle.stats();
        let ended = |stats: &queuey::Stats| stats.succeeded + stats.retried + stats.dead_total();
        assert_eq!(
            ended(&after) - ended(&before) + (after.requeued - before.requeued),
            in_hand,
            "step {step}: {report:?} {after:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_is_over_before_a_container_is_killed() {
    // The default grace period of container platforms is 30 s.
    let backend = MemoryBackend::new();
    enqueue(&backend, 1).await;
    let builder = Worker::<Set>::builder(Arc::new(backend.clone()))
        .handler(FnHandler::<Task, _>::new(async |_, _| std::future::pending().await));
    let worker = Running::start(builder).await;
    until("it runs", || worker.stats().in_flight == 1).await;
    let stop = tokio::time::Instant::now();
    assert_eq!(worker.stop().await.aborted.len(), 1);
    let took = stop.elapsed();
    assert!(took >= Duration::from_secs(25) && took < Duration::from_secs(27), "{took:?}");
    assert_eq!(backend.pending(Set::Work).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_hook_is_waited_for_for_thirty_seconds() {
    let backend = MemoryBackend::new();
    enqueue(&backend, 1).await;
    let builder = Worker::<Set>::builder(Arc::new(backend.clone()))
        .handler(FnHandler::<Task, _>::new(async |_, _| Err(JobError::fatal_msg("bad"))))
        .on_dead_letter(FnDeadLetterHook::new(async |_: DeadLetter| std::future::pending().await));
    let start = tokio::time::Instant::now();
    let worker = Running::start(builder).await;
    worker.until_ended(1).await;
    let took = start.elapsed();
    assert!(took >= Duration::from_secs(30) && took < Duration::from_secs(31), "{took:?}");
    assert_eq!(backend.dead_letters(Set::Work.name()).len(), 1);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_that_a_shutdown_has_interrupted_knows_that_it_may_have_run() {
    let backend = MemoryBackend::new();
    enqueue(&backend, 4).await;
    let runs = Log::<(u32, bool)>::default();
    for is_first in [true, false] {
        let handler = FnHandler::<Task, _>::with(runs.clone(), move |runs, job: Task, ctx| async move {
            note(&runs, (job.number, ctx.may_have_run()));
            assert_eq!((ctx.attempt, ctx.redeliveries, ctx.deferrals), (1, 0, 0));
            if !is_first {
                return Ok(());
            }
            ctx.cancelled().await;
            match job.number {
                0 => Err(JobError::requeue()),
                1 => Err(JobError::retryable_msg("the pool is closed")),
                _ => std::future::pending().await,
            }
        });
        let builder = Worker::<Set>::builder(Arc::new(backend.clone())).concurrency(3).handler(handler);
        let worker = Running::start(builder).await;
        until("the jobs have started", || worker.stats().started == if is_first { 3 } else { 4 }).await;
        worker.stop().await;
    }
    let mut runs = noted(&runs);
    runs[3..].sort_unstable();
    assert_eq!(runs, [(0, false), (1, false), (2, false), (0, true), (1, true), (2, true), (3, false)]);
}
