//! The enqueues that commit by themselves.

use std::{slice, time::Duration};

use queuey_core::{Chain, EnqueueOptions, Job, QueueSet, SameSet, events::Event};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{Database, LockWait, Mode, Transaction, failure::Failure},
    feature::unique::options::{Unique, UniqueJob, WithoutOwnKey},
    outbox::any_jobs::{AnyJobs, WithKey, ids, only, only_id},
    store::Store,
    tracker::group::Group,
};

/// The tries of an enqueue that meets a lock, each with the milliseconds before it. A deadline would also count the wait for a
/// connection, and so fail the calls of a mere burst.
const TRIES: [(u64, LockWait); 5] = [
    (0, LockWait::Brief),
    (250, LockWait::Brief),
    (500, LockWait::Brief),
    (1_000, LockWait::Brief),
    (2_000, LockWait::Second),
];

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Adds a job of any type to the outbox, commits, and returns the job's id. For the duplicate of a job with `#[job(unique)]`,
    /// it returns the id of the existing job.
    ///
    /// The call needs no broker, because a relay publishes the job. It takes a connection of the pool, so inside a transaction,
    /// call [`store.on(transaction).enqueue(&job)`](Self::on) instead.
    ///
    /// # Errors
    ///
    /// - [`Error::Queue`] if the job or an option is invalid, or if a hook refuses the job.
    /// - [`Error::Locked`] if another transaction keeps the job's unique key locked, or on SQLite the database, during
    ///   five tries. They take about 6 s on PostgreSQL, 9 s on MySQL, and five busy timeouts on SQLite.
    /// - [`Error::PoolExhausted`] if the pool has no free connection for 10 s.
    /// - [`Error::Database`] if a statement fails or takes 10 s. If the connection breaks during the commit, the job may have
    ///   been added.
    ///
    /// # Cancel safety
    ///
    /// A dropped call adds all of its jobs or none.
    pub async fn enqueue<J: Job<Queue: SameSet<Q>>>(&self, job: &J) -> Result<Uuid> {
        self.commit_jobs(&slice::from_ref(job), EnqueueOptions::now()).await.map(only_id)
    }

    /// [Adds a job](Self::enqueue) that is due after `delay`.
    pub async fn enqueue_after<J: Job<Queue: SameSet<Q>>>(&self, job: &J, delay: Duration) -> Result<Uuid> {
        self.commit_jobs(&slice::from_ref(job), EnqueueOptions::after(delay)).await.map(only_id)
    }

    /// [Adds a job](Self::enqueue) with options.
    pub async fn enqueue_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        job: &J,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        self.commit_jobs(&slice::from_ref(job), options).await.map(only_id)
    }

    /// [Adds](Self::enqueue) all jobs or none, and returns their ids in order.
    pub async fn enqueue_many<J: Job<Queue: SameSet<Q>>>(&self, jobs: &[J]) -> Result<Vec<Uuid>> {
        self.commit_jobs(&jobs, EnqueueOptions::now()).await.map(ids)
    }

    /// [Adds jobs](Self::enqueue_many), each with these options. They can't share an id.
    pub async fn enqueue_many_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        jobs: &[J],
        options: EnqueueOptions,
    ) -> Result<Vec<Uuid>> {
        self.commit_jobs(&jobs, options).await.map(ids)
    }

    /// [Adds a job](Self::enqueue) unless another job of its type holds the key.
    pub async fn enqueue_unique<J: Job<Queue: SameSet<Q>>>(
        &self,
        job: &J,
        unique: Unique,
    ) -> Result<UniqueJob> {
        let () = WithoutOwnKey::<J>::CHECK;
        self.enqueue_unique_with(job, unique, EnqueueOptions::now()).await
    }

    /// [Adds a job under a unique key](Self::enqueue_unique) with options.
    pub async fn enqueue_unique_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        job: &J,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<UniqueJob> {
        let () = WithoutOwnKey::<J>::CHECK;
        self.commit_jobs(&WithKey(job, unique), options).await.map(only)
    }

    /// [Adds](Self::enqueue) a chain, and returns the ids of its jobs in order.
    pub async fn enqueue_chain(&self, chain: Chain<Q>) -> Result<Vec<Uuid>> {
        let mut tx = self.begin_enqueue(LockWait::Full).await?;
        let result = self.outbox.add_chain(&mut tx, chain).await;
        self.finish_enqueue(tx, result).await
    }

    /// [Adds](Self::enqueue) a group, and returns its id. It also returns [`Error::GroupExists`].
    pub async fn enqueue_group(&self, group: Group<'_, Q>) -> Result<Uuid> {
        let mut tx = self.begin_enqueue(LockWait::Full).await?;
        let result = group.add_to(&self.outbox, &mut tx).await;
        self.finish_enqueue(tx, result).await
    }

    /// [Adds](Self::enqueue) an event for other services, and returns its `message-id`.
    pub async fn publish<E: Event>(&self, event: &E) -> Result<Uuid> {
        self.publish_with(event, EnqueueOptions::now()).await
    }

    /// [Adds an event](Self::publish) with options.
    pub async fn publish_with<E: Event>(&self, event: &E, options: EnqueueOptions) -> Result<Uuid> {
        let mut tx = self.begin_enqueue(LockWait::Full).await?;
        let result = self.outbox.add_event(&mut tx, event, options).await;
        self.finish_enqueue(tx, result).await
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>>(&self, unique: Unique) -> Result<bool> {
        let mut tx = self.begin_enqueue(LockWait::Full).await?;
        let result = self.outbox.release_key::<J>(&mut tx, unique).await;
        tx.finish(result).await
    }

    /// Adds jobs and commits, and repeats that after a lock or a deadlock. The pauses leave the connection to other work, because
    /// a few waiting calls would otherwise take the whole pool.
    async fn commit_jobs(&self, jobs: &dyn AnyJobs<Q>, options: EnqueueOptions) -> Result<Vec<UniqueJob>> {
        for (pause_ms, wait) in TRIES {
            if pause_ms > 0 {
                sleep(Duration::from_millis(pause_ms)).await;
            }
            match self.try_commit_jobs(jobs, options.clone(), wait).await {
                Err(error) if Failure::of(&error) == Failure::Locked => {}
                result => return result,
            }
        }
        Err(Error::Locked { job: jobs.name() })
    }

    async fn try_commit_jobs(
        &self,
        jobs: &dyn AnyJobs<Q>,
        options: EnqueueOptions,
        wait: LockWait,
    ) -> Result<Vec<UniqueJob>> {
        let mut tx = self.begin_enqueue(wait).await?;
        let result = self.outbox.add_jobs(&mut tx, jobs, options).await;
        self.finish_enqueue(tx, result).await
    }

    pub(super) async fn begin_enqueue(&self, wait: LockWait) -> Result<Transaction<'_>> {
        let pool = &self.tracker.statuses.pool;
        let was_exhausted = pool.is_exhausted();
        match Transaction::begin(pool, Mode::Enqueue(wait)).await {
            Err(error) if was_exhausted && is_timeout(&error) => Err(Error::PoolExhausted),
            begun => begun,
        }
    }

    /// Ends the transaction, and wakes the store's relay unless the database does.
    pub(super) async fn finish_enqueue<T>(&self, tx: Transaction<'_>, result: Result<T>) -> Result<T> {
        let added = tx.finish(result).await?;
        if let Some(stream) = &self.outbox.stream {
            stream.on_commit();
        }
        if self.outbox.stream.as_ref().is_none_or(|stream| !stream.has_poller())
            && let Some(relay) = &*self.relay.lock()
        {
            relay.wake();
        }
        Ok(added)
    }
}

fn is_timeout(error: &Error) -> bool {
    matches!(error, Error::Database(sqlx::Error::PoolTimedOut)) || Failure::of(error) == Failure::Timeout
}
