//! Jobs that run one after the other.

use std::{fmt, iter, marker::PhantomData, mem::take, time::Duration};

use uuid::Uuid;

use crate::{
    BoxFuture, EnqueueOptions, Envelope, Error, Job, MAX_DELAY, Producer, QueueSet, Result, SameSet, clock,
    envelope::ChainStep,
    envelope::tags::TAG_PREFIX,
    fleet::cancel_log::record::{MAX_CANCEL_DELAY, id_with_due_time},
    job::uniqueness::NotUnique,
    producer::options::{PublishMode, refuse_tags},
};

/// Jobs of a queue set, each of which is enqueued when the previous job has succeeded:
/// `Chain::of(&resize).then(&upload).enqueue(&producer)`.
///
/// Each job carries the rest of the chain in its message. A dead letter keeps that rest, and a replay
/// continues the chain. A discarded job ends the chain. A handler can change the following job through
/// [`NextJob`](crate::NextJob).
///
/// Each job has its own attempts, priority, metadata and age. All jobs carry the trace of the chain's
/// enqueue.
#[must_use = "a chain is enqueued by `enqueue()`"]
pub struct Chain<Q> {
    first: (Result<Envelope>, PublishMode),
    /// True if the options of the first job have set its id.
    has_own_id: bool,
    rest: Vec<Result<ChainStep>>,
    /// Metadata of all jobs, with the tags.
    metadata: Vec<(String, String)>,
    correlation_id: Option<String>,
    id: Option<Uuid>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Chain<Q> {
    /// Starts a chain with its first job.
    pub fn of<J: Job<Queue = Q>>(job: &J) -> Self {
        let () = NotUnique::<J>::CHECK;
        Self::of_with(job, EnqueueOptions::now())
    }

    /// Starts a chain with its first job and that job's options.
    pub fn of_with<J: Job<Queue = Q>>(job: &J, options: EnqueueOptions) -> Self {
        let () = NotUnique::<J>::CHECK;
        Chain {
            has_own_id: options.job_id.is_some(),
            first: options.apply(job),
            rest: Vec::new(),
            metadata: Vec::new(),
            correlation_id: None,
            id: None,
            set: PhantomData,
        }
    }

    /// Appends a job.
    pub fn then<J>(self, job: &J) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.then_with(job, EnqueueOptions::now())
    }

    /// Appends a job with options. A delay counts from the success of the previous job, and can last up to
    /// [`MAX_DELAY`].
    pub fn then_with<J>(mut self, job: &J, options: EnqueueOptions) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let has_fixed_time = options.has_fixed_time();
        let (envelope, mode) = options.apply(job);
        self.rest.push(envelope.and_then(|job| step(job, mode, has_fixed_time)));
        self
    }

    /// Adds a [tag](EnqueueOptions::tag) to all jobs, including those appended later.
    /// [`Producer::cancel_tag`] then stops the chain at any step.
    ///
    /// The replay of a dead letter overrides that cancellation for the later jobs that share a tag with it.
    pub fn tag(self, tag: impl AsRef<str>) -> Self {
        self.metadata(format!("{TAG_PREFIX}{}", tag.as_ref()), "")
    }

    /// Adds an entry to the metadata of all jobs that lack its key, including those appended later.
    pub fn metadata(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.metadata.push((key.into(), value.into()));
        self
    }

    /// Sets the [correlation id](EnqueueOptions::correlation_id) of all jobs that have none.
    pub fn correlation_id(self, id: impl Into<String>) -> Self {
        Chain { correlation_id: Some(id.into()), ..self }
    }

    /// Sets the ids of all jobs, to repeat an enqueue whose outcome is unknown. The first job has this id, and the
    /// other ids follow from it. Default: each job's [own id](EnqueueOptions::job_id).
    pub fn id(self, id: Uuid) -> Self {
        Chain { id: Some(id), ..self }
    }

    /// Enqueues the chain as one message, and returns the ids of its jobs in order.
    ///
    /// # Errors
    ///
    /// The errors of [`Producer::enqueue_with`] for any of the jobs, and [`Error::ChainTooLarge`]. The chain
    /// is enqueued completely or not at all.
    ///
    /// # Cancel safety
    ///
    /// See [`Producer`].
    pub fn enqueue(self, producer: &Producer<Q>) -> BoxFuture<'static, Result<Vec<Uuid>>> {
        let (first, mode, ids) = self.assemble();
        let first = producer.publisher.hooks.apply(first);
        let publisher = producer.publisher.clone();
        Box::pin(async move {
            match publisher.publish(first, mode).await {
                Err(Error::TooLarge { size, limit }) => Err(Error::ChainTooLarge { size, limit }),
                published => published.map(|_| ids),
            }
        })
    }

    /// Returns the checked message of the chain and its delay, for storing the chain and publishing it later.
    ///
    /// # Errors
    ///
    /// The errors of [`EnqueueOptions::into_envelope`] for any of the jobs, and [`Error::DelayTooLong`] if the
    /// delay of a later job exceeds [`MAX_DELAY`].
    #[doc(hidden)]
    pub fn into_envelope(self) -> Result<(Envelope, Duration)> {
        let has_own_id = self.has_own_id || self.id.is_some();
        let (first, mode, _) = self.assemble();
        let mut first = first?;
        let delay = mode.delay();
        first.check()?;
        if let Some(due_at_ms) = first.due_at_ms
            && delay > MAX_CANCEL_DELAY
        {
            let rest = first.rest_of_chain().map_err(Error::backend)?;
            iter::once(&first).chain(&rest).try_for_each(refuse_tags)?;
            if !has_own_id {
                first.job_id = id_with_due_time(due_at_ms);
            }
        }
        Ok((first, delay))
    }

    /// Returns the queue and the key of the first job, or `None` if it has no key or is invalid.
    pub(super) fn first_key(&self) -> Option<(String, String)> {
        let first = self.first.0.as_ref().ok()?;
        Some((first.queue.clone(), first.order_key()?))
    }

    /// Returns the first job with the rest of the chain, its timing, and the ids of all jobs.
    pub(super) fn assemble(self) -> (Result<Envelope>, PublishMode, Vec<Uuid>) {
        let Chain { first: (first, mode), rest, metadata, correlation_id, id, .. } = self;
        let mut ids = Vec::new();
        let first = first.and_then(|mut first| {
            let mut rest = rest.into_iter().collect::<Result<Vec<_>>>()?;
            let jobs = iter::once(&mut first).chain(rest.iter_mut().map(|step| &mut step.job));
            for (job, position) in jobs.zip(0..) {
                job.metadata = metadata.iter().cloned().chain(take(&mut job.metadata)).collect();
                if job.correlation_id.is_none() {
                    job.correlation_id.clone_from(&correlation_id);
                }
                if let Some(id) = id {
                    job.job_id = id_at(id, position);
                }
                job.check()?;
                ids.push(job.job_id);
            }
            first.set_chain(&rest);
            Ok(first)
        });
        (first, mode, ids)
    }
}

fn checked_delay(mode: PublishMode) -> Result<Duration> {
    match mode {
        PublishMode::Now => Ok(Duration::ZERO),
        PublishMode::After(delay) | PublishMode::Deferred(delay) if delay <= MAX_DELAY => Ok(delay),
        PublishMode::After(delay) | PublishMode::Deferred(delay) => {
            Err(Error::DelayTooLong { delay, max: MAX_DELAY })
        }
    }
}

/// Checks a later job now, because its publish happens in a worker.
fn step(mut job: Envelope, mode: PublishMode, has_fixed_time: bool) -> Result<ChainStep> {
    job.check()?;
    let delay = checked_delay(mode)?;
    let deferred = matches!(mode, PublishMode::Deferred(_));
    if has_fixed_time {
        return Ok(ChainStep { job, delay_ms: 0, deferred });
    }
    job.due_at_ms = None;
    // Round up, so that the job is never early.
    Ok(ChainStep { job, delay_ms: clock::millis(delay + Duration::from_nanos(999_999)), deferred })
}

impl<Q> fmt::Debug for Chain<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Chain").field("jobs", &(self.rest.len() + 1)).finish_non_exhaustive()
    }
}

/// Returns the id of the job at `position` among jobs whose first has the id `first`. Repeating an enqueue gives the
/// same ids.
fn id_at(first: Uuid, position: u64) -> Uuid {
    if position == 0 { first } else { Uuid::new_v5(&first, position.to_string().as_bytes()) }
}
