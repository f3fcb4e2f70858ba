//! Collects what a worker is made of, checks all of it at once, declares, builds.

use std::{fmt, marker::PhantomData, panic::Location, path::PathBuf, sync::Arc, time::Duration};

use crate::{
    backend::{Backend, erase},
    dead_letter::DeadLetterHook,
    error::{Origin, Result},
    handler::JobHandler,
    health::BackendProbe,
    job::{Job, SameSet},
    layer::Layer,
    observe::Observer,
    propagator::{Propagation, Propagator},
    queue::QueueSet,
    recurring::{JobSchedule, ScheduledJob},
    retry::RetryPolicy,
    worker::{
        Worker,
        builder::options::{ErasedQueueSet, WorkerOptions},
        handlers::registry::RegisteredHandler,
    },
};

mod warnings;
mod bounds;
mod prepare;
mod options;

impl<Q: QueueSet, B: Backend + ?Sized> Worker<Q, B> {
    /// Begins to build a worker on a backend.
    pub fn builder(backend: Arc<B>) -> WorkerBuilder<Q, B> {
        WorkerBuilder::new(backend)
    }
}

/// Collects handlers and settings; [`build`](Self::build) checks them, all at once.
#[must_use = "a worker is made by `build()`"]
pub struct WorkerBuilder<Q, B: Backend + ?Sized = dyn Backend> {
    backend: Arc<B>,
    queues: Option<Vec<Q>>,
    options: WorkerOptions,
}

impl<Q: QueueSet, B: Backend + ?Sized> WorkerBuilder<Q, B> {
    pub(crate) fn new(backend: Arc<B>) -> Self {
        WorkerBuilder { backend, queues: None, options: WorkerOptions::default() }
    }

    /// Adds the handler of a job. Two for one job are an error of [`build`](Self::build) that names both places; a
    /// discovered one is left aside for it, which is how a test puts a fake in its place.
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

    /// Adds every function with `#[handler]` for jobs of this queue set that is linked into the program. Two for one
    /// job are an error of [`build`](Self::build).
    ///
    /// The linker sees a crate of handlers only where it is named once in the program, as in `use my_jobs as _;`.
    /// Where none is found at all, that is a warning.
    pub fn discover_handlers(mut self) -> Self {
        self.options.discover_handlers = true;
        self
    }

    /// Gives a value to the discovered handlers that take it as `State<T>`: each run gets a clone. A value that no
    /// one gave, and two of one type, are errors of [`build`](Self::build).
    #[track_caller]
    pub fn state<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.options.errors.extend(self.options.states.insert(value, Location::caller().into()).err());
        self
    }

    /// Adds a schedule of a job, whose payload may depend on the time. Those that a job has by itself need no call.
    ///
    /// All workers of a queue should have the same schedules: one of them fires, and another one when that has gone.
    #[track_caller]
    pub fn schedule<J>(mut self, schedule: JobSchedule<J>) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.options.scheduled.push(ScheduledJob::new(schedule, Location::caller().into()));
        self
    }

    /// Consumes, and declares, only these queues. Default: all of the set.
    pub fn queues(mut self, queues: &[Q]) -> Self {
        self.queues = Some(queues.to_vec());
        self
    }

    /// How many jobs run at once in this process, shared fairly between the queues. Default: the sum of the prefetches
    /// of the consumed queues.
    pub fn concurrency(mut self, jobs: usize) -> Self {
        self.options.concurrency = Some(jobs);
        self
    }

    /// Bounds one run, where neither the handler nor the job does. Default: no bound.
    pub fn job_timeout(mut self, limit: Duration) -> Self {
        self.options.job_timeout = Some(limit);
        self
    }

    /// Replaces the retry policy of a queue's jobs in this process, those with a policy of their own included.
    pub fn retry_override(mut self, queue: Q, policy: RetryPolicy) -> Self {
        self.options.queue_overrides.insert(queue.name(), policy);
        self
    }

    /// Replaces the retry policy of a job in this process; it beats [`retry_override`](Self::retry_override), and only
    /// a handler's own [`retry_policy`](JobHandler::retry_policy) beats it.
    pub fn job_retry_override<J>(mut self, policy: RetryPolicy) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.options.job_overrides.insert(J::NAME, policy);
        self
    }

    /// Sets who hears of dead letters and of messages that are no jobs. Default: only the log.
    pub fn on_dead_letter(mut self, hook: impl DeadLetterHook) -> Self {
        self.options.hook = Some(Box::new(hook));
        self
    }

    /// Adds middleware around every job; the first one added is outermost.
    pub fn layer(mut self, layer: impl Layer) -> Self {
        self.options.layers.push(Arc::new(layer));
        self
    }

    /// Adds an observer of all that this worker does. Default: none but [`WorkerHandle::stats`](crate::WorkerHandle::stats).
    pub fn observer(mut self, observer: impl Observer) -> Self {
        self.options.observers = self.options.observers.with(observer);
        self
    }

    /// Ties the runs of this worker to the traces that their jobs were enqueued in. It is told of them as an
    /// [observer](Self::observer) too. Default: none, and the context of a job is carried on unread.
    pub fn propagator(mut self, propagator: impl Propagator) -> Self {
        let propagator = Arc::new(propagator);
        self.options.propagation = Propagation::new(propagator.clone());
        self.observer(propagator)
    }

    /// How long a shutdown may take in all. Default: 25 s, for container platforms kill a process after 30 s.
    pub fn shutdown_timeout(mut self, limit: Duration) -> Self {
        self.options.shutdown_timeout = limit;
        self
    }

    /// Whether the end of the worker closes the backend too. Default: false, for others may use it.
    pub fn close_backend_on_shutdown(mut self, close: bool) -> Self {
        self.options.close_backend = close;
        self
    }

    /// Sets a file that is touched every 5 s while the worker [is live](crate::WorkerHealth::live), also while it
    /// starts and drains. The liveness probe of a container without a port can check the file's age.
    ///
    /// [`build`](Self::build) creates the file if it is missing, and fails if the file can't be written. The folder
    /// must exist. A later failure is logged once. The file stays when the worker ends. Default: none.
    pub fn heartbeat_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.options.heartbeat_file = Some(path.into());
        self
    }

    /// Whether this worker does what all workers of its queue set are told: `queuey queue pause` pauses a queue in each of them, and a
    /// [rate limit](crate::JobError::rate_limited) that one meets holds for all. Default: false.
    ///
    /// It takes one more queue on the broker, a stream called after what the names of the queues have in common: `myapp.control`.
    /// Where that can't be had, a warning says so, and every ten seconds the worker looks whether there is a queue `{queue}.paused`.
    pub fn control(mut self, control: bool) -> Self {
        self.options.control = control;
        self
    }

    /// Sets how long a job without a handler in this worker waits for a worker that has one, as during a deploy.
    ///
    /// The job is deferred with growing delays, which uses up neither attempts nor deferrals. After `limit` it becomes
    /// a dead letter. A zero limit makes it a dead letter at once, and so does a queue for which this worker has no
    /// handler at all. Default: 15 minutes.
    pub fn wait_for_handler(mut self, limit: Duration) -> Self {
        self.options.handler_wait = limit;
        self
    }

    /// Makes it an error of [`build`](Self::build) when a known job of a consumed queue has no handler. Without it,
    /// that is a warning.
    pub fn require_all_handlers(mut self) -> Self {
        self.options.require_all_handlers = true;
        self
    }

    /// Checks everything, declares the queues, makes sure that their jobs can wait, resolves the policies, and warns in
    /// the log of what will hurt.
    ///
    /// # Errors
    ///
    /// - [`Error::NoHandler`](crate::Error::NoHandler) without any handler
    /// - [`Error::Build`](crate::Error::Build) with every mistake
    /// - [`Error::InvalidQueue`](crate::Error::InvalidQueue) if a queue has the name of the [control
    ///   log](Self::control)
    /// - the errors of [`Backend::declare`], [`Backend::prepare_holds`] and [`Backend::prepare_schedules`]
    pub async fn build(self) -> Result<Worker<Q, B>> {
        let set = ErasedQueueSet::of(self.queues.as_deref());
        let (backend, probe) = (erase(self.backend.clone()), BackendProbe::new(&self.backend));
        let shared = self.options.build(set, backend.clone(), probe).await?;
        Ok(Worker { backend, shared: Arc::new(shared), types: PhantomData })
    }
}

impl<Q, B: Backend + ?Sized> fmt::Debug for WorkerBuilder<Q, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let jobs: Vec<_> = self.options.handlers.iter().map(|handler| handler.job).collect();
        f.debug_struct("WorkerBuilder").field("handlers", &jobs).finish_non_exhaustive()
    }
}
