//! The calls that take the application's transaction, for any database library.

use std::{fmt, mem, slice, sync::atomic::Ordering::Relaxed, time::Duration};

use queuey_core::{
    Chain, EnqueueOptions, Job, JobContext, MemoryBackend, QueueSet, SameSet, Signalled, events::Event,
    status::SignalReceipt,
};
use serde::Serialize;
use tracing::warn;
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{
        Database, Transaction,
        connection::{AsConnection, Connection},
        open_transaction::is_in_transaction,
    },
    feature::unique::options::{Unique, UniqueJob, WithoutOwnKey},
    once::Begun,
    outbox::any_jobs::{AnyJobs, WithKey, ids, only, only_id},
    store::Store,
    tracker::{Progress, group::Group},
};

/// A store inside the application's transaction: `store.on(connection).enqueue(&job)`.
///
/// Keep the transaction short. If it has locked a status or a group, that job or the group's members wait. Other
/// tracked jobs are delayed by a quarter of a second, or by a second on MySQL. On SQLite, all jobs wait.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "charge")]
/// # struct Charge { order: i64 }
/// let mut tx = store.begin().await?;
/// sqlx::query("insert into orders (id) values (17)").execute(&mut *tx).await?;
/// store.on(&mut tx).enqueue(&Charge { order: 17 }).await?;
/// tx.commit().await?; // A rollback leaves neither the order nor its job.
/// # Ok(()) }
/// ```
///
/// # Errors
///
/// A statement that fails causes [`Error::Database`], or [`Error::Library`] with a library other than sqlx. An enqueue returns
/// [`Error::Queue`], and writes nothing, if the job or an option is invalid, or if a hook refuses the job.
///
/// Outside a transaction, an enqueue commits by itself with diesel-async and with an executor of SeaORM. Any other call then
/// returns [`Error::NoTransaction`].
///
/// # Cancel safety
///
/// Roll the transaction back after a failed statement or a cancelled call, or you may commit a unique key without its job.
/// If a cancelled call had a transaction of its own,
/// drop the connection, as after a cancelled `transaction` of diesel-async.
#[must_use = "call one of its methods"]
pub struct OnConnection<'a, Q, DB: Database> {
    store: &'a Store<Q, DB>,
    connection: Box<dyn Connection + 'a>,
    /// True during a call that has a transaction of its own.
    has_begun: bool,
}

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Joins a transaction of sqlx, of diesel-async, of SeaORM or of any [`Connection`]: `store.on(&mut tx).enqueue(&job)`.
    /// It must lead to the store's tables.
    pub fn on<'a, Library>(
        &'a self,
        connection: &'a mut (impl AsConnection<Library> + ?Sized),
    ) -> OnConnection<'a, Q, DB> {
        OnConnection { store: self, connection: connection.as_connection(), has_begun: false }
    }

    /// Does what [`on`](Self::on) does, for the shared reference with which SeaORM passes a transaction.
    #[cfg(feature = "sea-orm")]
    pub fn on_sea_orm<'a>(
        &'a self,
        transaction: &'a sea_orm::DatabaseTransaction,
    ) -> OnConnection<'a, Q, DB> {
        OnConnection { store: self, connection: Box::new(transaction), has_begun: false }
    }
}

impl<Q: QueueSet, DB: Database> OnConnection<'_, Q, DB> {
    /// Adds a job of any type to the transaction, and returns its id. For the duplicate of a job with `#[job(unique)]`, it
    /// returns the id of the existing job.
    pub async fn enqueue<J: Job<Queue: SameSet<Q>>>(&mut self, job: &J) -> Result<Uuid> {
        self.add_jobs(&slice::from_ref(job), EnqueueOptions::now()).await.map(only_id)
    }

    /// Adds a job that is due after `delay`, which counts from this call.
    pub async fn enqueue_after<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        job: &J,
        delay: Duration,
    ) -> Result<Uuid> {
        self.add_jobs(&slice::from_ref(job), EnqueueOptions::after(delay)).await.map(only_id)
    }

    /// Adds a job with options. A delay counts from this call, and the job waits in the table.
    pub async fn enqueue_with<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        job: &J,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        self.add_jobs(&slice::from_ref(job), options).await.map(only_id)
    }

    /// Adds jobs with one statement for each 1,000 jobs or megabyte, and returns their ids in order. Adds none
    /// if any job is invalid. Unique jobs need a few more statements on PostgreSQL, and some for each job elsewhere.
    pub async fn enqueue_many<J: Job<Queue: SameSet<Q>>>(&mut self, jobs: &[J]) -> Result<Vec<Uuid>> {
        self.add_jobs(&jobs, EnqueueOptions::now()).await.map(ids)
    }

    /// Adds jobs like [`enqueue_many`](Self::enqueue_many), each with these options. They can't share an id.
    pub async fn enqueue_many_with<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        jobs: &[J],
        options: EnqueueOptions,
    ) -> Result<Vec<Uuid>> {
        self.add_jobs(&jobs, options).await.map(ids)
    }

    /// Adds a job unless another job of its type holds the key. Locks the key until the transaction ends.
    ///
    /// With [`Unique::until_started`], the job that holds the key starts only after the transaction. Any other holder runs and
    /// ends regardless, and its key is released after the transaction.
    ///
    /// # Errors
    ///
    /// See [`OnConnection`], and [`Error::MissingLayer`] if this process has built a worker for `J` on the store's backend that would
    /// never release the key.
    ///
    /// # Open transactions
    ///
    /// | The key is held | Its job | Another enqueue of the key |
    /// |---|---|---|
    /// | until the job ends | runs and ends, and the key is free after your transaction | waits |
    /// | until the job starts | starts after your transaction | goes on if its only option is `until_started`, and otherwise can wait |
    ///
    /// A job that waits for your transaction uses up no attempt. It starts within about a second of the commit, or
    /// within 32 s among many such jobs. It keeps its place in an ordered queue and in a key with a concurrency, so the
    /// jobs behind it there wait too.
    ///
    /// Each such job delays the other jobs of its queue by a few milliseconds, so let an import of many thousand keys
    /// commit in parts.
    pub async fn enqueue_unique<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        job: &J,
        unique: Unique,
    ) -> Result<UniqueJob> {
        let () = WithoutOwnKey::<J>::CHECK;
        self.enqueue_unique_with(job, unique, EnqueueOptions::now()).await
    }

    /// Adds a job under a unique key with options.
    pub async fn enqueue_unique_with<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        job: &J,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<UniqueJob> {
        let () = WithoutOwnKey::<J>::CHECK;
        self.add_jobs(&WithKey(job, unique), options).await.map(only)
    }

    /// Adds an event for other services, and returns its `message-id`. Events with the same
    /// [order key](Event::event_order) keep their order.
    pub async fn publish<E: Event>(&mut self, event: &E) -> Result<Uuid> {
        self.publish_with(event, EnqueueOptions::now()).await
    }

    /// Adds an event with the options of [`Producer::publish_with`](queuey_core::Producer::publish_with), or a delay.
    pub async fn publish_with<E: Event>(&mut self, event: &E, options: EnqueueOptions) -> Result<Uuid> {
        let result = self.store.outbox.add_event(&mut self.join_or_begin().await?, event, options).await;
        self.end(result).await
    }

    /// Adds a chain as one row, and returns the ids of its jobs in order.
    ///
    /// If a job can expire and tracked jobs follow it, track that job too. Otherwise its expired duplicate makes the
    /// later jobs read `cancelled` until they run.
    pub async fn enqueue_chain(&mut self, chain: Chain<Q>) -> Result<Vec<Uuid>> {
        let result = self.store.outbox.add_chain(&mut self.join_or_begin().await?, chain).await;
        self.end(result).await
    }

    /// Adds a group and its members, and returns the group's id. A group without members succeeds at once.
    ///
    /// # Errors
    ///
    /// The errors of an enqueue for any of the jobs, and [`Error::GroupExists`]. Nothing of the group is written then.
    pub async fn enqueue_group(&mut self, group: Group<'_, Q>) -> Result<Uuid> {
        let outbox = &self.store.outbox;
        let mut tx = self.join_or_begin().await?;
        let adding = async move {
            tx.begin_savepoint().await?;
            let added = group.add_to(outbox, &mut tx).await;
            tx.end_savepoint(added).await
        };
        let result = adding.await;
        self.end(result).await
    }

    /// Sends a signal to the job's wait with this name, and returns whether it has counted. The job continues after the commit.
    ///
    /// The first outcome under a name stands, and a signal may precede its wait. A signal for a job that has ended, was cancelled
    /// or has no status doesn't count. Until the transaction ends, the wait's deadline doesn't
    /// apply, and another signal under this name waits. If it rolls back while two others wait, MySQL may end one of them with a deadlock.
    ///
    /// The call reads the job's status without a lock. At `repeatable read` on MariaDB from 11.6.2, it does so on one further
    /// connection, which all calls of the process share, so that your transaction gets no snapshot.
    ///
    /// # Errors
    ///
    /// See [`OnConnection`]. Also [`Error::SignalTooLarge`], [`Error::InvalidWaitName`], and [`Error::Json`] for a value that JSON
    /// would change, such as `Some(None)`. Nothing is written then.
    pub async fn signal<J: Signalled<Queue: SameSet<Q>>>(
        &mut self,
        id: Uuid,
        name: &str,
        value: &J::Signal,
    ) -> Result<SignalReceipt> {
        let store = self.store;
        let pool = &store.tracker.statuses.pool;
        let result =
            store.outbox.signal::<J>((&mut self.join_or_begin().await?, pool), id, name, value).await;
        self.end(result).await
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>>(&mut self, unique: Unique) -> Result<bool> {
        let result = self.store.outbox.release_key::<J>(&mut self.join_or_begin().await?, unique).await;
        self.end(result).await
    }

    /// Marks the running job inside the handler's transaction, so that the effect and the mark commit together.
    ///
    /// If another run has an open transaction with the mark, this call waits for its outcome. The mark also
    /// holds for a replay, because a job can become a dead letter after its commit. It lasts 400 days, until the job's success,
    /// discard or cancellation shortens that to the [`retention`](crate::Once::retention). For other jobs
    /// with the same [`key`](crate::Once::key), it lasts for the retention from this call.
    ///
    /// A job has one mark, so the call guards one change. A run may repeat it after a rollback.
    ///
    /// # Errors
    ///
    /// See [`OnConnection`]. [`Error::SecondEffect`] in place of `AlreadyDone` if this run has made the call before. For a job with a key, also [`Error::MissingLayer`] and [`Error::UnreadableKey`].
    pub async fn begin_once(&mut self, ctx: &JobContext) -> Result<Begun> {
        self.store.once.mark_effect(&mut self.join().await?, ctx).await
    }

    /// Stores the cursor of the running job, so that it commits with the work. A newer run starts only after the transaction
    /// has ended.
    ///
    /// # Errors
    ///
    /// The errors of [`Progress::save`]. Roll the transaction back.
    pub async fn save_cursor(
        &mut self,
        progress: &Progress,
        cursor: &(impl Serialize + Sync + ?Sized),
    ) -> Result<()> {
        progress.write_cursor(&mut self.join().await?, cursor).await
    }

    /// Returns the waiting jobs of type `J` like [`Store::enqueued`], including those that this transaction has yet to commit.
    pub async fn enqueued<J: Job<Queue: SameSet<Q>>>(&mut self, backend: &MemoryBackend) -> Result<Vec<J>> {
        let result = self.store.read_enqueued(&mut self.join_or_begin().await?, backend).await;
        self.end(result).await
    }

    async fn add_jobs(&mut self, jobs: &dyn AnyJobs<Q>, options: EnqueueOptions) -> Result<Vec<UniqueJob>> {
        let result = self.store.outbox.add_jobs(&mut self.join_or_begin().await?, jobs, options).await;
        self.end(result).await
    }

    async fn join_or_begin(&mut self) -> Result<Transaction<'_>> {
        // A cancelled call has left its transaction open, and no later call would commit it.
        if mem::take(&mut self.has_begun) {
            self.connection.end_own(false).await?;
        }
        if !is_in_transaction::<DB>(&mut *self.connection).await? {
            self.connection.begin_own().await?;
            self.has_begun = true;
        }
        let has_advised = &self.store.has_advised;
        let mut tx = self.transaction();
        if !has_advised.load(Relaxed) && tx.lacks_busy_timeout().await {
            has_advised.store(true, Relaxed);
            warn!(
                "a connection of the application fails with \"database is locked\" while queuey writes: run \
                 `pragma busy_timeout = 5000` on each connection"
            );
        }
        Ok(tx)
    }

    /// Ends the call's own transaction, if it has one. Returns the first error.
    async fn end<T>(&mut self, result: Result<T>) -> Result<T> {
        if !mem::take(&mut self.has_begun) {
            return result;
        }
        let ended = self.connection.end_own(result.is_ok()).await;
        result.and_then(|value| ended.map(|()| value))
    }

    async fn join(&mut self) -> Result<Transaction<'_>> {
        if !is_in_transaction::<DB>(&mut *self.connection).await? {
            return Err(Error::NoTransaction);
        }
        Ok(self.transaction())
    }

    fn transaction(&mut self) -> Transaction<'_> {
        Transaction::join::<DB>(&mut *self.connection)
    }
}

impl<Q, DB: Database> fmt::Debug for OnConnection<'_, Q, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnConnection").finish_non_exhaustive()
    }
}
