//! Calls of batch handlers without a worker.

use crate::{
    __private::{IntoJobResult, call_batch, with_payload},
    Envelope, Job, JobBatch, JobContext, JobResult, QueueSet,
};

/// Runs the first attempt of `jobs` in one call, and returns the result of each job.
///
/// Wrap a function with a [`State`](crate::State), or a [`BatchHandler`](crate::job_handling::BatchHandler), in a closure:
/// `run_batch(|jobs| indexer.handle(jobs), &pages)`. The jobs are serialized to JSON and back. The size and
/// the timeout of the handler apply only in a worker.
///
/// # Panics
///
/// Panics if a job fails to serialize or deserialize, or if the handler panics.
#[must_use = "a job may have failed: check its result"]
pub async fn run_batch<J: Job, F: Future<Output: IntoJobResult>>(
    handler: impl FnOnce(JobBatch<J>) -> F,
    jobs: &[J],
) -> Vec<JobResult> {
    let policy = J::retry_policy().unwrap_or_else(|| J::QUEUE.config().retry);
    run_batch_with(handler, jobs, |_| JobContext::new::<J>(1, policy.max_attempts)).await
}

/// Runs jobs like [`run_batch`]. `context` returns the context for the job at an index.
///
/// # Panics
///
/// Panics if a job fails to serialize or deserialize, or if the handler panics.
#[must_use = "a job may have failed: check its result"]
pub async fn run_batch_with<J: Job, F: Future<Output: IntoJobResult>>(
    handler: impl FnOnce(JobBatch<J>) -> F,
    jobs: &[J],
    context: impl FnMut(usize) -> JobContext,
) -> Vec<JobResult> {
    let jobs = jobs.iter().zip((0..).map(context)).map(through_json).collect();
    call_batch(jobs, |jobs| async move { handler(jobs).await.into_job_result() }).await
}

fn through_json<J: Job>((job, ctx): (&J, JobContext)) -> (J, JobContext) {
    let envelope = Envelope::new(job).unwrap_or_else(|error| panic!("{error:?}"));
    let invalid = |error| panic!("cannot deserialize job `{}` from its own JSON: {error}", J::NAME);
    (envelope.decode().unwrap_or_else(invalid), with_payload(ctx, &envelope))
}
