//! One queue, key or subscription is in trouble, and the others continue. All queues have the defaults.

mod intake_memory;
mod keys_and_queues;
mod stalls;

use std::{sync::Mutex, time::Instant};

use queuey::prelude::*;
use queuey_broker_tests::{Node, Running, queue_set, until};

use crate::fixtures::backend_and_jobs::SECOND;

fn with_defaults(queue: QueueConfig) -> QueueConfig {
    QueueConfig::new(queue.name)
}

async fn builder<Q: QueueSet>(url: &str) -> WorkerBuilder<Q> {
    Worker::<Q>::builder(queuey::connect(url).await.unwrap()).close_backend_on_shutdown(true)
}

async fn producer<Q: QueueSet>(url: &str) -> Producer<Q> {
    Producer::new(queuey::connect(url).await.unwrap()).await.unwrap()
}

async fn enqueue<J: Job>(producer: &Producer<J::Queue>, jobs: impl IntoIterator<Item = J>) {
    assert!(producer.enqueue_many(&Vec::from_iter(jobs)).await.iter().all(Result::is_ok));
}

/// Waits for a condition, and prints the time that it took.
async fn timed(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    until(what, condition).await;
    println!("{what}: after {:.1?}", began.elapsed());
}

fn health_says(worker: &Running, text: &str) -> bool {
    worker.handle.health().checks.iter().any(|check| check.detail.contains(text))
}
