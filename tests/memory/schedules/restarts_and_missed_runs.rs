//! Schedules across worker restarts, and the policy for missed runs.

use std::time::Duration;

use queuey::prelude::*;
use queuey_tests::{Running, queue_set};

const HOUR: Duration = Duration::from_secs(3_600);

queue_set!(Reports { Daily });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Reports::Daily, name = "report")]
struct Report {
    due: u64,
}

fn worker(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Reports> {
    Worker::<Reports>::builder(backend.clone()).handler(FnHandler::<Report, _>::new(async |_, _| Ok(())))
}

fn hourly(missed: Missed) -> queuey::recurring::JobSchedule<Report> {
    Schedule::cron("0 * * * *").unwrap().missed(missed).job(|tick| Report { due: tick.at_ms() })
}

/// Sleeps until half past the next hour, so that no run becomes due while a worker starts.
async fn half_past() {
    let now = Duration::from_millis(queuey::__private::now_ms() % 3_600_000);
    tokio::time::sleep(HOUR + HOUR / 2 - now).await;
}

#[tokio::test(start_paused = true)]
async fn an_hourly_schedule_survives_worker_restarts() {
    let backend = Arc::new(MemoryBackend::new());
    for round in 1..=8 {
        let worker = Running::start(worker(&backend).schedule(hourly(Missed::All))).await;
        tokio::time::sleep(3 * HOUR).await;
        if round % 2 == 0 { drop(worker.stop().await) } else { worker.cut_off().await }
    }
    let due: Vec<u64> =
        backend.succeeded(Reports::Daily).iter().map(|job| job.decode::<Report>().unwrap().due).collect();
    assert!((23..=24).contains(&due.len()), "{due:?}");
    assert!(due.windows(2).all(|two| two[1] == two[0] + 3_600_000), "{due:?}");
}

#[tokio::test(start_paused = true)]
async fn missed_runs_follow_the_missed_policy() {
    for (missed, expected) in [(Missed::Skip, 0), (Missed::Latest, 1), (Missed::All, 10)] {
        let backend = Arc::new(MemoryBackend::new());
        half_past().await;
        let fired = || backend.succeeded(Reports::Daily).len();
        let first = Running::start(worker(&backend).schedule(hourly(missed))).await;
        tokio::time::sleep(HOUR).await;
        assert_eq!(fired(), 1);
        first.stop().await;
        tokio::time::sleep(10 * HOUR).await;
        let second = Running::start(worker(&backend).schedule(hourly(missed))).await;
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(fired(), 1 + expected, "{missed:?}");
        second.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_skipped_run_leaves_the_health_of_followers_alone() {
    let backend = Arc::new(MemoryBackend::new());
    let start = || Running::start(worker(&backend).schedule(hourly(Missed::Skip)));
    let first = start().await;
    half_past().await;
    first.stop().await;
    tokio::time::sleep(HOUR).await;
    let workers = [start().await, start().await];
    tokio::time::sleep(HOUR / 4).await;
    for worker in workers {
        assert!(!format!("{:?}", worker.handle.health().checks).contains("doesn't run"));
        worker.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn health_names_a_schedule_that_the_leader_lacks() {
    let backend = Arc::new(MemoryBackend::new());
    let common = || worker(&backend).schedule(hourly(Missed::Skip));
    let extended = || common().schedule(Schedule::every(HOUR).named("extra").job(|_| Report { due: 0 }));
    let details = |worker: &Running| format!("{:?}", worker.handle.health().checks);
    // In the second round, the leader has an old record of the schedule.
    for _ in 0..2 {
        let leader = Running::start(common()).await;
        half_past().await;
        let follower = Running::start(extended()).await;
        tokio::time::sleep(2 * HOUR).await;
        assert!(details(&follower).contains("schedule `extra` doesn't run"), "{}", details(&follower));
        leader.stop().await;
        let equal = Running::start(extended()).await;
        tokio::time::sleep(2 * HOUR).await;
        for worker in [follower, equal] {
            assert!(!details(&worker).contains("doesn't run"), "{}", details(&worker));
            worker.stop().await;
        }
    }
}
