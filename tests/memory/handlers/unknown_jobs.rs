//! Jobs without a handler in the worker, as during a deploy.

use std::time::Duration;

use queuey::worker_monitoring::{Check, CheckState};
use queuey_tests::{Running, queue_set, until};

use crate::fixtures::*;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "old", max_deferrals = 1)]
struct Old;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "new", max_deferrals = 1)]
struct New;

fn old_release(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Set> {
    Worker::<Set>::builder(backend.clone()).handler(FnHandler::<Old, _>::new(async |_, _| Ok(())))
}

#[tokio::test(start_paused = true)]
async fn a_job_waits_for_the_release_that_knows_it_and_spends_nothing() {
    let backend = Arc::new(MemoryBackend::new());
    let old = Running::start(old_release(&backend)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&New).await.unwrap();
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert!(old.stats().deferred > 3 && old.stats().dead_total() == 0, "{:?}", old.stats());
    old.stop().await;
    let counters = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<New, _>::with(counters.clone(), async |counters, _, ctx: JobContext| {
        note(&counters, (ctx.attempt, ctx.deferrals));
        Ok(())
    });
    let new = Running::start(old_release(&backend).handler(handler)).await;
    until("the new release runs it", || new.stats().succeeded == 1).await;
    assert_eq!(noted(&counters), [(1, 0)]);
    new.stop().await;
}

fn handlers_check(worker: &Running) -> Option<Check> {
    let name = format!("handlers {}", Set::Work.name());
    worker.handle.health().checks.into_iter().find(|check| check.name == name)
}

#[tokio::test(start_paused = true)]
async fn health_names_a_type_that_has_waited_over_a_minute_until_its_jobs_stay_away() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = Running::start(old_release(&backend)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&New).await.unwrap();
    tokio::time::sleep(Duration::from_secs(59)).await;
    assert_eq!(handlers_check(&worker), None);
    tokio::time::sleep(Duration::from_secs(30)).await;
    while worker.stats().dead_total() == 0 {
        let check = handlers_check(&worker).expect("the job still waits");
        assert_eq!(check.state, CheckState::Degraded);
        assert!(check.detail.contains(r#""new""#), "{check:?}");
        assert!(worker.handle.health().ready);
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(handlers_check(&worker), None);
    worker.stop().await;
}

queue_set!(Plain { Slow: |queue| queue.max_priority(0).prefetch(1) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Plain::Slow, name = "known")]
struct Known;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Plain::Slow, name = "unknown")]
struct Unknown;

/// Without priorities a job rejoins its queue behind all others.
#[tokio::test(start_paused = true)]
async fn backlog_time_does_not_count_towards_wait_for_handler() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Plain>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Unknown).await.unwrap();
    for _ in 0..20 {
        producer.enqueue(&Known).await.unwrap();
    }
    let handler = FnHandler::<Known, _>::new(async |_, _| {
        tokio::time::sleep(Duration::from_secs(60)).await;
        Ok(())
    });
    let builder = Worker::<Plain>::builder(backend.clone()).concurrency(1).handler(handler);
    let worker = Running::start(builder).await;
    until("the backlog is gone", || worker.stats().succeeded == 20).await;
    until("the job has a second pause", || worker.stats().deferred == 2 || worker.stats().dead_total() > 0)
        .await;
    assert_eq!(worker.stats().dead_total(), 0);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_job_that_no_release_knows_is_a_dead_letter_in_the_end() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = Running::start(old_release(&backend)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let begun = tokio::time::Instant::now();
    producer.enqueue(&New).await.unwrap();
    until("it is a dead letter", || worker.stats().dead_total() == 1).await;
    assert!((900..1_300).contains(&begun.elapsed().as_secs()), "{:?}", begun.elapsed());
    worker.stop().await;
}

/// An idle worker must wake rarely on a paused clock. Otherwise this test takes a quarter of an hour.
#[tokio::test(start_paused = true)]
async fn a_simulated_year_passes_in_a_moment_and_the_worker_is_well() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = Running::start(old_release(&backend)).await;
    tokio::time::sleep(Duration::from_secs(365 * 86_400)).await;
    assert!(worker.handle.health().ready, "{:?}", worker.handle.health());
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_wakes_rarely_on_a_paused_clock() {
    let worker = Running::start(old_release(&Arc::new(MemoryBackend::new()))).await;
    let day = Duration::from_secs(86_400);
    // The polls slow down with the skipped time. On the first days, their count varies with how many of them coincide.
    tokio::time::sleep(100 * day).await;
    // The runtime parks each time it advances the clock.
    let parks = || tokio::runtime::Handle::current().metrics().worker_park_count(0);
    let before = parks();
    tokio::time::sleep(day).await;
    assert!((1..8_640).contains(&(parks() - before)), "{} times in a day", parks() - before);
    worker.stop().await;
}
