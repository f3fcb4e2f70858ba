//! The writes of an enqueue, inside any transaction.

use std::{
    fmt,
    marker::PhantomData,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use any_jobs::AnyJobs;
use queuey_core::{
    BoxError, Chain, EnqueueOptions, NewJob, QueueSet, Signalled,
    events::Event,
    outbox::OutboxRow,
    propagator::Propagator,
    status::SignalReceipt,
    store::SCOPE_METADATA,
    store::{Hooks, LayerRequirement, write_signal},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Pool, Transaction},
    feature::{
        signals::{Signal, may_have_woken},
        status::recipient::address_of,
        unique::{cancelled::OwnCancellations, options::UniqueJob},
    },
    table::outbox::{notify_relays, selection::EVENT_LABEL},
};

pub(crate) mod relay;
pub(crate) mod stream;
pub(crate) mod any_jobs;
mod inserts;
mod unique;

/// The options with which a [`Store`](crate::Store) writes its jobs. Set them with [`StoreBuilder::outbox`](crate::StoreBuilder::outbox).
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
#[derive(Clone)]
pub struct Outbox<Q> {
    propagator: Option<Arc<dyn Propagator>>,
    pub(crate) hooks: Hooks,
    pub(crate) scope: Arc<str>,
    pub(crate) max_job_size: usize,
    /// The workers that must release the keys of unique jobs.
    pub(crate) workers: LayerRequirement,
    /// `None` unless a relay of this process may poll for the rows.
    pub(crate) stream: Option<Arc<stream::Stream>>,
    /// True after the first insert.
    pub(crate) has_enqueued: Arc<AtomicBool>,
    pub(crate) cancellations: OwnCancellations,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Outbox<Q> {
    pub(crate) fn new(workers: LayerRequirement) -> Self {
        Outbox {
            propagator: None,
            hooks: Hooks::new(),
            scope: Arc::default(),
            max_job_size: OutboxRow::MAX_JOB_SIZE,
            workers,
            stream: None,
            has_enqueued: Arc::default(),
            cancellations: OwnCancellations::default(),
            set: PhantomData,
        }
    }

    /// Lets each tracked job name the scope of its status.
    pub(crate) fn with_scope_in_jobs(self) -> Self {
        let scope = self.scope.clone();
        self.with_hook(move |job| {
            if job.is_tracked() {
                job.set_metadata(SCOPE_METADATA, &*scope);
            }
            Ok(())
        })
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

    /// Sends a signal in a transaction on the tables of `pool`.
    pub(crate) async fn signal<J: Signalled>(
        &self,
        (tx, pool): (&mut Transaction<'_>, &Pool),
        id: Uuid,
        name: &str,
        value: &J::Signal,
    ) -> Result<SignalReceipt> {
        let json = write_signal::<J>(value)?;
        let address = address_of::<J>((tx, pool), &self.scope, id, name).await?;
        let receipt = address.send(tx, Signal { json: &json, is_by_operator: false }).await?;
        if may_have_woken(receipt) && !self.is_polled(Duration::ZERO) {
            notify_relays(tx).await?;
        }
        Ok(receipt)
    }

    pub(crate) async fn add_chain(&self, tx: &mut Transaction<'_>, chain: Chain<Q>) -> Result<Vec<Uuid>> {
        let (first, delay) = chain.into_envelope()?;
        let first = self.hooks.apply(Ok(first))?;
        let rest = first.rest_of_chain().map_err(queuey_core::Error::backend)?;
        let ids = [&first].into_iter().chain(&rest).map(|job| job.job_id).collect();
        self.insert(tx, vec![first], delay).await.map(|()| ids)
    }
}

impl<Q> fmt::Debug for Outbox<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").field("scope", &self.scope).finish_non_exhaustive()
    }
}
