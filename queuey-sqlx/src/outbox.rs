//! Enqueuing inside a transaction.

use std::{fmt, marker::PhantomData, slice, sync::Arc, time::Duration};

use queuey_core::{EnqueueOptions, Envelope, Job, QueueSet, SameSet, propagator::Propagator, require_layer};
use sqlx::Transaction;
use tracing::{Instrument, Span};
use uuid::Uuid;

use crate::{
    database::{Database, MAX_DURATION},
    error::{Error, Result},
    keys::{self, Holder, Key, Purpose},
    once::LAYER_NAME,
    rows,
    unique::{UNIQUE_METADATA, Unique, UniqueJob},
};

/// Enqueues the jobs of a queue set inside your transaction. A [`Relay`](crate::Relay) publishes them after
/// the commit. Cheap to clone.
///
/// # Errors
///
/// All methods return [`Error::Database`] if a statement fails. An enqueue returns [`Error::Queue`], and
/// writes nothing, if the job or an option is invalid.
///
/// # Cancel safety
///
/// Roll the transaction back after a database error or a cancelled call. Otherwise you may commit a unique
/// key without its job.
#[derive(Clone)]
pub struct Outbox<Q> {
    propagator: Option<Arc<dyn Propagator>>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Outbox<Q> {
    /// Creates an outbox.
    pub const fn new() -> Self {
        Outbox { propagator: None, set: PhantomData }
    }

    /// Sets the propagator that stores the caller's trace context in each job. Default: none.
    #[must_use]
    pub fn with_propagator(self, propagator: impl Propagator) -> Self {
        Outbox { propagator: Some(Arc::new(propagator)), ..self }
    }

    /// Adds a job to the transaction, and returns the job's id.
    pub async fn enqueue<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut Transaction<'_, impl Database>,
        job: &J,
    ) -> Result<Uuid> {
        self.enqueue_with(tx, job, EnqueueOptions::now()).await
    }

    /// Adds a job with options. A delay counts from this call, and the job waits in the table.
    pub async fn enqueue_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut Transaction<'_, impl Database>,
        job: &J,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        let (envelope, delay) = prepare(job, options)?;
        self.insert(tx, envelope, delay).await
    }

    /// Adds a job unless another job of its type holds the key. Locks the key until the transaction ends.
    ///
    /// # Errors
    ///
    /// See [`Outbox`], and [`Error::MissingLayer`] if this process has built a worker for `J` that would
    /// never release the key.
    pub async fn enqueue_unique<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut Transaction<'_, impl Database>,
        job: &J,
        unique: Unique,
    ) -> Result<UniqueJob> {
        self.enqueue_unique_with(tx, job, unique, EnqueueOptions::now()).await
    }

    /// Adds a job like [`enqueue_unique`](Self::enqueue_unique), with options.
    pub async fn enqueue_unique_with<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        job: &J,
        unique: Unique,
        options: EnqueueOptions,
    ) -> Result<UniqueJob> {
        let (mut envelope, delay) = prepare(job, options)?;
        let key =
            Key::new(Purpose::Unique.name(J::NAME, &unique.key), envelope.job_id, unique.lifetime(delay));
        if unique.period.is_none() {
            if !require_layer::<J>(LAYER_NAME) {
                return Err(Error::MissingLayer { job: J::NAME });
            }
            envelope.metadata.insert(UNIQUE_METADATA.to_owned(), key.name.clone());
        }
        match key.acquire::<DB>(&mut **tx).await? {
            Holder::Caller => self.insert(tx, envelope, delay).await.map(UniqueJob::Enqueued),
            Holder::Other(job_id) => Ok(UniqueJob::Exists(job_id)),
        }
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        unique: Unique,
    ) -> Result<bool> {
        keys::delete::<DB>(&mut **tx, &Purpose::Unique.name(J::NAME, &unique.key)).await
    }

    async fn insert<DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        mut envelope: Envelope,
        delay: Duration,
    ) -> Result<Uuid> {
        let mut span = Span::none();
        if let Some(propagator) = &self.propagator {
            (span, envelope.trace) = propagator.enqueue(slice::from_ref(&envelope));
        }
        rows::insert::<DB>(&mut **tx, &envelope, delay).instrument(span).await?;
        Ok(envelope.job_id)
    }
}

/// Checks a job and its options, and returns its envelope and delay.
fn prepare<J: Job>(job: &J, options: EnqueueOptions) -> Result<(Envelope, Duration)> {
    let (envelope, delay) = options.into_envelope(job)?;
    if delay > MAX_DURATION {
        let why = "its delay is longer than 100 years".to_owned();
        return Err(queuey_core::Error::InvalidOption { job_type: envelope.job_type, why }.into());
    }
    Ok((envelope, delay))
}

impl<Q: QueueSet> Default for Outbox<Q> {
    fn default() -> Self {
        Self::new()
    }
}

impl<Q> fmt::Debug for Outbox<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").finish_non_exhaustive()
    }
}
