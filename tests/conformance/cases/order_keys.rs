//! Order per key.

use queuey::{
    Error,
    ops::{DeadLetters, Filter, Replay},
    queue_settings::OnRetry,
    worker_monitoring::CheckState,
};
use tokio::time::{Instant, sleep};

use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

/// Starts a worker that records the key, number and attempt of each run, and then returns `result`.
async fn start<J: Job>(world: &World, runs: &Log<Run>, result: fn(Run, &JobContext) -> JobResult) -> Running {
    let runs = runs.clone();
    let handler = FnHandler::<J, _>::new(move |job: J, ctx: JobContext| {
        let (key, number) = serde_json::from_value(serde_json::to_value(job).unwrap()).unwrap();
        note(&runs, (key, number, ctx.attempt));
        std::future::ready(result((key, number, ctx.attempt), &ctx))
    });
    Running::start(Worker::<J::Queue>::builder(world.backend.clone()).handler(handler)).await
}

/// Key, number and attempt.
type Run = (u32, u32, u32);

async fn enqueue<J: Job>(world: &World, jobs: impl IntoIterator<Item = J>) {
    let results = producer::<J::Queue>(world).await.enqueue_many(&Vec::from_iter(jobs)).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

fn numbers(runs: &Log<Run>, key: u32) -> Vec<u32> {
    noted(runs).iter().filter(|run| run.0 == key).map(|run| run.1).collect()
}

fn defer_the_first_of_key_zero(run: Run, _: &JobContext) -> JobResult {
    if run == (0, 0, 1) { Err(JobError::deferred(100 * HOUR)) } else { Ok(()) }
}

pub(crate) async fn keys_run_side_by_side_and_each_key_in_order(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2));
    let (log, barrier) = (Log::default(), Arc::new(tokio::sync::Barrier::new(4)));
    let handler = FnHandler::<Book, _>::with(
        (log.clone(), barrier),
        async |(log, barrier): (Log<Run>, Arc<tokio::sync::Barrier>), job: Book, _| {
            note(&log, (job.0, job.1, 0));
            barrier.wait().await;
            note(&log, (job.0, job.1, 0));
            Ok(())
        },
    );
    enqueue(&world, (0..40).map(|n| Book(n % 4, n / 4))).await;
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(40).await;
    worker.stop().await;
    (0..4).for_each(|key| assert_eq!(numbers(&log, key), Vec::from_iter((0..20).map(|n| n / 2))));
}

pub(crate) async fn a_waiting_key_blocks_no_other_until_it_fills_the_prefetch(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).prefetch(4));
    let runs = Log::default();
    enqueue(&world, [Book(0, 0), Book(0, 1)].into_iter().chain((0..50).map(|n| Book(1, n)))).await;
    let worker = start::<Book>(&world, &runs, defer_the_first_of_key_zero).await;
    worker.until_ended(50).await;
    let is_blocked = || {
        let checks = worker.handle.health().checks;
        checks
            .iter()
            .any(|check| check.state == CheckState::Degraded && check.detail.contains("waiting keys"))
    };
    assert!(!is_blocked());
    enqueue(&world, [Book(0, 2), Book(0, 3)]).await;
    until("health reports the shard", is_blocked).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), [0]);
}

pub(crate) async fn later_jobs_overtake_a_waiting_job_if_allowed(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1).on_retry(OnRetry::Overtake));
    let runs = Log::default();
    enqueue(&world, (0..3).map(|n| Book(0, n))).await;
    let worker = start::<Book>(&world, &runs, defer_the_first_of_key_zero).await;
    worker.until_ended(2).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), [0, 1, 2]);
}

pub(crate) async fn a_handover_keeps_attempts_and_due_times(world: World) {
    const DELAY: Duration = Duration::from_secs(2);
    ordered!(Set, Book, |queue| queue.shards(1).retry(RetryPolicy::fixed(2, DELAY)));
    let fail_the_first =
        |run: Run, _: &JobContext| if run.1 == 0 { Err(JobError::retryable_msg("no")) } else { Ok(()) };
    enqueue(&world, [Book(0, 0), Book(0, 1)]).await;
    let (runs, began) = (Log::default(), Instant::now());
    let first = start::<Book>(&world, &runs, fail_the_first).await;
    until("the job waits", || first.stats().retried == 1).await;
    first.stop().await;
    let second = start::<Book>(&world, &runs, fail_the_first).await;
    until("the job after the dead letter runs", || noted(&runs).len() == 3).await;
    assert!(began.elapsed() >= DELAY);
    second.stop().await;
    assert_eq!(noted(&runs), [(0, 0, 1), (0, 0, 2), (0, 1, 1)]);
    let dead = world.operator.dead(Set::Work.name()).await;
    let dead = queuey::Envelope::from_bytes(&dead[0].body).unwrap();
    assert_eq!((dead.attempt, &*dead.attempt_errors()[0].message), (2, "no"));
}

pub(crate) async fn a_deferral_may_outlast_the_ack_timeout(world: World) {
    const DELAY: Duration = Duration::from_secs(7);
    ordered!(Set, Book, |queue| queue.shards(1).ack_timeout(Duration::from_secs(6)));
    enqueue(&world, [Book(0, 0), Book(0, 1)]).await;
    let (runs, began) = (Log::default(), Instant::now());
    let defer_once = |run: Run, ctx: &JobContext| {
        if run.1 + ctx.deferrals == 0 { Err(JobError::deferred(DELAY)) } else { Ok(()) }
    };
    let worker = start::<Book>(&world, &runs, defer_once).await;
    worker.until_ended(2).await;
    assert!(began.elapsed() >= DELAY);
    assert_eq!((numbers(&runs, 0), worker.stats().redelivered), (vec![0, 0, 1], 0));
    worker.stop().await;
}

pub(crate) async fn a_new_worker_gets_a_share_although_keys_wait(world: World) {
    ordered!(Set, Book, |queue| queue.shards(4));
    let defer_first =
        |run: Run, _: &JobContext| if run.1 == 0 { Err(JobError::deferred(100 * HOUR)) } else { Ok(()) };
    let (old_runs, new_runs) = (Log::default(), Log::default());
    enqueue(&world, (100..120).map(|key| Book(key, 0))).await;
    let old = start::<Book>(&world, &old_runs, defer_first).await;
    until("a job waits in each shard", || old.stats().deferred == 20).await;
    let new = start::<Book>(&world, &new_runs, defer_first).await;
    queuey_tests::eventually("both workers run jobs", async || {
        let before = (old.ended(), new.ended());
        enqueue(&world, (0..20).map(|key| Book(key, 1))).await;
        until("all ran", || old.ended() + new.ended() >= before.0 + before.1 + 20).await;
        old.ended() > before.0 && new.ended() > before.1
    })
    .await;
    tokio::join!(old.stop(), new.stop());
    assert!(noted(&new_runs).iter().all(|run| run.1 == 1), "a waiting job ran early");
}

pub(crate) async fn pauses_keep_the_order_and_repeat_no_job(world: World) {
    ordered!(Set, Book, |queue| queue
        .shards(2)
        .prefetch(50)
        .redelivery_limit(3)
        .rate("200/s".parse().unwrap()));
    let runs = Log::default();
    enqueue(&world, (0..200).map(|n| Book(n % 4, n / 4))).await;
    let worker = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    for round in 1..8 {
        worker.until_ended(round * 20).await;
        match round % 2 {
            0 => worker.handle.pause(Set::Work).unwrap(),
            _ => worker.handle.pause_for(Set::Work, Duration::from_secs(60)).unwrap(),
        }
        sleep(Duration::from_millis(50)).await;
        worker.handle.resume(Set::Work).unwrap();
    }
    worker.until_ended(200).await;
    (0..4).for_each(|key| assert_eq!(numbers(&runs, key), Vec::from_iter(0..50)));
    worker.handle.pause(Set::Work).unwrap();
    let other = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    enqueue(&world, (0..4).map(|key| Book(key, 50))).await;
    other.until_ended(4).await;
    tokio::join!(worker.stop(), other.stop());
}

pub(crate) async fn a_delayed_job_joins_its_key_while_no_worker_runs(world: World) {
    ordered!(Set, Book, |queue| queue.shards(1));
    let (producer, runs) = (producer::<Set>(&world).await, Log::default());
    producer.enqueue_after(&Book(0, 1), Duration::from_secs(1)).await.unwrap();
    producer.enqueue_after(&Book(0, 2), Duration::from_secs(2)).await.unwrap();
    let shard = &Set::Work.config().shard_names()[0];
    queuey_tests::eventually("both are in the shard", async || {
        world.operable.level(shard).await.unwrap().ready == 2
    })
    .await;
    enqueue(&world, [Book(0, 3)]).await;
    let worker = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    worker.until_ended(3).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), [1, 2, 3]);
}

pub(crate) async fn jobs_with_equal_delays_keep_their_order_with_two_workers(world: World) {
    const DELAY: Duration = Duration::from_secs(3);
    ordered!(Set, Book, |queue| queue.shards(2).prefetch(4));
    let (producer, runs) = (producer::<Set>(&world).await, Log::default());
    let first = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    let second = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    let began = Instant::now();
    for number in 0..30 {
        // A deferral has a higher priority, which must not count in a shard.
        let options =
            if number % 2 == 0 { EnqueueOptions::after(DELAY) } else { EnqueueOptions::deferred(DELAY) };
        producer.enqueue_with(&Book(0, number), options).await.unwrap();
    }
    until("the first ran", || !noted(&runs).is_empty()).await;
    assert!(began.elapsed() >= DELAY);
    until("all ran", || noted(&runs).len() == 30).await;
    tokio::join!(first.stop(), second.stop());
    assert_eq!(numbers(&runs, 0), Vec::from_iter(0..30));
}

pub(crate) async fn replayed_delayed_and_keyless_jobs_reach_the_shards(world: World) {
    ordered!(Set, Book, |queue| queue.shards(2));
    let runs = Log::default();
    enqueue(&world, (0..5).map(|n| Book(0, n))).await;
    let worker = start::<Book>(&world, &runs, |_, _| Err(JobError::fatal_msg("no"))).await;
    worker.until_ended(5).await;
    worker.stop().await;
    let letters = DeadLetters::of(world.operable.clone(), Set::Work.name()).await.unwrap();
    assert_eq!(letters.replay(Replay::of(Filter::new())).await.unwrap().replayed, 5);
    enqueue(&world, [Book(0, 5)]).await;
    producer::<Set>(&world).await.enqueue_after(&Book(0, 6), Duration::from_secs(1)).await.unwrap();
    let keyless =
        queuey::Envelope::raw("book", Set::Work.name(), serde_json::value::to_raw_value(&(1, 0)).unwrap());
    world.backend.publish(&keyless, None).await.unwrap();
    let garbage = [queuey_core::operate::Message::new("garbage")];
    world.operable.put(&Set::Work.config().shard_names()[0], &garbage).await.remove(0).unwrap();
    let worker = start::<Book>(&world, &runs, |_, _| Ok(())).await;
    until("all ended", || worker.ended() == 8 && worker.stats().malformed == 1).await;
    worker.stop().await;
    assert_eq!(numbers(&runs, 0), Vec::from_iter((0..5).chain(0..7)));
}

pub(crate) async fn new_shards_start_when_the_former_shards_are_empty(world: World) {
    ordered!(Old, OldBook, |queue| queue.shards(1).retry(RetryPolicy::fixed(2, Duration::from_secs(2))));
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    enum New {
        Work,
    }
    impl QueueSet for New {
        fn all() -> &'static [Self] {
            &[New::Work]
        }
        fn name(&self) -> &'static str {
            Old::Work.name()
        }
        fn config(&self) -> QueueConfig {
            Old::Work.config().shards(2).drains_shards(1)
        }
        fn from_name(name: &str) -> Option<Self> {
            Old::from_name(name).map(|_| New::Work)
        }
    }
    #[derive(Serialize, Deserialize)]
    struct Book(u32, u32);
    impl Job for Book {
        type Queue = New;
        const NAME: &'static str = "book";
        const QUEUE: New = New::Work;
        fn order_key(job: &Self) -> Option<String> {
            Some(job.0.to_string())
        }
    }
    enqueue(&world, [OldBook(0, 0), OldBook(0, 1)]).await;
    enqueue(&world, [Book(0, 2)]).await;
    let fail_once =
        |run: Run, _: &JobContext| if run == (0, 0, 1) { Err(JobError::retryable_msg("no")) } else { Ok(()) };
    let runs = Log::default();
    let first = start::<Book>(&world, &runs, fail_once).await;
    until("the former shard has only unacknowledged jobs", || first.stats().retried == 1).await;
    let second = start::<Book>(&world, &runs, fail_once).await;
    until("all ran", || noted(&runs).len() == 4).await;
    tokio::join!(first.stop(), second.stop());
    assert_eq!(numbers(&runs, 0), [0, 0, 1, 2]);
}

pub(crate) async fn a_key_without_shards_and_a_long_retry_are_refused(world: World) {
    ordered!(Plain, Stray, |queue| queue);
    let refused = producer::<Plain>(&world).await.enqueue(&Stray(0, 0)).await;
    assert!(matches!(refused, Err(Error::InvalidOption { .. })), "{refused:?}");
    ordered!(Set, Book, |queue| queue.shards(1).retry(RetryPolicy::fixed(2, HOUR)));
    let builder =
        Worker::<Set>::builder(world.backend.clone()).handler(FnHandler::<Book, _>::new(async |_, _| Ok(())));
    assert!(builder.build().await.unwrap_err().to_string().contains("half of `ack_timeout`"));
}

pub(crate) async fn a_job_that_no_shard_accepts_passes_the_dead_letter_hook(world: World) {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    // Shards need a job with a key.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "keyed", key = 0)]
    struct Keyed(u8);
    let causes: Log<queuey::job_handling::DeadLetterCause> = Log::default();
    let hook_causes = causes.clone();
    let hook = queuey::FnDeadLetterHook::new(move |dead: queuey::DeadLetter| {
        note(&hook_causes, dead.cause);
        std::future::ready(())
    });
    let builder = Worker::<Set>::builder(world.backend.clone()).on_dead_letter(hook);
    let worker = Running::start(builder.handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))).await;
    // Another client may publish what no backend of queuey accepts.
    let job = queuey::Envelope::new(&Task).unwrap().with_correlation_id("x".repeat(256));
    world.operator.publish_bytes(Set::Work.name(), &job.to_bytes()).await;
    worker.until_ended(1).await;
    assert_eq!(noted(&causes), [queuey::job_handling::DeadLetterCause::Undeliverable]);
    assert_eq!(dead_reasons(&world, Set::Work).await.len(), 1);
    worker.stop().await;
}
