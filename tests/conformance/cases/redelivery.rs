//! Redeliveries: counting, isolation, and dead-lettering at the limit.

use super::*;
use futures_util::StreamExt;
use queuey_core::Settlement;

/// Receives a delivery and drops it unsettled, like a crashing worker. Returns the envelope's redelivery
/// count and the broker's redelivered flag.
async fn crash_with_it(world: &World, queue: &QueueConfig) -> (u32, bool) {
    let mut stream = world.backend.consume(queue).await.unwrap();
    let delivery = stream.next().await.unwrap().unwrap();
    (delivery.envelope().redeliveries, delivery.redelivered())
}

pub(crate) async fn a_redelivery_is_counted_on_the_message_before_it_runs(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let runs: Log<(u32, u32)> = Log::default();
    let handler = FnHandler::<Task, _>::with(runs.clone(), async |runs: Log<_>, _job, ctx: JobContext| {
        note(&runs, (ctx.redeliveries, ctx.attempt));
        Ok(())
    });
    producer::<Set>(&world).await.enqueue(&Task).await.unwrap();
    assert_eq!(crash_with_it(&world, &Set::Work.config()).await, (0, false));
    assert_eq!(crash_with_it(&world, &Set::Work.config()).await, (0, true));
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    assert_eq!(noted(&runs), [(1, 1)], "it runs once, as its copy");
    worker.stop().await;
}

pub(crate) async fn a_poison_job_is_dead_lettered_at_its_redelivery_limit(world: World) {
    queue_set!(Set { Work: |queue| queue.redelivery_limit(4) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "killer")]
    struct Killer;
    // The worker is aborted during each run, leaving the delivery unsettled.
    let runs: Log<u32> = Log::default();
    let producer = producer::<Set>(&world).await;
    producer.enqueue(&Killer).await.unwrap();
    for crash in 1.. {
        let handler =
            FnHandler::<Killer, _>::with(runs.clone(), async |runs: Log<_>, _job, ctx: JobContext| {
                note(&runs, ctx.redeliveries);
                std::future::pending().await
            });
        let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
        until("it runs again, or ended", || noted(&runs).len() == crash || worker.ended() == 1).await;
        if worker.ended() == 1 {
            worker.stop().await;
            break;
        }
        worker.cut_off().await;
    }
    assert_eq!(noted(&runs), [0, 1, 2, 3, 4]);
    assert_eq!(dead_reasons(&world, Set::Work).await, ["delivered 5 times without being settled"]);
}

pub(crate) async fn a_limit_of_zero_makes_no_copies(world: World) {
    queue_set!(Set { Work: |queue| queue.redelivery_limit(0) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let runs: Log<u32> = Log::default();
    let handler = FnHandler::<Task, _>::with(runs.clone(), async |runs: Log<_>, _job, ctx: JobContext| {
        note(&runs, ctx.redeliveries);
        Ok(())
    });
    producer::<Set>(&world).await.enqueue(&Task).await.unwrap();
    for _ in 0..30 {
        crash_with_it(&world, &Set::Work.config()).await;
    }
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    assert_eq!(noted(&runs), [0]);
    worker.stop().await;
}

pub(crate) async fn a_job_is_isolated_from_half_its_redelivery_limit(world: World) {
    queue_set!(Set { Work: |queue| queue.redelivery_limit(4) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        suspect: bool,
    }
    /// Number of running jobs, and how many others ran at the same time as the suspected poison job.
    #[derive(Clone, Default)]
    struct Seen {
        running: Arc<std::sync::atomic::AtomicU32>,
        beside_the_suspect: Log<u32>,
    }
    use std::sync::atomic::Ordering::SeqCst;
    let seen = Seen::default();
    let handler = FnHandler::<Task, _>::with(seen.clone(), async |seen: Seen, job, _ctx| {
        let others = seen.running.fetch_add(1, SeqCst);
        if job.suspect {
            note(&seen.beside_the_suspect, others);
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        if job.suspect {
            note(&seen.beside_the_suspect, seen.running.load(SeqCst) - 1);
        }
        seen.running.fetch_sub(1, SeqCst);
        Ok(())
    });
    let producer = producer::<Set>(&world).await;
    producer.enqueue(&Task { suspect: true }).await.unwrap();
    let config = Set::Work.config();
    for _ in 0..2 {
        // Raise the redelivery count as a crash would.
        let mut stream = world.backend.consume(&config).await.unwrap();
        let delivery = stream.next().await.unwrap().unwrap();
        let next = delivery.envelope().redelivered();
        delivery.settle(Settlement::Redeliver { next }).await.unwrap();
    }
    for _ in 0..20 {
        producer.enqueue(&Task { suspect: false }).await.unwrap();
    }
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(21).await;
    assert_eq!(noted(&seen.beside_the_suspect), [0, 0]);
    worker.stop().await;
}

pub(crate) async fn a_requeued_job_keeps_its_counters(world: World) {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(3, Duration::from_secs(1))) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let runs: Log<(u32, u32, u32, u8)> = Log::default();
    let handler = FnHandler::<Task, _>::with(runs.clone(), async |runs: Log<_>, _job, ctx: JobContext| {
        note(&runs, (ctx.attempt, ctx.deferrals, ctx.redeliveries, ctx.priority));
        if noted(&runs).len() < 3 { Err(JobError::requeue()) } else { Ok(()) }
    });
    let producer = producer::<Set>(&world).await;
    producer.enqueue_with(&Task, EnqueueOptions::now().priority(4)).await.unwrap();
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    // A requeued job loses its priority, like a retry.
    assert_eq!(noted(&runs), [(1, 0, 0, 4), (1, 0, 0, 0), (1, 0, 0, 0)]);
    // The copy may finish before the original is settled.
    until("both hand-backs are counted", || worker.stats().requeued == 2).await;
    worker.stop().await;
}

pub(crate) async fn an_impossible_deferral_becomes_a_dead_letter(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "patient")]
    struct Patient;
    let days = if world.has_hold_queues { 30 } else { 400 };
    let delay = Duration::from_secs(days * 86_400);
    let handler = FnHandler::<Patient, _>::with(delay, async |delay, _, _| Err(JobError::deferred(delay)));
    producer::<Set>(&world).await.enqueue(&Patient).await.unwrap();
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    assert_eq!(worker.stats().dead["undeliverable"], 1);
    let reason = dead_reasons(&world, Set::Work).await.remove(0);
    assert!(reason.contains(&format!("delay of {days}d is longer than the queue allows")), "{reason}");
    worker.stop().await;
}
