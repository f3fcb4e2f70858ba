//! Jobs that expire before they start, and runs that never overlap.

use queuey::recurring::Schedule;
use tokio::sync::Semaphore;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

const HOUR: Duration = Duration::from_secs(3_600);

pub(crate) async fn only_a_job_that_never_started_expires(world: World) {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, 2 * SECOND)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "code", expires_after = "1s")]
    struct Code(u8);
    let producer = producer::<Set>(&world).await;
    producer.enqueue(&Code(0)).await.unwrap();
    producer.enqueue_with(&Code(1), EnqueueOptions::now().expires_after(HOUR)).await.unwrap();
    tokio::time::sleep(2 * SECOND).await;
    let runs: Log<(u8, u32)> = Log::default();
    let handler =
        FnHandler::<Code, _>::with(runs.clone(), async |runs: Log<_>, Code(id), ctx: JobContext| {
            note(&runs, (id, ctx.attempt));
            if ctx.attempt == 1 { Err(JobError::retryable_msg("busy")) } else { Ok(()) }
        });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(2).await;
    assert_eq!((noted(&runs), worker.stats().expired), (vec![(1, 1), (1, 2)], 1));
    assert_eq!(dead_reasons(&world, Set::Work).await, [""; 0]);
    worker.stop().await;
}

/// The stop finds jobs in transit, in the backlog, and with a slot.
pub(crate) async fn a_stop_keeps_the_expiry_of_each_unstarted_job(world: World) {
    const JOBS: u64 = 150;
    queue_set!(Set { Work: |queue| queue.prefetch(100) });
    #[derive(Serialize, Deserialize)]
    struct Code<const IS_URGENT: bool>;
    impl<const IS_URGENT: bool> Job for Code<IS_URGENT> {
        type Queue = Set;
        const NAME: &'static str = "code";
        const QUEUE: Set = Set::Work;

        fn expires_after() -> Option<Duration> {
            Some(if IS_URGENT { Duration::from_millis(1) } else { HOUR })
        }
    }
    let jobs = Vec::from_iter((0..JOBS).map(|_| Code::<false>));
    producer::<Set>(&world).await.try_enqueue_many(&jobs).await.unwrap();
    let handles: Log<queuey::WorkerHandle> = Log::default();
    let stopping = FnHandler::<Code<false>, _>::with(handles.clone(), async |handles, _, _| {
        noted(&handles)[0].shutdown();
        Ok(())
    });
    let builder = || Worker::<Set>::builder(world.backend.clone()).concurrency(4);
    let first = builder().handler(stopping).build().await.unwrap();
    note(&handles, first.handle());
    first.run().await.unwrap();

    tokio::time::sleep(SECOND / 10).await;
    let second =
        Running::start(builder().handler(FnHandler::<Code<true>, _>::new(async |_, _| Ok(())))).await;
    let acknowledged = noted(&handles)[0].stats().succeeded;
    second.until_ended(JOBS - acknowledged).await;
    // A quorum queue may answer a last ack with a delivery that meets the cancelled consumer, and so counts as redelivered.
    let in_doubt = if queuey_tests::default_kind() == QueueKind::Quorum { acknowledged } else { 0 };
    let stats = second.stats();
    assert!(stats.succeeded <= in_doubt, "{stats:?}");
    assert_eq!(stats.succeeded + stats.expired, JOBS - acknowledged);
    second.stop().await;
}

pub(crate) async fn a_lock_has_one_holder_until_it_is_dropped(world: World) {
    queue_set!(Set { Work });
    producer::<Set>(&world).await;
    let lock = async |name| world.backend.try_lock(Set::Work.name(), name).await.unwrap();
    let (first, other) = (lock("report").await, lock("backup").await);
    assert!(first.is_some() && other.is_some() && lock("report").await.is_none());
    drop(first);
    for _ in 0..3 {
        assert!(lock("report").await.is_some(), "a release that is under way must not count as a holder");
    }
}

pub(crate) async fn a_run_is_skipped_while_an_earlier_run_is_running(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "report")]
    struct Report;
    let (gate, starts) = (Arc::new(Semaphore::new(0)), Log::<()>::default());
    let start = || {
        let handler =
            FnHandler::<Report, _>::with((gate.clone(), starts.clone()), async |(gate, starts), _, _| {
                note(&starts, ());
                drop(gate.acquire().await);
                Ok(())
            });
        let schedule = Schedule::every(SECOND).overlap(false).job(|_| Report);
        Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler).schedule(schedule))
    };
    let workers = [start().await, start().await];
    until("runs are skipped", || workers.iter().map(|worker| worker.stats().discarded).sum::<u64>() >= 2)
        .await;
    assert_eq!(noted(&starts).len(), 1);
    gate.add_permits(1);
    until("the next run starts", || noted(&starts).len() > 1).await;
    for worker in workers {
        worker.stop().await;
    }
}
