//! `prefetch = "auto"`, and the prefetch on the builder.

use std::time::Duration;

use queuey::{Envelope, FnBatchHandler, JobBatch, operate::Operate, queue_settings::Prefetch};
use queuey_tests::{Running, captured};
use tokio::time::{Instant, sleep};

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "auto")]
enum Set {
    #[queue(prefetch = "auto", retry(max_attempts = 1))]
    Work,
    #[queue(prefetch = "auto", retry(max_attempts = 1))]
    Other,
    #[queue(prefetch = "auto", kind = "quorum", shards = 2, retry(max_attempts = 1))]
    Ordered,
}

/// Runs for this many milliseconds, as do the other jobs.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "auto.work")]
struct Work(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Other, name = "auto.other")]
struct Other(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "auto.ordered", key = 1)]
struct Ordered(u64, u64);

struct Fixture {
    backend: Arc<MemoryBackend>,
    producer: Producer<Set>,
}

impl Fixture {
    async fn new() -> Self {
        let backend = Arc::new(MemoryBackend::new());
        Fixture { producer: Producer::new(backend.clone() as Arc<dyn Backend>).await.unwrap(), backend }
    }

    fn builder(&self, queues: &[Set], slots: usize) -> WorkerBuilder<Set> {
        async fn run(ms: u64, ctx: JobContext) -> JobResult {
            assert_eq!(ctx.redeliveries, 0);
            sleep(Duration::from_millis(ms)).await;
            Ok(())
        }
        Worker::<Set>::builder(self.backend.clone() as Arc<dyn Backend>)
            .queues(queues)
            .concurrency(slots)
            .handler(FnHandler::<Work, _>::new(|job: Work, ctx| run(job.0, ctx)))
            .handler(FnHandler::<Other, _>::new(|job: Other, ctx| run(job.0, ctx)))
            .handler(FnHandler::<Ordered, _>::new(|job: Ordered, ctx| run(job.0, ctx)))
    }

    /// Starts a worker with eight slots, which notes the time of each job that it starts.
    async fn start_noting(&self, started: &Log<u64>) -> Running {
        let handler = FnHandler::<Work, _>::with(started.clone(), async |started: Log<u64>, job: Work, _| {
            note(&started, job.0);
            sleep(Duration::from_millis(job.0)).await;
            Ok(())
        });
        let builder = Worker::<Set>::builder(self.backend.clone() as Arc<dyn Backend>).queues(&[Set::Work]);
        Running::start(builder.concurrency(8).handler(handler)).await
    }

    async fn enqueue<J: Job<Queue = Set>>(&self, count: u64, job: impl Fn(u64) -> J) {
        let results = self.producer.enqueue_many(&Vec::from_iter((0..count).map(job))).await;
        assert!(results.iter().all(Result::is_ok));
    }

    async fn ready(&self, queue: Set) -> u64 {
        self.backend.level(queue.name()).await.unwrap().ready
    }
}

#[tokio::test(start_paused = true)]
async fn the_concurrency_alone_fills_all_slots_and_slow_jobs_stay_on_the_broker() {
    let it = Fixture::new().await;
    it.enqueue(500, |_| Work(60_000)).await;
    it.enqueue(500, |key| Ordered(60_000, key)).await;
    let plain = Running::start(it.builder(&[Set::Work], 100)).await;
    let ordered = Running::start(it.builder(&[Set::Ordered], 100)).await;
    sleep(90 * SECOND).await;
    assert_eq!(
        (plain.stats().in_flight, ordered.stats().in_flight, it.ready(Set::Work).await),
        (100, 100, 300)
    );
}

#[tokio::test(start_paused = true)]
async fn after_a_burst_of_short_jobs_slow_jobs_are_shared_with_a_new_worker() {
    let it = Fixture::new().await;
    it.enqueue(8_000, |_| Work(1)).await;
    let first = Running::start(it.builder(&[Set::Work], 8)).await;
    first.until_ended(8_000).await;
    let began = Instant::now();
    it.enqueue(200, |_| Work(1_000)).await;
    sleep(SECOND / 20).await;
    assert!(it.ready(Set::Work).await < 100, "the first worker has no reserve");
    let second = Running::start(it.builder(&[Set::Work], 8)).await;
    while first.stats().succeeded + second.stats().succeeded < 8_200 {
        sleep(SECOND / 10).await;
    }
    assert!(began.elapsed() < 14 * SECOND, "{:?}", began.elapsed());
    assert_eq!(
        (first.stats().redelivered, it.backend.level(Set::Work.name()).await.unwrap().consumers),
        (0, 2)
    );
}

#[tokio::test(start_paused = true)]
async fn a_surplus_of_redelivered_jobs_is_returned_too_and_stays_behind_urgent_jobs() {
    let (it, started) = (Fixture::new().await, Log::default());
    it.enqueue(8_000, |_| Work(1)).await;
    let worker = it.start_noting(&started).await;
    worker.until_ended(8_000).await;
    for _ in 0..150 {
        it.backend.publish(&Envelope::new(&Work(10_000)).unwrap().redelivered(), None).await.unwrap();
    }
    sleep(SECOND).await;
    assert!(it.ready(Set::Work).await >= 150 - 32);
    it.producer.enqueue_with(&Work(7), EnqueueOptions::default().priority(5)).await.unwrap();
    sleep(45 * SECOND).await;
    assert!(noted(&started).contains(&7));
}

#[tokio::test(start_paused = true)]
async fn an_urgent_job_takes_the_next_free_slot_after_jobs_have_become_slow() {
    const URGENT: u64 = 0;
    for (fast_ms, slow_ms) in [(10, 900), (5, 1_000), (5, 3_000), (2, 600)] {
        let (it, started) = (Fixture::new().await, Log::default());
        it.enqueue(8_000, |_| Work(fast_ms)).await;
        it.enqueue(300, |_| Work(slow_ms)).await;
        let worker = it.start_noting(&started).await;
        worker.until_ended(8_000).await;
        sleep(Duration::from_millis(450)).await;
        it.producer.enqueue_with(&Work(URGENT), EnqueueOptions::now().priority(5)).await.unwrap();
        sleep(Duration::from_millis(slow_ms)).await;
        assert!(noted(&started).contains(&URGENT), "jobs of {fast_ms} ms and then of {slow_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_returned_surplus_stays_behind_later_jobs_of_the_next_priority() {
    let it = Fixture::new().await;
    let urgent =
        async || it.producer.enqueue_with(&Work(0), EnqueueOptions::now().priority(1)).await.unwrap();
    urgent().await;
    it.enqueue(8_000, |_| Work(1)).await;
    let worker = Running::start(it.builder(&[Set::Work], 8)).await;
    worker.until_ended(8_001).await;
    it.enqueue(300, |_| Work(10_000)).await;
    sleep(8 * SECOND).await;
    assert!(worker.stats().requeued > 50, "{:?}", worker.stats());
    let id = urgent().await;
    assert_eq!(it.backend.pending(Set::Work)[0].job_id, id);
}

#[tokio::test(start_paused = true)]
async fn a_full_worker_passes_a_job_to_an_idle_worker_and_otherwise_keeps_it() {
    let it = Fixture::new().await;
    let busy = Running::start(it.builder(&[Set::Work, Set::Other], 1)).await;
    it.enqueue(1, |_| Work(600_000)).await;
    sleep(SECOND).await;
    it.enqueue(1, |_| Other(0)).await;
    sleep(60 * SECOND).await;
    assert_eq!(busy.stats().requeued, 0);
    let idle = Running::start(it.builder(&[Set::Work, Set::Other], 1)).await;
    sleep(3 * SECOND).await;
    assert_eq!(idle.stats().succeeded, 1);
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_was_starved_wins_its_half_of_the_slots() {
    let it = Fixture::new().await;
    it.enqueue(1_000, |_| Work(10_000)).await;
    let worker = Running::start(it.builder(&[Set::Work, Set::Other], 16)).await;
    sleep(SECOND).await;
    it.enqueue(1_000, |number| Other(9_000 + number % 20 * 100)).await;
    sleep(8 * SECOND).await;
    assert!(it.ready(Set::Other).await >= 996);
    sleep(120 * SECOND).await;
    assert!((6..=10).contains(&worker.stats().queues[Set::Other.name()].in_flight), "{:?}", worker.stats());
}

#[tokio::test(start_paused = true)]
async fn a_batch_fills_and_a_pause_during_a_change_loses_nothing() {
    let (it, sizes) = (Fixture::new().await, Log::default());
    let handler = FnBatchHandler::<Work, _>::with(
        50,
        sizes.clone(),
        async |sizes: Log<usize>, jobs: JobBatch<Work>| {
            note(&sizes, jobs.len());
            sleep(SECOND / 100).await;
            Ok(())
        },
    );
    it.enqueue(5_000, |_| Work(0)).await;
    let builder = Worker::<Set>::builder(it.backend.clone() as Arc<dyn Backend>).queues(&[Set::Work]);
    let worker = Running::start(builder.concurrency(2).batch_handler(handler)).await;
    sleep(SECOND / 10).await;
    worker.handle.pause_for(Set::Work, SECOND).unwrap();
    worker.until_ended(5_000).await;
    assert_eq!((noted(&sizes), it.ready(Set::Work).await), (vec![50; 100], 0));
}

#[tokio::test(start_paused = true)]
async fn the_builder_sets_a_fixed_prefetch_and_warns_if_it_leaves_slots_idle() {
    let (it, (log, _guard)) = (Fixture::new().await, captured());
    it.enqueue(50, |_| Work(60_000)).await;
    it.enqueue(50, |_| Other(60_000)).await;
    let configured: Prefetch = "3".parse().unwrap();
    let builder =
        it.builder(&[Set::Work, Set::Other], 100).queue_prefetch(Set::Other, configured).prefetch(20);
    let worker = Running::start(builder).await;
    sleep(SECOND).await;
    assert_eq!(worker.stats().in_flight, 23);
    assert!(log.text().contains("only 23 jobs can run at once"), "{}", log.text());
    let refused = it.builder(&[Set::Work], 1).prefetch(0).build().await.unwrap_err();
    assert!(refused.to_string().contains("a prefetch of 0"), "{refused}");
}
