//! Pausing queues within one worker.

use std::{sync::atomic::AtomicBool, time::Duration};

use queuey::{Error, worker_monitoring::CheckState};
use queuey_tests::{Running, captured, queue_set, until};
use tokio::sync::Semaphore;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set { Work: |queue| queue.prefetch(4), Other });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task(u32);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Other, name = "other")]
struct Another;

/// Fixture whose `Work` jobs run one at a time, each waiting for a permit from `gate`.
struct Scene {
    backend: Arc<MemoryBackend>,
    producer: Producer<Set>,
    gate: Arc<Semaphore>,
    runs: Log<u32>,
    worker: Running,
}

async fn scene() -> Scene {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let (gate, runs) = (Arc::new(Semaphore::new(0)), Log::<u32>::default());
    let state = (gate.clone(), runs.clone());
    let task = FnHandler::<Task, _>::with(state, async |(gate, runs), Task(number), ctx: JobContext| {
        assert_eq!((ctx.attempt, ctx.redeliveries, ctx.deferrals), (1, 0, 0));
        gate.acquire().await.unwrap().forget();
        note(&runs, number);
        Ok(())
    })
    .concurrency(1);
    let another = FnHandler::<Another, _>::new(async |_, _| Ok(()));
    let worker = Running::start(
        Worker::<Set>::builder(backend.clone()).job_timeout(Duration::MAX).handler(task).handler(another),
    )
    .await;
    Scene { backend, producer, gate, runs, worker }
}

impl Scene {
    async fn enqueue(&self, numbers: std::ops::Range<u32>) {
        for number in numbers {
            self.producer.enqueue(&Task(number)).await.unwrap();
        }
    }

    async fn until_unsettled(&self, jobs: usize) {
        until("jobs are in hand", || self.backend.unsettled(Set::Work) == jobs).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_queue_finishes_what_runs_and_returns_the_rest_unchanged() {
    let scene = scene().await;
    scene.enqueue(0..6).await;
    scene.until_unsettled(4).await;
    until("one runs", || scene.worker.stats().in_flight == 1).await;
    scene.worker.handle.pause(Set::Work).unwrap();
    scene.until_unsettled(1).await;
    let waiting = scene.backend.pending(Set::Work);
    assert_eq!(waiting.len(), 5);
    assert!(waiting.iter().all(|job| (job.attempt, job.redeliveries, job.deferrals) == (1, 0, 0)));
    scene.gate.add_permits(10);
    scene.worker.until_ended(1).await;
    // Other queues keep running, and the paused queue still accepts jobs.
    scene.enqueue(6..7).await;
    scene.producer.enqueue(&Another).await.unwrap();
    scene.worker.until_ended(2).await;
    tokio::time::sleep(SECOND * 3600).await;
    assert_eq!((noted(&scene.runs), scene.backend.pending(Set::Work).len()), (vec![0], 6));
    scene.worker.handle.resume(Set::Work).unwrap();
    scene.worker.until_ended(8).await;
    assert_eq!(noted(&scene.runs), [0, 1, 2, 3, 4, 5, 6]);
    scene.worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_short_pause_keeps_prefetched_deliveries() {
    let scene = scene().await;
    scene.enqueue(0..6).await;
    scene.until_unsettled(4).await;
    until("one runs", || scene.worker.stats().in_flight == 1).await;
    scene.worker.handle.pause_for(Set::Work, SECOND * 60).unwrap();
    scene.gate.add_permits(10);
    scene.worker.until_ended(1).await;
    tokio::time::sleep(SECOND * 59).await;
    assert_eq!((noted(&scene.runs), scene.backend.unsettled(Set::Work)), (vec![0], 3));
    // The queue resumes automatically.
    scene.worker.until_ended(6).await;
    assert!(scene.worker.handle.paused().is_empty() && scene.worker.stats().requeued == 0);
    assert_eq!(noted(&scene.runs), [0, 1, 2, 3, 4, 5]);
    // Extend the pause until the waiting delivery must be requeued to avoid the ack timeout.
    scene.gate.forget_permits(10);
    scene.enqueue(6..8).await;
    scene.until_unsettled(2).await;
    for _ in 0..5 {
        scene.worker.handle.pause_for(Set::Work, SECOND * 400).unwrap();
        tokio::time::sleep(SECOND * 200).await;
    }
    assert_eq!(scene.backend.unsettled(Set::Work), 1, "only what runs");
    scene.gate.add_permits(10);
    scene.worker.until_ended(8).await;
    scene.worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_pause_is_healthy_and_shows_in_health_stats_and_log() {
    let (log, _guard) = captured();
    let scene = scene().await;
    let handle = scene.worker.handle.clone();
    until("it works", || handle.health().ready).await;
    handle.pause(Set::Work).unwrap();
    tokio::time::sleep(SECOND * 3600).await;
    let health = handle.health();
    assert!(health.live && health.ready);
    let name = format!("queue {}", Set::Work.name());
    let check = health.checks.iter().find(|check| check.name == name).unwrap();
    assert_eq!((check.state, &*check.detail), (CheckState::Ok, "paused by the application"));
    assert_eq!(handle.stats().paused.into_iter().collect::<Vec<_>>(), [Set::Work.name()]);
    assert!(handle.paused()[Set::Work.name()].until_ms.is_none());
    handle.resume(Set::Work).unwrap();
    until("it goes on", || log.text().contains("queue resumed")).await;
    assert!(handle.health().ready && handle.stats().paused.is_empty());
    assert!(log.text().contains("queue paused by the application"), "{}", log.text());
    let unknown = handle.pause("nowhere").unwrap_err();
    assert!(matches!(&unknown, Error::NotConsumed { queue, .. } if queue == "nowhere"), "{unknown}");
    scene.worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_paused_before_it_runs_starts_nothing() {
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker = Worker::<Set>::builder(backend.clone()).queues(&[Set::Work]).handler(handler).build().await;
    let worker = worker.unwrap();
    worker.handle().pause(Set::Work).unwrap();
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task(0)).await.unwrap();
    let worker = Running::start_built(worker);
    tokio::time::sleep(SECOND * 60).await;
    assert_eq!((worker.stats().started, backend.pending(Set::Work).len()), (0, 1));
    worker.handle.resume(Set::Work).unwrap();
    worker.until_ended(1).await;
    worker.handle.pause(Set::Work).unwrap();
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_rate_limited_job_is_deferred_and_pauses_its_queue() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let runs = Log::<(u32, Duration)>::default();
    let (start, limited) = (tokio::time::Instant::now(), Arc::new(AtomicBool::new(true)));
    let state = (runs.clone(), limited.clone(), start);
    let handler = FnHandler::<Task, _>::with(state, async |(runs, limited, start), Task(number), _| {
        if limited.swap(false, std::sync::atomic::Ordering::SeqCst) {
            return Err(JobError::rate_limited(SECOND * 30, "the provider answers 429"));
        }
        note(&runs, (number, start.elapsed()));
        Ok(())
    });
    for number in 0..20 {
        producer.enqueue(&Task(number)).await.unwrap();
    }
    let builder =
        Worker::<Set>::builder(backend.clone()).concurrency(1).queues(&[Set::Work]).handler(handler);
    let worker = Running::start(builder).await;
    until("it is paused", || !worker.handle.paused().is_empty()).await;
    assert_eq!(worker.handle.paused()[Set::Work.name()].why, "the provider answers 429");
    tokio::time::sleep(SECOND * 29).await;
    assert_eq!((worker.ended(), backend.deferred(Set::Work).len()), (0, 1), "the backlog stays");
    worker.until_ended(20).await;
    let runs = noted(&runs);
    assert!(runs.iter().all(|(_, at)| (SECOND * 30..SECOND * 34).contains(at)), "{runs:?}");
    assert_eq!(worker.stats().deferred, 1);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_throttles_only_its_own_queue() {
    queue_set!(Rated { Slow: |queue| queue.rate("10/s".parse().unwrap()), Fast });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Rated::Slow, name = "slow")]
    struct Slow;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Rated::Fast, name = "fast")]
    struct Fast;
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Rated>::new(backend.clone()).await.unwrap();
    for _ in 0..50 {
        producer.enqueue(&Slow).await.unwrap();
        producer.enqueue(&Fast).await.unwrap();
    }
    let start = tokio::time::Instant::now();
    let slow = FnHandler::<Slow, _>::new(async |_, _| Ok(()));
    let fast = FnHandler::<Fast, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Rated>::builder(backend).handler(slow).handler(fast)).await;
    let ended = |queue: Rated| worker.stats().queues[queue.name()].succeeded;
    until("the fast ones are done", || ended(Rated::Fast) == 50).await;
    assert!(ended(Rated::Slow) <= 2, "{}", ended(Rated::Slow));
    until("the slow ones are done", || ended(Rated::Slow) == 50).await;
    assert!((4_800..5_100).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_pause_holds_for_the_old_queue_as_well() {
    queue_set!(Before { Work });
    queue_set!(After { Work: |queue| queue.drains(Before::Work.name()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Before::Work, name = "renamed")]
    struct Old;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = After::Work, name = "renamed")]
    struct New;
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Before>::new(backend.clone()).await.unwrap();
    let handler = FnHandler::<New, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<After>::builder(backend.clone()).handler(handler)).await;
    producer.enqueue(&Old).await.unwrap();
    worker.until_ended(1).await;
    worker.handle.pause(After::Work).unwrap();
    tokio::time::sleep(SECOND).await;
    producer.enqueue(&Old).await.unwrap();
    tokio::time::sleep(SECOND * 600).await;
    assert_eq!((worker.stats().started, backend.pending(Before::Work).len()), (1, 1));
    worker.handle.resume(After::Work).unwrap();
    worker.until_ended(2).await;
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_prefetch_counts_the_jobs_from_before_a_pause() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for number in 0..20 {
        producer.enqueue(&Task(number)).await.unwrap();
    }
    let endless = FnHandler::<Task, _>::new(async |_, _| std::future::pending().await);
    let worker = Running::start(Worker::<Set>::builder(backend).handler(endless).concurrency(20)).await;
    until("the prefetch is full", || worker.stats().in_flight == 4).await;
    worker.handle.pause_for(Set::Work, SECOND).unwrap();
    tokio::time::sleep(SECOND * 5).await;
    assert_eq!(worker.stats().in_flight, 4);
    worker.cut_off().await;
}
