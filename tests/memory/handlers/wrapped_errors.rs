//! A `JobError` or a `Fatal` inside another error.

use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use queuey::{BoxError, testing::drain};
use queuey_tests::queue_set;
use tokio::time::Instant;

use crate::fixtures::*;

const HOUR: Duration = Duration::from_hours(1);

#[derive(Debug, thiserror::Error)]
#[error("in the shop: {0}")]
struct Holder(JobError);

#[test]
fn a_job_error_keeps_its_kind_in_each_wrapper() {
    let errors: [fn() -> JobError; 9] = [
        || JobError::retryable_msg("x"),
        || JobError::retry_after(HOUR, "x"),
        || JobError::fatal_msg("x"),
        || Fatal::new("x").into(),
        || JobError::deferred(HOUR),
        || JobError::rate_limited(HOUR, "x"),
        || JobError::key_limited(HOUR, "x"),
        || JobError::discard_msg("x"),
        JobError::requeue,
    ];
    let wrappers: [fn(JobError) -> BoxError; 5] = [
        |error| anyhow!(error).into(),
        |error| anyhow!(error).context("one").context("two").into(),
        |error| anyhow!("cause").context(error).into(),
        |error| Holder(error).into(),
        |error| anyhow!(JobError::retryable(anyhow!(error))).into(),
    ];
    for (index, wrap) in wrappers.into_iter().enumerate() {
        for error in errors {
            assert_eq!(JobError::retryable(wrap(error())).kind(), error().kind(), "wrapper {index}");
        }
    }
}

#[test]
fn a_fatal_error_wins_over_the_outermost_and_a_text_counts_for_nothing() {
    let kind = |error: anyhow::Error| JobError::retryable(error).kind();
    assert_eq!(kind(anyhow!(JobError::fatal_msg("x")).context(JobError::requeue())), JobErrorKind::Fatal);
    assert_eq!(kind(anyhow!(JobError::deferred(HOUR)).context(JobError::requeue())), JobErrorKind::Requeue);
    assert_eq!(kind(anyhow!("{}", JobError::fatal_msg("x"))), JobErrorKind::Retryable);
}

/// The errors of several recipients, with an optional cause.
#[derive(Debug, thiserror::Error)]
#[error("sending failed: {} and {:?}", errors[0], &errors[1..])]
struct Several {
    errors: Vec<JobError>,
    #[source]
    cause: Option<Holder>,
}

#[test]
fn differing_errors_side_by_side_are_retried_unless_one_is_fatal() {
    type Make = fn() -> JobError;
    let discard: Make = || JobError::discard_msg("unsubscribed");
    let table: [(Make, Make, JobErrorKind); 9] = [
        (discard, || JobError::retryable_msg("the server is down"), JobErrorKind::Retryable),
        (discard, || JobError::deferred(HOUR), JobErrorKind::Retryable),
        (JobError::requeue, || JobError::retry_after(HOUR, "x"), JobErrorKind::Retryable),
        (discard, || JobError::fatal_msg("x"), JobErrorKind::Fatal),
        (|| JobError::retryable_msg("x"), || Fatal::new("x").into(), JobErrorKind::Fatal),
        (discard, discard, JobErrorKind::Discard),
        (discard, || Holder(JobError::discard_msg("x")).into(), JobErrorKind::Discard),
        (|| JobError::deferred(HOUR / 2), || JobError::deferred(HOUR), JobErrorKind::Deferred(HOUR)),
        // The inner error is nested, and not beside its wrapper.
        (
            || JobError::retry_after(HOUR, Holder(JobError::requeue())),
            || JobError::retry_after(HOUR, "x"),
            JobErrorKind::RetryAfter(HOUR),
        ),
    ];
    for (one, other, expected) in table {
        for errors in [vec![one(), other()], vec![other(), one()], vec![one(), other(), one()]] {
            let error = JobError::from(Several { errors, cause: None });
            assert_eq!(error.kind(), expected, "{error}");
            assert_eq!(JobError::from_any(anyhow!(error).context("outer")).kind(), expected);
        }
    }
}

#[test]
fn only_a_fatal_cause_overrides_differing_errors() {
    let kind = |cause| {
        let errors = vec![JobError::discard_msg("x"), JobError::retryable_msg("x")];
        JobError::from(Several { errors, cause: Some(Holder(cause)) }).kind()
    };
    assert_eq!(kind(JobError::discard_msg("x")), JobErrorKind::Retryable);
    assert_eq!(kind(JobError::fatal_msg("x")), JobErrorKind::Fatal);
}

#[tokio::test(start_paused = true)]
async fn a_worker_obeys_the_errors_of_a_handler_with_anyhow() {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::exponential(3)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "case")]
    struct Case(u8);
    #[handler]
    async fn run(Case(case): Case, ctx: JobContext) -> anyhow::Result<()> {
        match case {
            0 => bail!(JobError::fatal_msg("x")),
            1 => None.context(Fatal::new("x")),
            2 => bail!(JobError::discard_msg("x")),
            _ if ctx.deferrals == 0 => bail!(JobError::deferred(HOUR)),
            _ => Ok(()),
        }
    }
    let (backend, start) = (Arc::new(MemoryBackend::new()), Instant::now());
    Producer::<Set>::new(backend.clone())
        .await
        .unwrap()
        .try_enqueue_many(&[0, 1, 2, 3].map(Case))
        .await
        .unwrap();
    let worker = Worker::<Set>::builder(backend.clone()).discover_handlers().build().await.unwrap();
    let stats = drain(&backend, worker).await.unwrap();
    assert_eq!((stats.retried, stats.dead_total(), stats.discarded, stats.succeeded), (0, 2, 1, 1));
    assert!(start.elapsed() >= HOUR);
}
