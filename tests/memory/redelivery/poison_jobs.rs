//! Isolation of suspected poison jobs, and its effect on other jobs.

use std::time::Duration;

use futures_util::StreamExt;
use queuey::{Backend, Envelope};
use queuey_core::Settlement;
use queuey_tests::{Hooked, Running, queue_set, until};
use tokio::time::Instant;

use crate::fixtures::{
    faulty_backend::{Fate, Faulty},
    *,
};

/// Declares a job type with a run time in milliseconds.
macro_rules! timed_job {
    ($job:ident = $name:literal, $queue:expr) => {
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = $queue, name = $name)]
        struct $job {
            number: u32,
            ms: u64,
        }
    };
}

/// Job number, start and end of each run.
type Runs = Log<(u32, Instant, Instant)>;

async fn timed(runs: Runs, number: u32, ms: u64) -> JobResult {
    let start = Instant::now();
    tokio::time::sleep(Duration::from_millis(ms)).await;
    note(&runs, (number, start, Instant::now()));
    Ok(())
}

/// Receives `count` deliveries and drops them unsettled.
async fn hand_back(backend: &MemoryBackend, config: &QueueConfig, count: usize) {
    let mut stream = backend.consume(config).await.unwrap();
    let mut hands = Vec::new();
    for _ in 0..count {
        hands.push(stream.next().await.unwrap().unwrap());
    }
    drop(hands);
}

/// Defines a test in which 100 of 200 one-second jobs were redelivered twice, while a second queue receives
/// short jobs.
macro_rules! storm {
    ($name:ident, $limit:expr, $priorities:expr, $concurrency:expr, $pause_ms:expr) => {
        #[tokio::test(start_paused = true)]
        async fn $name() {
            queue_set!(Set {
                Work: |queue| queue.prefetch(200).redelivery_limit($limit).max_priority($priorities),
                Other,
            });
            timed_job!(Stormy = "stormy", Set::Work);
            timed_job!(Calm = "calm", Set::Other);
            let backend = MemoryBackend::new();
            let producer = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
            for number in 0..200 {
                let mut envelope = Envelope::new(&Stormy { number, ms: 1000 }).unwrap();
                envelope.redeliveries = u32::from(number < 100);
                backend.publish(&envelope, None).await.unwrap();
            }
            hand_back(&backend, &Set::Work.config(), 100).await;
            let (stormy, calm) = (Runs::default(), Runs::default());
            let builder = Worker::<Set>::builder(Arc::new(backend.clone()))
                .concurrency($concurrency)
                .handler(FnHandler::<Stormy, _>::with(stormy.clone(), async |runs, job: Stormy, _| {
                    timed(runs, job.number, job.ms).await
                }))
                .handler(FnHandler::<Calm, _>::with(calm.clone(), async |runs, job: Calm, _| {
                    timed(runs, job.number, job.ms).await
                }));
            let worker = Running::start(builder).await;
            let mut enqueued = Vec::new();
            for number in 0..60 {
                enqueued.push(Instant::now());
                producer.enqueue(&Calm { number, ms: 10 }).await.unwrap();
                tokio::time::sleep(Duration::from_millis($pause_ms)).await;
            }
            worker.until_ended(260).await;
            // Allow a second for a free slot or for running jobs to end, and a second for one isolated job.
            let waits: Vec<_> =
                noted(&calm).iter().map(|(number, start, _)| *start - enqueued[*number as usize]).collect();
            assert!(waits.iter().all(|wait| *wait <= Duration::from_millis(3_020)), "{waits:?}");
            // The suspected poison jobs ran in isolation.
            let all: Vec<_> = noted(&stormy);
            if $limit == 2 {
                for (number, start, end) in all.iter().filter(|(number, ..)| *number < 100) {
                    let beside =
                        all.iter().chain(&noted(&calm)).filter(|run| run.1 < *end && *start < run.2).count();
                    assert_eq!(beside, 1, "{number} ran beside others");
                }
            }
            // Every job is accounted for.
            let dead = if $limit == 1 { 100 } else { 0 };
            let stats = worker.stats();
            assert_eq!((all.len(), noted(&calm).len()), (200 - dead, 60));
            assert_eq!((stats.started, stats.succeeded), (260 - dead as u64, 260 - dead as u64));
            assert_eq!(backend.dead_letters(Set::Work.name()).len(), dead);
            assert_eq!(stats.dead_total(), dead as u64);
            let rest = (
                stats.retried,
                stats.deferred,
                stats.discarded,
                stats.requeued,
                stats.settle_failures,
                stats.in_flight,
            );
            assert_eq!(rest, (0, 0, 0, 0, 0, 0));
            assert_eq!(worker.stop().await, queuey::RunReport::default());
        }
    };
}

storm!(a_storm_under_a_limit_of_1, 1, 10, 32, 500);
storm!(a_storm_under_a_limit_of_2, 2, 10, 32, 500);
storm!(a_storm_under_a_limit_of_20, 20, 10, 32, 500);
storm!(a_storm_without_priorities_under_a_limit_of_1, 1, 0, 32, 500);
storm!(a_storm_without_priorities_under_a_limit_of_2, 2, 0, 32, 500);
storm!(a_storm_without_priorities_under_a_limit_of_20, 20, 0, 32, 500);
storm!(a_storm_in_few_slots_under_a_limit_of_2, 2, 10, 3, 2500);
storm!(a_storm_in_few_slots_without_priorities_under_a_limit_of_2, 2, 0, 3, 2500);

#[tokio::test(start_paused = true)]
async fn no_slot_is_kept_for_a_copy_that_goes_to_the_back() {
    for prefetch in [1, 2, 4, 5, 16] {
        queue_set!(Set { Work: |queue| queue.redelivery_limit(2).max_priority(0) });
        timed_job!(Task = "task", Set::Work);
        let backend = MemoryBackend::new();
        let config = Set::Work.config().prefetch(prefetch);
        backend.declare(&[Set::Work.config()]).await.unwrap();
        for number in 0..104 {
            let mut envelope = Envelope::new(&Task { number, ms: 10 }).unwrap();
            envelope.redeliveries = u32::from(number < 4);
            backend.publish(&envelope, None).await.unwrap();
        }
        hand_back(&backend, &Set::Work.config(), 4).await;
        let runs = Runs::default();
        let handler = FnHandler::<Task, _>::with(runs.clone(), async |runs, job: Task, _| {
            timed(runs, job.number, job.ms).await
        });
        let begin = Instant::now();
        let builder = Worker::<Set>::builder(Arc::new(backend.clone()))
            .handler(handler)
            .concurrency(config.prefetch.into());
        let worker = Running::start(builder).await;
        worker.until_ended(104).await;
        let first = noted(&runs).iter().filter(|run| run.0 >= 4).map(|run| run.1).min().unwrap() - begin;
        assert!(
            first < Duration::from_millis(100),
            "prefetch {prefetch}: the first of the others ran after {first:?}"
        );
        worker.stop().await;
    }
}

/// Defines a test with three suspected poison jobs ahead of 17 others. The first job hangs. `$fate` is the
/// outcome of republishing them.
macro_rules! hangs {
    ($name:ident, $priorities:expr, $fate:expr) => {
        #[tokio::test(start_paused = true)]
        async fn $name() {
            // In production, the ack timeout redelivers a hanging job until it is isolated.
            queue_set!(Set { Work: |queue| queue.redelivery_limit(2).max_priority($priorities) });
            timed_job!(Task = "task", Set::Work);
            let backend = Faulty::new(|settlement| match settlement {
                Settlement::Redeliver { .. } => $fate,
                _ => Fate::Passes,
            });
            backend.inner.declare(&[Set::Work.config()]).await.unwrap();
            for number in 0..20 {
                let mut envelope = Envelope::new(&Task { number, ms: 10 }).unwrap();
                envelope.redeliveries = u32::from(number < 3);
                backend.inner.publish(&envelope, None).await.unwrap();
            }
            hand_back(&backend.inner, &Set::Work.config(), 3).await;
            let handler =
                FnHandler::<Task, _>::with(Runs::default(), async |runs, job: Task, _| match job.number {
                    0 => std::future::pending().await,
                    _ => timed(runs, job.number, job.ms).await,
                });
            let begin = Instant::now();
            let worker =
                Running::start(Worker::<Set>::builder(Arc::new(Hooked(backend))).handler(handler)).await;
            worker.until_ended(19).await;
            // Five minutes of isolation, five for ordinary jobs, and one waiting in vain for the next
            // isolation.
            assert!(begin.elapsed() < Duration::from_secs(700), "{:?}", begin.elapsed());
            worker.cut_off().await;
        }
    };
}

hangs!(a_hanging_job_loses_its_isolation, 10, Fate::Passes);
hangs!(a_hanging_job_loses_its_isolation_without_priorities, 0, Fate::Passes);
hangs!(a_hanging_job_loses_its_isolation_if_copying_fails, 10, Fate::ComesBack);
hangs!(a_hanging_job_loses_its_isolation_if_copying_fails_without_priorities, 0, Fate::ComesBack);

#[tokio::test(start_paused = true)]
async fn one_clean_deploy_makes_no_suspects() {
    // The deploy requeues eight waiting jobs and aborts eight running jobs.
    static LIMIT: Mutex<u32> = Mutex::new(0);
    for limit in [1, 2, 3, 20] {
        *LIMIT.lock().unwrap() = limit;
        queue_set!(Set { Work: |queue| queue.redelivery_limit(*LIMIT.lock().unwrap()), Other });
        timed_job!(Long = "long", Set::Work);
        timed_job!(Short = "short", Set::Other);
        let backend = MemoryBackend::new();
        let producer = Producer::<Set>::new(Arc::new(backend.clone())).await.unwrap();
        for number in 0..16 {
            producer.enqueue(&Long { number, ms: 60_000 }).await.unwrap();
        }
        let (long, short) = (Runs::default(), Runs::default());
        let builder = || {
            Worker::<Set>::builder(Arc::new(backend.clone()))
                .concurrency(8)
                .shutdown_timeout(Duration::from_secs(1))
                .handler(FnHandler::<Long, _>::with(long.clone(), async |runs, job: Long, _| {
                    timed(runs, job.number, job.ms).await
                }))
                .handler(FnHandler::<Short, _>::with(short.clone(), async |runs, job: Short, _| {
                    timed(runs, job.number, job.ms).await
                }))
        };
        let deployed = Running::start(builder()).await;
        until("all are in hand", || backend.unsettled(Set::Work.name()) == 16).await;
        let report = deployed.stop().await;
        assert_eq!((report.finished, report.returned, report.aborted.len()), (0, 8, 8));
        let worker = Running::start(builder()).await;
        until("it is full again", || worker.stats().in_flight == 8).await;
        let begin = Instant::now();
        producer.enqueue(&Short { number: 0, ms: 0 }).await.unwrap();
        worker.until_ended(17).await;
        let waited = noted(&short)[0].1 - begin;
        assert!(waited <= Duration::from_secs(60), "limit {limit}: {waited:?}");
        worker.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_poison_job_is_dead_lettered_without_priorities() {
    queue_set!(Set { Work: |queue| queue.redelivery_limit(6).max_priority(0) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        aborts: bool,
    }
    let (crash, finished) = (Log::<()>::default(), Log::<()>::default());
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for number in 0..8 {
        producer.enqueue(&Task { aborts: number == 3 }).await.unwrap();
    }
    for crashes in 1.. {
        let state = (crash.clone(), finished.clone());
        let handler =
            FnHandler::<Task, _>::with(state, async |(crash, finished): (Log<()>, Log<()>), job: Task, _| {
                if job.aborts {
                    note(&crash, ());
                    std::future::pending::<()>().await;
                }
                tokio::time::sleep(Duration::from_secs(3)).await;
                note(&finished, ());
                Ok(())
            });
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
        let dead = || backend.dead_letters(Set::Work.name()).len();
        until("it crashes again, or all is over", || {
            noted(&crash).len() == crashes || (dead() > 0 && noted(&finished).len() + dead() == 8)
        })
        .await;
        if noted(&crash).len() < crashes {
            worker.stop().await;
            break;
        }
        worker.cut_off().await;
    }
    assert_eq!(backend.dead_letters(Set::Work.name()).len(), 1);
    assert_eq!(noted(&finished).len(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_job_runs_without_isolation_after_waiting_a_minute() {
    queue_set!(Set { Work: |queue| queue.redelivery_limit(2) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        endless: bool,
    }
    let handler = FnHandler::<Task, _>::new(async |job, ctx: JobContext| {
        if job.endless {
            ctx.cancelled().await;
        }
        Ok(())
    });
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    producer.enqueue(&Task { endless: true }).await.unwrap();
    until("it runs", || worker.stats().in_flight == 1).await;
    let mut suspect = Envelope::new(&Task { endless: false }).unwrap();
    suspect.redeliveries = 2;
    let start = Instant::now();
    backend.publish(&suspect, None).await.unwrap();
    // The job waits a minute for the running job to end, and then runs beside it.
    let deadline = start + Duration::from_secs(90);
    while worker.stats().succeeded == 0 {
        assert!(Instant::now() < deadline, "it never ran");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert!(start.elapsed() >= Duration::from_secs(60));
    assert_eq!(worker.stop().await.finished, 1);
}
