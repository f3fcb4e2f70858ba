//! Enqueuing inside a transaction.

use std::{
    fmt,
    marker::PhantomData,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use queuey_core::{EnqueueOptions, Envelope, Job, QueueSet, SameSet, propagator::Propagator, require_layer};
use sqlx::Transaction;
use tracing::{Instrument, Span, error, warn};
use uuid::Uuid;

use crate::{
    database::{Database, MAX_DURATION},
    error::{Error, Result},
    keys::{self, Holder, Key},
    once::LAYER_NAME,
    rows,
    unique::{RUNNING_JOB, UNIQUE_METADATA, UNTIL_STARTED_METADATA, Unique, UniqueJob},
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
        let job_id = envelope.job_id;
        self.insert(tx, vec![envelope], delay).await.map(|()| job_id)
    }

    /// Adds jobs with one statement for each 1,000 jobs or megabyte, and returns their ids in order. Adds none
    /// if any job is invalid.
    pub async fn enqueue_many<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut Transaction<'_, impl Database>,
        jobs: &[J],
    ) -> Result<Vec<Uuid>> {
        let prepare = |job| prepare(job, EnqueueOptions::now()).map(|(envelope, _)| envelope);
        let envelopes = jobs.iter().map(prepare).collect::<Result<Vec<_>>>()?;
        let ids = envelopes.iter().map(|envelope| envelope.job_id).collect();
        self.insert(tx, envelopes, Duration::ZERO).await.map(|()| ids)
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
        let key = Key::new(unique.name(J::NAME), envelope.job_id, unique.lifetime(delay));
        if unique.period.is_none() {
            if !require_layer::<J>(LAYER_NAME) {
                return Err(Error::MissingLayer { job: J::NAME });
            }
            envelope.metadata.insert(UNIQUE_METADATA.to_owned(), key.name.clone());
            if unique.ends_at_start {
                envelope.metadata.insert(UNTIL_STARTED_METADATA.to_owned(), String::new());
            }
        }
        match key.acquire::<DB>(&mut **tx).await? {
            Holder::Caller => {
                let job = UniqueJob::Enqueued(envelope.job_id);
                self.insert(tx, vec![envelope], delay).await.map(|()| job)
            }
            Holder::Other(job_id) => {
                if RUNNING_JOB.try_with(|running| *running == job_id).unwrap_or(false) {
                    warn!(%job_id, "this job holds the unique key, so its successor is not enqueued; use `Unique::until_started`");
                }
                Ok(UniqueJob::Exists(job_id))
            }
        }
    }

    /// Frees a key of job type `J`, for example after a purge. Returns `false` if the key was missing.
    pub async fn release_unique<J: Job<Queue: SameSet<Q>>, DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        unique: Unique,
    ) -> Result<bool> {
        keys::delete::<DB>(&mut **tx, &unique.name(J::NAME)).await
    }

    async fn insert<DB: Database>(
        &self,
        tx: &mut Transaction<'_, DB>,
        mut envelopes: Vec<Envelope>,
        delay: Duration,
    ) -> Result<()> {
        let mut span = Span::none();
        if let Some(propagator) = self.propagator.as_ref().filter(|_| !envelopes.is_empty()) {
            match catch_unwind(AssertUnwindSafe(|| propagator.enqueue(&envelopes))) {
                Ok((opened, trace)) => {
                    span = opened;
                    envelopes.iter_mut().for_each(|envelope| envelope.trace.clone_from(&trace));
                }
                Err(_) => error!("the propagator panicked; the jobs are enqueued without a trace"),
            }
        }
        rows::insert::<DB>(&mut **tx, &envelopes, delay).instrument(span).await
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
