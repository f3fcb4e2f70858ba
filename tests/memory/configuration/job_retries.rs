//! A job's `retry(…)` without `max_attempts`.

use std::time::Duration;

use queuey::testing::drain;
use tokio::time::Instant;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(prefetch = 1)]
    Hooks,
    #[queue(shards = 1, ack_timeout = "2m")]
    Accounts,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "patient", retry(give_up_after = "1h"))]
struct Patient;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Accounts, name = "booking", key = 0, retry(give_up_after = "1h"))]
struct Booking(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "slow", retry(base = "10s", give_up_after = "1h"))]
struct Slow;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Hooks, name = "brief", retry(max_attempts = 3, give_up_after = "1h"))]
struct Brief;

/// Returns the builder of a worker whose only handler always fails.
fn failing<J: Job>(backend: &Arc<MemoryBackend>) -> WorkerBuilder<J::Queue> {
    let handler = FnHandler::<J, _>::new(async |_, _| Err(JobError::retryable_msg("down")));
    Worker::<J::Queue>::builder(backend.clone()).queues(&[J::QUEUE]).allow_missing_handlers().handler(handler)
}

#[tokio::test(start_paused = true)]
async fn give_up_after_lifts_the_limit_of_attempts_unless_that_is_written() {
    async fn lifetime<J: Job<Queue = Shop>>(job: J) -> Duration {
        let (backend, start) = (Arc::new(MemoryBackend::new()), Instant::now());
        Producer::<Shop>::new(backend.clone()).await.unwrap().enqueue(&job).await.unwrap();
        let stats = drain(&backend, failing::<J>(&backend).build().await.unwrap()).await.unwrap();
        assert_eq!(stats.dead_total(), 1);
        start.elapsed()
    }
    for lifetime in [lifetime(Patient).await, lifetime(Slow).await, lifetime(Booking(1)).await] {
        assert!((Duration::from_hours(1)..Duration::from_mins(70)).contains(&lifetime), "{lifetime:?}");
    }
    assert!(lifetime(Brief).await < Duration::from_mins(1));
}
