//! The calls that take the application's transaction, for any database library.

use std::{fmt, mem, slice, sync::atomic::Ordering::Relaxed, time::Duration};

use queuey_core::{Chain, EnqueueOptions, Job, JobContext, MemoryBackend, QueueSet, SameSet, events::Event};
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
/// Each method has the errors of the [`Outbox`](crate::Outbox), or of the counterpart that it names. With a library other than
/// sqlx, a statement that fails causes [`Error::Library`].
/// Outside a transaction, an enqueue commits by itself with diesel-async and with an executor of SeaORM.
/// Any other call then returns
/// [`Error::NoTransaction`].
///
/// # Cancel safety
///
/// Roll the transaction back after a failed statement or a cancelled call. If a cancelled call had a transaction of its own,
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

    /// Adds a job with options.
    pub async fn enqueue_with<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        job: &J,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        self.add_jobs(&slice::from_ref(job), options).await.map(only_id)
    }

    /// Adds jobs, like [`Outbox::enqueue_many`](crate::Outbox::enqueue_many).
    pub async fn enqueue_many<J: Job<Queue: SameSet<Q>>>(&mut self, jobs: &[J]) -> Result<Vec<Uuid>> {
        self.add_jobs(&jobs, EnqueueOptions::now()).await.map(ids)
    }

    /// Adds jobs with options.
    pub async fn enqueue_many_with<J: Job<Queue: SameSet<Q>>>(
        &mut self,
        jobs: &[J],
        options: EnqueueOptions,
    ) -> Result<Vec<Uuid>> {
        self.add_jobs(&jobs, options).await.map(ids)
    }

    /// Adds a job under a unique key, like [`Outbox::enqueue_unique`](crate::Outbox::enqueue_unique).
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

    /// Adds an event, like [`Outbox::publish`](crate::Outbox::publish).
    pub async fn publish<E: Event>(&mut self, event: &E) -> Result<Uuid> {
        self.publish_with(event, EnqueueOptions::now()).await
    }

    /// Adds an event with options.
    pub async fn publish_with<E: Event>(&mut self, event: &E, options: EnqueueOptions) -> Result<Uuid> {
        let result = self.store.outbox.add_event(&mut self.join_or_begin().await?, event, options).await;
        self.end(result).await
    }

    /// Adds a chain, like [`Outbox::enqueue_chain`](crate::Outbox::enqueue_chain).
    pub async fn enqueue_chain(&mut self, chain: Chain<Q>) -> Result<Vec<Uuid>> {
        let result = self.store.outbox.add_chain(&mut self.join_or_begin().await?, chain).await;
        self.end(result).await
    }

    /// Adds a group, like [`Group::enqueue`].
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

    /// Frees a key of job type `J`, like [`Outbox::release_unique`](crate::Outbox::release_unique).
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>>(&mut self, unique: Unique) -> Result<bool> {
        let result = self.store.outbox.release_key::<J>(&mut self.join_or_begin().await?, unique).await;
        self.end(result).await
    }

    /// Marks the running job together with its effect, like [`Once::begin`](crate::Once::begin).
    pub async fn begin_once(&mut self, ctx: &JobContext) -> Result<Begun> {
        self.store.once.mark_effect(&mut self.join().await?, ctx).await
    }

    /// Stores the cursor of the running job, like [`Progress::save_in`].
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
        Transaction::join_any::<DB>(&mut *self.connection, &self.store.tracker.statuses.pool.schema)
    }
}

impl<Q, DB: Database> fmt::Debug for OnConnection<'_, Q, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnConnection").finish_non_exhaustive()
    }
}
