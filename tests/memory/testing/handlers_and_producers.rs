//! Tests of `queuey::testing` through its public API.

use std::{panic::AssertUnwindSafe, time::Duration};

use queuey::{
    prelude::*,
    testing::{assert_enqueued, assert_settled, drain, run_one, run_one_with},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    #[queue(retry(max_attempts = 3, backoff = "fixed", delay = "1h"), max_deferrals = 100_000)]
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "emails.send")]
struct SendEmail {
    to: String,
}

fn mail(to: &str) -> SendEmail {
    SendEmail { to: to.to_owned() }
}

async fn send(job: SendEmail, ctx: JobContext) -> JobResult {
    match job.to.as_str() {
        "late" if ctx.deferrals == 0 => Err(JobError::deferred(Duration::from_secs(60))),
        "flaky" if !ctx.is_last_attempt() => Err(JobError::retryable_msg("busy")),
        "nobody" => Err(JobError::fatal_msg("no such address")),
        "spam" => Err(JobError::discard_msg("spam")),
        _ => Ok(()),
    }
}

/// Returns the panic message of `assertion`.
fn failure(assertion: impl FnOnce()) -> String {
    let panic = std::panic::catch_unwind(AssertUnwindSafe(assertion)).expect_err("it held");
    *panic.downcast::<String>().expect("a message")
}

#[tokio::test]
async fn answers_and_next_jobs_are_tested_without_a_worker() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = AppQueues::Emails, name = "lookup", answer = bool)]
    struct Lookup;
    let handler = FnHandler::<Lookup, _>::answering(async |_, ctx: JobContext| {
        Ok(ctx.next_job().change(|mail: &mut SendEmail| mail.to.push('a'))?)
    });
    assert!(!queuey::testing::ask_one(&handler, &Lookup).await.unwrap());
    let ctx = JobContext::new::<Lookup>(1, 1).with_next_job(&mail("ad"));
    run_one_with(&handler, &Lookup, ctx.clone()).await.unwrap();
    assert_eq!(ctx.next_job::<SendEmail>().get().unwrap().unwrap().to, "ada");
    assert!(ctx.next_job::<SendEmail>().exists() && !ctx.next_job::<Lookup>().exists());
}

#[tokio::test]
async fn one_job_runs_against_its_handler() {
    let handler = FnHandler::<SendEmail, _>::new(send);
    assert!(run_one(&handler, &mail("ada")).await.is_ok());
    assert!(run_one(&handler, &mail("flaky")).await.is_err());
    let last = JobContext::new::<SendEmail>(3, 3);
    assert!(run_one_with(&handler, &mail("flaky"), last).await.is_ok());
}

#[handler]
async fn send_plainly(job: SendEmail) -> std::io::Result<()> {
    if job.to.is_empty() { Err(std::io::Error::other("nobody")) } else { Ok(()) }
}

async fn send_from(job: SendEmail, ctx: JobContext, State(from): State<&'static str>) -> JobResult {
    if job.to == from { Err(JobError::fatal_msg("to oneself")) } else { send(job, ctx).await }
}

#[tokio::test]
async fn one_job_runs_against_a_function() {
    // Covers functions with and without `#[handler]`, different return types, and state passed in a closure.
    assert!(run_one(&send_plainly, &mail("ada")).await.is_ok());
    assert_eq!(run_one(&send_plainly, &mail("")).await.unwrap_err().reason(), "nobody");
    assert!(run_one(&send, &mail("flaky")).await.is_err());
    assert!(run_one_with(&send, &mail("flaky"), JobContext::new::<SendEmail>(3, 3)).await.is_ok());
    let from_ada = |job, ctx| send_from(job, ctx, State("ada"));
    assert!(run_one(&from_ada, &mail("ada")).await.unwrap_err().is_fatal());
}

#[tokio::test(start_paused = true)]
async fn run_one_applies_the_handler_timeout() {
    // The first handler is aborted at the timeout. The second returns on the earlier cancellation signal.
    let slow = FnHandler::<SendEmail, _>::new(async |_, _| {
        tokio::time::sleep(Duration::from_secs(60)).await;
        Ok(())
    });
    assert!(run_one(&slow, &mail("ada")).await.is_ok());
    assert!(run_one(&slow.timeout(Duration::from_secs(30)), &mail("ada")).await.unwrap_err().is_timeout());
    let stops = FnHandler::<SendEmail, _>::new(async |_, ctx: JobContext| {
        assert_eq!(ctx.cancelled().await, queuey::Cancelled::TimeLimit);
        Err(JobError::requeue())
    });
    assert!(run_one(&stops.timeout(Duration::from_secs(30)), &mail("ada")).await.unwrap_err().is_timeout());
}

#[tokio::test(start_paused = true)]
async fn drain_runs_a_worker_until_its_queues_are_idle() -> queuey::Result<()> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<AppQueues>::new(backend.clone()).await?;
    for to in ["ada", "late", "flaky", "nobody", "spam"] {
        producer.enqueue(&mail(to)).await?;
    }
    producer.enqueue_after(&mail("tomorrow"), Duration::from_secs(3600)).await?;
    assert_enqueued!(backend, SendEmail);
    assert_enqueued!(backend, SendEmail, 6);
    assert_enqueued!(backend, SendEmail, |job| job.to == "tomorrow");
    assert_enqueued!(backend, SendEmail,);
    assert_enqueued!(backend, SendEmail, |job: &SendEmail| job.to == "ada",);

    let worker = Worker::<AppQueues>::builder(backend.clone())
        .allow_missing_handlers()
        .handler(FnHandler::<SendEmail, _>::new(send))
        .build()
        .await?;
    let stats = drain(&backend, worker).await?;
    assert_eq!((stats.succeeded, stats.retried, stats.deferred), (4, 2, 1));
    assert_enqueued!(backend, SendEmail, 0);
    assert_settled!(backend, SendEmail, Succeeded, 4);
    assert_settled!(backend, SendEmail, Retried, |job| job.to == "flaky");
    assert_settled!(backend, SendEmail, Deferred, 1);
    assert_settled!(backend, SendEmail, Discarded,);
    assert_settled!(&*backend, SendEmail, Dead, |job| job.to == "nobody");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn drain_also_waits_for_the_old_queue_after_a_rename() -> queuey::Result<()> {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Renamed {
        #[queue(name = "mails", drains = "emails")]
        Mails,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Renamed::Mails, name = "emails.send")]
    struct Moved {
        to: String,
    }
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<AppQueues>::new(backend.clone()).await?;
    producer.enqueue_after(&mail("ada"), Duration::from_secs(60)).await?;
    let handler = FnHandler::<Moved, _>::new(async |job: Moved, _| {
        assert_eq!(job.to, "ada");
        Ok(())
    });
    let worker = Worker::<Renamed>::builder(backend.clone()).handler(handler).build().await?;
    assert_eq!(drain(&backend, worker).await?.succeeded, 1);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_the_maximum_delay() -> queuey::Result<()> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<AppQueues>::new(backend.clone()).await?;
    for delay in [Duration::from_secs(24 * 3600), queuey::queue_settings::MAX_DELAY] {
        producer.enqueue_after(&mail("ada"), delay).await?;
    }
    let handler = FnHandler::<SendEmail, _>::new(send);
    let worker = Worker::<AppQueues>::builder(backend.clone())
        .allow_missing_handlers()
        .handler(handler)
        .build()
        .await?;
    let start = tokio::time::Instant::now();
    assert_eq!(drain(&backend, worker).await?.succeeded, 2);
    let late = start.elapsed() - queuey::queue_settings::MAX_DELAY;
    assert!(late < queuey::queue_settings::MAX_DELAY / 900, "{late:?}");
    Ok(())
}

#[tokio::test(start_paused = true)]
#[should_panic(
    expected = "defers itself for ever; the backend contains these jobs:\n  held: emails.send (attempt 1)"
)]
async fn a_drain_of_a_job_that_defers_itself_for_ever_fails() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<AppQueues>::new(backend.clone()).await.unwrap();
    producer.enqueue(&mail("ada")).await.unwrap();
    let handler =
        FnHandler::<SendEmail, _>::new(async |_, _| Err(JobError::deferred(Duration::from_secs(1))));
    let worker = Worker::<AppQueues>::builder(backend.clone())
        .allow_missing_handlers()
        .handler(handler)
        .build()
        .await
        .unwrap();
    drain(&backend, worker).await.unwrap();
}

#[tokio::test]
async fn a_failed_assertion_lists_the_jobs_of_the_backend() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<AppQueues>::new(backend.clone()).await.unwrap();
    let message = failure(|| assert_enqueued!(backend, SendEmail));
    let (finding, hint) = message.split_once('\n').unwrap();
    assert_eq!(finding, "expected a job `emails.send` enqueued, found 0; the backend contains no jobs");
    assert!(hint.contains("`store.enqueued::<SendEmail>(&backend)`"), "{hint}");
    producer.enqueue(&mail("ada")).await.unwrap();
    let message = failure(|| assert_enqueued!(backend, SendEmail, |job| job.to == "bob"));
    assert!(message.starts_with("expected a matching job `emails.send` enqueued, found 0"), "{message}");
    assert!(message.contains(r#"ready: emails.send (attempt 1) {"to":"ada"}"#), "{message}");
    let message = failure(|| assert_settled!(backend, SendEmail, Succeeded, 2));
    assert!(message.starts_with("expected 2 of job `emails.send` Succeeded, found 0"), "{message}");
}

#[tokio::test]
async fn assertions_on_an_undeclared_queue_panic() {
    // Otherwise an assertion of zero jobs would silently pass for the wrong queue.
    let backend = Arc::new(MemoryBackend::new());
    let nothing =
        "queue `emails` was never declared on this backend, so there is nothing to look at; declared: none";
    assert_eq!(failure(|| assert_enqueued!(backend, SendEmail, 0)), nothing);
    assert_eq!(failure(|| assert_settled!(backend, SendEmail, Succeeded, 0)), nothing);
    assert_eq!(failure(|| assert_settled!(backend, SendEmail, Dead, 0)), nothing);
    Producer::<AppQueues>::new(backend.clone()).await.unwrap();
    assert_enqueued!(backend, SendEmail, 0);
    assert_settled!(backend, SendEmail, Deferred, 0);
}

#[tokio::test]
async fn an_assertion_panics_for_a_payload_that_it_cannot_decode() {
    let backend = Arc::new(MemoryBackend::new());
    Producer::<AppQueues>::new(backend.clone()).await.unwrap();
    let body = serde_json::to_string(&queuey::Envelope::new(&mail("ada")).unwrap()).unwrap();
    backend.publish_bytes(AppQueues::Emails, body.replace(r#""to""#, r#""address""#)).unwrap();
    let message = failure(|| assert_enqueued!(backend, SendEmail, 0));
    assert!(message.contains("missing field `to`") && message.contains(r#"{"address":"ada"}"#), "{message}");
}
