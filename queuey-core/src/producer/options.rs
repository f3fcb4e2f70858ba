//! Options of an enqueued job.

use std::time::{Duration, SystemTime};

use uuid::Uuid;

use crate::{
    Envelope, Error, Job, QueueConfig, QueueKind, QueueSet, Result, clock,
    envelope::event::warn_once,
    envelope::tags::TAG_PREFIX,
    fleet::cancel_log::record::{MAX_CANCEL_DELAY, id_with_due_time},
    job::binding::Event,
    job::uniqueness::NotUnique,
    monitoring::observe::Operation,
    producer::hooks::Hooks,
};

/// Delay, priority, id and metadata of a job, for [`Producer::enqueue_with`](crate::Producer::enqueue_with).
///
/// ```
/// use std::time::Duration;
/// use queuey::EnqueueOptions;
///
/// let options = EnqueueOptions::after(Duration::from_secs(60)).priority(3).metadata("tenant", "7");
/// ```
#[derive(Debug, Clone, Default)]
#[must_use = "options do nothing until they are given to `enqueue_with`"]
pub struct EnqueueOptions {
    when: RequestedTime,
    priority: Option<u8>,
    correlation_id: Option<String>,
    metadata: Vec<(String, String)>,
    pub(super) job_id: Option<Uuid>,
    expires_after: Option<Duration>,
    exchange: Option<String>,
    /// True if several jobs have these options.
    is_shared: bool,
}

/// Time at which a job is to enter its queue, as the caller specified it.
#[derive(Debug, Clone, Copy, Default)]
enum RequestedTime {
    #[default]
    Now,
    After(Duration),
    Deferred(Duration),
    At(SystemTime),
}

/// Timing of a publish: immediate, delayed, or deferred (delayed, by default with the top priority).
#[derive(Debug, Clone, Copy)]
pub(super) enum PublishMode {
    Now,
    After(Duration),
    Deferred(Duration),
}

impl PublishMode {
    pub(super) fn delay(self) -> Duration {
        match self {
            PublishMode::Now => Duration::ZERO,
            PublishMode::After(delay) | PublishMode::Deferred(delay) => delay,
        }
    }
}

impl EnqueueOptions {
    /// Enqueues the job without a delay.
    pub fn now() -> Self {
        Self::default()
    }

    /// Delays the job, then adds it to the back of its queue. A zero delay enqueues the job at once.
    pub fn after(delay: Duration) -> Self {
        EnqueueOptions { when: RequestedTime::After(delay), ..Self::default() }
    }

    /// Delays the job, then adds it to its queue like a [deferred](crate::JobError::deferred) job, by default ahead of the backlog.
    pub fn deferred(delay: Duration) -> Self {
        EnqueueOptions { when: RequestedTime::Deferred(delay), ..Self::default() }
    }

    /// Delays the job until `time`, then adds it to the back of its queue. A time in the past enqueues the
    /// job at once.
    ///
    /// The producer converts the time to a delay at the enqueue, so later changes of its clock have no
    /// effect.
    pub fn at(time: SystemTime) -> Self {
        EnqueueOptions { when: RequestedTime::At(time), ..Self::default() }
    }

    /// Sets the priority of the first run: at most the queue's `max_priority`, by default 10. A queue without
    /// priorities refuses any but 0.
    ///
    /// Retries [keep this priority](QueueConfig::retry_keeps_priority()). A
    /// [deferred](Self::deferred) job refuses this option, because it has the top priority, unless its queue has
    /// [`deferral_keeps_priority`](QueueConfig::deferral_keeps_priority()).
    pub fn priority(self, priority: u8) -> Self {
        Self { priority: Some(priority), ..self }
    }

    /// Sets an id that relates the job to other work. At most 255 bytes.
    pub fn correlation_id(self, id: impl Into<String>) -> Self {
        Self { correlation_id: Some(id.into()), ..self }
    }

    /// Adds an entry to the metadata, which is sent beside the payload. A second value for the same key
    /// replaces the first.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.push((key.into(), value.into()));
        self
    }

    /// Adds a tag for [`cancel_tag`](crate::Producer::cancel_tag), as the metadata key `queuey.tag.{tag}`.
    pub fn tag(self, tag: impl AsRef<str>) -> Self {
        self.metadata(format!("{TAG_PREFIX}{}", tag.as_ref()), "")
    }

    /// Sets the job's id, to repeat an enqueue whose outcome is unknown. Default: a new UUIDv7.
    pub fn job_id(self, id: Uuid) -> Self {
        Self { job_id: Some(id), ..self }
    }

    /// Drops the job if it has yet to start this long after it was due. A job that has started keeps its retries.
    /// At least 1 ms. Default: the [limit of the job's type](Job::expires_after).
    pub fn expires_after(self, limit: Duration) -> Self {
        Self { expires_after: Some(limit), ..self }
    }

    /// Publishes an event to this exchange, for names that come from configuration. A job refuses this option.
    /// Default: the exchange of the event's type.
    pub fn exchange(self, name: impl Into<String>) -> Self {
        Self { exchange: Some(name.into()), ..self }
    }

    /// Returns the options for each of several `jobs`. An id then fails each enqueue.
    #[doc(hidden)]
    pub fn shared_by(self, jobs: usize) -> Self {
        Self { is_shared: jobs > 1, ..self }
    }

    /// Returns the checked envelope of a job and its delay, for storing the job and publishing it later.
    ///
    /// # Errors
    ///
    /// The errors of [`Envelope::new`], and [`Error::InvalidOption`].
    #[doc(hidden)]
    pub fn into_envelope<J: Job>(self, job: &J) -> Result<(Envelope, Duration)> {
        let () = NotUnique::<J>::CHECK;
        self.into_hooked_envelope(job, &Hooks::new())
    }

    /// Calls `hooks` before the checks of [`into_envelope`](Self::into_envelope).
    ///
    /// # Errors
    ///
    /// The errors of that method and of [`Hooks::apply`].
    #[doc(hidden)]
    pub fn into_hooked_envelope<J: Job>(self, job: &J, hooks: &Hooks) -> Result<(Envelope, Duration)> {
        let () = NotUnique::<J>::CHECK;
        self.into_unique_envelope(job, hooks)
    }

    /// Does what [`into_hooked_envelope`](Self::into_hooked_envelope) does, for a store that obeys [`Job::JOB_UNIQUE`].
    ///
    /// # Errors
    ///
    /// The errors of that method.
    #[doc(hidden)]
    pub fn into_unique_envelope<J: Job>(self, job: &J, hooks: &Hooks) -> Result<(Envelope, Duration)> {
        self.finish(&|| Envelope::new(job), &|| J::queue_of(job).config(), hooks)
    }

    /// Applies the options and the hooks to the envelope of a job, and returns it with its delay.
    fn finish(
        self,
        envelope: &dyn Fn() -> Result<Envelope>,
        queue: &dyn Fn() -> QueueConfig,
        hooks: &Hooks,
    ) -> Result<(Envelope, Duration)> {
        let own_id = self.job_id;
        let mode = self.when.resolve();
        let mut envelope = hooks.apply(self.change(envelope()?, mode, queue))?;
        let delay = mode.delay();
        envelope.check()?;
        if let Some(due_at_ms) = envelope.due_at_ms
            && delay > MAX_CANCEL_DELAY
        {
            refuse_tags(&envelope)?;
            envelope.job_id = own_id.unwrap_or_else(|| id_with_due_time(due_at_ms));
        }
        Ok((envelope, delay))
    }

    /// Returns the checked envelope of an event after `hooks`, and its delay.
    ///
    /// # Errors
    ///
    /// The errors of [`into_hooked_envelope`](Self::into_hooked_envelope).
    #[doc(hidden)]
    pub fn into_event<E: Event>(mut self, event: &E, hooks: &Hooks) -> Result<(Envelope, Duration)> {
        let when = self.when.resolve();
        let has_tag = self.metadata.iter().any(|(key, _)| key.starts_with(TAG_PREFIX));
        let delay = match when {
            PublishMode::Now if self.expires_after.is_none() && !has_tag => Duration::ZERO,
            PublishMode::After(delay) if self.expires_after.is_none() && !has_tag => delay,
            _ => {
                let why =
                    "other services know no deferral, tag or `expires_after`; remove the option".to_owned();
                return Err(Error::InvalidOption { job_type: E::EVENT_NAME.to_owned(), why });
            }
        };
        let any_priority = || QueueConfig::new("").kind(QueueKind::Classic).max_priority(u8::MAX);
        let envelope =
            Envelope::of_event(event, self.exchange.take().unwrap_or_else(|| E::EXCHANGE.to_owned()))?;
        let envelope = hooks.apply(self.change(envelope, when, &any_priority))?;
        if envelope.metadata.keys().any(|key| key.starts_with(TAG_PREFIX)) {
            warn_once::<E>("without the tag of a hook, because other services know no tags");
        }
        envelope.check_event().map(|()| (envelope, delay))
    }

    /// Returns the job as an envelope with these options, and the delay to publish it with.
    pub(super) fn apply<J: Job>(self, job: &J) -> (Result<Envelope>, PublishMode) {
        let () = NotUnique::<J>::CHECK;
        let when = self.when.resolve();
        (self.envelope(job, when), when)
    }

    fn envelope<J: Job>(self, job: &J, when: PublishMode) -> Result<Envelope> {
        self.change(Envelope::new(job)?, when, &|| J::queue_of(job).config())
    }

    /// Fails if the options are invalid on all queues of `J`.
    pub(super) fn check_for<J: Job>(&self) -> Result<()> {
        let check = |queue: J::Queue| {
            let job = Envelope::raw(J::NAME, queue.name(), serde_json::value::RawValue::NULL.to_owned());
            self.clone().change(job, PublishMode::Now, &|| queue.config())?.check()
        };
        J::OTHER_QUEUES.iter().fold(check(J::QUEUE), |checked, queue| checked.or_else(|_| check(*queue)))
    }

    fn change(
        self,
        mut envelope: Envelope,
        when: PublishMode,
        queue: &dyn Fn() -> QueueConfig,
    ) -> Result<Envelope> {
        if self.is_shared && self.job_id.is_some() {
            let why = "several jobs can't have one `job_id`; give each job its own options".to_owned();
            return Err(Error::InvalidOption { job_type: envelope.job_type, why });
        }
        if self.exchange.is_some() {
            let why = "only an event has an exchange; remove the option, or call `publish_with`".to_owned();
            return Err(Error::InvalidOption { job_type: envelope.job_type, why });
        }
        if self.priority.is_some() || matches!(when, PublishMode::Deferred(_)) {
            self.set_priority(&mut envelope, &queue(), when)?;
        }
        if let Some(limit) = self.expires_after {
            if limit < Duration::from_millis(1) {
                let why = "with an `expires_after` below 1 ms it could never start".to_owned();
                return Err(Error::InvalidOption { job_type: envelope.job_type, why });
            }
            envelope.set_expires_after(limit);
        }
        envelope.due_at_ms = when.due_at_ms();
        envelope.job_id = self.job_id.unwrap_or(envelope.job_id);
        envelope.correlation_id = self.correlation_id;
        envelope.metadata.extend(self.metadata);
        Ok(envelope)
    }

    pub(super) fn has_time_or_id(&self) -> bool {
        self.job_id.is_some() || !matches!(self.when, RequestedTime::Now)
    }

    /// Returns `true` if the job is due at a point in time, and `false` if it has a delay or none.
    pub(crate) fn has_fixed_time(&self) -> bool {
        matches!(self.when, RequestedTime::At(_))
    }

    pub(crate) fn has_own_id(&self) -> bool {
        self.job_id.is_some()
    }

    fn set_priority(&self, job: &mut Envelope, queue: &QueueConfig, when: PublishMode) -> Result<()> {
        let refused = |why| Err(Error::InvalidOption { job_type: job.job_type.clone(), why });
        match (self.priority, when, queue.highest_priority()) {
            (None, ..) if queue.deferral_keeps_priority => {}
            (None, ..) => {
                let own = std::mem::replace(&mut job.priority, queue.deferral_priority());
                if queue.retry_keeps_priority {
                    job.remember_priority(own);
                }
            }
            (Some(_), PublishMode::Deferred(_), _) if !queue.deferral_keeps_priority => {
                let why = "a deferral always has the queue's top priority; remove the `priority` option, or give the queue `deferral_keeps_priority`";
                return refused(why.to_owned());
            }
            (Some(priority), _, Some(max)) if priority > max => {
                return refused(format!(
                    "priority {priority} is above {max}, the maximum of queue `{}`",
                    queue.name
                ));
            }
            (Some(priority), _, Some(_)) => job.priority = priority,
            (Some(0), _, None) => {}
            (Some(_), _, None) => {
                let cause = if queue.shards.is_some() { "`shards`" } else { "`max_priority = 0`" };
                return refused(format!(
                    "queue `{}` has {cause}, and so no priorities; remove the `priority` option",
                    queue.name
                ));
            }
        }
        Ok(())
    }
}

impl RequestedTime {
    /// Converts a point in time to a delay from now.
    fn resolve(self) -> PublishMode {
        match self {
            RequestedTime::Deferred(delay) => PublishMode::Deferred(delay),
            RequestedTime::Now => PublishMode::Now,
            RequestedTime::After(delay) => PublishMode::after(delay),
            RequestedTime::At(time) => {
                PublishMode::after(time.duration_since(clock::now()).unwrap_or(Duration::ZERO))
            }
        }
    }
}

impl PublishMode {
    fn after(delay: Duration) -> Self {
        if delay.is_zero() { PublishMode::Now } else { PublishMode::After(delay) }
    }

    pub(super) fn operation(self) -> Operation {
        match self {
            PublishMode::Now => Operation::Enqueue,
            PublishMode::After(_) => Operation::Schedule,
            PublishMode::Deferred(_) => Operation::Defer,
        }
    }

    fn due_at_ms(self) -> Option<u64> {
        match self {
            PublishMode::Now => None,
            PublishMode::After(delay) | PublishMode::Deferred(delay) => {
                clock::now().checked_add(delay).map(clock::millis_since_epoch)
            }
        }
    }
}

/// Fails if a job has a tag. Call it for a job that is due after [`MAX_CANCEL_DELAY`].
pub(super) fn refuse_tags(job: &Envelope) -> Result<()> {
    if job.metadata.keys().any(|key| key.starts_with(TAG_PREFIX)) {
        let why = "a delay of more than 390 days could outlast a cancellation; remove the tag";
        return Err(Error::InvalidOption { job_type: job.job_type.clone(), why: why.to_owned() });
    }
    Ok(())
}
