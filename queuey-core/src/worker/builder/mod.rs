//! The builder of a worker: collects and validates the settings, and declares the queues.

use std::{fmt, marker::PhantomData, panic::Location, path::PathBuf, sync::Arc, time::Duration};

use crate::{
    Backend, BackendProbe, BatchHandler, DeadLetterHook, Job, JobHandler, Layer, Origin, QueueSet, Result,
    RetryPolicy, SameSet,
    events::Source,
    observe::Observer,
    propagator::{Propagation, Propagator},
    recurring::{JobSchedule, ScheduledJob},
    worker::{
        Worker,
        builder::options::{ErasedQueueSet, WorkerOptions},
        handlers::registry::RegisteredHandler,
    },
};

mod warnings;
mod bounds;
mod batches;
mod concurrency;
mod signals;
mod breakers;
mod layers;
mod logs;
mod rates;
mod prepare;
mod sources;
mod prefetches;
mod priorities;
mod options;

impl<Q: QueueSet> Worker<Q> {
    /// Returns a builder for a worker that uses `backend`.
    pub fn builder(backend: Arc<dyn Backend>) -> WorkerBuilder<Q> {
        WorkerBuilder::new(backend)
    }
}

/// Builder of a [`Worker`], whose documentation has an example. [`build`](Self::build) validates the handlers
/// and settings, and reports all errors together.
#[must_use = "a worker is made by `build()`"]
pub struct WorkerBuilder<Q> {
    backend: Arc<dyn Backend>,
    queues: Option<Vec<Q>>,
    options: WorkerOptions,
}

impl<Q: QueueSet> WorkerBuilder<Q> {
    pub(crate) fn new(backend: Arc<dyn Backend>) -> Self {
        WorkerBuilder { backend, queues: None, options: WorkerOptions::default() }
    }

    /// Adds the handler of a job.
    ///
    /// If two handlers are added for one job, [`build`](Self::build) fails with both source locations. An
    /// added handler replaces a discovered one, so a test can substitute a fake.
    #[track_caller]
    pub fn handler<H>(mut self, handler: H) -> Self
    where
        H: JobHandler,
        <H::Job as Job>::Queue: SameSet<Q>,
    {
        let origin = Origin { function: None, place: Location::caller().into() };
        self.options.handlers.push(RegisteredHandler::new(handler, origin));
        self
    }

    /// Adds a handler that runs many jobs in one call, like [`handler`](Self::handler).
    ///
    /// A call takes one slot of the worker's [`concurrency`](Self::concurrency). The worker raises the queue's
    /// prefetch, so that one more batch can fill while the handler's calls run.
    ///
    /// That prefetch is `batch × (concurrency + 1)`, summed over the queue's batch handlers, and must not exceed 65535. With
    /// `redelivery_limit = 1`, the jobs run one by one after the first crash.
    #[track_caller]
    pub fn batch_handler<H>(mut self, handler: H) -> Self
    where
        H: BatchHandler,
        <H::Job as Job>::Queue: SameSet<Q>,
    {
        let origin = Origin { function: None, place: Location::caller().into() };
        self.options.handlers.push(RegisteredHandler::for_batches(handler, origin));
        self
    }

    /// Adds every `#[handler]` function in the program whose job belongs to this queue set.
    ///
    /// [`build`](Self::build) fails if two functions handle one job, and logs a warning if it finds none. The
    /// linker includes a crate of handlers only if the program refers to it, as in `use my_jobs as _;`.
    pub fn discover_handlers(mut self) -> Self {
        self.options.discover_handlers = true;
        self
    }

    /// Provides a value for the discovered handlers that take `State<T>`. Each attempt gets a clone.
    ///
    /// [`build`](Self::build) fails if a required value is missing, or if two values have the same type.
    ///
    /// A value may be omitted if only replaced handlers, or handlers of queues that this worker doesn't
    /// consume, need it. To provide two values of one type, wrap one in a struct.
    #[track_caller]
    pub fn state<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        if let Err(error) = self.options.states.insert(value, Location::caller().into()) {
            self.options.errors.push(error);
        }
        self
    }

    /// Adds a schedule for a job whose payload may depend on the time. Schedules that are declared on a job
    /// type are added automatically.
    ///
    /// Give all workers of a queue the same schedules: one worker fires them, and another takes over when it
    /// stops.
    #[track_caller]
    pub fn schedule<J>(mut self, schedule: JobSchedule<J>) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.options.scheduled.push(ScheduledJob::new(schedule, Location::caller().into()));
        self
    }

    /// Removes the schedules of the job types and those added so far, so that a test runs only the jobs that it enqueues. A later
    /// call of [`schedule`](Self::schedule) still adds one. Default: the worker fires all schedules of its jobs.
    pub fn without_schedules(mut self) -> Self {
        self.options.skips_declared_schedules = true;
        self.options.scheduled.clear();
        self
    }

    /// Runs the messages in a queue of another program as jobs. Default: only the events that jobs subscribe to.
    pub fn source(mut self, source: Source<Q>) -> Self {
        self.options.sources.push(source.0);
        self
    }

    /// Restricts the queues that the worker declares and consumes. Default: all queues of the set.
    ///
    /// The worker leaves a queue to other workers if it has no handler for the queue.
    /// If jobs wait on that queue without a consumer, the worker forwards those whose type has moved to one of its
    /// own queues. Forwarding stops at a job of any other type, which stays in the queue and degrades the worker's
    /// health.
    pub fn queues(mut self, queues: &[Q]) -> Self {
        self.queues = Some(queues.to_vec());
        self
    }

    /// Sets the maximum number of jobs that this worker runs at once, shared fairly between its queues. It
    /// must be above zero. Default: the sum over the consumed queues of their
    /// [`concurrency`](crate::QueueConfig::concurrency()), or otherwise of their prefetch.
    ///
    /// With four or more slots, the queues with an automatic prefetch leave one free while another queue is idle.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.options.concurrency = Some(jobs);
        self
    }

    /// Replaces the [`concurrency`](crate::QueueConfig::concurrency()) of one queue in this worker. It must be above zero.
    pub fn queue_concurrency(mut self, queue: Q, jobs: usize) -> Self {
        self.options.queue_concurrencies.insert(queue.name(), jobs);
        self
    }

    /// Replaces the [`rate`](crate::QueueConfig::rate()) of one queue in this worker. The queue's
    /// [`rate_over`](crate::QueueConfig::rate_over()) still decides whether all workers share the rate.
    pub fn queue_rate(mut self, queue: Q, rate: crate::Rate) -> Self {
        self.options.queue_rates.insert(queue.name(), rate);
        self
    }

    /// Sets the prefetch of all queues in this worker: a number, or [`Prefetch::Auto`](crate::Prefetch::Auto).
    /// Default: each queue's own setting.
    pub fn prefetch(mut self, prefetch: impl Into<crate::Prefetch>) -> Self {
        self.options.prefetches.push((None, prefetch.into()));
        self
    }

    /// Sets the prefetch of one queue in this worker. It takes precedence over [`prefetch`](Self::prefetch).
    pub fn queue_prefetch(mut self, queue: Q, prefetch: impl Into<crate::Prefetch>) -> Self {
        self.options.prefetches.push((Some(queue.name()), prefetch.into()));
        self
    }

    /// Sets the time limit of an attempt, unless the handler or the job sets its own. It must be above zero.
    /// Default: 10 minutes, or a third of the queue's [`ack_timeout`](crate::QueueConfig::ack_timeout()).
    pub fn job_timeout(mut self, limit: Duration) -> Self {
        self.options.job_timeout = Some(limit);
        self
    }

    /// Overrides the retry policy of all jobs of a queue in this worker, including jobs with their own
    /// policy.
    pub fn retry_override(mut self, queue: Q, policy: RetryPolicy) -> Self {
        self.options.queue_overrides.insert(queue.name(), policy);
        self
    }

    /// Overrides the retry policy of a job in this worker. It takes precedence over
    /// [`retry_override`](Self::retry_override), but not over the handler's
    /// [`retry_policy`](JobHandler::retry_policy).
    pub fn job_retry_override<J>(mut self, policy: RetryPolicy) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.options.job_overrides.insert(J::NAME, policy);
        self
    }

    /// Sets the hook that is called for dead letters and malformed messages. Default: none; they are still
    /// logged.
    pub fn on_dead_letter(mut self, hook: impl DeadLetterHook) -> Self {
        self.options.hook = Some(Box::new(hook));
        self
    }

    /// Adds middleware around every job; the first one added is outermost.
    pub fn layer(mut self, layer: impl Layer) -> Self {
        self.options.layers.push(Arc::new(layer));
        self
    }

    /// Adds the check of a component to the worker's health, such as that of a relay on another connection.
    pub fn health_check(mut self, check: crate::store::HealthCheck) -> Self {
        self.options.checks.push(check);
        self
    }

    /// Adds an observer of this worker's events. Default: none.
    /// [`WorkerHandle::stats`](crate::WorkerHandle::stats) works without an observer.
    pub fn observer(mut self, observer: impl Observer) -> Self {
        self.options.observers = self.options.observers.with(observer);
        self
    }

    /// Sets the propagator that links each attempt to the trace in which its job was enqueued. The propagator
    /// is also added as an [observer](Self::observer). Default: none; a job's trace context is passed on
    /// unchanged.
    pub fn propagator(mut self, propagator: impl Propagator) -> Self {
        let propagator = Arc::new(propagator);
        self.options.propagation = Propagation::new(propagator.clone());
        self.observer(propagator)
    }

    /// Sets the time that running jobs get to finish in a shutdown. Cleanup may take one more second.
    /// Default: 25 s, because container platforms kill a process after 30 s.
    pub fn shutdown_timeout(mut self, limit: Duration) -> Self {
        self.options.shutdown_timeout = Some(limit);
        self
    }

    /// Sets whether the worker closes the backend when it stops. Default: `false`, because a web server may
    /// still need the backend. The broker logs a warning for each connection that a process leaves open.
    pub fn close_backend_on_shutdown(mut self, close: bool) -> Self {
        self.options.close_backend = close;
        self
    }

    /// Sets a file that is touched every 5 s while the worker [is live](crate::WorkerHealth::live), also
    /// while it starts and drains. The liveness probe of a container without a port can check the file's age.
    ///
    /// [`build`](Self::build) creates the file if it is missing, and fails if the file can't be written. The
    /// folder must exist. A later failure is logged once. The file stays when the worker ends. Default: none.
    pub fn heartbeat_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.options.heartbeat_file = Some(path.into());
        self
    }

    /// With `true`, creates the control log and the cancel log of the queue set. With `false`, ignores them, so the worker
    /// **runs cancelled jobs**. By default, a worker creates no log, and follows those that exist. It finds new logs within
    /// half a minute.
    ///
    /// With the logs, `queuey queue pause` pauses a queue in all workers, and so does a job that hits
    /// a [rate limit](crate::JobError::rate_limited). The workers also discard [cancelled](crate::Producer::cancel) jobs.
    ///
    /// The logs are three streams on the broker, named after the common prefix of the queues, such as
    /// `myapp.control`. If the control log can't be declared, the worker logs a warning. It then also checks every ten
    /// seconds whether a queue `{queue}.paused` exists. A shared `rate` needs no log.
    ///
    /// A worker reads all cancellations before it consumes, and keeps them in memory. [`build`](Self::build)
    /// fails if the logs exist and the worker may not read them. The first job after an idle time waits
    /// for one round trip, and jobs wait while the broker doesn't reply. After a slow link, cancellations
    /// stay slow for five minutes. A running worker writes its cancellations back into a recreated log.
    pub fn control(mut self, control: bool) -> Self {
        self.options.control = Some(control);
        self
    }

    /// Sets how long jobs wait while the worker can't read the [cancel log](Self::control), for example
    /// because a node is frozen. The limit is at least a second. Default: jobs wait until the log can be read.
    ///
    /// After `limit`, jobs start unless the worker already knows their cancellation, and health reports that. A job
    /// may then start although its `cancel` has returned. A worker that has never read the log keeps waiting.
    ///
    /// Regardless of this option, a worker continues after ten seconds if it can't miss anything: no job was ever
    /// cancelled, and the broker is reachable but can't write to the log.
    pub fn wait_for_cancel_log(mut self, limit: Duration) -> Self {
        self.options.cancel_log_wait = Some(limit.max(Duration::from_secs(1)));
        self
    }

    /// Lets operators pause this worker's queues on a broker without streams. The worker then declares no stream, even
    /// with [`control(true)`](Self::control). It still follows the logs that exist.
    ///
    /// The worker checks every ten seconds whether a queue `{queue}.paused` exists, as `queuey queue pause --marker`
    /// creates it. Default: off.
    pub fn pause_by_markers(mut self) -> Self {
        self.options.pause_by_markers = true;
        self
    }

    /// Sets how long a job without a handler in this worker waits for a worker that has one, as during a
    /// deploy.
    ///
    /// The job is deferred with growing delays, which uses up neither attempts nor deferrals. After `limit`
    /// it becomes a dead letter. A zero limit makes it a dead letter at once. Default: 15 minutes.
    ///
    /// Health names the type after about 80 seconds. A worker sees such a job only when it returns, so its check can
    /// lag by six minutes after a restart, or after you remove the job.
    pub fn wait_for_handler(mut self, limit: Duration) -> Self {
        self.options.handler_wait = Some(limit);
        self
    }

    /// Makes [`build`](Self::build) fail if a known job of a consumed queue has no handler. This is the default.
    pub fn require_all_handlers(mut self) -> Self {
        self.options.allows_missing_handlers = false;
        self
    }

    /// Makes [`build`](Self::build) only log a warning for a job without a handler. Use it in a test of one handler.
    pub fn allow_missing_handlers(mut self) -> Self {
        self.options.allows_missing_handlers = true;
        self
    }

    /// Validates the settings, declares the queues, prepares delays and schedules, and returns the worker.
    ///
    /// Logs a warning for each risky setting, such as:
    ///
    /// - a job type or a queue without a handler
    /// - a handler or a retry override for a queue that the worker doesn't consume
    /// - a wait for a slot plus a timeout that can exceed the ack timeout
    /// - fixed prefetches whose sum is below the concurrency
    /// - `shards` without a handwritten job that has `HAS_ORDER_KEY`
    /// - a handler whose concurrency is below the prefetch of a queue that it shares
    ///
    /// # Errors
    ///
    /// - [`Error::NoHandler`](crate::Error::NoHandler) if no handler was added, and discovery is off or finds none
    /// - [`Error::Build`](crate::Error::Build) with all configuration errors
    /// - [`Error::InvalidQueue`](crate::Error::InvalidQueue) if a queue has the name of the [control
    ///   log](Self::control), or lacks the shards that the key of a handled job needs
    /// - [`Error::AccessRefused`](crate::Error::AccessRefused) if the [logs](Self::control) exist and the worker may not read them
    /// - the errors of [`Producer::new`](crate::Producer::new), also for the delay queues and the schedule queues
    pub async fn build(self) -> Result<Worker<Q>> {
        let set = ErasedQueueSet::of(self.queues.as_deref());
        let probe = BackendProbe::new(&self.backend);
        let shared = self.options.build(set, self.backend.clone(), probe).await?;
        Ok(Worker { backend: self.backend, shared: Arc::new(shared), set: PhantomData })
    }
}

impl<Q> fmt::Debug for WorkerBuilder<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let jobs: Vec<_> = self.options.handlers.iter().map(|handler| handler.job).collect();
        f.debug_struct("WorkerBuilder").field("handlers", &jobs).finish_non_exhaustive()
    }
}
