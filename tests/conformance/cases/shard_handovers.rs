//! Order per key while shards pass between workers and releases.

use std::future::{pending, poll_fn};

use queuey::{Envelope, FnBatchHandler, JobBatch};
use tokio::time::sleep;

use super::*;

/// Key, number and redeliveries of a run.
type Run = (u32, u32, u32);

/// Declares the set `Next`, which has the queue of `Set` with other shards, and its job `NextBook`.
macro_rules! next_release {
    ($shards:expr) => {
        next_release!($shards, None);
    };
    ($shards:expr, $drains_shards:expr) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        struct Next;
        impl QueueSet for Next {
            fn all() -> &'static [Self] {
                &[Next]
            }
            fn name(&self) -> &'static str {
                Set::Work.name()
            }
            fn config(&self) -> QueueConfig {
                let mut config = Set::Work.config();
                (config.shards, config.drains_shards) = ($shards, $drains_shards);
                config
            }
            fn from_name(name: &str) -> Option<Self> {
                Set::from_name(name).map(|_| Next)
            }
        }
        #[derive(Serialize, Deserialize)]
        struct NextBook(u32, u32);
        impl Job for NextBook {
            type Queue = Next;
            const NAME: &'static str = "book";
            const QUEUE: Next = Next;
            fn order_key(job: &Self) -> Option<String> {
                Next.config().shards.map(|_| job.0.to_string())
            }
        }
    };
}

/// Starts a worker that records each run, and then calls `handle`.
async fn start<J: Job, F: Future<Output = JobResult> + Send + 'static>(
    world: &World,
    runs: &Log<Run>,
    handle: impl Fn(Run, JobContext) -> F + Send + Sync + 'static,
) -> Running {
    let runs = runs.clone();
    let handler = FnHandler::<J, _>::new(move |job: J, ctx: JobContext| {
        let (key, number) = serde_json::from_value(serde_json::to_value(job).unwrap()).unwrap();
        note(&runs, (key, number, ctx.redeliveries));
        handle((key, number, ctx.redeliveries), ctx)
    });
    Running::start(
        Worker::<J::Queue>::builder(world.backend.clone()).job_timeout(Duration::MAX).handler(handler),
    )
    .await
}

async fn succeed(_: Run, _: JobContext) -> JobResult {
    Ok(())
}

/// Runs the jobs of keys from 100 on until the shutdown.
async fn run_high_keys_long((key, ..): Run, ctx: JobContext) -> JobResult {
    if key >= 100 {
        ctx.cancelled().await;
    }
    Ok(())
}

async fn until_health_says(worker: &Running, words: &str) {
    until(words, || worker.handle.health().checks.iter().any(|check| check.detail.contains(words))).await;
}

async fn enqueue<J: Job>(world: &World, jobs: impl IntoIterator<Item = J>) {
    let results = producer::<J::Queue>(world).await.enqueue_many(&Vec::from_iter(jobs)).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

fn numbers(runs: &Log<Run>, key: u32) -> Vec<u32> {
    noted(runs).iter().filter(|run| run.0 == key).map(|run| run.1).collect()
}

/// Receives a whole prefetch from the only shard and returns it, as a worker does that is leaving.
async fn pass_through(world: &World, config: QueueConfig) {
    world.backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let transport = world.backend.shard_transport();
    let (mut consumer, mut held) = (transport.subscribe_shards(&config).await.unwrap(), Vec::new());
    for _ in 0..config.prefetch {
        held.push(poll_fn(|cx| consumer.poll_message(cx)).await.unwrap());
    }
    drop(held);
}

pub(crate) async fn different_prefetches_keep_the_order(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(2));
    enqueue(&world, (0..12).map(|number| Book(0, number))).await;
    pass_through(&world, Set::Work.config().prefetch(8)).await;
    pass_through(&world, Set::Work.config()).await;
    let runs = Log::default();
    let worker = start::<Book, _>(&world, &runs, succeed).await;
    worker.until_ended(12).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), Vec::from_iter(0..12));
}

pub(crate) async fn a_job_past_the_ack_timeout_leaves_the_other_keys_in_order(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).ack_timeout(Duration::from_secs(3)));
    let handle = async |run: Run, ctx: JobContext| {
        if run == (1, 0, 0) {
            ctx.cancelled().await;
        }
        sleep(Duration::from_millis(100)).await;
        Ok(())
    };
    let runs = Log::default();
    let workers =
        [start::<Book, _>(&world, &runs, handle).await, start::<Book, _>(&world, &runs, handle).await];
    enqueue(&world, [Book(1, 0)].into_iter().chain((0..50).map(|number| Book(0, number)))).await;
    until("all jobs ran", || numbers(&runs, 0).contains(&49) && numbers(&runs, 1).len() > 1).await;
    futures_util::future::join_all(workers.map(Running::stop)).await;
    let mut order = numbers(&runs, 0);
    order.dedup();
    assert_eq!(order, Vec::from_iter(0..50));
}

pub(crate) async fn a_shard_that_passes_through_idle_consumers_counts_no_redelivery(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(2).redelivery_limit(1));
    let runs = Log::default();
    for key in 0..2 {
        enqueue(&world, [Book(key, 0), Book(key, 1)]).await;
        pass_through(&world, Set::Work.config()).await;
        let worker = start::<Book, _>(&world, &runs, succeed).await;
        worker.until_ended(2).await;
        worker.stop().await;
    }
    assert_eq!(noted(&runs), [(0, 0, 0), (0, 1, 0), (1, 0, 0), (1, 1, 0)]);
}

pub(crate) async fn a_new_worker_stops_no_key_while_long_jobs_run(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2).prefetch(32));
    let runs = Log::default();
    enqueue(&world, (100..110).map(|key| Book(key, 0))).await;
    let old = start::<Book, _>(&world, &runs, run_high_keys_long).await;
    until("long jobs run in both shards", || noted(&runs).len() == 10).await;
    let new = start::<Book, _>(&world, &runs, run_high_keys_long).await;
    sleep(Duration::from_secs(3)).await;
    enqueue(&world, (0..10).map(|key| Book(key, 0))).await;
    until("the other keys ran", || noted(&runs).len() == 20).await;
    tokio::join!(old.stop(), new.stop());
}

pub(crate) async fn health_reports_a_key_that_fills_the_prefetch(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(2));
    enqueue(&world, (0..400).map(|number| Book(0, number))).await;
    let handle = async |_, _| {
        sleep(Duration::from_millis(300)).await;
        Ok(())
    };
    let worker = start::<Book, _>(&world, &Log::default(), handle).await;
    until_health_says(&worker, "fill the prefetch").await;
    worker.stop().await;
}

pub(crate) async fn health_reports_long_jobs_that_block_one_of_two_shards(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2).prefetch(3));
    let shard = |key| Envelope::new(&Book(key, 0)).unwrap().shard();
    let neighbour = (101..).find(|key| shard(*key) == shard(100)).unwrap();
    let elsewhere = (0..).find(|key| shard(*key) != shard(100)).unwrap();
    enqueue(&world, [Book(100, 0), Book(neighbour, 0), Book(100, 1)]).await;
    let worker = start::<Book, _>(&world, &Log::default(), run_high_keys_long).await;
    let busy = async {
        loop {
            enqueue(&world, [Book(elsewhere, 0)]).await;
            sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = until_health_says(&worker, "fill the prefetch") => {}
        () = busy => {}
    }
    worker.stop().await;
}

pub(crate) async fn a_job_without_a_handler_passes_to_a_worker_with_one(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1));
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "other")]
    struct Other;
    let builder = Worker::<Set>::builder(world.backend.clone()).wait_for_handler(Duration::from_secs(60));
    let old = Running::start(builder.handler(FnHandler::<Other, _>::new(|_, _| pending()))).await;
    enqueue(&world, [Book(0, 0), Book(0, 1)]).await;
    until("the job waits for a handler", || old.stats().deferred > 0).await;
    let runs = Log::default();
    let new = start::<Book, _>(&world, &runs, succeed).await;
    until("both jobs ended", || old.ended() + new.ended() == 2).await;
    tokio::join!(old.stop(), new.stop());
    assert_eq!(numbers(&runs, 0), [0, 1]);
}

pub(crate) async fn a_job_that_waits_in_a_former_shard_stops_only_its_key(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1));
    next_release!(Some(2));
    enqueue(&world, [Book(0, 0), Book(1, 0)]).await;
    enqueue(&world, [NextBook(0, 1), NextBook(1, 1)]).await;
    let handle = async |(key, ..): Run, _| {
        if key == 0 { Err(JobError::deferred(Duration::from_secs(86_400))) } else { Ok(()) }
    };
    let runs = Log::default();
    let (one, other) = tokio::join!(
        start::<NextBook, _>(&world, &runs, handle),
        start::<NextBook, _>(&world, &runs, handle)
    );
    until("the other key ran", || numbers(&runs, 1).len() == 2).await;
    tokio::join!(one.stop(), other.stop());
    assert_eq!((numbers(&runs, 0), numbers(&runs, 1)), (vec![0], vec![0, 1]));
}

pub(crate) async fn a_queue_without_shards_finishes_its_former_shards(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2));
    next_release!(None);
    enqueue(&world, (0..4).map(|number| Book(0, number))).await;
    let runs = Log::default();
    let worker = start::<NextBook, _>(&world, &runs, succeed).await;
    worker.until_ended(4).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), [0, 1, 2, 3]);
}

pub(crate) async fn a_job_of_another_producer_gets_the_key_of_its_payload(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2));
    let runs = Log::default();
    let worker = start::<Book, _>(&world, &runs, run_high_keys_long).await;
    for payload in [(100, 0), (100, 1), (100, 2), (0, 0)] {
        let job = Envelope::raw("book", Set::Work.name(), serde_json::value::to_raw_value(&payload).unwrap());
        world.operator.publish_bytes(Set::Work.name(), &job.to_bytes()).await;
    }
    until("both keys have started", || !numbers(&runs, 0).is_empty() && !numbers(&runs, 100).is_empty())
        .await;
    sleep(Duration::from_millis(200)).await;
    assert_eq!(numbers(&runs, 100), [0]);
    worker.stop().await;
}

pub(crate) async fn a_return_to_an_earlier_number_of_shards_keeps_the_order(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2));
    next_release!(Some(1), Some(2));
    world.backend.declare(&[Set::Work.config().shards(1)]).await.unwrap();
    enqueue(&world, (0..3).map(|number| Book(0, number))).await;
    enqueue(&world, (3..6).map(|number| NextBook(0, number))).await;
    let runs = Log::default();
    let worker = start::<NextBook, _>(&world, &runs, succeed).await;
    worker.until_ended(6).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), Vec::from_iter(0..6));
}

pub(crate) async fn health_reports_jobs_that_wait_for_other_shards(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1));
    next_release!(Some(2));
    let runs = Log::default();
    enqueue(&world, [Book(100, 0), Book(100, 1)]).await;
    let old = start::<Book, _>(&world, &runs, run_high_keys_long).await;
    until("the long job runs", || noted(&runs).len() == 1).await;
    enqueue(&world, [NextBook(100, 2)]).await;
    let new = start::<NextBook, _>(&world, &runs, run_high_keys_long).await;
    until_health_says(&new, "the shards of another").await;
    assert_eq!(numbers(&runs, 100), [0]);
    tokio::join!(old.stop(), new.stop());
}

/// Starts a worker that records the size of each call.
async fn start_batches<J: Job>(world: &World, sizes: &Log<usize>, within: Duration) -> Running {
    let handler = FnBatchHandler::<J, _>::with(4, sizes.clone(), async |sizes, jobs: JobBatch<J>| {
        note(&sizes, jobs.len());
        Ok(())
    });
    Running::start(Worker::<J::Queue>::builder(world.backend.clone()).batch_handler(handler.within(within)))
        .await
}

pub(crate) async fn batches_of_ordered_jobs_stay_whole_after_a_crash(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(8));
    enqueue(&world, (0..8).map(|key| Book(key, 0))).await;
    let (runs, sizes) = (Log::default(), Log::default());
    let crashing = start::<Book, _>(&world, &runs, |_, _| pending()).await;
    until("all jobs run", || noted(&runs).len() == 8).await;
    crashing.cut_off().await;
    let worker = start_batches::<Book>(&world, &sizes, Duration::from_secs(3)).await;
    worker.until_ended(8).await;
    worker.stop().await;
    // A call may also count the redeliveries of other jobs, and then has fewer jobs.
    assert!(noted(&sizes).len() <= 4, "{:?}", noted(&sizes));
}

pub(crate) async fn the_jobs_of_one_key_wait_for_their_batches_together(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(64));
    let (within, sizes, began) = (Duration::from_secs(1), Log::default(), tokio::time::Instant::now());
    enqueue(&world, (0..60).map(|number| Book(0, number))).await;
    let worker = start_batches::<Book>(&world, &sizes, within).await;
    worker.until_ended(60).await;
    assert!(began.elapsed() < within * 60, "each job has waited by itself");
    worker.stop().await;
}
