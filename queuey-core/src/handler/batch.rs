//! Handlers that run many jobs in one call.

use std::{fmt, marker::PhantomData, ops::Deref, sync::Arc, time::Duration};

use parking_lot::Mutex;

use crate::{Job, JobContext, JobError, JobResult, RetryPolicy};

/// Default for the maximum time that a job waits for its batch to fill.
pub(crate) const DEFAULT_WITHIN: Duration = Duration::from_millis(500);

/// The result of a batch handler. It applies to each job except those passed to [`JobBatch::fail`].
pub type BatchResult = JobResult;

/// The jobs of one call of a batch handler, by priority and then by arrival. Dereferences to a slice.
///
/// A worker passes at least one job. [`fail`](Self::fail) gives one job its own result:
///
/// ```
/// # struct SendMail { to: String }
/// use queuey::{BatchResult, JobBatch, JobError};
///
/// async fn send_all(mails: JobBatch<SendMail>) -> BatchResult {
///     for (index, mail) in mails.iter().enumerate() {
///         if !mail.to.contains('@') {
///             mails.fail(index, JobError::fatal_msg("the address is invalid"));
///         }
///     }
///     Ok(())
/// }
/// ```
pub struct JobBatch<J> {
    jobs: Vec<J>,
    contexts: Vec<JobContext>,
    failures: Arc<Mutex<Vec<Option<JobError>>>>,
}

impl<J> JobBatch<J> {
    /// Sets the outcome of the job at `index`, whatever the handler returns. The error has the same effect as
    /// in a handler of single jobs. A second call for a job replaces the first error.
    ///
    /// # Panics
    ///
    /// Panics if `index` is out of bounds.
    #[track_caller]
    pub fn fail(&self, index: usize, error: impl Into<JobError>) {
        let error = Some(error.into());
        self.failures.lock()[index] = error;
    }

    /// Returns the id, the counters and the cancellation signal of the job at `index`.
    ///
    /// # Panics
    ///
    /// Panics if `index` is out of bounds.
    #[track_caller]
    pub fn context(&self, index: usize) -> &JobContext {
        &self.contexts[index]
    }

    /// Moves the jobs out, and leaves the slice empty. Their indexes stay valid for [`fail`](Self::fail) and
    /// [`context`](Self::context).
    pub fn take_jobs(&mut self) -> Vec<J> {
        std::mem::take(&mut self.jobs)
    }

    /// Converts each job.
    pub(crate) fn map<T>(self, convert: impl FnMut(J) -> T) -> JobBatch<T> {
        let JobBatch { jobs, contexts, failures } = self;
        JobBatch { jobs: jobs.into_iter().map(convert).collect(), contexts, failures }
    }
}

impl<J> Deref for JobBatch<J> {
    type Target = [J];

    fn deref(&self) -> &[J] {
        &self.jobs
    }
}

impl<'a, J> IntoIterator for &'a JobBatch<J> {
    type Item = &'a J;
    type IntoIter = std::slice::Iter<'a, J>;

    fn into_iter(self) -> Self::IntoIter {
        self.jobs.iter()
    }
}

impl<J> fmt::Debug for JobBatch<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobBatch").field("size", &self.contexts.len()).finish_non_exhaustive()
    }
}

/// A handler that runs many jobs of one type in one call. Implement `handle` as an `async fn`, and add the
/// handler with [`batch_handler`](crate::WorkerBuilder::batch_handler).
///
/// Each job keeps its own attempts and outcome. From its second redelivery on, a job comes in a batch of
/// one, because it may have crashed a worker.
///
/// While such a job runs, the handler runs no other call in that worker. A job with an undecodable
/// payload becomes a dead letter, and the call runs without that job. A shutdown republishes the waiting
/// jobs, so that the next worker can batch them.
///
/// The call starts when all jobs have passed their layers, or 100 ms after the latest job did. The remaining
/// jobs get a further call. Statistics count jobs. Each job has its own span, and the call belongs to the
/// trace of its first job.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a batch handler",
    label = "expected a batch handler",
    note = "wrap a function or closure of a `JobBatch` in `FnBatchHandler::new(size, ...)`"
)]
pub trait BatchHandler: Send + Sync + 'static {
    /// The job type that this handler runs.
    type Job: Job;

    /// Runs one attempt of each job. `Ok` acknowledges the jobs, except those passed to [`JobBatch::fail`].
    ///
    /// # Errors
    ///
    /// The error applies to each job that has no error of its own.
    fn handle(&self, jobs: JobBatch<Self::Job>) -> impl Future<Output = BatchResult> + Send;

    /// Returns the maximum number of jobs in a call. It must be above zero.
    fn size(&self) -> usize;

    /// Returns the maximum time that a received job waits for its batch to fill. Default: 500 ms.
    ///
    /// On an ordered queue, the time that a job waits behind its order key counts too.
    fn within(&self) -> Duration {
        DEFAULT_WITHIN
    }

    /// Returns the timeout of one call. Default: `None`, which uses the job's timeout, or else the worker's.
    fn timeout(&self) -> Option<Duration> {
        None
    }

    /// Returns the maximum number of concurrent calls in a worker. Default: 1.
    fn concurrency(&self) -> usize {
        1
    }

    /// Returns a retry policy for `job` that overrides all other policies. Default: `None`, which overrides
    /// nothing.
    fn retry_policy(&self, job: &Self::Job) -> Option<RetryPolicy> {
        let _ = job;
        None
    }
}

/// A [`BatchHandler`] that calls an async function or closure with the jobs.
pub struct FnBatchHandler<J, F> {
    run: F,
    size: usize,
    within: Duration,
    pub(crate) timeout: Option<Duration>,
    pub(crate) concurrency: usize,
    job: PhantomData<fn() -> J>,
}

impl<J, F, Fut> FnBatchHandler<J, F>
where
    J: Job,
    F: Fn(JobBatch<J>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = BatchResult> + Send,
{
    /// Creates a handler that calls `f` with up to `size` jobs of type `J`.
    pub fn new(size: usize, f: F) -> Self {
        FnBatchHandler {
            run: f,
            size,
            within: DEFAULT_WITHIN,
            timeout: None,
            concurrency: 1,
            job: PhantomData,
        }
    }
}

impl<J: Job> FnBatchHandler<J, ()> {
    /// Creates a handler that calls `f` with a clone of `state` and up to `size` jobs of type `J`.
    pub fn with<S, F, Fut>(
        size: usize,
        state: S,
        f: F,
    ) -> FnBatchHandler<J, impl Fn(JobBatch<J>) -> Fut + Send + Sync + 'static>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(S, JobBatch<J>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = BatchResult> + Send,
    {
        FnBatchHandler::new(size, move |jobs| f(state.clone(), jobs))
    }
}

impl<J, F> FnBatchHandler<J, F> {
    /// Sets the maximum time that a received job waits for its batch to fill. Default: 500 ms.
    ///
    /// It is at most 7.5 minutes, or a quarter of the queue's `ack_timeout` if that is set.
    #[must_use]
    pub fn within(self, within: Duration) -> Self {
        Self { within, ..self }
    }

    /// Sets the timeout of one call. Default: the job's timeout, or else the worker's.
    #[must_use]
    pub fn timeout(self, limit: Duration) -> Self {
        Self { timeout: Some(limit), ..self }
    }

    /// Sets the maximum number of concurrent calls in a worker. Default: 1.
    #[must_use]
    pub fn concurrency(self, concurrency: usize) -> Self {
        Self { concurrency, ..self }
    }
}

impl<J, F> fmt::Debug for FnBatchHandler<J, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FnBatchHandler").field("size", &self.size).finish_non_exhaustive()
    }
}

impl<J, F, Fut> BatchHandler for FnBatchHandler<J, F>
where
    J: Job,
    F: Fn(JobBatch<J>) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = BatchResult> + Send,
{
    type Job = J;

    fn handle(&self, jobs: JobBatch<J>) -> impl Future<Output = BatchResult> + Send {
        (self.run)(jobs)
    }

    fn size(&self) -> usize {
        self.size
    }

    fn within(&self) -> Duration {
        self.within
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }

    fn concurrency(&self) -> usize {
        self.concurrency
    }
}

/// Passes the jobs to `handle` as one batch, and returns the result of each job.
pub async fn call_batch<J, F: Future<Output = BatchResult>>(
    jobs: Vec<(J, JobContext)>,
    handle: impl FnOnce(JobBatch<J>) -> F,
) -> Vec<JobResult> {
    let failures = Arc::new(Mutex::new(jobs.iter().map(|_| None).collect::<Vec<_>>()));
    let (jobs, contexts) = jobs.into_iter().unzip();
    let common = handle(JobBatch { jobs, contexts, failures: failures.clone() }).await;
    let common = common.err().map(JobError::into_copier);
    let mut failures = failures.lock();
    let errors = failures.iter_mut().map(|own| own.take().or_else(|| common.as_ref().map(|copy| copy())));
    errors.map(|error| error.map_or(Ok(()), Err)).collect()
}
