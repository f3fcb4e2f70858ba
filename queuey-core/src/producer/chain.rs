//! Jobs that run one after the other.

use std::{fmt, iter, marker::PhantomData, time::Duration};

use uuid::Uuid;

use crate::{
    Backend, BoxFuture, EnqueueOptions, Envelope, Error, Job, MAX_DELAY, Producer, QueueSet, Result, SameSet,
    cancel::log::record::TAG_PREFIX, clock, envelope::ChainStep, producer::options::PublishMode,
};

/// Jobs of a queue set, each of which is enqueued when the previous job has succeeded:
/// `Chain::of(&resize).then(&upload).enqueue(&producer)`.
///
/// Each job carries the rest of the chain in its message. A dead letter keeps that rest, and a replay
/// continues the chain. A discarded job ends the chain. A handler can change the following job through
/// [`NextJob`](crate::NextJob).
#[must_use = "a chain is enqueued by `enqueue()`"]
pub struct Chain<Q> {
    first: (Result<Envelope>, PublishMode),
    rest: Vec<Result<ChainStep>>,
    tags: Vec<String>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Chain<Q> {
    /// Starts a chain with its first job.
    pub fn of<J: Job<Queue = Q>>(job: &J) -> Self {
        Self::of_with(job, EnqueueOptions::now())
    }

    /// Starts a chain with its first job and that job's options.
    pub fn of_with<J: Job<Queue = Q>>(job: &J, options: EnqueueOptions) -> Self {
        Chain { first: options.apply(job), rest: Vec::new(), tags: Vec::new(), set: PhantomData }
    }

    /// Appends a job.
    pub fn then<J>(self, job: &J) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.then_with(job, EnqueueOptions::now())
    }

    /// Appends a job with options. A delay counts from the success of the previous job, and can last up to
    /// [`MAX_DELAY`].
    pub fn then_with<J>(mut self, job: &J, options: EnqueueOptions) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let has_fixed_time = options.has_fixed_time();
        let (envelope, mode) = options.apply(job);
        self.rest.push(envelope.and_then(|job| step(job, mode, has_fixed_time)));
        self
    }

    /// Adds a [tag](EnqueueOptions::tag) to all jobs, including those appended later.
    /// [`Producer::cancel_tag`] then stops the chain at any step.
    pub fn tag(mut self, tag: impl AsRef<str>) -> Self {
        self.tags.push(format!("{TAG_PREFIX}{}", tag.as_ref()));
        self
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
    pub fn enqueue<B: Backend + ?Sized>(
        self,
        producer: &Producer<Q, B>,
    ) -> BoxFuture<'static, Result<Vec<Uuid>>> {
        let (assembled, publisher) = (self.assemble(), producer.publisher.clone());
        Box::pin(async move {
            let (first, mode, ids) = assembled?;
            match publisher.publish(Ok(first), mode).await {
                Err(Error::TooLarge { size, limit }) => Err(Error::ChainTooLarge { size, limit }),
                published => published.map(|_| ids),
            }
        })
    }

    /// Returns the checked message of the chain and its delay, for storing the chain and publishing it later.
    ///
    /// # Errors
    ///
    /// The errors of [`EnqueueOptions::into_envelope`] for any of the jobs, and [`Error::DelayTooLong`] above
    /// [`MAX_DELAY`].
    pub fn into_envelope(self) -> Result<(Envelope, Duration)> {
        let (first, mode, _) = self.assemble()?;
        first.check()?;
        Ok((first, checked_delay(mode)?))
    }

    /// Returns the first job with the rest of the chain, its timing, and the ids of all jobs.
    fn assemble(self) -> Result<(Envelope, PublishMode, Vec<Uuid>)> {
        let Chain { first: (first, mode), rest, tags, .. } = self;
        let (mut first, mut rest) = (first?, rest.into_iter().collect::<Result<Vec<_>>>()?);
        for job in iter::once(&mut first).chain(rest.iter_mut().map(|step| &mut step.job)) {
            job.metadata.extend(tags.iter().map(|tag| (tag.clone(), String::new())));
        }
        let ids = iter::once(first.job_id).chain(rest.iter().map(|step| step.job.job_id)).collect();
        first.set_chain(&rest);
        Ok((first, mode, ids))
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
    let (delay, deferred) = (checked_delay(mode)?, matches!(mode, PublishMode::Deferred(_)));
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
