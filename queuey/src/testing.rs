//! Helps to test what uses queuey, on a [`MemoryBackend`]. Feature `testing`.
//!
//! Unit tests run one job against its handler with [`run_one`]; tests of a whole service drive a worker until nothing is
//! left to do with [`drain`]; both look at the backend with [`assert_enqueued!`](crate::assert_enqueued) and
//! [`assert_settled!`](crate::assert_settled). With `#[tokio::test(start_paused = true)]` no wait takes time.

use std::time::Duration;

use queuey_core::operate::Operate;
use tokio::time::Instant;

mod assertions;

#[doc(hidden)]
pub use assertions::{AsMemory, Wanted, check};
pub use assertions::{Settled, enqueued, settled};

use assertions::BackendDump;

use crate::{
    __private::{IntoJobResult, run_with_timeout},
    Backend, Envelope, Job, JobContext, JobHandler, JobResult, MemoryBackend, QueueSet, Result, RetryPolicy,
    Stats, Worker,
};

/// How long [`drain`] waits for the queues to be idle, in the time of the runtime: longer than any one delay.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// How often a job may have deferred itself before [`drain`] takes it for one that does so for ever.
const DEFERRAL_LIMIT: u32 = 10_000;

/// The first pause between two looks of [`drain`].
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Runs one job against a handler, as its first attempt under the policy that the handler, the job or the queue give.
///
/// The handler is a [`JobHandler`], or an async function of the job, or of the job and its [`JobContext`], with `#[handler]` or
/// without. One that takes a [`State`](crate::State) is called in a closure:
/// `run_one(&|job, ctx| send_mail(job, ctx, State(mailer.clone())), &job)`.
///
/// The job goes through JSON first, as it does in production. The time limit is that of the handler or the job; what
/// `#[handler(timeout = …)]` says, only a worker knows.
///
/// # Panics
///
/// When the job does not survive JSON, and when the handler panics.
///
/// ```
/// # use queuey::prelude::*;
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
/// # enum AppQueues { Emails }
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = AppQueues::Emails)]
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
    let queue_policy = || H::Job::QUEUE.config().retry;
    let policy: RetryPolicy =
        handler.retry_policy(job).or_else(H::Job::retry_policy).unwrap_or_else(queue_policy);
    run_one_with(handler, job, JobContext::new::<H::Job>(1, policy.max_attempts)).await
}

/// [`run_one`] with a context of one's own, for a later attempt or a job that was deferred.
///
/// # Panics
///
/// As [`run_one`].
pub async fn run_one_with<H: Runs<Args>, Args>(handler: &H, job: &H::Job, ctx: JobContext) -> JobResult {
    let envelope = Envelope::new(job).unwrap_or_else(|error| panic!("{error:?}"));
    let job =
        envelope.decode().unwrap_or_else(|error| panic!("`{}` does not survive JSON: {error}", H::Job::NAME));
    match handler.timeout().or_else(H::Job::timeout) {
        Some(limit) => run_with_timeout(limit, ctx, |ctx| handler.run(job, ctx)).await,
        None => handler.run(job, ctx).await,
    }
}

/// What [`run_one`] runs. `Args` tells handlers from functions, and is always inferred.
#[diagnostic::on_unimplemented(
    message = "`run_one` can't run `{Self}`",
    label = "expected a `JobHandler`, or an async function of a job, or of a job and its `JobContext`",
    note = "call a function that takes more in a closure: `&|job, ctx| send_mail(job, ctx, State(mailer.clone()))`"
)]
pub trait Runs<Args> {
    /// The job it runs.
    type Job: Job;

    /// Runs one attempt.
    fn run(&self, job: Self::Job, ctx: JobContext) -> impl Future<Output = JobResult>;

    /// The policy of this very job.
    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        let _ = job;
        None
    }

    /// The longest the run may take.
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

/// Runs a worker until its queues are idle: nothing is ready, held or in hand. Gives what it did.
///
/// Jobs that are held are waited for, so use a paused clock where delays are long.
///
/// # Errors
///
/// What [`Worker::run`] gives.
///
/// # Panics
///
/// When a queue is still not idle after 30 days of the runtime's time, or a job has deferred itself more than 10,000 times:
/// it would never end.
///
/// ```
/// # use queuey::prelude::*;
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
/// # enum AppQueues { Emails }
/// # #[derive(Debug, Serialize, Deserialize, Job)]
/// # #[job(queue = AppQueues::Emails)]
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
pub async fn drain<Q: QueueSet, B: Backend + ?Sized>(
    backend: &MemoryBackend,
    worker: Worker<Q, B>,
) -> Result<Stats> {
    let handle = worker.handle();
    let mut consumed: Vec<&str> = handle.stats().queues.into_keys().collect();
    let mut drained = Vec::new();
    for queue in Q::all().iter().filter(|queue| consumed.contains(&queue.name())) {
        let Some(old) = queue.config().drains else { continue };
        if backend.level(&old).await.is_ok() {
            drained.push(old);
        }
    }
    consumed.extend(drained.iter().map(String::as_str));
    let is_idle = || backend.is_idle(&consumed);
    let idle = async {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        let (mut pause, mut seen, mut since) = (MIN_POLL_INTERVAL, handle.stats(), Instant::now());
        let mut deferral_threshold = u64::from(DEFERRAL_LIMIT);
        while !is_idle() {
            assert!(
                Instant::now() < deadline,
                "a job has not ended in 30 days; there is {}",
                BackendDump(backend)
            );
            tokio::time::sleep(pause).await;
            let now = handle.stats();
            if now.deferred > deferral_threshold {
                // Many jobs may have done so a few times each. To look at them all takes time.
                let is_endless = consumed.iter().any(|queue| defers_for_ever(backend, queue));
                assert!(!is_endless, "a job defers itself for ever; there is {}", BackendDump(backend));
                deferral_threshold *= 2;
            }
            if now == seen {
                // It looks less often, for weeks may have to pass, and ends late by a thousandth of them at most.
                pause = (pause * 2).min((since.elapsed() / 1000).max(Duration::from_secs(1)));
            } else {
                (pause, seen, since) = (MIN_POLL_INTERVAL, now, Instant::now());
            }
        }
    };
    worker.run_until(idle).await?;
    Ok(handle.stats())
}

fn defers_for_ever(backend: &MemoryBackend, queue: &str) -> bool {
    backend.deferred(queue).iter().any(|job| job.deferrals > DEFERRAL_LIMIT)
}

pub use crate::{assert_enqueued, assert_settled};
