//! The handler trait, and its adapter for closures.

use std::{fmt, future::Future, marker::PhantomData, sync::Arc, time::Duration};

use crate::{Breaker, Job, JobContext, JobError, JobResult, RetryPolicy};

pub(crate) mod job_error;
pub(crate) mod tracking;
pub(crate) mod effect_calls;
pub(crate) mod context;
pub(crate) mod blocking;
pub(crate) mod batch;
pub(crate) mod breaker;
pub(crate) mod next_job;
mod origin;
pub(crate) mod extract;
pub(crate) mod answer;
pub(crate) mod layer;
pub(crate) mod required_layers;

/// A handler for the jobs of one type. Implement `handle` as an `async fn`.
///
/// A job can run more than once, so handlers must be idempotent.
///
/// ```
/// # use queuey::{Job, QueueConfig, QueueSet};
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
/// # enum AppQueues { Emails }
/// # impl QueueSet for AppQueues {
/// #     fn all() -> &'static [Self] { &[Self::Emails] }
/// #     fn name(&self) -> &'static str { "emails" }
/// #     fn config(&self) -> QueueConfig { QueueConfig::new("emails") }
/// #     fn from_name(name: &str) -> Option<Self> { (name == "emails").then_some(Self::Emails) }
/// # }
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct SendEmail { to: String }
/// # impl Job for SendEmail {
/// #     type Queue = AppQueues;
/// #     const NAME: &'static str = "emails.send";
/// #     const QUEUE: AppQueues = AppQueues::Emails;
/// # }
/// use queuey::{JobContext, JobError, job_handling::JobHandler};
///
/// struct Mailer { from: String }
///
/// impl JobHandler for Mailer {
///     type Job = SendEmail;
///
///     async fn handle(&self, job: SendEmail, ctx: JobContext) -> Result<(), JobError> {
///         println!("{} to {}, attempt {}", self.from, job.to, ctx.attempt);
///         Ok(())
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a handler",
    label = "expected a handler",
    note = "wrap a function or closure of a job and its `JobContext` in `FnHandler::new(...)`",
    note = "a function with `#[handler]` is found by `discover_handlers()`, and a test calls it or gives it to `run_one`"
)]
pub trait JobHandler: Send + Sync + 'static {
    /// The job type that this handler runs.
    type Job: Job;

    /// Runs one attempt. `Ok` acknowledges the job.
    ///
    /// # Errors
    ///
    /// The returned [`JobError`] determines whether the job is retried, deferred, requeued, discarded or
    /// dead-lettered.
    fn handle(&self, job: Self::Job, ctx: JobContext) -> impl Future<Output = Result<(), JobError>> + Send;

    /// Returns a retry policy for `job` that overrides all other policies. The worker calls this before each
    /// run. Default: `None`, which overrides nothing.
    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        let _ = job;
        None
    }

    /// Returns the timeout of one run. Default: `None`, which uses the job's timeout, or else the worker's.
    ///
    /// `Some(Duration::MAX)` in effect turns the timeout off for this handler.
    fn timeout(&self) -> Option<Duration> {
        None
    }

    /// Returns the maximum number of concurrent runs of this handler in a worker. The worker's concurrency
    /// limit always applies too. Default: `None`, no separate limit.
    fn concurrency(&self) -> Option<usize> {
        None
    }

    /// Returns the circuit breaker that pauses this handler's jobs while they keep failing. Default: `None`.
    fn breaker(&self) -> Option<Breaker> {
        None
    }
}

/// Allows sharing a handler, for example with a test that inspects its state.
impl<H: JobHandler> JobHandler for Arc<H> {
    type Job = H::Job;

    fn handle(&self, job: Self::Job, ctx: JobContext) -> impl Future<Output = Result<(), JobError>> + Send {
        H::handle(self, job, ctx)
    }

    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        H::retry_policy(self, job)
    }

    fn timeout(&self) -> Option<Duration> {
        H::timeout(self)
    }

    fn concurrency(&self) -> Option<usize> {
        H::concurrency(self)
    }

    fn breaker(&self) -> Option<Breaker> {
        H::breaker(self)
    }
}

/// A [`JobHandler`] that calls an async function or closure with the job and its context.
///
/// ```
/// # use queuey::{Job, QueueConfig, QueueSet};
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
/// # enum AppQueues { Emails }
/// # impl QueueSet for AppQueues {
/// #     fn all() -> &'static [Self] { &[Self::Emails] }
/// #     fn name(&self) -> &'static str { "emails" }
/// #     fn config(&self) -> QueueConfig { QueueConfig::new("emails") }
/// #     fn from_name(name: &str) -> Option<Self> { (name == "emails").then_some(Self::Emails) }
/// # }
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct SendEmail { to: String }
/// # impl Job for SendEmail {
/// #     type Queue = AppQueues;
/// #     const NAME: &'static str = "emails.send";
/// #     const QUEUE: AppQueues = AppQueues::Emails;
/// # }
/// use std::sync::Arc;
/// use queuey::{JobContext, job_handling::FnHandler};
///
/// let plain = FnHandler::<SendEmail, _>::new(async |job, _ctx| {
///     println!("to {}", job.to);
///     Ok(())
/// });
/// let sent = Arc::new(std::sync::Mutex::new(Vec::new()));
/// let with_state = FnHandler::<SendEmail, _>::with(sent, async |sent, job, _ctx: JobContext| {
///     sent.lock().unwrap().push(job.to);
///     Ok(())
/// });
/// ```
pub struct FnHandler<J, F> {
    run: F,
    pub(crate) timeout: Option<Duration>,
    pub(crate) concurrency: Option<usize>,
    pub(crate) breaker: Option<Breaker>,
    job: PhantomData<fn() -> J>,
}

impl<J, F, Fut> FnHandler<J, F>
where
    J: Job,
    F: Fn(J, JobContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = JobResult> + Send,
{
    /// Creates a handler that calls `f` for each job of type `J`.
    pub fn new(f: F) -> Self {
        FnHandler { run: f, timeout: None, concurrency: None, breaker: None, job: PhantomData }
    }
}

impl<J: Job> FnHandler<J, ()> {
    /// Creates a handler that calls `f` with a clone of `state` for each job of type `J`.
    pub fn with<S, F, Fut>(
        state: S,
        f: F,
    ) -> FnHandler<J, impl Fn(J, JobContext) -> Fut + Send + Sync + 'static>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(S, J, JobContext) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = JobResult> + Send,
    {
        FnHandler::new(move |job, ctx| f(state.clone(), job, ctx))
    }
}

impl<J, F> FnHandler<J, F> {
    /// Sets the timeout of one run. Default: the job's timeout, or else the worker's.
    ///
    /// `Duration::MAX` in effect turns the timeout off for this handler.
    #[must_use]
    pub fn timeout(self, limit: Duration) -> Self {
        Self { timeout: Some(limit), ..self }
    }

    /// Sets the maximum number of concurrent runs in a worker. Default: only the worker's limit applies.
    #[must_use]
    pub fn concurrency(self, limit: usize) -> Self {
        Self { concurrency: Some(limit), ..self }
    }

    /// Sets a circuit breaker, which pauses the jobs while they keep failing. Default: none.
    #[must_use]
    pub fn breaker(self, breaker: Breaker) -> Self {
        Self { breaker: Some(breaker), ..self }
    }
}

impl<J, F> fmt::Debug for FnHandler<J, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FnHandler").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl<J, F, Fut> JobHandler for FnHandler<J, F>
where
    J: Job,
    F: Fn(J, JobContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = JobResult> + Send,
{
    type Job = J;

    fn handle(&self, job: J, ctx: JobContext) -> impl Future<Output = JobResult> + Send {
        (self.run)(job, ctx)
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    fn concurrency(&self) -> Option<usize> {
        self.concurrency
    }

    fn breaker(&self) -> Option<Breaker> {
        self.breaker
    }
}
