//! The queue and the job of these tests.

use std::{env, time::Duration};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::unique;
use uuid::Uuid;

pub(crate) const HOUR: Duration = Duration::from_secs(3_600);
pub(crate) const MOMENT: Duration = Duration::from_millis(10);

/// A queue whose name is unique to the test's thread. A child process gets the name from its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Work;

thread_local! {
    static NAME: &'static str =
        env::var("CHILD_QUEUE").unwrap_or_else(|_| unique(&format!("database.{}", Uuid::now_v7()), "work")).leak();
}

impl QueueSet for Work {
    fn all() -> &'static [Self] {
        &[Work]
    }

    fn name(&self) -> &'static str {
        NAME.with(|name| *name)
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new(self.name())
            .prefetch(16)
            .redelivery_limit(1_000)
            .retry(RetryPolicy::fixed(2, MOMENT))
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Work.name()).then_some(Work)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Order(pub(crate) usize);

impl Job for Order {
    type Queue = Work;
    const NAME: &'static str = "order";
    const QUEUE: Work = Work;
}

pub(crate) fn envelope(order: usize) -> Envelope {
    Envelope::new(&Order(order)).unwrap()
}

pub(crate) async fn memory() -> Arc<MemoryBackend> {
    let backend = Arc::new(MemoryBackend::new());
    backend.declare(&[Work.config()]).await.unwrap();
    backend
}

pub(crate) async fn rabbit(url: &str) -> Arc<dyn Backend> {
    let backend = queuey::connect(url).await.unwrap();
    backend.declare(&[Work.config()]).await.unwrap();
    backend
}

pub(crate) fn worker<F>(
    backend: Arc<dyn Backend>,
    handle: impl Fn(Order, JobContext) -> F + Send + Sync + 'static,
) -> WorkerBuilder<Work>
where
    F: Future<Output = JobResult> + Send + 'static,
{
    Worker::builder(backend).handler(FnHandler::<Order, _>::new(handle))
}
