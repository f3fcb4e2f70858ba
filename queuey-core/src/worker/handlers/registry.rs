//! Maps job names to their handlers and settings.

use std::{any::Any, collections::BTreeMap, iter, sync::Arc, time::Duration};

use serde_json::value::RawValue;
use tracing::warn;

use super::fanouts::{Fanouts, Route};
use crate::Concurrency;
use crate::envelope::key_limit::KeyLimit;
use crate::handler::tracking::{HandledType, ReadKeyLimit};
use crate::{
    BoxFuture, Breaker, BuildError, Job, JobBatch, JobContext, JobHandler, JobResult, Origin, QueueConfig,
    QueueSet, Rate, RetryPolicy,
    error::truncate_for_log,
    events::{Binding, JobReaders},
    job::payload::{read_payload, read_with_dropped},
    job::priority::Priorities,
    job::{JobType, NamedQueue, named_queues},
    observe::Observers,
    worker::{handlers::warned::Warned, panic::catch_panic},
};

/// The handlers of a worker.
#[derive(Default)]
pub(crate) struct Registry {
    /// A job type with several queues has adjacent entries, one for each consumed queue.
    handlers: Vec<RegisteredHandler>,
    /// Index of a job's first entry, by its name and its aliases. Comparing a few names is faster than hashing one.
    by_job: BTreeMap<&'static str, usize>,
    /// Concurrency limits of the handlers that have one.
    limits: Vec<usize>,
    pub(crate) fanouts: Fanouts,
}

/// A type-erased handler with the settings of its job type on one queue.
#[derive(Clone)]
pub(crate) struct RegisteredHandler {
    pub(crate) job: &'static str,
    pub(crate) aliases: &'static [&'static str],
    /// The queue that the settings are for.
    pub(crate) queue: &'static str,
    /// All queues of the job type, the default first.
    pub(crate) queues: Arc<[NamedQueue]>,
    /// Returns the retry policy and the limit of deferrals on a queue.
    pub(super) settings_on: fn(&QueueConfig) -> (RetryPolicy, Option<u32>),
    pub(crate) origin: Origin,
    /// Rust type that payloads are decoded to.
    pub(crate) job_type: JobType,
    pub(crate) has_order_key: bool,
    pub(crate) is_tracked: bool,
    pub(crate) takes_signals: bool,
    /// The job type's limit over all workers, if it has one.
    pub(crate) job_concurrency: Option<Concurrency>,
    pub(crate) is_unique: bool,
    /// Returns the priorities of the job on the queue with this name.
    pub(crate) priorities: fn(&str) -> Priorities,
    pub(crate) read_key_limit: ReadKeyLimit,
    pub(crate) bindings: &'static [Binding],
    pub(crate) readers: JobReaders,
    /// Retry policy, unless the handler returns one for an individual job.
    pub(crate) policy: RetryPolicy,
    pub(crate) timeout: Option<Duration>,
    pub(crate) expires_after: Option<Duration>,
    pub(crate) max_deferrals: Option<u32>,
    /// Rate of the job type over all workers. `None` if the job type has no rate.
    pub(crate) rate: Option<(Rate, ReadRateKey)>,
    /// Decodes a payload, and returns its [`Job::order_key`]. `None` if the payload has no key or is invalid.
    pub(crate) read_order_key: fn(&RawValue) -> Option<String>,
    /// Maximum number of this handler's jobs that run at once. `None` if only the worker's limit applies.
    pub(crate) concurrency: Option<usize>,
    /// Index of `concurrency` in [`Registry::limits`].
    pub(crate) limit_index: Option<usize>,
    pub(crate) breaker: Option<Breaker>,
    /// Decodes a payload, and returns its [`Job::JOB_BREAKER_KEY`]. `None` if the job type has no such key.
    pub(super) read_breaker_key: Option<ReadRateKey>,
    pub(crate) handler: Arc<dyn ErasedHandler>,
    /// `None` for a handler of single jobs.
    pub(crate) batch: Option<RegisteredBatch>,
    /// Observers scoped to this job type. They are resolved in `build()`, so that metrics need no lookup per
    /// job.
    pub(crate) observers: Observers,
}

/// Settings and type-erased call of a batch handler.
#[derive(Clone)]
pub(crate) struct RegisteredBatch {
    pub(crate) size: usize,
    pub(crate) within: Duration,
    pub(crate) call: BatchCall,
}

/// Function that calls a batch handler with jobs that the same handler has decoded.
pub(crate) type BatchCall =
    Arc<dyn Fn(JobBatch<Box<dyn DecodedJob>>) -> BoxFuture<'static, JobResult> + Send + Sync>;

/// Function that decodes a payload and returns its [`Job::job_rate_key`].
pub(crate) type ReadRateKey = fn(&RawValue) -> serde_json::Result<Option<String>>;

impl Registry {
    /// Builds the registry. A second handler for a job is skipped and reported in `errors`.
    pub(crate) fn collect(
        handlers: Vec<RegisteredHandler>,
        is_consumed: &dyn Fn(&str) -> bool,
        errors: &mut Vec<BuildError>,
    ) -> Self {
        let mut registry = Registry::default();
        for mut handler in handlers {
            if let Some(first) = registry.iter().find(|first| first.job == handler.job) {
                let first = first.origin;
                let second = handler.origin;
                errors.push(BuildError::DuplicateHandler { job: handler.job, first, second });
                continue;
            }
            if let Some(max) = handler.concurrency {
                handler.limit_index = Some(registry.limits.len());
                registry.limits.push(max);
            }
            for name in iter::once(&handler.job).chain(handler.aliases) {
                registry.by_job.insert(name, registry.handlers.len());
            }
            registry.fanouts.add(handler.bindings);
            let consumed = handler.queues.iter().filter(|(name, _)| is_consumed(name));
            let entries: Vec<_> = consumed.map(|queue| handler.on_queue(queue)).collect();
            if entries.is_empty() {
                registry.handlers.push(handler);
            } else {
                registry.handlers.extend(entries);
            }
        }
        registry
    }

    /// Returns the job's handler with the settings of its first consumed queue.
    pub(crate) fn find(&self, job: &str) -> Option<&RegisteredHandler> {
        self.by_job.get(job).map(|index| self.get(*index))
    }

    /// Returns the index for [`get`](Self::get) of the handler of a job from `queue`, or `None` if it has none.
    pub(crate) fn index_of(&self, job: &str, queue: &str) -> Option<usize> {
        let first = *self.by_job.get(job)?;
        let entries = &self.handlers[first..];
        let mut others = entries.iter().skip(1).take(entries[0].queues.len() - 1);
        let own = others.position(|other| other.queue == queue && other.job == entries[0].job);
        Some(own.map_or(first, |position| first + 1 + position))
    }

    /// Does the same as [`index_of`](Self::index_of), but finds no handler for an event that only another release has bound,
    /// nor for a job whose signal this release lacks, nor for one that already waits because its type lacks a field. The runner
    /// finds the latter when it decodes the payload.
    #[inline]
    pub(crate) fn index_for(&self, job: &crate::Envelope, queue: &str) -> Option<usize> {
        self.index_of(&job.job_type, queue)
            .filter(|index| !job.takes_signals() || self.get(*index).takes_signals)
            .filter(|index| self.foreign_route(self.get(*index), job).is_none())
            .filter(|index| job.unhandled_since_ms.is_none() || self.get(*index).unknown_field(job).is_none())
    }

    /// Returns the route of an event that none of the handler's bindings can have delivered, or `None` for any other job.
    #[inline]
    pub(crate) fn foreign_route<'a>(
        &self,
        handler: &RegisteredHandler,
        job: &'a crate::Envelope,
    ) -> Option<Route<'a>> {
        job.foreign_route(handler.bindings, |route| self.fanouts.deliver(handler.bindings, route))
    }

    pub(crate) fn get(&self, index: usize) -> &RegisteredHandler {
        &self.handlers[index]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &RegisteredHandler> {
        self.handlers.iter()
    }

    /// Returns the job types of a queue that have a batch handler, with the sizes of their batches.
    pub(crate) fn batch_sizes(&self, queue: &str) -> impl Iterator<Item = (&'static str, usize)> {
        let own = self.iter().filter(move |handler| handler.queue == queue);
        own.filter_map(|handler| Some((handler.job, handler.batch.as_ref()?.size)))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut RegisteredHandler> {
        self.handlers.iter_mut()
    }

    pub(crate) fn limits(&self) -> &[usize] {
        &self.limits
    }
}

impl RegisteredHandler {
    /// Wraps a handler with the settings from the handler, its job and its queue. `build()` applies overrides
    /// later.
    pub(crate) fn new<H: JobHandler>(handler: H, origin: Origin) -> Self {
        let settings_on: fn(&QueueConfig) -> _ =
            |queue| or_settings_of(queue, H::Job::retry_policy(), H::Job::max_deferrals());
        let queues = named_queues::<H::Job>();
        let (policy, max_deferrals) = settings_on(&queues[0].1);
        let read_key: ReadRateKey = |payload| Ok(H::Job::job_rate_key(&read_payload(payload.get())?));
        RegisteredHandler {
            job: H::Job::NAME,
            aliases: H::Job::ALIASES,
            queue: H::Job::QUEUE.name(),
            queues: queues.into(),
            settings_on,
            origin,
            job_type: JobType::of::<H::Job>(),
            has_order_key: H::Job::HAS_ORDER_KEY,
            is_tracked: H::Job::IS_TRACKED
                || H::Job::JOB_CONCURRENCY.is_some()
                || H::Job::JOB_SIGNAL.is_some(),
            takes_signals: H::Job::JOB_SIGNAL.is_some(),
            priorities: Priorities::of::<H::Job>,
            is_unique: H::Job::JOB_UNIQUE.is_some(),
            job_concurrency: H::Job::JOB_CONCURRENCY,
            read_key_limit: const { key_limit_reader::<H::Job>() },
            bindings: H::Job::BINDINGS,
            readers: JobReaders::of::<H::Job>(),
            policy,
            timeout: handler.timeout().or(H::Job::timeout()),
            expires_after: H::Job::expires_after(),
            max_deferrals,
            rate: H::Job::job_rate().map(|rate| (rate, read_key)),
            read_order_key: |payload| H::Job::order_key(&read_payload(payload.get()).ok()?),
            concurrency: handler.concurrency(),
            limit_index: None,
            breaker: handler.breaker().or(H::Job::JOB_BREAKER_KEY.map(|_| Breaker::new())),
            read_breaker_key: const { breaker_key_reader::<H::Job>() },
            batch: None,
            handler: Arc::new(TypedHandler { handler: Arc::new(handler), ignored_fields: Warned::default() }),
            observers: Observers::default(),
        }
    }

    /// Returns the key of a job's breaker, which is its rate key by default. `None` if the job has none, or if that can't be read.
    pub(crate) fn breaker_key(&self, job: &crate::Envelope) -> Option<String> {
        let read_key = self.read_breaker_key.or(self.rate.map(|(_, read_key)| read_key))?;
        catch_panic(|| read_key(&job.payload)).ok()?.ok()?
    }

    /// Returns the field that keeps a job from running in this worker, if there is one.
    pub(crate) fn unknown_field(&self, job: &crate::Envelope) -> Option<String> {
        match catch_panic(|| self.handler.decode(job)) {
            Ok(Err(Unreadable::UnknownField(field))) => Some(field),
            _ => None,
        }
    }

    pub(crate) fn handled_type(&self) -> HandledType {
        let RegisteredHandler { job: name, aliases, read_key_limit, expires_after, takes_signals, .. } =
            *self;
        HandledType { name, aliases, read_key_limit, expires_after, takes_signals }
    }

    fn on_queue(&self, (queue, config): &NamedQueue) -> Self {
        let (policy, max_deferrals) = (self.settings_on)(config);
        RegisteredHandler { queue, policy, max_deferrals, ..self.clone() }
    }
}

/// Returns a job type's retry policy and limit of deferrals, or else those of its queue.
fn or_settings_of(
    queue: &QueueConfig,
    policy: Option<RetryPolicy>,
    max_deferrals: Option<u32>,
) -> (RetryPolicy, Option<u32>) {
    (policy.unwrap_or_else(|| queue.retry.clone()), max_deferrals.or(queue.max_deferrals))
}

/// Returns the reader of a type's limit. A type without a concurrency gets no code for it.
const fn key_limit_reader<J: Job>() -> ReadKeyLimit {
    if J::JOB_CONCURRENCY.is_none() {
        return no_key_limit;
    }
    |payload| KeyLimit::of::<J>(|| J::job_concurrency_key(&read_payload(payload.get()).ok()?))
}

fn no_key_limit(_: &RawValue) -> Option<KeyLimit> {
    None
}

/// Returns the reader of a type's breaker keys. A type without such keys gets no code for it.
const fn breaker_key_reader<J: Job>() -> Option<ReadRateKey> {
    if J::JOB_BREAKER_KEY.is_none() {
        return None;
    }
    Some(|payload| {
        let job = read_payload(payload.get())?;
        Ok(J::JOB_BREAKER_KEY.and_then(|key_of| key_of(&job)))
    })
}

/// Type-erased [`JobHandler`].
pub(crate) trait ErasedHandler: Send + Sync {
    /// Deserializes a payload into a job that is ready to run.
    fn decode(&self, job: &crate::Envelope) -> Result<Box<dyn DecodedJob>, Unreadable>;
}

/// Reason why a payload doesn't become a job.
pub(crate) enum Unreadable {
    Invalid(serde_json::Error),
    /// The job would run without the value of this field.
    UnknownField(String),
}

/// A job with its handler, ready to run.
pub(crate) trait DecodedJob: Any + Send {
    /// Returns the handler's retry policy for this individual job. `None` if the job type's policy applies.
    fn retry_policy(&self) -> Option<RetryPolicy>;

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult>;
}

struct TypedHandler<H> {
    handler: Arc<H>,
    ignored_fields: Warned,
}

impl<H: JobHandler> ErasedHandler for TypedHandler<H> {
    fn decode(&self, envelope: &crate::Envelope) -> Result<Box<dyn DecodedJob>, Unreadable> {
        let (job, dropped) = read_with_dropped(envelope.payload.get()).map_err(Unreadable::Invalid)?;
        match dropped {
            Some(field) if envelope.has_exact_fields => return Err(Unreadable::UnknownField(field)),
            Some(field) => warn_of_dropped(H::Job::NAME, &field, &self.ignored_fields),
            None => {}
        }
        Ok(Box::new(TypedJob { handler: self.handler.clone(), job }))
    }
}

fn warn_of_dropped(job_type: &str, field: &str, warned: &Warned) {
    let field = truncate_for_log(field);
    if warned.should_warn(&field) {
        warn!(
            job_type,
            ?field,
            "the payload has a field that its job type ignores; if the field was renamed, add `#[serde(alias)]`"
        );
    }
}

pub(super) struct TypedJob<H: JobHandler> {
    handler: Arc<H>,
    pub(super) job: H::Job,
}

impl<H: JobHandler> DecodedJob for TypedJob<H> {
    fn retry_policy(&self) -> Option<RetryPolicy> {
        self.handler.retry_policy(&self.job)
    }

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult> {
        Box::pin(async move { self.handler.handle(self.job, ctx).await })
    }
}
