//! Batch handlers: filling, outcomes, redeliveries, shutdown and pause.

use queuey::{FnBatchHandler, JobBatch, job_handling::BatchHandler};
use queuey_tests::{Heard, eventually};
use tokio::time::{Instant, sleep};

use super::*;

/// A wait for a batch that outlasts each test on the real clock.
const LONG: Duration = Duration::from_secs(400);

/// Declares the queue set `Set` and its job `Row`.
macro_rules! rows {
    () => {
        queue_set!(Set {
            Work: |queue| queue.prefetch(2).retry(RetryPolicy::fixed(2, Duration::from_secs(1)))
        });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "row")]
        struct Row(u32);
    };
}

async fn enqueue<J: Job>(world: &World, jobs: impl Iterator<Item = J>) {
    world.backend.declare(&[J::QUEUE.config()]).await.unwrap();
    for job in jobs {
        let envelope = queuey::Envelope::new(&job).unwrap();
        world.backend.publish_many(&[envelope]).await.remove(0).unwrap();
    }
}

/// Returns a handler that records the size of each call.
fn counting<J: Job>(size: usize, sizes: &Log<usize>) -> impl BatchHandler<Job = J> + use<J> {
    let handler = FnBatchHandler::<J, _>::with(size, sizes.clone(), async |sizes: Log<_>, jobs| {
        note(&sizes, jobs.len());
        Ok(())
    });
    handler.within(LONG)
}

fn builder<Q: QueueSet>(world: &World) -> WorkerBuilder<Q> {
    Worker::<Q>::builder(world.backend.clone())
}

pub(crate) async fn a_batch_starts_when_it_is_full_or_due(world: World) {
    rows!();
    #[handler(batch = 10, within = "2s")]
    async fn write(jobs: JobBatch<Row>, State(calls): State<Log<(Vec<u32>, Instant)>>) {
        note(&calls, (jobs.iter().map(|row| row.0).collect(), Instant::now()));
    }
    enqueue(&world, (0..23).map(Row)).await;
    let (calls, heard, start) = (Log::<(Vec<u32>, Instant)>::default(), Heard::default(), Instant::now());
    let worker = builder::<Set>(&world).discover_handlers().state(calls.clone()).observer(heard.clone());
    let worker = Running::start(worker.concurrency(1)).await;
    worker.until_ended(23).await;
    worker.stop().await;
    let (rows, times): (Vec<_>, Vec<_>) = noted(&calls).into_iter().unzip();
    assert_eq!(rows, [0..10, 10..20, 20..23].map(Vec::from_iter));
    let due = start + Duration::from_secs(2);
    assert!(times[1] <= start + world.slack && (due..=due + world.slack).contains(&times[2]), "{times:?}");
    assert_eq!(["BatchStarted", "started", "settled succeeded"].map(|what| heard.count(what)), [3, 23, 23]);
}

pub(crate) async fn each_job_of_a_batch_has_its_own_outcome(world: World) {
    rows!();
    let calls: Log<Vec<(u32, u32)>> = Log::default();
    let handler = FnBatchHandler::<Row, _>::with(6, calls.clone(), async |calls: Log<_>, jobs| {
        let mut runs: Vec<_> = (0..jobs.len()).map(|at| (jobs[at].0, jobs.context(at).attempt)).collect();
        runs.sort_unstable();
        note(&calls, runs);
        if noted(&calls).len() > 1 {
            jobs.fail(0, JobError::discard_msg("unwanted"));
            return Err(JobError::retryable_msg("all"));
        }
        jobs.fail(1, JobError::fatal_msg("one"));
        jobs.fail(2, JobError::retryable_msg("later"));
        jobs.fail(3, JobError::retryable_msg("later"));
        Ok(())
    });
    enqueue(&world, (0..5).map(Row)).await;
    let undecodable = serde_json::value::to_raw_value("text").unwrap();
    let undecodable = queuey::Envelope::raw(Row::NAME, Set::Work.name(), undecodable);
    world.operator.publish_bytes(Set::Work.name(), &undecodable.to_bytes()).await;
    let worker =
        Running::start(builder::<Set>(&world).batch_handler(handler.within(Duration::from_secs(2)))).await;
    worker.until_ended(6).await;
    assert_eq!(noted(&calls), [vec![(0, 1), (1, 1), (2, 1), (3, 1), (4, 1)], vec![(2, 2), (3, 2)]]);
    let stats = worker.stats();
    assert_eq!((stats.succeeded, stats.discarded, stats.dead["fatal"], stats.dead["decode"]), (2, 1, 1, 1));
    let exhausted = "max attempts (2) exhausted after attempt 2: all".to_owned();
    assert!(dead_reasons(&world, Set::Work).await.contains(&exhausted));
    worker.stop().await;
}

pub(crate) async fn a_batch_stays_together_after_one_crash_and_runs_one_by_one_after_two(world: World) {
    rows!();
    enqueue(&world, (0..5).map(Row)).await;
    for _ in 0..2 {
        let sizes: Log<usize> = Log::default();
        let endless = FnBatchHandler::<Row, _>::with(5, sizes.clone(), async |sizes: Log<_>, jobs| {
            note(&sizes, jobs.len());
            std::future::pending().await
        });
        let crashing = Running::start(builder::<Set>(&world).batch_handler(endless.within(LONG))).await;
        until("the batch runs", || !noted(&sizes).is_empty()).await;
        assert_eq!(noted(&sizes), [5]);
        crashing.cut_off().await;
        eventually("all are requeued", async || world.operator.ready(Set::Work.name()).await == 5).await;
    }
    // Each call records its size at the start, and a zero at the end.
    let events: Log<usize> = Log::default();
    let handler = FnBatchHandler::<Row, _>::with(5, events.clone(), async |events: Log<_>, jobs| {
        note(&events, jobs.len());
        sleep(Duration::from_millis(20)).await;
        note(&events, 0);
        Ok(())
    });
    let worker =
        Running::start(builder::<Set>(&world).batch_handler(handler.within(LONG).concurrency(3))).await;
    worker.until_ended(5).await;
    assert_eq!(noted(&events), [1, 0].repeat(5));
    worker.stop().await;
}

pub(crate) async fn a_shutdown_and_a_pause_return_a_filling_batch_for_the_next_batch(world: World) {
    rows!();
    enqueue(&world, (0..4).map(Row)).await;
    let (sizes, start) = (Log::default(), Instant::now());
    for pauses in [false, true] {
        let heard = Heard::default();
        let worker = builder::<Set>(&world).batch_handler(counting::<Row>(5, &sizes)).observer(heard.clone());
        let worker = Running::start(worker).await;
        until("all wait in the worker", || heard.count("delivered") == 4).await;
        if pauses {
            worker.handle.pause(Set::Work).unwrap();
        } else {
            worker.handle.shutdown();
        }
        eventually("all are ready again", async || world.operator.ready(Set::Work.name()).await == 4).await;
        worker.stop().await;
    }
    let worker = Running::start(builder::<Set>(&world).batch_handler(counting::<Row>(4, &sizes))).await;
    worker.until_ended(4).await;
    assert_eq!(noted(&sizes), [4]);
    assert!(start.elapsed() < LONG);
    worker.stop().await;
}
