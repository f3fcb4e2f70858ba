//! Schedules with `overlap = false`: their locks, and their retries.

use std::time::Duration;

use queuey::recurring::Schedule;
use queuey_tests::{Running, queue_set};
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn the_schedules_of_one_job_keep_each_others_runs() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work)]
    struct Report(usize);
    let runs = Arc::new(Mutex::new([0; 3]));
    let handler = FnHandler::<Report, _>::with(runs.clone(), async |runs, Report(region), _| {
        runs.lock().unwrap()[region] += 1;
        sleep(MINUTE / 10).await;
        Ok(())
    });
    let schedule = |region| Schedule::every(MINUTE).overlap(false).job(move |_| Report(region));
    let builder = Worker::<Set>::builder(Arc::new(MemoryBackend::new())).handler(handler);
    let worker = Running::start((0..3).map(schedule).fold(builder, |all, one| all.schedule(one))).await;
    sleep(10 * MINUTE).await;
    assert_eq!(worker.stats().discarded, 0);
    assert!(runs.lock().unwrap().iter().all(|runs| *runs >= 9), "{runs:?}");
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_attributes_of_one_job_share_their_lock_because_their_runs_are_equal() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Default, Job)]
    #[job(queue = Set::Work)]
    #[job(every = "1m", overlap = false)]
    #[job(every = "2m", overlap = false)]
    struct Report;
    let handler = FnHandler::<Report, _>::new(async |_, _| std::future::pending().await);
    let worker =
        Running::start(Worker::<Set>::builder(Arc::new(MemoryBackend::new())).handler(handler)).await;
    sleep(10 * MINUTE).await;
    assert_eq!(worker.stats().started, 1);
    worker.cut_off().await;
}
