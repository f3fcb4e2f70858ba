//! The rate of a job type that a release renames, or moves to another queue.

use std::time::Duration;

use queuey_tests::{Running, Starts, captured};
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
            #[queue(rate = "5/m", rate_over = "each worker")]
            Limited,
            #[queue(kind = "quorum", shards = 1)]
            Ordered,
            #[queue(kind = "quorum", shards = 1, rate = "5/m", rate_over = "each worker")]
            OtherOrdered,
        }

        #[derive(Clone, Copy, Serialize, Deserialize, Job)]
        #[job(queue = $set::$queue, $($keys)*)]
        struct $job(u8);
    };
}

release!(First, Call on Former, name = "call", rate = "5/m");
release!(Second, Renamed on Former, name = "api.call", alias = "call", rate = "5/m");
release!(Third, Moved on Present, name = "call", rate = "5/m");

async fn with_jobs<J: Job + Copy>(job: J, count: usize) -> (Arc<MemoryBackend>, Starts) {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<J::Queue>::new(backend.clone())
        .await
        .unwrap()
        .try_enqueue_many(&vec![job; count])
        .await
        .unwrap();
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
    producer.try_enqueue_many(&[Call(0); 5]).await.unwrap();
    second.until_ended(5).await;
    second.stop().await;
    let rolled_back = start::<Call>(&backend, &starts).await;
    producer.try_enqueue_many(&[Call(0); 5]).await.unwrap();
    sleep(10 * MINUTE).await;
    assert_eq!((starts.count(), starts.peak(MINUTE)), (25, 5));
    rolled_back.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_waiting_jobs_of_a_moved_type_keep_its_rate() {
    let (backend, starts) = with_jobs(Call(0), 20).await;
    let worker = start::<Moved>(&backend, &starts).await;
    sleep(10 * MINUTE).await;
    assert_eq!((starts.count(), starts.peak(MINUTE)), (20, 5));
    assert_eq!((worker.stats().succeeded, backend.succeeded(First::Former).len()), (20, 0));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_waiting_jobs_of_a_moved_type_keep_the_rate_of_their_new_queue() {
    release!(Fourth, Limited on Limited, name = "call");
    let (backend, starts) = with_jobs(Call(0), 20).await;
    let worker = start::<Limited>(&backend, &starts).await;
    sleep(10 * MINUTE).await;
    assert!(starts.count() == 20 && starts.peak(MINUTE) <= 10, "{starts:?}");
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn two_releases_pass_a_job_back_and_forth_slowly() {
    let (backend, starts) = with_jobs(Call(0), 1).await;
    let old = Worker::<First>::builder(backend.clone()).queues(&[First::Present]);
    let new = Worker::<Third>::builder(backend.clone()).queues(&[Third::Former]);
    let old = Running::start(old.handler(starts.handler::<Call>())).await;
    let new = Running::start(new.handler(starts.handler::<Moved>())).await;
    sleep(MINUTE).await;
    assert!((10..=20).contains(&new.stats().requeued) && starts.count() == 0, "{:?}", new.stats());
    old.stop().await;
    start::<Moved>(&backend, &starts).await.until_ended(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_moved_job_with_a_key_runs_where_it_waits_and_is_logged() {
    release!(Before, Booking on Ordered, name = "book", key = 0);
    release!(After, MovedBooking on OtherOrdered, name = "book", key = 0);
    let ((log, _guard), (backend, starts)) = (captured(), with_jobs(Booking(0), 3).await);
    let worker = start::<MovedBooking>(&backend, &starts).await;
    worker.until_ended(3).await;
    assert_eq!((worker.stats().requeued, log.lines_with(&["WARN", "may overtake"])), (0, 1));
}
