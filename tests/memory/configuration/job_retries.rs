//! A job's `retry(…)` without `max_attempts`.

use std::time::Duration;

use queuey::{RetryDecision, testing::drain};
use queuey_tests::captured;
use tokio::time::Instant;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(prefetch = 1)]
    Hooks,
    #[queue(shards = 1, ack_timeout = "2m")]
    Accounts,
    #[queue(retry(max_attempts = 1))]
    Once,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "patient", retry(give_up_after = "24h"))]
struct Patient;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Accounts, name = "booking", key = 0, retry(give_up_after = "24h"))]
struct Booking(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "slow", retry(base = "10s", give_up_after = "24h"))]
struct Slow;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "brief", retry(max_attempts = 3))]
struct Brief;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "hourly", retry(give_up_after = "24h", max = "1h"))]
struct Hourly;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "steady", retry(give_up_after = "1m", backoff = "fixed", delay = "2s"))]
struct Steady;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Once, name = "alone", retry(give_up_after = "1m", backoff = "fixed", delay = "2s"))]
struct OnQueueWithoutRetries;

/// Returns the builder of a worker whose only handler always fails.
fn failing<J: Job>(backend: &Arc<MemoryBackend>) -> WorkerBuilder<J::Queue> {
    let handler = FnHandler::<J, _>::new(async |_, _| Err(JobError::retryable_msg("down")));
    Worker::<J::Queue>::builder(backend.clone()).queues(&[J::QUEUE]).allow_missing_handlers().handler(handler)
}

async fn warnings<Q: QueueSet>(builder: WorkerBuilder<Q>) -> usize {
    let (log, _guard) = captured();
    drop(builder.build().await.unwrap());
    log.lines_with(&["WARN", "lowers its attempts", "to 3", "`max_attempts`"])
}

#[tokio::test(start_paused = true)]
async fn a_job_with_only_give_up_after_is_retried_until_then() {
    let (backend, start) = (Arc::new(MemoryBackend::new()), Instant::now());
    Producer::<Shop>::new(backend.clone()).await.unwrap().enqueue(&Patient).await.unwrap();
    let stats = drain(&backend, failing::<Patient>(&backend).build().await.unwrap()).await.unwrap();
    assert_eq!(stats.dead_total(), 1);
    assert!((Duration::from_hours(24)..Duration::from_hours(25)).contains(&start.elapsed()), "{stats:?}");
}

/// Returns the attempts that the warning of `build()` suggests.
async fn suggested_attempts<J: Job>() -> u32 {
    let (log, _guard) = captured();
    drop(failing::<J>(&Arc::new(MemoryBackend::new())).build().await.unwrap());
    let text = log.text();
    let (_, rest) = text.split_once("`max_attempts = ").expect(&text);
    rest.split_once('`').unwrap().0.parse().unwrap()
}

#[tokio::test]
async fn the_warning_names_the_attempts_that_last_until_give_up_after() {
    assert_eq!(suggested_attempts::<Steady>().await, 31);
    assert_eq!(suggested_attempts::<OnQueueWithoutRetries>().await, 31);
}

#[tokio::test]
async fn the_suggested_attempts_allow_for_jitter() {
    let attempts = suggested_attempts::<Hourly>().await;
    assert!(attempts < 200, "{attempts}");
    let mut policy = Hourly::retry_policy().unwrap();
    policy.max_attempts = attempts;
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..1_000 {
        let mut age = Duration::ZERO;
        let mut attempt = 1;
        while let RetryDecision::Retry { delay } = policy.decide_with(attempt, age, random.f64()) {
            age += delay;
            attempt += 1;
        }
        assert!(age >= Duration::from_hours(24), "{attempts} attempts end after {age:?}");
    }
}

#[tokio::test]
async fn build_warns_only_of_attempts_that_are_lowered_without_the_key() {
    let backend = Arc::new(MemoryBackend::new());
    assert_eq!(warnings(failing::<Slow>(&backend)).await, 1);
    assert_eq!(warnings(failing::<Patient>(&backend)).await, 0);
    assert_eq!(warnings(failing::<Booking>(&backend)).await, 0);
    assert_eq!(warnings(failing::<Brief>(&backend)).await, 0);
    let overridden = failing::<Slow>(&backend).job_retry_override::<Slow>(RetryPolicy::exponential(3));
    assert_eq!(warnings(overridden).await, 0);
}
