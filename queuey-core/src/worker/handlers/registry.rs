//! From a job's name to its handler, with everything that is known of the job before it comes.

use std::{collections::HashMap, sync::Arc, time::Duration};

use serde_json::value::RawValue;

use crate::{
    BoxFuture,
    context::JobContext,
    error::{BuildError, Origin},
    handler::JobHandler,
    job::{Job, JobType},
    job_error::JobResult,
    observe::Observers,
    queue::QueueSet,
    retry::RetryPolicy,
};

/// The handlers of a worker.
#[derive(Default)]
pub(crate) struct Registry {
    handlers: Vec<RegisteredHandler>,
    /// Where the handler of a job is among them.
    by_job: HashMap<&'static str, usize>,
    /// How many jobs each limited handler runs at once.
    limits: Vec<usize>,
}

/// A handler, and what is known of its job.
pub(crate) struct RegisteredHandler {
    pub(crate) job: &'static str,
    /// The queue the job is enqueued to.
    pub(crate) queue: &'static str,
    pub(crate) origin: Origin,
    /// What a payload is read as.
    pub(crate) job_type: JobType,
    /// The job's policy where the handler has none for a very job.
    pub(crate) policy: RetryPolicy,
    pub(crate) timeout: Option<Duration>,
    pub(crate) max_deferrals: Option<u32>,
    /// How many of its jobs run at once, where the handler says so.
    pub(crate) concurrency: Option<usize>,
    /// The place of that limit in [`Registry::limits`].
    pub(crate) limit_index: Option<usize>,
    pub(crate) handler: Box<dyn ErasedHandler>,
    /// Who hears of its jobs.
    pub(crate) observers: Observers,
}

impl Registry {
    /// Collects handlers; two for one job are a mistake.
    pub(crate) fn collect(handlers: Vec<RegisteredHandler>, errors: &mut Vec<BuildError>) -> Self {
        let mut registry = Registry::default();
        for mut handler in handlers {
            if let Some(first) = registry.find(handler.job) {
                let (first, second) = (first.origin, handler.origin);
                errors.push(BuildError::DuplicateHandler { job: handler.job, first, second });
                continue;
            }
            if let Some(max) = handler.concurrency {
                handler.limit_index = Some(registry.limits.len());
                registry.limits.push(max);
            }
            registry.by_job.insert(handler.job, registry.handlers.len());
            registry.handlers.push(handler);
        }
        registry
    }

    pub(crate) fn find(&self, job: &str) -> Option<&RegisteredHandler> {
        self.index_of(job).map(|index| self.get(index))
    }

    /// Where the handler of a job is found faster than by its name.
    pub(crate) fn index_of(&self, job: &str) -> Option<usize> {
        self.by_job.get(job).copied()
    }

    pub(crate) fn get(&self, index: usize) -> &RegisteredHandler {
        &self.handlers[index]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &RegisteredHandler> {
        self.handlers.iter()
    }

    pub(crate) fn limits(&self) -> &[usize] {
        &self.limits
    }
}

impl RegisteredHandler {
    /// Registers a handler with what its job says of itself; overrides come later.
    pub(crate) fn new<H: JobHandler>(handler: H, origin: Origin) -> Self {
        let queue = H::Job::QUEUE.config();
        RegisteredHandler {
            job: H::Job::NAME,
            queue: H::Job::QUEUE.name(),
            origin,
            job_type: JobType::of::<H::Job>(),
            policy: H::Job::retry_policy().unwrap_or(queue.retry),
            timeout: handler.timeout().or_else(H::Job::timeout),
            max_deferrals: H::Job::max_deferrals().or(queue.max_deferrals),
            concurrency: handler.concurrency(),
            limit_index: None,
            handler: Box::new(TypedHandler(Arc::new(handler))),
            observers: Observers::default(),
        }
    }
}

/// A handler behind a pointer.
pub(crate) trait ErasedHandler: Send + Sync {
    /// Reads the payload; what comes back can be run.
    fn decode(&self, payload: &RawValue) -> Result<Box<dyn DecodedJob>, serde_json::Error>;
}

/// A job with its handler, ready to run.
pub(crate) trait DecodedJob: Send {
    /// What the handler says of this very job.
    fn retry_policy(&self) -> Option<RetryPolicy>;

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult>;
}

struct TypedHandler<H>(Arc<H>);

impl<H: JobHandler> ErasedHandler for TypedHandler<H> {
    fn decode(&self, payload: &RawValue) -> Result<Box<dyn DecodedJob>, serde_json::Error> {
        let job: H::Job = serde_json::from_str(payload.get())?;
        Ok(Box::new(TypedJob { handler: self.0.clone(), job }))
    }
}

struct TypedJob<H: JobHandler> {
    handler: Arc<H>,
    job: H::Job,
}

impl<H: JobHandler> DecodedJob for TypedJob<H> {
    fn retry_policy(&self) -> Option<RetryPolicy> {
        self.handler.retry_policy(&self.job)
    }

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult> {
        let TypedJob { handler, job } = *self;
        Box::pin(async move { handler.handle(job, ctx).await })
    }
}
