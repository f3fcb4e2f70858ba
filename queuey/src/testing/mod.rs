//! Helpers for testing jobs and handlers on a [`MemoryBackend`]. Requires the feature `testing`.
//!
//! [`run_one`] runs one job with its handler. [`drain`] runs a worker until its queues are idle.
//! [`assert_enqueued!`](crate::assert_enqueued) and [`assert_settled!`](crate::assert_settled) check the
//! backend. Use `#[tokio::test(start_paused = true)]` to skip delays, or [`skip_delays`] on the real clock.
//!
//! [`check_contract`] checks that this release runs the waiting jobs of earlier releases.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::operate::Operate;
use tokio::time::Instant;

mod assertions;
mod batch;
mod delays;
mod events;

#[doc(hidden)]
pub use assertions::{AsMemory, Wanted, check, settled};
pub use assertions::{Settled, enqueued};
pub use batch::{run_batch, run_batch_with};
pub use delays::skip_delays;
pub use events::{inject, published};
pub use queuey_core::contract::{Contract, check_contract};

use assertions::BackendDump;

use crate::{
    __private::{IntoJobResult, recorded_answer, run_with_timeout, with_payload},
    Envelope, Job, JobContext, JobError, JobResult, MemoryBackend, Question, QueueSet, Result, RetryPolicy,
    Stats, Worker, WorkerHandle,
    job_handling::JobHandler,
    queue_settings::QueueConfig,
};

/// Time limit of [`drain`] on tokio's clock. It exceeds the longest single delay.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Number of deferrals after which [`drain`] assumes that a job defers itself forever.
const DEFERRAL_LIMIT: u32 = 10_000;

/// Initial interval between the idle checks of [`drain`].
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Runs the first attempt of a job, with the retry policy of the handler, the job or the queue, in that
/// order.
///
/// `handler` is a [`JobHandler`], or an async function that takes the job and optionally a [`JobContext`].
/// `#[handler]` is optional. Wrap a function that takes a [`State`](crate::State) in a closure:
/// `run_one(&|job, ctx| send_mail(job, ctx, State(mailer.clone())), &job)`.
///
/// The job is serialized to JSON and back, as in production. The timeout of the [`JobHandler`] or the job
/// applies. `#[handler(timeout = …)]` applies only in a worker.
///
/// # Errors
///
/// Returns the handler's error, or a timeout error.
///
/// # Panics
///
/// Panics if the job fails to serialize or deserialize, or if the handler panics.
///
/// # Examples
///
/// ```
/// # use queuey::prelude::*;
/// # #[derive(Clone, Copy, Queues)]
/// # enum AppQueues { Emails }
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = AppQueues::Emails, name = "emails.send")]
/// # struct SendEmail { to: String }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let handler = FnHandler::<SendEmail, _>::new(async |job, _ctx| {
///     if job.to.contains('@') { Ok(()) } else { Err(JobError::fatal_msg("no address")) }
/// });
/// let result = queuey::testing::run_one(&handler, &SendEmail { to: "ada".into() }).await;
/// assert!(result.unwrap_err().is_fatal());
/// # }
/// ```
pub async fn run_one<H: Runs<Args>, Args>(handler: &H, job: &H::Job) -> JobResult {
    let queue_policy = || H::Job::queue_of(job).config().retry;
    let policy: RetryPolicy =
        handler.retry_policy(job).or_else(H::Job::retry_policy).unwrap_or_else(queue_policy);
    run_one_with(handler, job, JobContext::new::<H::Job>(1, policy.max_attempts)).await
}

/// Runs a job like [`run_one`] with a custom context, for example to test a later attempt.
///
/// # Errors
///
/// Returns the handler's error, or a timeout error.
///
/// # Panics
///
/// Panics if the job fails to serialize or deserialize, or if the handler panics.
pub async fn run_one_with<H: Runs<Args>, Args>(handler: &H, job: &H::Job, ctx: JobContext) -> JobResult {
    let envelope = Envelope::new(job).unwrap_or_else(|error| panic!("{error:?}"));
    let ctx = with_payload(ctx, &envelope);
    let job = envelope.decode().unwrap_or_else(|error| {
        panic!("cannot deserialize job `{}` from its own JSON: {error}", H::Job::NAME)
    });
    match handler.timeout().or_else(H::Job::timeout) {
        Some(limit) => run_with_timeout(limit, ctx, |ctx| handler.run(job, ctx)).await,
        None => handler.run(job, ctx).await,
    }
}

/// Runs the only attempt of a question like [`run_one`], and returns the answer after a JSON round trip. Wrap
/// a function that returns its answer in [`FnHandler::answering`](crate::job_handling::FnHandler::answering).
///
/// # Errors
///
/// Returns the handler's error, or a timeout error.
///
/// # Panics
///
/// Panics like [`run_one`], and if the handler succeeds without an answer that can be deserialized.
pub async fn ask_one<J: Question, Args>(
    handler: &impl Runs<Args, Job = J>,
    job: &J,
) -> Result<J::Answer, JobError> {
    let ctx = JobContext::new::<J>(1, 1);
    run_one_with(handler, job, ctx.clone()).await?;
    let answer = recorded_answer::<J>(&ctx).unwrap_or_else(|| panic!("job `{}` got no answer", J::NAME));
    Ok(answer.unwrap_or_else(|error| panic!("cannot deserialize the answer to job `{}`: {error}", J::NAME)))
}

/// A handler or async function that [`run_one`] can run. `Args` distinguishes the impls and is always
/// inferred.
#[diagnostic::on_unimplemented(
    message = "`run_one` can't run `{Self}`",
    label = "expected a `JobHandler`, or an async function of a job, or of a job and its `JobContext`",
    note = "wrap a function with more parameters in a closure: `&|job, ctx| send_mail(job, ctx, State(mailer.clone()))`"
)]
pub trait Runs<Args> {
    /// The type of the handled job.
    type Job: Job;

    /// Runs one attempt.
    fn run(&self, job: Self::Job, ctx: JobContext) -> impl Future<Output = JobResult>;

    /// Returns the retry policy for `job`. `None`, the default, uses the policy of the job type or the queue.
    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        let _ = job;
        None
    }

    /// Returns the time limit of one attempt. `None`, the default, uses the limit of the job type.
    fn timeout(&self) -> Option<Duration> {
        None
    }
}

impl<H: JobHandler> Runs<()> for H {
    type Job = H::Job;

    fn run(&self, job: Self::Job, ctx: JobContext) -> impl Future<Output = JobResult> {
        self.handle(job, ctx)
    }

    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        JobHandler::retry_policy(self, job)
    }

    fn timeout(&self) -> Option<Duration> {
        JobHandler::timeout(self)
    }
}

impl<F, J, Fut> Runs<(J,)> for F
where
    F: Fn(J) -> Fut,
    J: Job,
    Fut: Future<Output: IntoJobResult>,
{
    type Job = J;

    async fn run(&self, job: J, _: JobContext) -> JobResult {
        self(job).await.into_job_result()
    }
}

impl<F, J, Fut> Runs<(J, JobContext)> for F
where
    F: Fn(J, JobContext) -> Fut,
    J: Job,
    Fut: Future<Output: IntoJobResult>,
{
    type Job = J;

    async fn run(&self, job: J, ctx: JobContext) -> JobResult {
        self(job, ctx).await.into_job_result()
    }
}

/// Runs a worker until its queues have no ready, delayed or in-flight jobs, and returns its statistics.
///
/// This function waits for delayed jobs, so pause tokio's clock if delays are long.
///
/// # Errors
///
/// Returns the errors of [`Worker::run`].
///
/// # Panics
///
/// Panics if a queue is still busy after 30 days on tokio's clock, or if a job keeps deferring itself (more
/// than 10,000 times).
///
/// # Examples
///
/// ```
/// # use queuey::prelude::*;
/// # #[derive(Clone, Copy, Queues)]
/// # enum AppQueues { Emails }
/// # #[derive(Debug, Serialize, Deserialize, Job)]
/// # #[job(queue = AppQueues::Emails, name = "emails.send")]
/// # struct SendEmail { to: String }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// use queuey::testing::{assert_enqueued, assert_settled, drain};
///
/// let backend = Arc::new(MemoryBackend::new());
/// let producer = Producer::<AppQueues>::new(backend.clone()).await?;
/// producer.enqueue(&SendEmail { to: "ada".into() }).await?;
/// assert_enqueued!(backend, SendEmail, |job| job.to == "ada");
///
/// let worker = Worker::<AppQueues>::builder(backend.clone())
///     .handler(FnHandler::<SendEmail, _>::new(async |_job, _ctx| Ok(())))
///     .build()
///     .await?;
/// assert_eq!(drain(&backend, worker).await?.succeeded, 1);
/// assert_settled!(backend, SendEmail, Succeeded);
/// # Ok(())
/// # }
/// ```
pub async fn drain<Q: QueueSet>(backend: &MemoryBackend, worker: Worker<Q>) -> Result<Stats> {
    let handle = worker.handle();
    let queues = Q::all().iter().map(|queue| (queue.name(), queue.config())).collect();
    worker.run_until(until_idle(backend, &handle, queues)).await?;
    Ok(handle.stats())
}

/// Waits until the consumed queues, and the queues that they drain, are idle. Is compiled once for all queue sets.
async fn until_idle(
    backend: &MemoryBackend,
    handle: &WorkerHandle,
    queues: Vec<(&'static str, QueueConfig)>,
) {
    let mut consumed: Vec<&str> = handle.stats().queues.into_keys().collect();
    let mut drained = Vec::new();
    for (_, queue) in queues.iter().filter(|(name, _)| consumed.contains(name)) {
        let Some(old) = queue.drains.clone() else { continue };
        if backend.level(&old).await.is_ok() {
            drained.push(old);
        }
    }
    consumed.extend(drained.iter().map(String::as_str));
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    let (mut pause, mut seen, mut since) = (MIN_POLL_INTERVAL, handle.stats(), Instant::now());
    let mut deferral_threshold = u64::from(DEFERRAL_LIMIT);
    let mut in_shards = OrderedDeferrals::new(&queues);
    let is_stranded = |name: &str| {
        let mut owners =
            queues.iter().filter(|(own, queue)| *own == name || queue.drains.as_deref() == Some(name));
        owners.any(|(own, _)| handle.has_stranded_jobs(own))
    };
    let awaited = || Vec::from_iter(consumed.iter().copied().filter(|queue| !is_stranded(queue)));
    while !backend.is_idle(&awaited()) {
        assert!(
            Instant::now() < deadline,
            "the queues are still busy after 30 days; the backend contains {}",
            BackendDump(backend)
        );
        tokio::time::sleep(pause).await;
        let now = handle.stats();
        let mut is_endless = in_shards.are_endless(backend, &now);
        if now.deferred > deferral_threshold {
            // The total may come from many jobs. Checking each job is slow, so the threshold doubles.
            is_endless |= consumed.iter().any(|queue| defers_for_ever(backend, queue));
            deferral_threshold *= 2;
        }
        assert!(!is_endless, "a job defers itself for ever; the backend contains {}", BackendDump(backend));
        if now == seen {
            // Back off, because delays can last weeks. The overshoot is at most 1 s or 0.1% of the wait.
            pause = (pause * 2).min((since.elapsed() / 1000).max(Duration::from_secs(1)));
        } else {
            (pause, seen, since) = (MIN_POLL_INTERVAL, now, Instant::now());
        }
    }
}

fn defers_for_ever(backend: &MemoryBackend, queue: &str) -> bool {
    backend.deferred(queue).iter().any(|job| job.deferrals > DEFERRAL_LIMIT)
}

/// Deferrals on ordered queues. Such a job waits in the worker, so the backend lacks its counters.
struct OrderedDeferrals {
    /// For each queue, its number of ended jobs, and its number of deferrals when the last job ended.
    marks: BTreeMap<&'static str, (u64, u64)>,
}

impl OrderedDeferrals {
    fn new(queues: &[(&'static str, QueueConfig)]) -> Self {
        let ordered = queues.iter().filter(|(_, queue)| queue.shards.is_some());
        OrderedDeferrals { marks: ordered.map(|(name, _)| (*name, (0, 0))).collect() }
    }

    /// Returns `true` if the deferrals since the last end exceed the limit for all jobs of a queue together.
    fn are_endless(&mut self, backend: &MemoryBackend, stats: &Stats) -> bool {
        self.marks.iter_mut().any(|(queue, mark)| {
            let Some(counts) = stats.queues.get(queue) else { return false };
            let ended =
                counts.succeeded + counts.discarded + counts.cancelled + counts.expired + counts.dead_total();
            if mark.0 != ended {
                *mark = (ended, counts.deferred);
            }
            let (deferrals, limit) = (counts.deferred - mark.1, u64::from(DEFERRAL_LIMIT));
            let jobs = || (backend.unsettled(*queue) + backend.pending(*queue).len()) as u64;
            deferrals > limit && deferrals > limit * jobs().max(1)
        })
    }
}

pub use crate::{assert_enqueued, assert_settled};
