//! The context that a handler receives with its job.
//!
//! Cancellation is lazy: [`JobContext::cancelled`] combines its causes only on demand. Most handlers never
//! call it, so most jobs need no timer and no watch on their delivery.

use std::{
    collections::BTreeMap,
    fmt,
    future::Future,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::future::OptionFuture;
use parking_lot::Mutex;
use serde_json::value::RawValue;
use tokio::{sync::watch, time::Instant};
use uuid::Uuid;

use super::{effect_calls::EffectCalls, tracking::Tracking};
use crate::{
    AttemptError, BoxFuture, Envelope, Job, QueueSet, monitoring::observe::Subject,
    queue::application::Application, signal::Signal,
};

/// Id, counters, metadata and cancellation signal of a running job. Cheap to clone.
///
/// The worker creates the context. To call a handler in a unit test, create one with [`new`](Self::new):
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
/// use queuey::JobContext;
///
/// let last = JobContext::new::<SendEmail>(3, 3).with_metadata("tenant", "7");
/// assert!(last.is_last_attempt());
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub struct JobContext {
    /// Id of the job. It stays the same across attempts.
    pub job_id: Uuid,
    /// Name of the job type: [`Job::NAME`].
    pub job_type: &'static str,
    /// Name of the queue that the job was consumed from.
    pub queue: &'static str,
    /// Number of this attempt, starting at 1.
    pub attempt: u32,
    /// Maximum number of attempts under the retry policy, including the first.
    pub max_attempts: u32,
    /// Number of times that the job has deferred itself.
    pub deferrals: u32,
    /// Number of redeliveries since the last retry or deferral, for example after worker crashes.
    pub redeliveries: u32,
    /// Number of times that the job was replayed from the dead-letter queue.
    pub replays: u32,
    /// Priority of this delivery.
    pub priority: u8,
    /// Time since the job was first due, or since its last replay. See [`Envelope::age`].
    pub age: Duration,
    /// Id that relates the job to other work. `None` if the producer set none.
    pub correlation_id: Option<Arc<str>>,
    /// Key-value pairs that were sent with the payload.
    pub metadata: Arc<BTreeMap<String, String>>,
    /// Former names of the job type.
    pub(crate) aliases: &'static [&'static str],
    pub(crate) payload: Option<Arc<str>>,
    /// `None` unless a worker runs a tracked job.
    pub(crate) tracking: Option<Arc<Tracking>>,
    /// `None` unless a worker with layers runs the job.
    pub(crate) application: Option<Arc<Application>>,
    /// True if the message shows that the job may have started, whatever its counters say.
    pub(crate) is_repeat: bool,
    pub(crate) signals: CancelSignals,
}

/// The reason that [`cancelled()`](JobContext::cancelled) resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Cancelled {
    /// The worker is shutting down. Return [`JobError::requeue()`](crate::JobError::requeue) to let another
    /// worker run the job without using up an attempt.
    Shutdown,
    /// The run is about to time out. A requeue now counts as a timeout and uses up an attempt. All other
    /// results have their usual effect.
    TimeLimit,
    /// The delivery was lost, for example with its connection. The broker redelivers the job, whatever this
    /// run returns.
    Lost,
    /// The run has ended. Only code that outlives the handler, such as a spawned task, sees this reason.
    Ended,
    /// The job was [cancelled](crate::Producer::cancel). The worker discards the job in place of a retry, a
    /// deferral or a requeue. All other results have their usual effect.
    Requested,
    /// The job's lease has expired, and another run has taken its place under its [`Concurrency`](crate::Concurrency).
    /// Return [`JobError::requeue()`](crate::JobError::requeue) to wait for a place. All results have their usual effect.
    Displaced,
}

/// The signals behind [`JobContext::cancelled`].
#[derive(Clone, Default)]
pub(crate) struct CancelSignals {
    /// Time at which [`Cancelled::TimeLimit`] fires. `None` if the run has no timeout.
    pub(crate) soft_deadline: Option<Instant>,
    /// Source of the other cancellation reasons, and its number for this run.
    source: Option<(Arc<dyn CancelSource>, u64)>,
    /// Reason that `cancelled()` returns immediately. Set by unit tests of handlers.
    preset_reason: Option<Cancelled>,
}

/// The worker's side of one run of a job: the events that cancel the run, and the place for its output.
pub(crate) trait CancelSource: Send + Sync {
    /// Resolves when the run with this number ends, is cancelled or is lost, or the worker shuts down.
    fn cancelled(&self, run: u64) -> BoxFuture<'_, Cancelled>;

    /// Calls `access` with the envelope and the output of the run with this number, unless the run has ended.
    fn access_output(&self, run: u64, access: &mut OutputAccess<'_>);

    /// Calls `access` with the calls of the run with this number, unless the run has ended. A unit test keeps none, because one
    /// context may stand for several runs there.
    fn access_effect_calls(&self, _run: u64, _access: &mut dyn FnMut(&mut EffectCalls)) {}

    /// Frees the slot of the run with this number, unless the run has ended.
    fn free_slot(&self, _run: u64) {}

    /// Adds a thread to the run with this number. Returns `None` if the run has ended.
    fn add_thread(&self, _run: u64, _job: Subject<'static>) -> Option<ThreadGuard> {
        None
    }

    /// Returns the wait for the threads of the run with this number, or `None` if none is running.
    fn join_threads(&self, _run: u64) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// Guard that a thread of [`JobContext::blocking`] holds while it works.
pub(crate) type ThreadGuard = watch::Receiver<()>;

/// A value that a handler leaves for the settlement of its job.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "an output is stored in a box")]
pub(crate) enum RunOutput {
    /// The changed next job of a chain.
    NextJob(Envelope),
    /// An answer, or the description of a value that JSON would change.
    Answer(Result<Box<RawValue>, String>),
}

/// Function that reads the envelope of a running job, and reads or replaces its output.
pub(crate) type OutputAccess<'a> = dyn FnMut(&Envelope, &mut Option<Box<RunOutput>>) + 'a;

/// The run behind a context of a unit test. It never ends.
#[derive(Default)]
struct TestRun(Mutex<Option<Box<RunOutput>>>);

impl CancelSource for TestRun {
    fn cancelled(&self, _: u64) -> BoxFuture<'_, Cancelled> {
        Box::pin(std::future::pending())
    }

    fn access_output(&self, _: u64, access: &mut OutputAccess<'_>) {
        let mut output = self.0.lock();
        access(&Envelope::raw("", "", Box::default()), &mut output);
    }
}

impl CancelSignals {
    pub(crate) fn new(source: Arc<dyn CancelSource>, run: u64) -> Self {
        CancelSignals { source: Some((source, run)), ..Self::default() }
    }

    pub(super) fn add_thread(&self, job: Subject<'static>) -> Option<ThreadGuard> {
        let (source, run) = self.source.as_ref()?;
        source.add_thread(*run, job)
    }

    /// Waits until the threads of the run have ended, or its delivery is lost.
    pub(crate) async fn join_threads(&self) {
        if let Some((source, run)) = &self.source
            && let Some(threads) = source.join_threads(*run)
        {
            threads.await;
        }
    }

    async fn cancelled(self, displaced: Option<Arc<Signal>>) -> Cancelled {
        if let Some(why) = self.preset_reason {
            return why;
        }
        let source = OptionFuture::from(self.source.as_ref().map(|(source, run)| source.cancelled(*run)));
        let time_limit = async { OptionFuture::from(self.soft_deadline.map(tokio::time::sleep_until)).await };
        tokio::select! {
            biased;
            Some(why) = source => why,
            Some(()) = OptionFuture::from(displaced.as_deref().map(Signal::cancelled)) => Cancelled::Displaced,
            Some(()) = time_limit => Cancelled::TimeLimit,
            else => std::future::pending().await,
        }
    }
}

thread_local! {
    /// Metadata of the jobs that have none. Each thread has its own, because a shared reference count is slow.
    static NO_METADATA: Arc<BTreeMap<String, String>> = Arc::default();
}

impl JobContext {
    /// Creates a context for a unit test, with a new job id. Age, priority and all other counters are zero.
    pub fn new<J: Job>(attempt: u32, max_attempts: u32) -> Self {
        JobContext {
            job_id: Uuid::now_v7(),
            job_type: J::NAME,
            queue: J::QUEUE.name(),
            attempt,
            max_attempts,
            deferrals: 0,
            redeliveries: 0,
            replays: 0,
            priority: 0,
            age: Duration::ZERO,
            correlation_id: None,
            metadata: Arc::default(),
            aliases: J::ALIASES,
            payload: None,
            tracking: None,
            application: None,
            is_repeat: false,
            signals: CancelSignals::new(Arc::new(TestRun::default()), 0),
        }
    }

    pub(crate) fn from_envelope(
        envelope: &Envelope,
        job_type: &'static str,
        queue: &'static str,
        max_attempts: u32,
        signals: CancelSignals,
    ) -> Self {
        let metadata = if envelope.metadata.is_empty() {
            NO_METADATA.with(Arc::clone)
        } else {
            Arc::new(envelope.metadata.clone())
        };
        JobContext {
            job_id: envelope.job_id,
            job_type,
            queue,
            attempt: envelope.attempt,
            max_attempts,
            deferrals: envelope.deferrals,
            redeliveries: envelope.redeliveries,
            replays: envelope.replays,
            priority: envelope.priority,
            age: envelope.age(),
            correlation_id: envelope.correlation_id.as_deref().map(Arc::from),
            metadata,
            aliases: &[],
            payload: None,
            tracking: None,
            application: None,
            is_repeat: false,
            signals,
        }
    }

    /// Returns the fields that identify the job in logs.
    pub(crate) fn subject(&self) -> Subject<'static> {
        let JobContext { job_id, job_type, queue, attempt, .. } = *self;
        Subject { job_id, job_type, queue, attempt }
    }

    /// Calls `access` with the envelope and the output of this run. Returns `None` if the run has ended.
    pub(crate) fn access_output<T>(
        &self,
        access: impl FnOnce(&Envelope, &mut Option<Box<RunOutput>>) -> T,
    ) -> Option<T> {
        let (source, run) = self.signals.source.as_ref()?;
        let mut access = Some(access);
        let mut result = None;
        source
            .access_output(*run, &mut |job, output| result = access.take().map(|access| access(job, output)));
        result
    }

    /// Calls `access` with this run's calls for the mark of its effect. Returns `None` after the run, and in a unit test.
    pub(crate) fn access_effect_calls<T>(&self, access: impl FnOnce(&mut EffectCalls) -> T) -> Option<T> {
        let (source, run) = self.signals.source.as_ref()?;
        let mut access = Some(access);
        let mut result = None;
        source.access_effect_calls(*run, &mut |calls| result = access.take().map(|access| access(calls)));
        result
    }

    pub(crate) fn free_slot(&self) {
        if let Some((source, run)) = &self.signals.source {
            source.free_slot(*run);
        }
    }

    /// Replaces the output of this run, unless the run has ended.
    pub(crate) fn set_output(&self, new: RunOutput) {
        self.access_output(|_, output| *output = Some(Box::new(new)));
    }

    /// Sets the job's id.
    #[must_use]
    pub fn with_job_id(self, job_id: Uuid) -> Self {
        Self { job_id, ..self }
    }

    /// Sets the number of deferrals. Default: 0.
    #[must_use]
    pub fn with_deferrals(self, deferrals: u32) -> Self {
        Self { deferrals, ..self }
    }

    /// Sets the number of redeliveries. Default: 0.
    #[must_use]
    pub fn with_redeliveries(self, redeliveries: u32) -> Self {
        Self { redeliveries, ..self }
    }

    /// Sets the number of replays from the dead-letter queue. Default: 0.
    #[must_use]
    pub fn with_replays(self, replays: u32) -> Self {
        Self { replays, ..self }
    }

    /// Makes [`may_have_run`](Self::may_have_run) return `true`, as after a shutdown, which changes no counter.
    #[must_use]
    pub fn with_earlier_run(self) -> Self {
        Self { is_repeat: true, ..self }
    }

    /// Sets the priority of the delivery. Default: 0.
    #[must_use]
    pub fn with_priority(self, priority: u8) -> Self {
        Self { priority, ..self }
    }

    /// Sets the time since the job was first due. Default: zero.
    #[must_use]
    pub fn with_age(self, age: Duration) -> Self {
        Self { age, ..self }
    }

    /// Sets the correlation id. Default: none.
    #[must_use]
    pub fn with_correlation_id(self, id: &str) -> Self {
        Self { correlation_id: Some(id.into()), ..self }
    }

    /// Adds a metadata entry, replacing any previous value of the key.
    #[must_use]
    pub fn with_metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        Arc::make_mut(&mut self.metadata).insert(key.into(), value.into());
        self
    }

    /// Makes [`cancelled`](Self::cancelled) resolve immediately with [`Cancelled::Shutdown`].
    #[must_use]
    pub fn with_cancelled(self) -> Self {
        self.with_cancelled_for(Cancelled::Shutdown)
    }

    /// Makes [`cancelled`](Self::cancelled) resolve immediately with the given reason.
    #[must_use]
    pub fn with_cancelled_for(mut self, why: Cancelled) -> Self {
        self.signals.preset_reason = Some(why);
        self
    }

    /// Sets the time at which [`Cancelled::TimeLimit`] fires. `None` means never.
    pub(crate) fn with_soft_deadline(mut self, time: Option<Instant>) -> Self {
        self.signals.soft_deadline = time;
        self
    }

    /// Returns the job as JSON, for layers. Returns `None` in a worker without layers, and in a context from
    /// [`new`](Self::new) unless `queuey::testing` runs the job.
    pub fn raw_payload(&self) -> Option<&str> {
        self.payload.as_deref()
    }

    /// Returns the [errors of earlier attempts](Envelope::attempt_errors). The list is empty after the run.
    pub fn attempt_errors(&self) -> Vec<AttemptError> {
        self.access_output(|running, _| running.attempt_errors()).unwrap_or_default()
    }

    /// Returns the job's [key](Job::order_key) on an ordered queue. `None` on other queues and after the run.
    pub fn order_key(&self) -> Option<String> {
        self.access_output(|running, _| running.order_key()).flatten()
    }

    /// Returns `true` if `max_attempts` allows no further attempt. An earlier attempt can also be the last,
    /// because of a fatal error or `give_up_after`.
    pub fn is_last_attempt(&self) -> bool {
        self.attempt >= self.max_attempts
    }

    /// Returns `true` if an earlier run of this job may have begun, so that its effects may exist. That covers retries, deferrals,
    /// replays, crashes, requeues and waits for a signal. It also covers a shutdown, which changes none of the counters.
    ///
    /// After `false`, no earlier run of a [tracked](crate::status::Tracked) job has begun within the retention of its status. Of any other
    /// job, the broker can have a second message, for example after an unconfirmed publish. That duplicate can return `false` too.
    pub fn may_have_run(&self) -> bool {
        let is_counted = self.attempt > 1 || self.deferrals > 0 || self.redeliveries > 0 || self.replays > 0;
        let is_recorded = self.tracking.as_ref().is_some_and(|it| it.has_earlier_run.load(Relaxed));
        is_counted || self.is_repeat || is_recorded
    }

    /// Waits until the job should stop, and returns the reason.
    ///
    /// The future resolves when:
    ///
    /// - the worker shuts down
    /// - the job is [cancelled](crate::Producer::cancel)
    /// - a tenth of the timeout remains, or one second if that is less
    /// - the delivery is lost, so that the broker will redeliver the job
    /// - another run has taken the place of a job with a concurrency
    /// - the run has ended, which lets tasks that the handler spawned stop too
    pub fn cancelled(&self) -> impl Future<Output = Cancelled> + Send + 'static + use<> {
        self.signals.clone().cancelled(self.tracking.as_ref().map(|tracking| tracking.displacement()))
    }
}

impl fmt::Debug for JobContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobContext")
            .field("job_id", &self.job_id)
            .field("job_type", &self.job_type)
            .field("queue", &self.queue)
            .field("attempt", &self.attempt)
            .field("max_attempts", &self.max_attempts)
            .finish_non_exhaustive()
    }
}
