//! Idempotent handlers: the options of the layer, and the mark inside a handler's transaction.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    marker::PhantomData,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    Job, JobContext, QueueSet,
    store::{MarkPlace, SetIdentity, aliases, application, effect_calls, read_payload},
};
use tokio::time::Instant;

use crate::{
    Error, Result,
    database::{Database, Pool, Transaction, batcher::Batcher},
    feature::{
        counters::describe,
        duplicates::{
            batch::{ClaimRequest, ClaimStorage},
            effects::qualify,
            owned::OwnedKey,
        },
        unique::release::Releaser,
    },
    once::failures::Failures,
    table::{
        once::{
            effects::EndedEffect,
            names::{Purpose, Subject, sorted_names},
        },
        owner::{KeyOwner, Owner},
        time::REPLAY_WINDOW,
    },
};

mod failures;
mod layer;

/// Name by which unique jobs require the layer.
pub(crate) const LAYER_NAME: &str = "queuey_sqlx::Once";

const DEFAULT_LEASE: Duration = Duration::from_secs(30);

/// Default lease of a job on an ordered queue. The claims of a crashed worker hold up whole shards.
const ORDERED_LEASE: Duration = Duration::from_secs(5);

const MIN_LEASE: Duration = Duration::from_millis(100);
const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Function from a payload to its key. It returns `None` if the payload doesn't match the job type.
type KeyFn = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// A layer that discards duplicates of finished jobs, and releases the keys of unique jobs. Cheap to clone.
///
/// Only a success or a discard by the handler marks a job as done. If another worker runs the job, or the database is down,
/// the layer requeues the job without using up an attempt. Add it before any layer that changes results.
///
/// A crash between the handler and the mark still repeats the job. [`begin_once`](crate::OnConnection::begin_once) closes that gap.
///
/// The claims and marks of concurrent jobs share their transactions.
///
/// A requeued job waits up to a second without a slot, keeps its priority, and uses up no deferral. The layer
/// leaves a tracked job to the [`Tracker`](crate::Tracker), unless the job has a
/// [`key`](Self::key). If a process enqueues a unique job and runs it without the layer, `build()` or
/// `enqueue_unique` fails, whichever comes second. In another process, a worker without the layer leaves the job to other workers.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # #[derive(Serialize, Deserialize, Job)]
/// # #[job(queue = Shop::Orders, name = "charge")]
/// # struct Charge { order: i64 }
/// // Each `store.worker()` has the layer. With this key, two jobs for one order are duplicates.
/// let store = Store::<Shop, Postgres>::builder(pool, backend)
///     .once(|once| once.key(|job: &Charge| job.order))
///     .start()
///     .await?;
///
/// #[handler]
/// async fn charge(job: Charge, ctx: JobContext, State(store): State<Store<Shop, Postgres>>) -> JobResult {
///     let mut tx = store.begin().await?;
///     if store.on(&mut tx).begin_once(&ctx).await? == Begun::AlreadyDone {
///         return Ok(());
///     }
///     sqlx::query("insert into charges (order_id) values ($1)").bind(job.order).execute(&mut *tx).await?;
///     tx.commit().await?; // The charge and the mark commit together.
///     Ok(())
/// }
/// # Ok(()) }
/// ```
///
/// # Details
///
/// - If an open transaction has locked a claim, that job waits. The jobs that share its batch are delayed by a quarter of a
///   second, or by a second on MySQL.
/// - A job that is both tracked and unique gets no mark, and `queuey_once_events_total` doesn't count it as `claimed`. The
///   tracker changes its key together with its status.
/// - When the database fails, an excepted queue that shares the worker's slots may wait ten seconds for its first slot.
#[derive_where::derive_where(Clone)]
pub struct Once<DB: Database> {
    pool: Pool,
    scope: Arc<str>,
    /// `None` for the defaults.
    lease: Option<Duration>,
    retention: Duration,
    /// The key functions for each job name, the latest last. Several queue sets may use one name.
    keys: Arc<HashMap<&'static str, Vec<(Owner<'static>, KeyFn)>>>,
    /// The job types that do without the layer, and the queues that do.
    excepted: Arc<Vec<(Option<&'static str>, Owner<'static>)>>,
    /// The set that the marks of each queue record.
    owners: Arc<Mutex<BTreeMap<&'static str, Arc<KeyOwner>>>>,
    /// Time at which the layer has last met a replaced job.
    replaced_at: Arc<Mutex<Option<Instant>>>,
    failures: Arc<Failures>,
    batches: Arc<Batcher<ClaimRequest>>,
    pub(crate) releaser: Releaser,
    database: PhantomData<fn() -> DB>,
}

/// The result of [`begin_once`](crate::OnConnection::begin_once).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "skip the effect if it is already done"]
pub enum Begun {
    /// No run of this job has committed. Apply the effect, and commit.
    First,
    /// An earlier run has committed. Skip the effect.
    AlreadyDone,
}

/// The identity of a job, which its duplicates share.
struct DuplicateKey {
    key: String,
    owner: Owner<'static>,
    /// True if the key is the job's id.
    is_by_id: bool,
}

impl<DB: Database> Once<DB> {
    /// Creates the layer. The key of a job is its id and its number of replays.
    pub fn new(pool: sqlx::Pool<DB>) -> Self {
        Self::on(Pool::new(pool))
    }

    pub(crate) fn on(pool: Pool) -> Self {
        describe();
        Once {
            releaser: Releaser::new(pool.clone()),
            batches: Batcher::new(&pool, ClaimStorage::default()),
            pool,
            scope: Arc::default(),
            lease: None,
            retention: DEFAULT_RETENTION,
            keys: Arc::default(),
            excepted: Arc::default(),
            owners: Arc::default(),
            replaced_at: Arc::default(),
            failures: Arc::default(),
            database: PhantomData,
        }
    }

    /// Keeps the marks of this application apart, like [`StoreBuilder::scope`](crate::StoreBuilder::scope). A new scope has no
    /// marks yet. Default: none.
    #[must_use]
    pub fn scope(self, name: &str) -> Self {
        Once { scope: name.into(), releaser: Releaser::new(self.pool.clone()), ..self }
    }

    /// Identifies jobs of type `J` by their fields instead: `.key(|job: &Charge| job.order)`.
    #[must_use]
    pub fn key<J: Job, K: fmt::Display>(mut self, key: impl Fn(&J) -> K + Send + Sync + 'static) -> Self {
        let read = move |payload: &str| Some(key(&read_payload(payload).ok()?).to_string());
        Arc::make_mut(&mut self.keys).entry(J::NAME).or_default().push((Owner::of::<J>(), Arc::new(read)));
        self
    }

    /// Runs the jobs of type `J` without a claim or a mark. They need no database, and their duplicates run too.
    ///
    /// A job that is unique or has a [`key`](Self::key) is claimed regardless, and a tracked job still needs its status.
    #[must_use]
    pub fn except<J: Job>(mut self) -> Self {
        Arc::make_mut(&mut self.excepted).push((Some(J::NAME), Owner::of::<J>()));
        self
    }

    /// Runs all jobs of a queue like those of [`except`](Self::except).
    #[must_use]
    pub fn except_queue<Q: QueueSet>(mut self, queue: Q) -> Self {
        Arc::make_mut(&mut self.excepted)
            .push((None, Owner { queue: queue.name(), set: SetIdentity::of::<Q>() }));
        self
    }

    /// Sets the time for which the claim of a crashed worker blocks its job. A running job renews its claim
    /// three times per lease. Default: 30 s, and 5 s on an ordered queue. Minimum: 100 ms.
    ///
    /// A shorter lease resumes a job sooner after a crash. Keep it longer than a failover of your database, because a
    /// duplicate can start beside a job whose claim has expired.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Once { lease: Some(lease.max(MIN_LEASE)), ..self }
    }

    /// Sets the time for which duplicates of a finished job are detected. Default: 7 days.
    ///
    /// Cover your longest backlog, because a duplicate that arrives later runs again. Each finished job keeps a row for
    /// this long.
    #[must_use]
    pub fn retention(self, retention: Duration) -> Self {
        Once { retention, ..self }
    }

    pub(crate) async fn mark_effect(&self, tx: &mut Transaction<'_>, ctx: &JobContext) -> Result<Begun> {
        let identity = self.identify(ctx, || ctx.job_id.to_string())?;
        let own = identity.of_own_effect(ctx);
        let lifetime = self.retention.max(REPLAY_WINDOW);
        let mut is_done = false;
        for subject in self.subjects(&own, ctx) {
            let mark = OwnedKey::new(Purpose::Effect, subject, own.owner, ctx.job_id, lifetime);
            is_done |= if ctx.may_have_run() {
                mark.acquire(tx).await?.holder.is_some()
            } else {
                !mark.acquire_mark(tx, self.retention).await?
            };
        }
        if !is_done && !identity.is_by_id {
            for subject in self.subjects(&identity, ctx) {
                let mark =
                    OwnedKey::new(Purpose::Effect, subject, identity.owner, ctx.job_id, self.retention);
                is_done |= mark.acquire(tx).await?.holder.is_some();
            }
        }
        let place = MarkPlace { pool: self.pool.identity(), scope: self.scope.clone() };
        if effect_calls(ctx, |calls| calls.record(place, is_done)) == Some(false) {
            return Err(Error::SecondEffect);
        }
        Ok(if is_done { Begun::AlreadyDone } else { Begun::First })
    }

    /// Returns the rows that only this job has for its effect, or `None` if its key can't be read.
    fn ended_effect(&self, ctx: &JobContext) -> Option<EndedEffect> {
        let own = self.identify(ctx, || ctx.job_id.to_string()).ok()?.of_own_effect(ctx);
        let names = |it: Subject<'_>| [it.name(Purpose::Effect), it.spare_name(Purpose::Effect, own.owner)];
        Some(EndedEffect {
            names: self.subjects(&own, ctx).into_iter().flat_map(names).collect(),
            owner: self.describe(own.owner),
            retention: self.retention,
        })
    }

    /// Reads the key from the job's fields. A job type without a key function gets the key `by_id`.
    fn identify(&self, ctx: &JobContext, by_id: impl FnOnce() -> String) -> Result<DuplicateKey> {
        let job = ctx.job_type;
        let known = self.keys.get(job).map_or(&[][..], Vec::as_slice);
        let own = known.iter().rfind(|(owner, _)| owner.owns(ctx.queue, ""));
        let set = own.map(|(owner, _)| owner.set).or(application(ctx).map(|it| it.queues));
        let owner = Owner { queue: ctx.queue, set: set.unwrap_or(SetIdentity::UNKNOWN) };
        let Some((_, read)) = own.or(known.last()) else {
            return Ok(DuplicateKey { key: qualify(by_id(), &ctx.metadata), owner, is_by_id: true });
        };
        let key = read(ctx.raw_payload().ok_or(Error::MissingLayer { job })?)
            .ok_or(Error::UnreadableKey { job })?;
        Ok(DuplicateKey { key, owner, is_by_id: false })
    }

    /// Returns the job's key under each name of its type, so that two releases see each other's claims and marks.
    fn subjects<'a>(&'a self, identity: &'a DuplicateKey, ctx: &JobContext) -> Vec<Subject<'a>> {
        let subject = |job_type| Subject { scope: &self.scope, job_type, key: &identity.key };
        sorted_names(ctx.job_type, aliases(ctx)).into_iter().map(subject).collect()
    }

    /// Waits until the claims of aborted runs are released.
    pub(crate) async fn flush(&self) {
        self.batches.flush().await;
    }
}

impl DuplicateKey {
    /// Returns the identity of the mark that the job shares with no other job.
    fn of_own_effect(&self, ctx: &JobContext) -> Self {
        let key = match self.is_by_id {
            true => self.key.clone(),
            false => qualify(format!("{}/{}", ctx.job_id, self.key), &ctx.metadata),
        };
        DuplicateKey { key, owner: self.owner, is_by_id: true }
    }
}

impl<DB: Database> fmt::Debug for Once<DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Once")
            .field("scope", &self.scope)
            .field("lease", &self.lease)
            .field("retention", &self.retention)
            .finish_non_exhaustive()
    }
}
