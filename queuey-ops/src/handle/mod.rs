//! The handle with which an application counts, pauses and clears one of its queues.

use std::{fmt, sync::Arc};

use queuey_core::{
    Backend, Pause, QueueConfig, QueueSet, Result,
    control::SetNames,
    operate::{Operable, Operate},
    store::{QueueOwner, QueueParts},
};

mod error;
mod target;
mod counts;
mod pausing;
mod clear;

pub use clear::{Clear, ClearReport};
pub use counts::QueueCounts;
pub use error::QueueError;

use crate::{DeadLetters, Management};
use target::{Log, Target};

/// Author of the pauses of a handle without [`by`](QueueHandle::by).
const DEFAULT_AUTHOR: &str = "the application";

/// Adds `queue` to a [`Producer`](queuey_core::Producer) and to the `Store` of `queuey-sqlx`.
pub trait QueueAccess: QueueOwner {
    /// Returns the handle of a queue. It does no I/O. Only the handle of a store, or of its producer, reaches the database.
    fn queue(&self, queue: Self::Queues) -> QueueHandle {
        QueueHandle::with_log(self.queue_parts(), queue.config(), Log::OfSet(SetNames::of::<Self::Queues>()))
    }
}

impl<T: QueueOwner> QueueAccess for T {}

/// Counts, pauses and clears one queue. It is cheap to clone, keeps no subscription between its calls, and so outlasts a
/// restart of the broker.
///
/// ```
/// use queuey::ops::QueueAccess;
///
/// # async fn admin<Shop: queuey::QueueSet>(producer: queuey::Producer<Shop>, mails: Shop) -> Result<(), queuey::BoxError> {
/// let queue = producer.queue(mails); // or `store.queue(Shop::Mails)`
/// println!("ready: {:?}", queue.counts().await?.ready);
/// queue.pause("the templates are wrong").await?;
/// println!("removed: {}", queue.clear().await?.removed);
/// queue.resume().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct QueueHandle {
    backend: Arc<dyn Backend>,
    target: Arc<Target>,
}

impl QueueHandle {
    /// Creates the handle of a queue whose workers follow the control log `log`.
    #[doc(hidden)]
    pub fn new(parts: QueueParts, config: QueueConfig, log: String) -> Self {
        Self::with_log(parts, config, Log::Named(log))
    }

    fn with_log(parts: QueueParts, config: QueueConfig, log: Log) -> Self {
        let management = Management::of(&parts);
        let QueueParts { backend, tables, scope, .. } = parts;
        let target = Target { config, log, tables, scope, management, by: DEFAULT_AUTHOR.to_owned() };
        QueueHandle { backend, target: Arc::new(target) }
    }

    /// Adds the management API, with which the counts have more figures, and a clear reaches more delayed jobs. Default:
    /// that of the store, if any.
    pub fn management(mut self, api: impl Into<Option<Management>>) -> Self {
        Arc::make_mut(&mut self.target).management = api.into();
        self
    }

    /// Sets the author of pauses, whom `queuey workers` and the dashboard show. Default: "the application".
    pub fn by(mut self, author: impl Into<String>) -> Self {
        Arc::make_mut(&mut self.target).by = author.into();
        self
    }

    /// Returns the queue's name on the broker.
    pub fn name(&self) -> &str {
        self.target.name()
    }

    /// Counts the queue's jobs on the broker, in the workers and in the outbox. It takes about a second if the queue has a
    /// control log, because it waits for the workers' replies.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`](queuey_core::Error::NoQueue), or a connection error of the broker. A failure of another source
    /// only makes its figures `None`.
    pub async fn counts(&self) -> Result<QueueCounts> {
        counts::count(&*self.operate()?, &self.target).await
    }

    /// Pauses the queue in all workers, also in those that start later, and waits until the running workers confirm that.
    /// Running jobs finish. It replaces an earlier pause.
    ///
    /// # Errors
    ///
    /// [`QueueError::NoControlLog`] or [`QueueError::NotObeyed`] if workers lack
    /// [`control(true)`](queuey_core::WorkerBuilder::control), and [`QueueError::Unconfirmed`] or [`QueueError::Unchanged`] if
    /// the broker fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the pause may or may not be stored.
    pub async fn pause(&self, why: &str) -> Result<(), QueueError> {
        let backend = self.operate()?;
        let mut fleet = pausing::join_existing(&*backend, &self.target).await?;
        let pause = pausing::StoredPause { pause: Pause::new(&self.target.by, why), record: None };
        pausing::store(&mut fleet, &self.target, Some(pause)).await?;
        pausing::await_workers(&*backend, &mut fleet, &self.target).await
    }

    /// Ends the pause of all workers, if there is one. A worker's [own pause](queuey_core::WorkerHandle::pause) stays.
    ///
    /// # Errors
    ///
    /// Those of [`pause`](Self::pause), except [`QueueError::NotObeyed`].
    pub async fn resume(&self) -> Result<(), QueueError> {
        let mut fleet = pausing::join_existing(&*self.operate()?, &self.target).await?;
        pausing::store(&mut fleet, &self.target, None).await
    }

    /// Permanently removes the waiting jobs: the ready and the delayed ones, and all rows in the outbox. Their places and unique
    /// keys are freed, except keys with `for_`. Their statuses end as cancelled, which fails their groups. No `before_cancel` is
    /// called.
    ///
    /// The call pauses the queue, and restores its former state at the end. Running jobs finish, and their retries and
    /// successors may stay. Dead letters stay. Check [`ClearReport::is_complete`] for the jobs that were out of reach. They include
    /// those of a queue's leader or a worker that hasn't confirmed within 30 s that nothing is left.
    ///
    /// Jobs that were enqueued or replayed after the call began stay. That *cut-off* compares the clock of this process with the
    /// clocks of the producers. A unique enqueue that returns `Exists` adds no job, and so shares the fate of the existing one,
    /// even after the cut-off. The follow-up of a group counts from its due time, and a later job of a chain from the chain's
    /// enqueue. Before RabbitMQ 4.3, the jobs that stay may gain some redeliveries, and delayed jobs need a policy.
    ///
    /// # Errors
    ///
    /// - [`QueueError::Refused`] if a worker would not pause, if another clear runs, for an ordered queue on RabbitMQ 3, and if the
    ///   first jobs need a database that the handle lacks.
    /// - [`QueueError::Unfinished`] if the broker or the database fails for two minutes. The queue then stays paused.
    /// - [`QueueError::Unconfirmed`] or [`QueueError::Unchanged`] if the broker fails before the first removal.
    ///
    /// # Cancel safety
    ///
    /// The clear runs in a task of its own, and logs its result. Dropping the future doesn't interrupt it. If the process ends,
    /// the queue stays paused, and after four minutes `queuey doctor` prints the command that finishes the clear. If the
    /// queue had a pause without an end before, that pause stays as it is, so repeat the clear before you resume.
    pub async fn clear(&self) -> Result<ClearReport, QueueError> {
        self.clear_with(Clear::new()).await
    }

    /// Does what [`clear`](Self::clear) does, with options.
    ///
    /// # Errors
    ///
    /// Those of `clear`. A cut-off in the future is refused.
    pub async fn clear_with(&self, options: Clear) -> Result<ClearReport, QueueError> {
        clear::run_in_task(self.operate()?, self.target.clone(), options).await
    }

    /// Opens the queue's dead letters.
    ///
    /// # Errors
    ///
    /// Those of [`DeadLetters::open`].
    pub async fn dead(&self) -> Result<DeadLetters> {
        DeadLetters::of(self.operate()?, self.name()).await
    }

    fn operate(&self) -> Result<Arc<dyn Operate>> {
        let backend = self.backend.clone().operate()?;
        backend.name_dead_letter_queues(std::slice::from_ref(&self.target.config));
        Ok(backend)
    }
}

impl fmt::Debug for QueueHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueHandle").field("queue", &self.name()).finish_non_exhaustive()
    }
}
