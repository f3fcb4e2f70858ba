//! The priority of a job after a deferral, and of its replay.

use std::time::Duration;

use queuey::{
    Envelope,
    ops::{DeadLetters, Filter, Replay},
};
use queuey_tests::{Running, until};
use tokio::time::sleep;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "deferred")]
enum Shop {
    #[queue(max_priority = 5, deferral_keeps_priority = true)]
    Keeping,
    Raising,
    #[queue(retry_keeps_priority = false, deferral_keeps_priority = true)]
    KeepingDeferralsOnly,
    #[queue(retry_keeps_priority = false)]
    Unrecorded,
}

const QUEUES: [Shop; 4] = [Shop::Keeping, Shop::Raising, Shop::KeepingDeferralsOnly, Shop::Unrecorded];
const KEEPING: usize = 0;
const RAISING: usize = 1;
const KEEPING_DEFERRALS_ONLY: usize = 2;
const UNRECORDED: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Mail<const QUEUE: usize> {
    Newsletter,
    Reset,
}

impl<const QUEUE: usize> Job for Mail<QUEUE> {
    type Queue = Shop;
    const NAME: &'static str = "mail";
    const QUEUE: Shop = QUEUES[QUEUE];
}

async fn backend_and_producer() -> (Arc<MemoryBackend>, Producer<Shop>) {
    let backend = Arc::new(MemoryBackend::new());
    (backend.clone(), Producer::new(backend as Arc<dyn Backend>).await.unwrap())
}

fn builder(backend: &Arc<MemoryBackend>, queue: usize) -> WorkerBuilder<Shop> {
    Worker::<Shop>::builder(backend.clone()).queues(&[QUEUES[queue]])
}

/// Returns the number of deferred newsletters that start while an urgent job waits.
async fn newsletters_ahead<const QUEUE: usize>() -> usize {
    let (backend, producer) = backend_and_producer().await;
    let sent = Log::default();
    let handler = FnHandler::with(sent.clone(), async |sent: Log<_>, job: Mail<QUEUE>, ctx: JobContext| {
        if job == Mail::Newsletter && ctx.deferrals == 0 {
            return Err(JobError::deferred(SECOND));
        }
        note(&sent, job);
        sleep(SECOND).await;
        Ok(())
    });
    producer.try_enqueue_many(&[Mail::<QUEUE>::Newsletter; 640]).await.unwrap();
    let worker = Running::start(builder(&backend, QUEUE).handler(handler)).await;
    sleep(10 * SECOND).await;
    let before = noted(&sent).len();
    producer.enqueue_with(&Mail::<QUEUE>::Reset, EnqueueOptions::now().priority(5)).await.unwrap();
    worker.until_ended(641).await;
    noted(&sent).iter().position(|job| *job == Mail::Reset).unwrap() - before
}

#[tokio::test(start_paused = true)]
async fn an_urgent_job_passes_deferred_jobs_only_with_the_key() {
    assert!(newsletters_ahead::<KEEPING>().await <= 32);
    assert!(newsletters_ahead::<RAISING>().await > 400);
}

/// Returns the priorities of a job's first run, of its run after a deferral, and of its replay.
async fn priorities<const QUEUE: usize>(options: EnqueueOptions) -> Vec<u8> {
    let (backend, producer) = backend_and_producer().await;
    let seen = Log::default();
    let handler = FnHandler::with(seen.clone(), async |seen: Log<u8>, _: Mail<QUEUE>, ctx: JobContext| {
        note(&seen, ctx.priority);
        match (ctx.replays, ctx.deferrals) {
            (0, 0) => Err(JobError::rate_limited(SECOND, "HTTP 429")),
            (0, _) => Err(JobError::fatal_msg("as planned")),
            _ => Ok(()),
        }
    });
    producer.enqueue_with(&Mail::<QUEUE>::Reset, options).await.unwrap();
    let worker = Running::start(builder(&backend, QUEUE).handler(handler)).await;
    worker.until_ended(1).await;
    let dead = DeadLetters::open(&(backend as Arc<dyn Backend>), QUEUES[QUEUE].name()).await.unwrap();
    dead.replay(Replay::of(Filter::new())).await.unwrap();
    worker.until_ended(2).await;
    noted(&seen)
}

#[tokio::test(start_paused = true)]
async fn a_deferred_job_is_replayed_at_its_recorded_priority() {
    let at = |priority| EnqueueOptions::now().priority(priority);
    assert_eq!(priorities::<RAISING>(at(5)).await, [5, 10, 5]);
    assert_eq!(priorities::<RAISING>(at(10)).await, [10, 10, 10]);
    assert_eq!(priorities::<RAISING>(at(0)).await, [0, 10, 0]);
    assert_eq!(priorities::<RAISING>(EnqueueOptions::deferred(SECOND)).await, [10, 10, 0]);
    assert_eq!(priorities::<UNRECORDED>(at(5)).await, [5, 10, 0]);
}

#[tokio::test(start_paused = true)]
async fn with_the_key_no_deferral_changes_the_priority() {
    assert_eq!(priorities::<KEEPING>(EnqueueOptions::now().priority(3)).await, [3, 3, 3]);
    assert_eq!(priorities::<KEEPING_DEFERRALS_ONLY>(EnqueueOptions::now().priority(3)).await, [3, 3, 3]);
    assert_eq!(priorities::<KEEPING>(EnqueueOptions::deferred(SECOND)).await, [0, 0, 0]);
    assert_eq!(priorities::<KEEPING>(EnqueueOptions::deferred(SECOND).priority(2)).await, [2, 2, 2]);
}

#[tokio::test(start_paused = true)]
async fn with_the_key_a_deferral_restores_the_priority_that_a_retry_or_an_earlier_release_has_changed() {
    type Job = Mail<KEEPING_DEFERRALS_ONLY>;
    let (backend, producer) = backend_and_producer().await;
    let seen = Log::default();
    let handler = FnHandler::with(seen.clone(), async |seen: Log<u8>, _: Job, ctx: JobContext| {
        note(&seen, ctx.priority);
        match (ctx.attempt, ctx.deferrals) {
            (1, 0) => Err(JobError::retryable_msg("as planned")),
            (_, 0..=1) => Err(JobError::deferred(SECOND)),
            _ => Ok(()),
        }
    });
    let worker = Running::start(builder(&backend, KEEPING_DEFERRALS_ONLY).handler(handler)).await;
    producer.enqueue_with(&Job::Reset, EnqueueOptions::now().priority(3)).await.unwrap();
    worker.until_ended(1).await;
    backend.publish(&Envelope::new(&Job::Newsletter).unwrap().deferred(10), None).await.unwrap();
    worker.until_ended(2).await;
    assert_eq!(noted(&seen), [3, 0, 3, 3, 10, 0]);
}

#[tokio::test(start_paused = true)]
async fn with_the_key_a_job_without_a_handler_waits_at_its_own_priority() {
    let (backend, _) = backend_and_producer().await;
    let mut unknown = Envelope::raw("unknown", Shop::Keeping.name(), Default::default());
    unknown.priority = 2;
    backend.publish(&unknown, None).await.unwrap();
    let handler = FnHandler::<Mail<KEEPING>, _>::new(async |_, _| Ok(()));
    let _worker = Running::start(builder(&backend, KEEPING).handler(handler)).await;
    until("the job is deferred", || !backend.deferred(Shop::Keeping).is_empty()).await;
    assert_eq!(backend.deferred(Shop::Keeping)[0].priority, 2);
}
