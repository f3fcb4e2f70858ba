//! Enqueues under unique keys.

use std::slice;

use queuey_core::{
    EnqueueOptions, Envelope, Job, QueueSet, SameSet,
    outbox::OutboxRow,
    store::{expires_after, has_own_id},
};

use crate::{
    Error, Result,
    database::{Database, Transaction},
    feature::{
        duplicates::owned::LockedKey,
        status::{adding::record_enqueued, identity::Identity},
        unique::{
            enqueue::{Acquired, UniqueEnqueue},
            job_key::DEBOUNCED_METADATA,
            options::{Unique, UniqueJob},
        },
    },
    once::LAYER_NAME,
    outbox::Outbox,
    table::{once::unique_keys::KeyChange, owner::Owner},
};

impl<Q: QueueSet> Outbox<Q> {
    /// Adds a job unless another job of its type holds the key. Locks the key until the transaction ends.
    ///
    /// The job that holds the key waits for that lock before it ends, or with [`Unique::until_started`]
    /// before it starts. Only one such job at a time waits on a connection. A tracked job ends regardless, and its key is
    /// released after the transaction.
    ///
    /// # Errors
    ///
    /// See [`Outbox`], and [`Error::MissingLayer`] if this process has built a worker for `J` that would
    /// never release the key. For the outbox of a [`Store`](crate::Store), only the workers of its backend count.
    pub async fn enqueue_unique<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        job: &J,
        unique: Unique,
    ) -> Result<UniqueJob> {
        self.enqueue_unique_with(tx, job, unique, EnqueueOptions::now()).await
    }

    /// Adds a job like [`enqueue_unique`](Self::enqueue_unique), with options.
    pub async fn enqueue_unique_with<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut sqlx::Transaction<'_, DB>,
        job: &J,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<UniqueJob> {
        let (envelope, enqueue) = self.prepare_unique(job, unique, options)?;
        self.insert_unique(&mut Transaction::join(tx, &self.schema()), envelope, enqueue).await
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut sqlx::Transaction<'_, DB>,
        unique: Unique,
    ) -> Result<bool> {
        let schema = self.schema();
        let tx = &mut Transaction::join(tx, &schema);
        // On MySQL, deleting a missing row would lock its neighbours. So the key is taken first, for no time.
        let request = unique.lock_request(self.scope_name(), J::NAME, Owner::of::<J>());
        let mut was_held = false;
        // Each name of the job type may have a holder.
        while let LockedKey { name, holder: Some(holder) } = request.acquire_after(tx, J::ALIASES).await? {
            KeyChange::release(name, holder.job_id).apply(tx).await?;
            was_held = true;
        }
        Ok(was_held)
    }

    /// Checks a job, because an invalid one must fail before it has a key.
    fn prepare_unique<J: Job>(
        &self,
        job: &J,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<(Envelope, UniqueEnqueue<'_>)> {
        let may_repeat = has_own_id(&options);
        let (mut envelope, own_delay) = self.prepare(job, options)?;
        if let Some(debounce) = unique.debounce {
            if debounce.quiet > debounce.at_most {
                let why = "the quiet time of its debounce is longer than the upper bound".to_owned();
                return Err(queuey_core::Error::InvalidOption { job_type: envelope.job_type, why }.into());
            }
            envelope.metadata.insert(DEBOUNCED_METADATA.to_owned(), String::new());
        }
        if unique.period.is_none() && !self.workers.require::<J>(LAYER_NAME) {
            return Err(Error::MissingLayer { job: J::NAME });
        }
        let enqueue = UniqueEnqueue {
            unique,
            scope: self.scope.as_deref(),
            job_type: J::NAME,
            aliases: J::ALIASES,
            owner: Owner::of::<J>(),
            job_id: envelope.job_id,
            priority: envelope.priority,
            may_repeat,
            own_delay,
            expires_after: expires_after::<J>(&envelope),
            tracked: envelope.is_tracked().then(|| Identity::typed::<J>(&envelope, self.scope_name())),
            cancellations: self.cancellations.as_ref(),
        };
        OutboxRow::from_envelope(&envelope, enqueue.delay(), self.max_job_size)?;
        Ok((envelope, enqueue))
    }

    async fn insert_unique(
        &self,
        tx: &mut Transaction<'_>,
        mut job: Envelope,
        mut enqueue: UniqueEnqueue<'_>,
    ) -> Result<UniqueJob> {
        let (name, result) = match enqueue.acquire(tx).await? {
            Acquired::Repeat => return Ok(UniqueJob::Exists(job.job_id)),
            Acquired::Held(name, holder) => {
                enqueue.yield_to(tx, name, holder).await?;
                (name, UniqueJob::Exists(holder))
            }
            Acquired::New(name) => {
                enqueue.store_key_in(&mut job, name);
                self.insert_rows(tx, slice::from_mut(&mut job), enqueue.delay(), usize::MAX).await?;
                record_enqueued(tx, slice::from_ref(&job), None).await?;
                enqueue.index_holder(tx, &job, name).await?;
                (name, UniqueJob::Enqueued(job.job_id))
            }
        };
        enqueue.show_due_time(tx, name).await?;
        Ok(result)
    }
}
