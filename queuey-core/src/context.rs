//! What a handler is told of the job it runs.

use std::{
    collections::BTreeMap,
    fmt,
    future::Future,
    sync::{Arc, LazyLock},
    time::Duration,
};

use tokio::time::Instant;
use uuid::Uuid;

use crate::{BoxFuture, envelope::Envelope, job::Job, observe::Subject, queue::QueueSet};

/// What a handler is told of the job it runs. Cheap to clone.
///
/// For a unit test it can be made by hand:
///
/// ```
/// # extern crate queuey_core as queuey;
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
    /// Unique per job, the same through all its attempts.
    pub job_id: Uuid,
    /// The job's name.
    pub job_type: &'static str,
    /// The queue it was consumed from.
    pub queue: &'static str,
    /// This run; the first is 1.
    pub attempt: u32,
    /// How many runs the policy allows in all.
    pub max_attempts: u32,
    /// How often the job has deferred itself.
    pub deferrals: u32,
    /// How often the job was handed out and never settled.
    pub redeliveries: u32,
    /// How often the job was replayed as a dead letter.
    pub replays: u32,
    /// The priority it came with.
    pub priority: u8,
    /// How long ago it was to run first.
    pub age: Duration,
    /// What ties it to other work.
    pub correlation_id: Option<Arc<str>>,
    /// What travels beside the payload.
    pub metadata: Arc<BTreeMap<String, String>>,
    signals: CancelSignals,
}

/// Why [`cancelled()`](JobContext::cancelled) has resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Cancelled {
    /// The worker shuts down. A job that stops here and answers [`JobError::requeue()`](crate::JobError::requeue) goes on
    /// elsewhere, with no attempt spent.
    Shutdown,
    /// The run is about to be cut off at its time limit. An attempt is spent, whatever the job answers but success, a
    /// deferral or an error: a requeue is taken for a timeout.
    TimeLimit,
    /// The delivery is lost: the broker hands the job out again, and nothing that this run answers counts.
    Lost,
    /// The job is over. Only what it has left behind, such as a task that it spawned, sees this.
    Ended,
}

/// What tells a running job to come to an end.
#[derive(Clone, Default)]
pub(crate) struct CancelSignals {
    /// When the run is about to be cut off.
    pub(crate) soft_deadline: Option<Instant>,
    /// Asked for what may end it, by those who listen.
    pub(crate) source: Option<Arc<dyn CancelSource>>,
    /// Fired already, in a test.
    preset_reason: Option<Cancelled>,
}

/// A run of a job, and its delivery.
pub(crate) trait CancelSource: Send + Sync {
    /// Resolves when the worker shuts down.
    fn stopped(&self) -> BoxFuture<'static, ()>;

    /// Resolves when the broker will hand the job out again, whatever is done with it.
    fn lost(&self) -> BoxFuture<'static, ()>;

    /// Resolves when the run has ended.
    fn ended(self: Arc<Self>) -> BoxFuture<'static, ()>;
}

impl CancelSignals {
    pub(crate) fn new(source: Arc<dyn CancelSource>) -> Self {
        CancelSignals { source: Some(source), ..Self::default() }
    }

    async fn cancelled(self) -> Cancelled {
        let CancelSignals { soft_deadline, source, preset_reason } = self;
        if let Some(why) = preset_reason {
            return why;
        }
        let soft_deadline = async {
            match soft_deadline {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        let (stopped, lost, ended) = match source {
            Some(source) => (source.stopped(), source.lost(), source.ended()),
            None => (never(), never(), never()),
        };
        tokio::select! {
            biased;
            () = ended => Cancelled::Ended,
            () = stopped => Cancelled::Shutdown,
            () = lost => Cancelled::Lost,
            () = soft_deadline => Cancelled::TimeLimit,
        }
    }
}

fn never() -> BoxFuture<'static, ()> {
    Box::pin(std::future::pending())
}

static NO_METADATA: LazyLock<Arc<BTreeMap<String, String>>> = LazyLock::new(Arc::default);

impl JobContext {
    /// A context for a unit test: of a job that was just enqueued, in its `attempt`-th run of `max_attempts`.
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
            metadata: NO_METADATA.clone(),
            signals: CancelSignals::default(),
        }
    }

    pub(crate) fn from_envelope(
        envelope: &Envelope,
        job_type: &'static str,
        queue: &'static str,
        max_attempts: u32,
        signals: CancelSignals,
    ) -> Self {
        let metadata = match envelope.metadata.is_empty() {
            true => NO_METADATA.clone(),
            false => Arc::new(envelope.metadata.clone()),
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
            signals,
        }
    }

    /// Which job it is, for the log.
    pub(crate) fn subject(&self) -> Subject<'static> {
        let JobContext { job_id, job_type, queue, attempt, .. } = *self;
        Subject { job_id, job_type, queue, attempt }
    }

    /// Sets the job's id.
    #[must_use]
    pub fn with_job_id(self, job_id: Uuid) -> Self {
        Self { job_id, ..self }
    }

    /// Sets how often the job has deferred itself.
    #[must_use]
    pub fn with_deferrals(self, deferrals: u32) -> Self {
        Self { deferrals, ..self }
    }

    /// Sets how often the job was handed out and never settled.
    #[must_use]
    pub fn with_redeliveries(self, redeliveries: u32) -> Self {
        Self { redeliveries, ..self }
    }

    /// Sets how often the job was replayed as a dead letter.
    #[must_use]
    pub fn with_replays(self, replays: u32) -> Self {
        Self { replays, ..self }
    }

    /// Sets the priority the job came with.
    #[must_use]
    pub fn with_priority(self, priority: u8) -> Self {
        Self { priority, ..self }
    }

    /// Sets how long ago the job was to run first.
    #[must_use]
    pub fn with_age(self, age: Duration) -> Self {
        Self { age, ..self }
    }

    /// Sets what ties the job to other work.
    #[must_use]
    pub fn with_correlation_id(self, id: &str) -> Self {
        Self { correlation_id: Some(id.into()), ..self }
    }

    /// Adds a pair to what travels beside the payload.
    #[must_use]
    pub fn with_metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        Arc::make_mut(&mut self.metadata).insert(key.into(), value.into());
        self
    }

    /// Makes [`cancelled`](Self::cancelled) of this context resolve at once, as in a shutdown.
    #[must_use]
    pub fn with_cancelled(self) -> Self {
        self.with_cancelled_for(Cancelled::Shutdown)
    }

    /// Makes [`cancelled`](Self::cancelled) of this context resolve at once, for this reason.
    #[must_use]
    pub fn with_cancelled_for(mut self, why: Cancelled) -> Self {
        self.signals.preset_reason = Some(why);
        self
    }

    /// Sets when `cancelled()` tells that the run is about to be cut off.
    pub(crate) fn with_soft_deadline(mut self, time: Option<Instant>) -> Self {
        self.signals.soft_deadline = time;
        self
    }

    /// Whether a failure of this run is final, as far as the number of attempts goes.
    pub fn is_last_attempt(&self) -> bool {
        self.attempt >= self.max_attempts
    }

    /// Resolves when the job should come to an end, and says why: when the worker shuts down, shortly before the run is
    /// cut off at its time limit (in its last tenth, at most a second before), and when the delivery is lost, for the
    /// broker will then hand the job out again. Once the job is over it resolves for what it has left behind.
    pub fn cancelled(&self) -> impl Future<Output = Cancelled> + Send + 'static + use<> {
        self.signals.clone().cancelled()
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
