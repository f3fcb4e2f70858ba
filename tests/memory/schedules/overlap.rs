//! Schedules with `overlap = false`: their locks, and their retries.

use std::time::Duration;

use queuey::{
    Backend, BoxFuture, QueueSet,
    recurring::{Missed, Schedule},
};
use queuey_core::control::ProblemKind;
use queuey_tests::{Hooked, Hooks, Running, captured, queue_set};
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn the_schedules_of_one_job_keep_each_others_runs() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "report")]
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
#[allow(clippy::duplicated_attributes, reason = "each schedule has its own `overlap`")]
async fn the_attributes_of_one_job_share_their_lock_because_their_runs_are_equal() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Default, Job)]
    #[job(queue = Set::Work, name = "report")]
    #[job(every = "1m", overlap = false)]
    #[job(every = "2m", overlap = false)]
    #[job(every = "3m", overlap = false, schedule = "former name")]
    struct Report;
    let handler = FnHandler::<Report, _>::new(async |_, _| std::future::pending().await);
    let worker =
        Running::start(Worker::<Set>::builder(Arc::new(MemoryBackend::new())).handler(handler)).await;
    sleep(10 * MINUTE).await;
    assert_eq!(worker.stats().started, 1);
    worker.cut_off().await;
}

/// A broker that has kept a lock whose holder is dead.
struct DeadHolder(Arc<MemoryBackend>);

impl Hooks for DeadHolder {
    type Inner = MemoryBackend;

    fn inner(&self) -> &Arc<MemoryBackend> {
        &self.0
    }
    fn is_lock_held<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_whose_holder_stays_silent_is_reported_with_its_remedy_until_it_is_free() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "report")]
    struct Report;
    let (log, _guard) = captured();
    let memory = Arc::new(MemoryBackend::new());
    let lock = memory.try_lock(Set::Work.name(), "report").await.unwrap().unwrap();
    let builder = Worker::<Set>::builder(Arc::new(Hooked(DeadHolder(memory))))
        .handler(FnHandler::<Report, _>::new(async |_, _| Ok(())))
        .schedule(Schedule::every(60 * MINUTE).overlap(false).job(|_| Report));
    let worker = Running::start(builder).await;
    let advice = || {
        let problems = worker.handle.health().checks.into_iter().flat_map(|check| check.problems);
        let mut locks = problems.filter(|problem| matches!(problem.kind, ProblemKind::SilentLock { .. }));
        locks.next()?.advice
    };
    while worker.stats().discarded == 0 {
        sleep(MINUTE).await;
    }
    sleep(50 * MINUTE).await;
    let command = format!("`rabbitmqctl delete_queue -p / {}.run-", Set::Work.name());
    assert!(advice().is_some_and(|advice| advice.contains(&command)), "{:?}", advice());
    let log = log.text();
    assert!(log.contains(&command) && !log.contains("is still running"), "{log}");
    drop(lock);
    sleep(15 * MINUTE).await;
    assert_eq!((worker.stats().succeeded, advice()), (1, None));
    worker.stop().await;
}

queue_set!(Failing { Work: |queue| queue.retry(RetryPolicy::fixed(40, MINUTE * 3 / 2)) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Failing::Work, name = "import")]
struct Import;

/// Runs a schedule whose attempts take ten seconds and fail, for three periods. Returns the number of each attempt.
async fn attempts(schedule: Schedule, period: Duration) -> Vec<u32> {
    let attempts = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<Import, _>::with(attempts.clone(), async |attempts, _, ctx: JobContext| {
        attempts.lock().unwrap().push(ctx.attempt);
        sleep(MINUTE / 6).await;
        Err(JobError::retryable_msg("down"))
    });
    let builder = Worker::<Failing>::builder(Arc::new(MemoryBackend::new())).handler(handler);
    let worker = Running::start(builder.schedule(schedule.job(|_| Import))).await;
    while attempts.lock().unwrap().is_empty() {
        sleep(MINUTE / 60).await;
    }
    sleep(3 * period - MINUTE / 10).await;
    worker.stop().await;
    attempts.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn a_newer_run_replaces_the_retry_of_an_earlier_run() {
    let period = 4 * MINUTE;
    for missed in [Missed::Latest, Missed::Skip] {
        let schedule = Schedule::every(period).overlap(false).missed(missed);
        assert_eq!(attempts(schedule, period).await, [1, 2, 3].repeat(3), "{missed:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replaced_retry_is_a_dead_letter_with_its_last_error() {
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::<Import, _>::new(async |_, _| Err(JobError::retryable_msg("the shop is down")));
    let schedule = Schedule::every(MINUTE).overlap(false).job(|_| Import);
    let _worker =
        Running::start(Worker::<Failing>::builder(backend.clone()).handler(handler).schedule(schedule)).await;
    sleep(3 * MINUTE).await;
    let (_, reason) = backend.dead_letters(Failing::Work).pop().expect("a dead letter");
    assert!(
        reason.contains("a newer run of its schedule") && reason.contains("the shop is down"),
        "{reason}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_schedule_that_may_overlap_keeps_its_retries() {
    assert!(attempts(Schedule::every(4 * MINUTE), 4 * MINUTE).await.contains(&5));
}
