//! Enqueues of jobs with an order key, and keys on a queue without shards.

use std::time::Duration;

use queuey::Error;
use queuey_tests::{Running, queue_set};

use crate::fixtures::*;

#[tokio::test]
async fn a_failed_job_stops_the_later_jobs_of_its_key() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u8, f64, String);
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let fine = |key| Book(key, 0.0, String::new());
    let (infinite, huge) = (Book(1, f64::INFINITY, String::new()), Book(2, 0.0, "x".repeat(16 << 20)));
    let results = producer.enqueue_many(&[fine(1), infinite, huge, fine(1), fine(2), fine(3)]).await;
    let kinds = |results: &[queuey::Result<_>]| -> Vec<_> {
        results.iter().map(|result| result.as_ref().map_or_else(Error::kind, |_| "ok")).collect()
    };
    assert_eq!(kinds(&results), ["ok", "serde", "too_large", "invalid_option", "invalid_option", "ok"]);
    let long_id = EnqueueOptions::now().correlation_id("x".repeat(256));
    let results = producer.batch().job_with(&fine(4), long_id).job(&fine(4)).job(&fine(5)).enqueue().await;
    assert_eq!(kinds(&results), ["invalid_option", "invalid_option", "ok"]);
    let keys: Vec<_> = backend.pending(Set::Work).iter().map(|job| job.order_key().unwrap()).collect();
    assert_eq!(keys, ["1", "3", "5"]);
}

#[tokio::test]
async fn a_handler_for_a_key_without_shards_is_refused() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u8);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "plain")]
    struct Plain;
    let backend = Arc::new(MemoryBackend::new());
    let builder = || Worker::<Set>::builder(backend.clone()).allow_missing_handlers();
    let refused = builder().handler(FnHandler::<Book, _>::new(async |_, _| Ok(()))).build().await;
    assert!(refused.unwrap_err().to_string().contains("has a `key`"));
    // The other jobs of the set are unaffected.
    assert!(builder().handler(FnHandler::<Plain, _>::new(async |_, _| Ok(()))).build().await.is_ok());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Plain).await.unwrap();
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "defers itself for ever")]
async fn a_drain_of_an_ordered_job_that_defers_itself_for_ever_fails() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u8);
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Book(1)).await.unwrap();
    let delay = Duration::from_millis(1);
    let handler = FnHandler::<Book, _>::new(move |_, _| async move { Err(JobError::deferred(delay)) });
    let worker = Worker::<Set>::builder(backend.clone()).handler(handler).build().await.unwrap();
    let _ = tokio::time::timeout(delay * 30_000, queuey::testing::drain(&backend, worker)).await;
}

#[tokio::test(start_paused = true)]
async fn two_copies_of_a_job_keep_their_delay_through_handovers() {
    queue_set!(Set {
        Wait: |queue| queue.kind(QueueKind::Quorum).shards(1),
        Overtake: |queue| queue
            .kind(QueueKind::Quorum)
            .shards(1)
            .on_retry(queuey::queue_settings::OnRetry::Overtake)
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Wait, name = "waits", key = 0)]
    struct Waits(u8);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Overtake, name = "overtakes", key = 0)]
    struct Overtakes(u8);
    assert_eq!(runs_of_two_copies(Waits(1)).await, 1);
    assert_eq!(runs_of_two_copies(Overtakes(1)).await, 2);
}

/// Returns the number of runs in three workers, one after the other, of a job that defers itself for an hour.
async fn runs_of_two_copies<J: Job>(job: J) -> usize {
    let (backend, runs) = (Arc::new(MemoryBackend::new()), Log::default());
    Producer::<J::Queue>::new(backend.clone()).await.unwrap().enqueue(&job).await.unwrap();
    backend.publish(&backend.pending(J::QUEUE)[0], None).await.unwrap();
    for _ in 0..3 {
        let handler = FnHandler::<J, _>::with(runs.clone(), async |runs, _, _| {
            note(&runs, ());
            Err(JobError::deferred(Duration::from_secs(3_600)))
        });
        let worker = Running::start(Worker::<J::Queue>::builder(backend.clone()).handler(handler)).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        worker.stop().await;
    }
    noted(&runs).len()
}
