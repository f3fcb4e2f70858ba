//! Enqueues of jobs with an order key, and keys on a queue without shards.

use queuey::Error;
use queuey_tests::queue_set;

use crate::fixtures::*;

#[tokio::test]
async fn a_failed_job_stops_the_later_jobs_of_its_key() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, key = 0)]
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
    #[job(queue = Set::Work, key = 0)]
    struct Book(u8);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work)]
    struct Plain;
    let backend = Arc::new(MemoryBackend::new());
    let builder = || Worker::<Set>::builder(backend.clone());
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
    #[job(queue = Set::Work, key = 0)]
    struct Book(u8);
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Book(1)).await.unwrap();
    let delay = std::time::Duration::from_millis(1);
    let handler = FnHandler::<Book, _>::new(move |_, _| async move { Err(JobError::deferred(delay)) });
    let worker = Worker::<Set>::builder(backend.clone()).handler(handler).build().await.unwrap();
    let _ = tokio::time::timeout(delay * 30_000, queuey::testing::drain(&backend, worker)).await;
}
