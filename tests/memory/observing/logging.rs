//! Log lines identify their job and omit its payload.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use queuey_core::Settlement;
use queuey_tests::{Hooked, Running, captured_at, line_that_shows, queue_set};

use crate::fixtures::{
    faulty_backend::{Fate, Faulty},
    *,
};

#[tokio::test(start_paused = true)]
async fn every_job_can_be_followed_by_its_id_and_no_payload_is_shown() {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, Duration::from_secs(1))) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        how: String,
        secret: String,
    }
    let (log, _guard) = captured_at("trace");
    let handler = FnHandler::<Task, _>::new(async |job, ctx: JobContext| match job.how.as_str() {
        "fails" => Err(JobError::retryable_msg("fell over")),
        "defers" if ctx.deferrals < 100 => Err(JobError::deferred_msg(Duration::from_secs(1), "not yet")),
        "discards" => Err(JobError::discard_msg("nobody asks")),
        _ => Ok(()),
    });
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let mut ids = Vec::new();
    for how in ["succeeds", "fails", "defers", "discards"] {
        let job = Task { how: how.into(), secret: "hunter2".into() };
        let options = EnqueueOptions::now().correlation_id(format!("customer-{}", ids.len()));
        ids.push(producer.enqueue_with(&job, options).await.unwrap().to_string());
    }
    backend.publish_bytes(Set::Work.name(), "hunter2 is no job").unwrap();
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler)).await;
    worker.until_ended(4).await;
    worker.stop().await;
    let log = log.text();
    let said = |id: &str, level: &str, what: &str| {
        log.lines().any(|line| line.contains(id) && line.contains(level) && line.contains(what))
    };
    for id in &ids {
        assert!(said(id, "INFO", "job started"), "{id}: {log}");
    }
    assert!(said(&ids[0], "INFO", "job succeeded"));
    assert!(said(&ids[1], "WARN", "will be retried") && said(&ids[1], "WARN", "fell over"));
    assert!(said(&ids[1], "ERROR", "max attempts (2) exhausted after attempt 2: fell over"));
    assert!(said(&ids[2], "INFO", "job deferred") && said(&ids[2], "WARN", "deferred many times"));
    assert!(said(&ids[3], "INFO", "nobody asks"));
    assert!(said("customer-0", "INFO", "job succeeded") && said("customer-3", "INFO", "nobody asks"));
    assert!(log.lines().any(|line| line.contains("ERROR") && line.contains("malformed message")));
    assert_eq!(line_that_shows(&log, "hunter2"), None);
    let repeating = Vec::from_iter(log.lines().filter(|line| line.matches("job_id=").count() > 1));
    assert!(matches!(repeating[..], [line] if line.contains("dead letter")), "{repeating:?}");
}

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, Duration::from_secs(1))) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task {
    how: String,
}

async fn run(how: &str, job: JobContext, backend: &Faulty) -> JobResult {
    match how {
        "fails" => Err(JobError::retryable_msg("fell over")),
        "defers" if job.deferrals < 100 => Err(JobError::deferred(Duration::from_secs(1))),
        "is broken" => Err(JobError::fatal_msg("for good")),
        "is lost" if job.redeliveries == 0 => {
            backend.lose_all();
            Ok(())
        }
        "goes back" if job.redeliveries == 0 => Err(JobError::requeue()),
        // Advancing the clock simulates a blocked thread.
        "blocks" if job.attempt == 1 => {
            tokio::time::advance(Duration::from_secs(60)).await;
            Ok(())
        }
        _ => Ok(()),
    }
}

#[tokio::test(start_paused = true)]
async fn warnings_identify_their_job_without_the_span() {
    // The job's span has level INFO and is disabled here, so each warning needs its own fields.
    for (how, said) in [
        ("fails", &["fell over", "max attempts (2)", "hook panicked (at once)"][..]),
        ("defers", &["deferred many times"]),
        ("is broken", &["for good", "hook panicked", "can never be published", "hook panicked"]),
        ("is lost", &["its channel is gone"]),
        ("goes back", &["cannot republish the job; requeuing"]),
        ("blocks", &["blocked its thread past its limit"]),
    ] {
        let (log, _guard) = captured_at("warn");
        let backend = Faulty::new(|settlement| match settlement {
            Settlement::Rejoin { .. } | Settlement::DeadLetter { cause: DeadLetterCause::Fatal, .. } => {
                Fate::ComesBack
            }
            _ => Fate::Passes,
        });
        let producer = Producer::<Set>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
        producer.enqueue(&Task { how: how.into() }).await.unwrap();
        let handler = FnHandler::<Task, _>::with(backend.clone(), async |backend, job: Task, ctx| {
            run(&job.how, ctx, &backend).await
        });
        let builder = Worker::<Set>::builder(Arc::new(Hooked(backend)))
            .handler(handler.timeout(Duration::from_secs(10)))
            .on_dead_letter(FnDeadLetterHook::new(|_| async { panic!("at once") }));
        let worker = Running::start(builder).await;
        worker.until_ended(1).await;
        worker.stop().await;
        let log = log.text();
        assert_eq!(log.lines().count(), said.len(), "{log}");
        for (line, said) in log.lines().zip(said) {
            let fields = ["job_id=", "job_type=\"task\"", "queue=\"test.", "attempt="];
            assert!(fields.iter().all(|field| line.contains(field)), "{line}");
            assert!(line.contains(said), "{said}: {log}");
        }
    }
}

/// Returns the log of a worker that runs one job until it ends, and then shuts down.
async fn log_of(how: &str) -> String {
    let (log, _guard) = captured_at("info");
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Task { how: how.into() }).await.unwrap();
    let has_run = Arc::new(AtomicBool::new(false));
    let handler = FnHandler::<Task, _>::with(has_run, async |has_run, job: Task, _| match job.how.as_str() {
        _ if has_run.swap(true, Relaxed) => Ok(()),
        "defers" => Err(JobError::deferred(Duration::from_secs(1))),
        "requeues" => Err(JobError::requeue()),
        _ => Ok(()),
    });
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler)).await;
    worker.until_ended(1).await;
    worker.stop().await;
    log.text()
}

#[tokio::test(start_paused = true)]
async fn an_empty_reason_is_omitted() {
    for (how, said) in [("defers", "job deferred"), ("requeues", "job requeued")] {
        let log = log_of(how).await;
        assert!(log.contains(said) && !log.contains("reason=\"\""), "{log}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_line_reports_the_finished_shutdown() {
    let log = log_of("succeeds").await;
    let last = log.lines().last().unwrap();
    assert!(
        last.contains("INFO") && last.contains("worker stopped finished=0 returned=0 aborted=0"),
        "{log}"
    );
}
