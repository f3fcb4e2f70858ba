//! Deliveries that can't be settled, or are lost.

use std::time::Duration;

use futures_util::StreamExt;
use queuey_core::Settlement;
use queuey_tests::{Hooked, Hooks, Running, queue_set, until};

use crate::fixtures::{
    faulty_backend::{Fate, Faulty},
    *,
};

queue_set!(Set { Work: |queue| queue.prefetch(4) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task {
    fatal: bool,
}

async fn enqueue(backend: &Faulty, fatal: bool, count: usize) {
    let producer = Producer::<Set>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
    for _ in 0..count {
        producer.enqueue(&Task { fatal }).await.unwrap();
    }
}

fn builder(backend: &Faulty) -> WorkerBuilder<Set> {
    Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))).handler(FnHandler::<Task, _>::new(
        async |job, _ctx| {
            if job.fatal { Err(JobError::fatal_msg("fatal")) } else { Ok(()) }
        },
    ))
}

#[tokio::test(start_paused = true)]
async fn a_redelivery_whose_copy_cannot_be_published_is_run_all_the_same() {
    let backend = Faulty::new(|settlement| match settlement {
        Settlement::Redeliver { .. } => Fate::ComesBack,
        _ => Fate::Passes,
    });
    enqueue(&backend, false, 1).await;
    drop(backend.consume(&Set::Work.config()).await.unwrap().next().await);
    let worker = Running::start(builder(&backend)).await;
    worker.until_ended(1).await;
    assert_eq!((worker.stats().started, worker.stats().succeeded), (1, 1));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn redeliveries_that_cannot_be_copied_count_for_the_rate_of_their_queue() {
    queue_set!(Rated { Work: |queue| queue.rate("1/s".parse().unwrap()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Rated::Work, name = "slow")]
    struct Slow;
    let backend = Faulty::new(|settlement| match settlement {
        Settlement::Redeliver { .. } => Fate::ComesBack,
        _ => Fate::Passes,
    });
    let producer = Producer::<Rated>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
    for _ in 0..5 {
        producer.enqueue(&Slow).await.unwrap();
    }
    let lost = backend.consume(&Rated::Work.config()).await.unwrap().take(3).collect::<Vec<_>>().await;
    drop(lost);
    let start = tokio::time::Instant::now();
    let done = FnHandler::<Slow, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Rated>::builder(Arc::new(Hooked(backend))).handler(done)).await;
    worker.until_ended(5).await;
    assert!(start.elapsed() >= Duration::from_millis(3_900), "five within {:?}", start.elapsed());
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_delivery_lost_before_it_is_settled_is_counted() {
    let settled = std::sync::atomic::AtomicU32::new(0);
    let backend = Faulty::new(move |_| match settled.fetch_add(1, std::sync::atomic::Ordering::SeqCst) {
        0..3 => Fate::IsLost,
        _ => Fate::Passes,
    });
    enqueue(&backend, false, 3).await;
    let worker = Running::start(builder(&backend)).await;
    // Each job runs twice, the second time as a copy with a higher redelivery count.
    worker.until_ended(3).await;
    assert_eq!((worker.stats().started, worker.stats().settle_failures), (6, 3));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_that_cannot_be_published_keeps_the_job() {
    let backend = Faulty::new(|settlement| match settlement {
        Settlement::DeadLetter { .. } => Fate::ComesBack,
        _ => Fate::Passes,
    });
    enqueue(&backend, true, 1).await;
    let worker = Running::start(builder(&backend)).await;
    until("it was handed back", || worker.stats().requeued > 0).await;
    worker.stop().await;
    assert_eq!(backend.inner.pending(Set::Work.name()).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_permanently_failed_settlement_dead_letters_the_job() {
    let backend = Faulty::new(|settlement| match settlement {
        Settlement::Ack => Fate::ComesBack,
        _ => Fate::Passes,
    });
    enqueue(&backend, false, 1).await;
    let causes: Log<DeadLetterCause> = Log::default();
    let hook = causes.clone();
    let worker =
        Running::start(builder(&backend).on_dead_letter(FnDeadLetterHook::new(move |dead: DeadLetter| {
            note(&hook, dead.cause);
            std::future::ready(())
        })))
        .await;
    worker.until_ended(1).await;
    assert_eq!(noted(&causes), [DeadLetterCause::Undeliverable]);
    let reason = &backend.inner.dead_letters(Set::Work.name())[0].1;
    assert!(reason.starts_with("what was to follow can never be published: the broker refused"), "{reason}");
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lost_deliveries_cancel_running_jobs_and_drop_waiting_ones() {
    let backend = Faulty::new(|_| Fate::Passes);
    enqueue(&backend, false, 3).await;
    let (begun, told) = (Log::<()>::default(), Log::<()>::default());
    let state = (begun.clone(), told.clone());
    let handler = FnHandler::<Task, _>::with(
        state,
        async |(begun, told): (Log<()>, Log<()>), _job, ctx: JobContext| {
            note(&begun, ());
            ctx.cancelled().await;
            note(&told, ());
            Ok(())
        },
    );
    let builder = Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))).handler(handler).concurrency(1);
    let worker = Running::start(builder).await;
    until("one runs, two wait", || {
        !noted(&begun).is_empty() && backend.inner.unsettled(Set::Work.name()) == 3
    })
    .await;
    backend.lose_all();
    until("it was told", || !noted(&told).is_empty()).await;
    // The two waiting jobs were dropped unstarted and are redelivered.
    until("the next one runs", || noted(&begun).len() == 2).await;
    assert_eq!(noted(&told).len(), 1);
    backend.lose_all();
    until("the next one was told", || noted(&told).len() >= 2).await;
    worker.cut_off().await;
}

#[tokio::test(start_paused = true)]
async fn the_worker_enforces_the_prefetch_if_the_backend_ignores_it() {
    let backend = Faulty::new(|_| Fate::Passes);
    enqueue(&backend, false, 100).await;
    let most: Log<usize> = Log::default();
    let state = (most.clone(), backend.inner.clone());
    let handler = FnHandler::<Task, _>::with(
        state,
        async |(most, inner): (Log<usize>, Arc<MemoryBackend>), _job, _ctx| {
            tokio::time::sleep(Duration::from_millis(10)).await;
            note(&most, inner.unsettled(Set::Work.name()));
            Ok(())
        },
    );
    let builder = Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))).handler(handler).concurrency(2);
    let worker = Running::start(builder).await;
    worker.until_ended(100).await;
    // The prefetch is 4. One more may arrive, because the worker keeps polling to detect the stream's end.
    assert!(noted(&most).into_iter().max().unwrap() <= 5, "{:?}", noted(&most));
    worker.stop().await;
}
