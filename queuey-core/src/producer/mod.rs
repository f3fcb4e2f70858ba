//! The producer, which wraps jobs in envelopes and publishes them to a backend.

use std::{
    any::{Any, TypeId},
    fmt,
    marker::PhantomData,
    sync::{Arc, OnceLock},
    time::Duration,
};

use uuid::Uuid;

use crate::{
    Backend, BoxError, BoxFuture, Envelope, Job, QueueConfig, QueueSet, Result, SameSet,
    job::uniqueness::NotUnique,
    job::{NamedQueue, name_queues},
    monitoring::{observe::Observer, propagator::Propagator},
    queue::identity::SetIdentity,
    registration::JobRegistration,
    status::Track,
};

mod options;
mod events;
mod hooks;
mod rounds;
mod results;
mod publisher;
mod batch;
mod cancel;
mod chain;
mod ask;
mod schedule;

pub use batch::BulkEnqueue;
pub use chain::Chain;
pub use hooks::{Hooks, NewJob};
pub use options::EnqueueOptions;
pub use results::BulkResults;

use options::PublishMode;
use publisher::Publisher;
use results::{log_failures, require_all};
use rounds::Prepared;

/// Enqueues the jobs of a queue set. Cheap to clone.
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
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// use std::{sync::Arc, time::Duration};
/// use queuey::{EnqueueOptions, MemoryBackend, Producer};
///
/// let backend = Arc::new(MemoryBackend::new());
/// let producer = Producer::<AppQueues>::new(backend.clone()).await?;
/// producer.enqueue(&SendEmail { to: "ada".into() }).await?;
/// let later = EnqueueOptions::after(Duration::from_secs(60)).priority(3).correlation_id("order 7");
/// producer.enqueue_with(&SendEmail { to: "bob".into() }, later).await?;
/// assert_eq!((backend.pending("emails").len(), backend.deferred("emails").len()), (1, 1));
/// # Ok(())
/// # }
/// ```
///
/// # Errors
///
/// Enqueuing returns:
///
/// - [`Error::Serde`](crate::Error::Serde) if the job fails the
///   [JSON round-trip check](Job#json-round-trip-check)
/// - [`Error::InvalidOption`](crate::Error::InvalidOption) if an option is invalid
/// - [`Error::Vetoed`](crate::Error::Vetoed) if a [hook](Self::with_hook) refuses the job
/// - [`Error::Unroutable`](crate::Error::Unroutable) if the queue doesn't exist
/// - with a delay, [`Error::DelayTooLong`](crate::Error::DelayTooLong), or
///   [`Error::UnknownQueue`](crate::Error::UnknownQueue) if the queue was not declared on this backend
/// - the errors of [`Envelope::check`](crate::Envelope::check), of the broker or of the connection
///
/// After some errors the job [may still be enqueued](crate::Error#after-a-failed-enqueue).
///
/// # Cancel safety
///
/// Nothing is published until the future is polled. If the future is dropped after that, the job may or may
/// not be enqueued. The call itself serializes the job, so the future borrows nothing and can be spawned.
pub struct Producer<Q> {
    publisher: Arc<Publisher>,
    /// The name of the control log, once a cancellation has reached that log.
    control_log: Arc<OnceLock<String>>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Producer<Q> {
    /// Creates a producer and declares all queues of the set.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`](crate::Error::InvalidQueue) if an implementation of [`QueueSet`] is
    /// inconsistent. [`Error::KindMismatch`](crate::Error::KindMismatch) or [`Error::QueueMismatch`](crate::Error::QueueMismatch)
    /// if a queue exists with other settings, [`Error::AccessRefused`](crate::Error::AccessRefused), or a connection error.
    pub async fn new(backend: Arc<dyn Backend>) -> Result<Self> {
        let configs = check_queues(TypeId::of::<Q>(), name_queues(Q::all()))?;
        backend.declare(&configs).await?;
        Ok(Self::new_undeclared(backend))
    }

    /// Creates a producer without declaring its queues.
    ///
    /// A job for a missing queue fails with [`Error::Unroutable`](crate::Error::Unroutable). A delayed job
    /// fails with [`Error::UnknownQueue`](crate::Error::UnknownQueue) if its queue was never declared on this
    /// backend.
    pub fn new_undeclared(backend: Arc<dyn Backend>) -> Self {
        let publisher = Publisher::new(backend);
        Producer { publisher, control_log: Arc::default(), set: PhantomData }
    }

    /// Adds an observer for the enqueues of this producer and of its future clones. Default: none.
    #[must_use]
    pub fn with_observer(mut self, observer: impl Observer) -> Self {
        Arc::make_mut(&mut self.publisher).add_observer(Q::all().iter().map(QueueSet::name), observer);
        self
    }

    /// Sets the propagator that adds a trace context to the jobs of this producer and of its future clones.
    /// The propagator is also added as an [observer](Self::with_observer). Default: none.
    #[must_use]
    pub fn with_propagator(self, propagator: impl Propagator) -> Self {
        let propagator = Arc::new(propagator);
        let mut observed = self.with_observer(propagator.clone());
        Arc::make_mut(&mut observed.publisher).set_propagator(propagator);
        observed
    }

    /// Adds a function that can change the metadata of each job, or refuse the job with an error. It applies to this
    /// producer and its future clones, and to each job of a chain. Default: none.
    ///
    /// The function runs inside the call that enqueues, so it sees the caller's task-local values.
    #[must_use]
    pub fn with_hook(
        mut self,
        hook: impl Fn(&mut NewJob<'_>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        Arc::make_mut(&mut self.publisher).hooks.add(hook);
        self
    }

    /// Sets the tracker, such as `queuey_sqlx::Tracker`, that records the [tracked](crate::status::Tracked) jobs of this
    /// producer and its future clones. Default: none, which refuses such jobs.
    ///
    /// An enqueue returns [`Error::Unconfirmed`](crate::Error::Unconfirmed) if the broker has the job and the tracker
    /// can't record it.
    #[must_use]
    pub fn with_tracker(mut self, tracker: impl Track) -> Self {
        Arc::make_mut(&mut self.publisher).tracker = Some((Arc::new(tracker), SetIdentity::of::<Q>()));
        self
    }

    /// Enqueues a job, and returns its id after the broker has confirmed it.
    ///
    /// # Errors
    ///
    /// See [`Producer`].
    pub fn enqueue<J>(&self, job: &J) -> BoxFuture<'static, Result<Uuid>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.publisher.clone().publish(self.publisher.hooks.apply(Envelope::new(job)), PublishMode::Now)
    }

    /// Enqueues a job that joins the back of its queue after `delay`, and returns its id. A zero delay
    /// enqueues the job immediately.
    ///
    /// # Errors
    ///
    /// See [`Producer`], and [`Error::DelayTooLong`](crate::Error::DelayTooLong) if the delay is too long for
    /// the queue. Every queue supports up to [`MAX_DELAY`](crate::MAX_DELAY).
    pub fn enqueue_after<J>(&self, job: &J, delay: Duration) -> BoxFuture<'static, Result<Uuid>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.enqueue_with(job, EnqueueOptions::after(delay))
    }

    /// Enqueues a job that joins its queue after `delay` like a [deferred](crate::JobError::deferred) job, by default
    /// ahead of the backlog. Returns the job's id.
    ///
    /// # Errors
    ///
    /// See [`Producer`], and [`Error::DelayTooLong`](crate::Error::DelayTooLong) if the delay is too long for
    /// the queue. Every queue supports up to [`MAX_DELAY`](crate::MAX_DELAY).
    pub fn defer<J>(&self, job: &J, delay: Duration) -> BoxFuture<'static, Result<Uuid>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.enqueue_with(job, EnqueueOptions::deferred(delay))
    }

    /// Enqueues a job with options, and returns its id after the broker has confirmed it.
    ///
    /// # Errors
    ///
    /// See [`Producer`], and [`Error::DelayTooLong`](crate::Error::DelayTooLong) if the delay is too long for
    /// the queue. Every queue supports up to [`MAX_DELAY`](crate::MAX_DELAY).
    pub fn enqueue_with<J>(&self, job: &J, options: EnqueueOptions) -> BoxFuture<'static, Result<Uuid>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let (envelope, when) = self.publisher.prepare(job, options);
        self.publisher.clone().publish(envelope, when)
    }

    /// Enqueues several jobs and awaits their confirms together. Returns their ids, in order.
    ///
    /// # Errors
    ///
    /// [`Error::Incomplete`](crate::Error::Incomplete) with the results of [`enqueue_many`](Self::enqueue_many), if any
    /// job fails. The other jobs are enqueued.
    pub fn try_enqueue_many<J>(&self, jobs: &[J]) -> BoxFuture<'static, Result<Vec<Uuid>>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        require_all(self.enqueue_many(jobs))
    }

    /// Enqueues several jobs like [`try_enqueue_many`](Self::try_enqueue_many), each with these options.
    ///
    /// # Errors
    ///
    /// [`Error::Incomplete`](crate::Error::Incomplete) with the results of
    /// [`enqueue_many_with`](Self::enqueue_many_with), if any job fails.
    pub fn try_enqueue_many_with<J>(
        &self,
        jobs: &[J],
        options: EnqueueOptions,
    ) -> BoxFuture<'static, Result<Vec<Uuid>>>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        require_all(self.enqueue_many_with(jobs, options))
    }

    /// Enqueues several jobs and awaits their confirms together. Returns one result per job, in order, and logs a
    /// warning if any job fails. To use `?`, call [`try_enqueue_many`](Self::try_enqueue_many).
    ///
    /// On RabbitMQ, the jobs are published 1,000 at a time, and the `publish_timeout` applies to each such
    /// part. If a part times out, the later parts fail without being published.
    ///
    /// # Errors
    ///
    /// See [`Producer`]. The call is not atomic: some jobs may be enqueued while others fail.
    ///
    /// After a job with a [key](Job::order_key) has failed, the later jobs of that key fail too. The exception
    /// is a failure at the broker with up to 99 of them in flight: each that is enqueued has the result `Ok`.
    /// For a minute after a queue has refused a job, this producer has only one job per key in flight.
    pub fn enqueue_many<J>(&self, jobs: &[J]) -> BoxFuture<'static, BulkResults>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let prepare = |job| Prepared::new(job, self.publisher.hooks.apply(Envelope::new(job)));
        log_failures(self.publisher.clone().publish_many(&mut jobs.iter().map(prepare)))
    }

    /// Enqueues several jobs like [`enqueue_many`](Self::enqueue_many), each with these options. Several jobs
    /// can't share a [`job_id`](EnqueueOptions::job_id); use a [`batch`](Self::batch) for that.
    ///
    /// # Errors
    ///
    /// See [`enqueue_many`](Self::enqueue_many) and [`enqueue_with`](Self::enqueue_with).
    pub fn enqueue_many_with<J>(&self, jobs: &[J], options: EnqueueOptions) -> BoxFuture<'static, BulkResults>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let options = options.shared_by(jobs.len());
        jobs.iter().fold(self.batch(), |batch, job| batch.job_with(job, options.clone())).enqueue()
    }

    /// Starts a batch: jobs of different types that are enqueued together.
    ///
    /// ```
    /// # use queuey::{Job, QueueConfig, QueueSet};
    /// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    /// # enum Shop { Orders }
    /// # impl QueueSet for Shop {
    /// #     fn all() -> &'static [Self] { &[Self::Orders] }
    /// #     fn name(&self) -> &'static str { "orders" }
    /// #     fn config(&self) -> QueueConfig { QueueConfig::new("orders") }
    /// #     fn from_name(name: &str) -> Option<Self> { (name == "orders").then_some(Self::Orders) }
    /// # }
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct ChargeCard;
    /// # impl Job for ChargeCard {
    /// #     type Queue = Shop;
    /// #     const NAME: &'static str = "card.charge";
    /// #     const QUEUE: Shop = Shop::Orders;
    /// # }
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct AskForReview;
    /// # impl Job for AskForReview {
    /// #     type Queue = Shop;
    /// #     const NAME: &'static str = "review.ask";
    /// #     const QUEUE: Shop = Shop::Orders;
    /// # }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> queuey::Result<()> {
    /// # use std::{sync::Arc, time::Duration};
    /// # use queuey::{EnqueueOptions, MemoryBackend, Producer};
    /// # let backend = Arc::new(MemoryBackend::new());
    /// # let producer = Producer::<Shop>::new(backend.clone()).await?;
    /// let next_week = EnqueueOptions::after(Duration::from_secs(7 * 86_400));
    /// let batch = producer.batch().job_with(&AskForReview, next_week).job(&ChargeCard);
    /// let ids = batch.try_enqueue().await?;
    /// # assert_eq!(ids.len(), 2);
    /// # assert_eq!((backend.pending("orders").len(), backend.deferred("orders").len()), (1, 1));
    /// # Ok(())
    /// # }
    /// ```
    pub fn batch(&self) -> BulkEnqueue<Q> {
        BulkEnqueue::new(self.publisher.clone())
    }

    /// Returns the producer's backend.
    pub fn backend(&self) -> &Arc<dyn Backend> {
        &self.publisher.backend
    }
}

impl<Q> Producer<Q> {
    /// Attaches a value of the producer's store.
    pub(crate) fn attach(&mut self, value: Arc<dyn Any + Send + Sync>) {
        Arc::make_mut(&mut self.publisher).attached = Some(value);
    }

    pub(crate) fn attached<T: Any>(&self) -> Option<&T> {
        self.publisher.attached.as_ref()?.downcast_ref()
    }
}

/// Checks the queues of the set `set`, and returns their configurations.
fn check_queues(set: TypeId, queues: Vec<NamedQueue>) -> Result<Vec<QueueConfig>> {
    queues.iter().try_for_each(|(name, config)| config.check_name_matches(name))?;
    warn_of_keys_without_shards(set);
    Ok(queues.into_iter().map(|(_, config)| config).collect())
}

/// Warns of the jobs of a queue set whose enqueue will fail. The program may never enqueue them.
fn warn_of_keys_without_shards(set: TypeId) {
    for job in JobRegistration::all(set).filter(|job| job.has_order_key) {
        for (queue, _) in (job.queues)().into_iter().filter(|(_, config)| config.shards.is_none()) {
            tracing::warn!(
                job = job.name,
                queue,
                "the job has a `key` and its queue has no `shards`, so each enqueue will fail: add them, or remove the key"
            );
        }
    }
}

impl<Q> Clone for Producer<Q> {
    fn clone(&self) -> Self {
        Producer { publisher: self.publisher.clone(), control_log: self.control_log.clone(), set: self.set }
    }
}

impl<Q> fmt::Debug for Producer<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Producer").finish_non_exhaustive()
    }
}
