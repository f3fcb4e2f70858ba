//! Failures of calls that enqueue many jobs.

use std::time::Duration;

use queuey_tests::{captured, queue_set};

use crate::fixtures::*;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "measure")]
struct Measure(f64);

#[tokio::test]
async fn each_failed_call_is_logged_once() {
    let (log, _guard) = captured();
    let producer = Producer::<Set>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    let (jobs, later) = ([Measure(1.0), Measure(2.0)], EnqueueOptions::after(Duration::from_secs(1)));
    let _ = producer.enqueue_many(&jobs).await;
    assert_eq!(log.lines_with(&["WARN"]), 0);
    producer.backend().close().await.unwrap();
    let _ = producer.enqueue_many(&jobs).await;
    let _ = producer.enqueue_many_with(&jobs, later.clone()).await;
    let _ = producer.batch().job(&jobs[0]).job_with(&jobs[1], later).enqueue().await;
    assert_eq!(log.lines_with(&["WARN", "failed=2", "the backend has been closed"]), 3, "{}", log.text());
}

#[tokio::test]
async fn the_forms_with_try_return_all_ids_or_an_error_with_each_result() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let ids = producer.try_enqueue_many(&[Measure(1.0), Measure(2.0)]).await.unwrap();
    assert_eq!(ids, Vec::from_iter(backend.pending(Set::Work).iter().map(|job| job.job_id)));
    let jobs = [Measure(f64::NAN), Measure(3.0)];
    for call in [
        producer.try_enqueue_many(&jobs),
        producer.try_enqueue_many_with(&jobs, EnqueueOptions::now()),
        producer.batch().job(&jobs[0]).job(&jobs[1]).try_enqueue(),
    ] {
        let error = call.await.unwrap_err();
        assert!(error.to_string().contains("1 of 2 failed, the first with: job `measure`"), "{error}");
        let queuey::Error::Incomplete { results } = error else { panic!("{error}") };
        assert!(matches!(results[..], [Err(queuey::Error::Serde { .. }), Ok(_)]));
    }
    assert_eq!(backend.pending(Set::Work).len(), 5);
}
