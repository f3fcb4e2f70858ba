//! Enqueuing inside a transaction.

use std::{
    fmt,
    marker::PhantomData,
    slice,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use any_jobs::{AnyJobs, ids, only_id};
use queuey_core::{
    BoxError, Chain, EnqueueOptions, Job, NewJob, QueueSet, SameSet,
    events::Event,
    outbox::OutboxRow,
    propagator::Propagator,
    store::SCOPE_METADATA,
    store::{Hooks, LayerRequirement},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Database, Transaction, version::SchemaCache},
    feature::unique::{cancelled::OwnCancellations, options::UniqueJob},
    table::outbox::selection::EVENT_LABEL,
};

pub(crate) mod relay;
pub(crate) mod stream;
pub(crate) mod any_jobs;
mod inserts;
mod unique;

/// Enqueues the jobs of a queue set inside your transaction. A [`Relay`](crate::Relay) publishes them after
/// the commit. Cheap to clone.
///
/// These methods take only a transaction of sqlx, and any other connection causes the error "mismatched types". With a
/// [`Store`](crate::Store), call [`store.on(transaction).enqueue(&job)`](crate::Store::on), which also takes the connections
/// of other libraries, or `store.enqueue(&job)`, which commits by itself.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "charge")]
/// # struct Charge { order: i64 }
/// // The options of a store's outbox apply to `store.enqueue` and to `store.on`.
/// let store = Store::<Shop, Postgres>::builder(pool, backend)
///     .outbox(|outbox| outbox.max_job_size(1024 * 1024))
///     .start()
///     .await?;
/// store.enqueue(&Charge { order: 17 }).await?;
/// # Ok(()) }
/// ```
///
/// # Errors
///
/// All methods return [`Error::Database`](crate::Error::Database) if a statement fails. An enqueue returns [`Error::Queue`](crate::Error::Queue), and
/// writes nothing, if the job or an option is invalid, or if a hook refuses the job.
/// A scope or a debounce on tables of version 1 causes
/// [`Error::NotMigrated`](crate::Error::NotMigrated), and a tracked job before version 3 causes [`Error::NoStatusTables`](crate::Error::NoStatusTables).
///
/// # Cancel safety
///
/// Roll the transaction back after a database error or a cancelled call. Otherwise you may commit a unique
/// key without its job.
#[derive(Clone)]
pub struct Outbox<Q> {
    propagator: Option<Arc<dyn Propagator>>,
    pub(crate) hooks: Hooks,
    scope: Option<Arc<str>>,
    pub(crate) max_job_size: usize,
    /// The workers that must release the keys of unique jobs.
    pub(crate) workers: LayerRequirement,
    /// `None` unless a relay of this process may poll for the rows.
    pub(crate) stream: Option<Arc<stream::Stream>>,
    /// True after the first insert. `None` outside a store.
    pub(crate) has_enqueued: Option<Arc<AtomicBool>>,
    /// `None` outside a store.
    pub(crate) cancellations: Option<OwnCancellations>,
    /// `None` outside a store, where each call may come with another database.
    pub(crate) schema: Option<SchemaCache>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Outbox<Q> {
    /// Creates an outbox.
    pub const fn new() -> Self {
        Outbox {
            propagator: None,
            hooks: Hooks::new(),
            scope: None,
            max_job_size: OutboxRow::MAX_JOB_SIZE,
            workers: LayerRequirement::ALL_WORKERS,
            stream: None,
            has_enqueued: None,
            cancellations: None,
            schema: None,
            set: PhantomData,
        }
    }

    /// Separates the rows and keys of this application from those of others in the same tables. All parts need
    /// the same name, of at most 255 characters, as [`StoreBuilder::scope`](crate::StoreBuilder::scope) sets it.
    /// Default: none.
    ///
    /// If a second application joins these tables, give the first `scope("")`. The first keeps its data, and the
    /// second can't take over the statuses of its jobs.
    #[must_use]
    pub fn scope(mut self, name: &str) -> Self {
        let owned = name.to_owned();
        self.hooks.add(move |job| {
            if job.is_tracked() {
                job.set_metadata(SCOPE_METADATA, &owned);
            }
            Ok(())
        });
        Outbox { scope: Some(name.into()), stream: None, ..self }
    }

    /// Sets the size in bytes above which an enqueue fails. Match the broker's `max_message_size`. Default: 16 MiB.
    ///
    /// With a higher limit than the broker's, your transaction can commit a job that no relay can publish.
    #[must_use]
    pub fn max_job_size(self, max_job_size: usize) -> Self {
        Outbox { max_job_size, ..self }
    }

    /// Sets the propagator that stores the caller's trace context in each job. Default: none.
    #[must_use]
    pub fn with_propagator(self, propagator: impl Propagator) -> Self {
        Outbox { propagator: Some(Arc::new(propagator)), ..self }
    }

    /// Adds a function that can change the metadata of each job or refuse the job, like
    /// [`Producer::with_hook`](queuey_core::Producer::with_hook). Default: none.
    #[must_use]
    pub fn with_hook(
        mut self,
        hook: impl Fn(&mut NewJob<'_>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> Self {
        self.hooks.add(hook);
        self
    }

    /// Adds a job to the transaction, and returns the job's id. For the duplicate of a job with `#[job(unique)]`, this method
    /// and its variants return the id of the existing job.
    ///
    /// For diesel-async or another library, call [`store.on(transaction).enqueue(&job)`](crate::Store::on).
    pub async fn enqueue<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        job: &J,
    ) -> Result<Uuid> {
        self.add_in(tx, &slice::from_ref(job), EnqueueOptions::now()).await.map(only_id)
    }

    /// Adds a job with options. A delay counts from this call, and the job waits in the table.
    pub async fn enqueue_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        job: &J,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        self.add_in(tx, &slice::from_ref(job), options).await.map(only_id)
    }

    /// Adds jobs with one statement for each 1,000 jobs or megabyte, and returns their ids in order. Adds none
    /// if any job is invalid. Unique jobs need a few more statements on PostgreSQL, and some for each job elsewhere.
    pub async fn enqueue_many<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        jobs: &[J],
    ) -> Result<Vec<Uuid>> {
        self.add_in(tx, &jobs, EnqueueOptions::now()).await.map(ids)
    }

    /// Adds jobs like [`enqueue_many`](Self::enqueue_many), each with these options. They can't share an id.
    pub async fn enqueue_many_with<J: Job<Queue: SameSet<Q>>>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        jobs: &[J],
        options: EnqueueOptions,
    ) -> Result<Vec<Uuid>> {
        self.add_in(tx, &jobs, options).await.map(ids)
    }

    /// Adds an event for other services, and returns its `message-id`. Events with the same
    /// [order key](Event::event_order) keep their order.
    pub async fn publish<E: Event>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        event: &E,
    ) -> Result<Uuid> {
        self.publish_with(tx, event, EnqueueOptions::now()).await
    }

    /// Adds an event with the options of [`Producer::publish_with`](queuey_core::Producer::publish_with), or a delay.
    pub async fn publish_with<E: Event>(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        event: &E,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        self.add_event(&mut Transaction::join(tx, &self.schema()), event, options).await
    }

    /// Adds a chain as one row, and returns the ids of its jobs in order.
    ///
    /// If a job can expire and tracked jobs follow it, track that job too. Otherwise its expired duplicate makes the
    /// later jobs read `cancelled` until they run.
    pub async fn enqueue_chain(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        chain: Chain<Q>,
    ) -> Result<Vec<Uuid>> {
        self.add_chain(&mut Transaction::join(tx, &self.schema()), chain).await
    }

    /// Adds jobs, and returns the result of each. A job without a unique key is always enqueued.
    pub(crate) async fn add_jobs(
        &self,
        tx: &mut Transaction<'_>,
        jobs: &dyn AnyJobs<Q>,
        options: EnqueueOptions,
    ) -> Result<Vec<UniqueJob>> {
        let options = options.shared_by(jobs.count());
        let mut plain = Vec::new();
        let mut unique = Vec::new();
        let mut delay = Duration::ZERO;
        for index in 0..jobs.count() {
            let prepared = jobs.prepare(index, self, options.clone())?;
            delay = delay.max(prepared.delay);
            match prepared.unique {
                Some(enqueue) => unique.push((prepared.job, enqueue)),
                None => plain.push(prepared.job),
            }
        }
        // The jobs have one type, so all or none are unique.
        if !unique.is_empty() {
            return Box::pin(self.insert_unique(tx, unique)).await;
        }
        let added = plain.iter().map(|job| UniqueJob::Enqueued(job.job_id)).collect();
        self.insert(tx, plain, delay).await.map(|()| added)
    }

    /// Adds jobs in a transaction of sqlx.
    async fn add_in(
        &self,
        tx: &mut sqlx::Transaction<'_, impl Database>,
        jobs: &dyn AnyJobs<Q>,
        options: EnqueueOptions,
    ) -> Result<Vec<UniqueJob>> {
        self.add_jobs(&mut Transaction::join(tx, &self.schema()), jobs, options).await
    }

    pub(crate) async fn add_event<E: Event>(
        &self,
        tx: &mut Transaction<'_>,
        event: &E,
        options: EnqueueOptions,
    ) -> Result<Uuid> {
        let (mut envelope, delay) = options.into_event(event, &self.hooks)?;
        // An event with an order keeps its place after a failure, so each exchange of such events has its own lane.
        if envelope.event_route().is_none_or(|route| route.order.is_none()) {
            EVENT_LABEL.clone_into(&mut envelope.queue);
        }
        let id = envelope.job_id;
        self.insert(tx, vec![envelope], delay).await.map(|()| id)
    }

    pub(crate) async fn add_chain(&self, tx: &mut Transaction<'_>, chain: Chain<Q>) -> Result<Vec<Uuid>> {
        let (first, delay) = chain.into_envelope()?;
        let first = self.hooks.apply(Ok(first))?;
        let rest = first.rest_of_chain().map_err(queuey_core::Error::backend)?;
        let ids = [&first].into_iter().chain(&rest).map(|job| job.job_id).collect();
        self.insert(tx, vec![first], delay).await.map(|()| ids)
    }

    pub(crate) fn scope_name(&self) -> &str {
        self.scope.as_deref().unwrap_or_default()
    }

    pub(crate) fn schema(&self) -> SchemaCache {
        self.schema.clone().unwrap_or_default()
    }
}

impl<Q: QueueSet> Default for Outbox<Q> {
    fn default() -> Self {
        Self::new()
    }
}

impl<Q> fmt::Debug for Outbox<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("scope", &self.scope).finish_non_exhaustive()
    }
}
