//! One queue or key is in trouble, and the others continue. All queues have the defaults.

mod breakers;
mod limited_keys;
mod order_keys;
mod partial_outages;
mod queues;
mod rate_backlogs;

use std::time::Duration;

use queuey_tests::Running;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

fn with_defaults(queue: QueueConfig) -> QueueConfig {
    QueueConfig::new(queue.name)
}

/// A backend, and a producer for the queues `Q`.
struct Fixture<Q: QueueSet> {
    backend: Arc<MemoryBackend>,
    producer: Producer<Q>,
}

impl<Q: QueueSet> Fixture<Q> {
    async fn new() -> Self {
        let backend = Arc::new(MemoryBackend::new());
        Fixture { producer: Producer::new(backend.clone() as Arc<dyn Backend>).await.unwrap(), backend }
    }

    fn builder(&self) -> WorkerBuilder<Q> {
        Worker::<Q>::builder(self.backend.clone() as Arc<dyn Backend>)
    }

    async fn enqueue<J: Job<Queue = Q>>(&self, jobs: impl IntoIterator<Item = J>) {
        assert!(self.producer.enqueue_many(&Vec::from_iter(jobs)).await.iter().all(Result::is_ok));
    }
}

/// Returns the details of a worker's health checks.
fn details(worker: &Running) -> String {
    Vec::from_iter(worker.handle.health().checks.into_iter().map(|check| check.detail)).join("\n")
}
