//! The rate of a job type that a release renames, or moves to another queue.

use std::time::Duration;

use queuey_tests::{Running, Starts};
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

/// Declares a release with its own queue set and one job type.
macro_rules! release {
    ($set:ident, $job:ident on $queue:ident, $($keys:tt)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
        #[queues(prefix = "rate-releases")]
        enum $set {
            Former,
            Present,
            #[queue(rate = "5/m")]
            Limited,
            #[queue(kind = "quorum", shards = 1)]
            Ordered,
            #[queue(kind = "quorum", shards = 1, rate = "5/m")]
            OtherOrdered,
        }

        #[derive(Clone, Copy, Serialize, Deserialize, Job)]
        #[job(queue = $set::$queue, $($keys)*)]
        struct $job(u8);
    };
}

release!(First, Call on Former, name = "call", rate = "5/m");
release!(Second, Renamed on Former, name = "api.call", alias = "call", rate = "5/m");

async fn with_jobs<J: Job + Copy>(job: J, count: usize) -> (Arc<MemoryBackend>, Starts) {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<J::Queue>::new(backend.clone()).await.unwrap().enqueue_many(&vec![job; count]).await;
    (backend, Starts::default())
}

async fn start<J: Job>(backend: &Arc<MemoryBackend>, starts: &Starts) -> Running {
    Running::start(Worker::<J::Queue>::builder(backend.clone()).handler(starts.handler::<J>())).await
}

#[tokio::test(start_paused = true)]
async fn a_rename_and_its_rollback_keep_the_rate() {
    let (backend, starts) = with_jobs(Call(0), 15).await;
    let first = start::<Call>(&backend, &starts).await;
    first.until_ended(5).await;
    first.stop().await;
    let producer = Producer::<First>::new(backend.clone()).await.unwrap();
    let second = start::<Renamed>(&backend, &starts).await;
    producer.enqueue_many(&[Call(0); 5]).await;
    second.until_ended(5).await;
    second.stop().await;
    let rolled_back = start::<Call>(&backend, &starts).await;
    producer.enqueue_many(&[Call(0); 5]).await;
    sleep(10 * MINUTE).await;
    assert_eq!((starts.count(), starts.peak(MINUTE)), (25, 5));
    rolled_back.stop().await;
}
