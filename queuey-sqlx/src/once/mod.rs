//! Idempotent handlers: the layer, and the mark inside a handler's transaction.

use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

use queuey_core::{
    DeadLetter, Envelope, Job, JobContext, JobError, JobResult, Layer, Next,
    events::BODY_HASH_KEY,
    store::{
        Application, Cancellation, CancelledWith, QueueNames, StoreLayer, aliases, application, cancelled,
        read_payload, requeue_after, tracking,
    },
};
use sqlx::{Pool, Transaction};
use tokio::time::timeout;
use tracing::warn;
use uuid::Uuid;

pub(crate) mod owner;
pub(crate) mod names;
pub(crate) mod keys;
pub(crate) mod owned;
pub(crate) mod unique;
mod decide;
mod claim;
pub(crate) mod release;

use decide::{Admission, Facts, decide};

use crate::{
    Database, Error, Result,
    counters::{count_once, describe},
    db::{Step, Table, migration::Version, within},
    once::{
        claim::Claim,
        keys::{Key, STORE_TIMEOUT, renew_for_job},
        names::{Purpose, Subject, replaced_name, sorted_names},
        owned::OwnedKey,
        owner::Owner,
        release::Releaser,
        unique::{KEY_LIFETIME_METADATA, RUNNING_JOB, UNIQUE_METADATA, UNTIL_STARTED_METADATA},
    },
    status::ending::{Ending, of_ids},
};

/// Name by which unique jobs require the layer.
pub(crate) const LAYER_NAME: &str = "queuey_sqlx::Once";

const DEFAULT_LEASE: Duration = Duration::from_secs(30);

/// Default lease of a job on an ordered queue. The claims of a crashed worker hold up whole shards.
const ORDERED_LEASE: Duration = Duration::from_secs(5);

const MIN_LEASE: Duration = Duration::from_millis(100);
const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Longest pause before a requeue, or before another try of a statement.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Function from a payload to its key. It returns `None` if the payload doesn't match the job type.
type KeyFn = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// A layer that discards duplicates of finished jobs, and releases the keys of unique jobs. Cheap to clone.
///
/// Only a success or a discard by the handler marks a job as done. If another worker runs the job, or the database is down,
/// the layer requeues the job without using up an attempt. Add it before any layer that changes results.
///
/// A crash between the handler and the mark still repeats the job. [`begin`](Self::begin) closes that gap.
///
/// A requeued job waits up to a second without a slot, keeps its priority, and uses up no deferral. The layer
/// leaves a tracked job to the [`Tracker`](crate::Tracker), unless the job is unique or has a
/// [`key`](Self::key). If a process enqueues a unique job and runs it without the layer, `build()` or
/// `enqueue_unique` fails, whichever comes second.
#[derive_where::derive_where(Clone)]
pub struct Once<DB: Database> {
    pool: Pool<DB>,
    scope: Arc<str>,
    /// `None` for the defaults.
    lease: Option<Duration>,
    retention: Duration,
    /// The key functions for each job name, the latest last. Several queue sets may use one name.
    keys: Arc<HashMap<&'static str, Vec<(Owner<'static>, KeyFn)>>>,
    version: Version,
    releaser: Releaser<DB>,
}

/// The result of [`Once::begin`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "skip the effect if it is already done"]
pub enum Begun {
    /// No run of this job has committed. Apply the effect, and commit.
    First,
    /// An earlier run has committed. Skip the effect.
    AlreadyDone,
}

/// The identity of a job, which its duplicates share.
struct Identity {
    key: String,
    owner: Owner<'static>,
    /// True if the key is the job's id.
    is_by_id: bool,
}

impl<DB: Database> Once<DB> {
    /// Creates the layer. The key of a job is its id and its number of replays.
    pub fn new(pool: Pool<DB>) -> Self {
        describe();
        Once {
            releaser: Releaser::new(pool.clone()),
            pool,
            scope: Arc::default(),
            lease: None,
            retention: DEFAULT_RETENTION,
            keys: Arc::default(),
            version: Version::new(Table::Once),
        }
    }

    /// Keeps the marks of this application apart, like [`Outbox::scope`](crate::Outbox::scope). A new scope has no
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

    /// Sets the time for which the claim of a crashed worker blocks its job. A running job renews its claim
    /// three times per lease. Default: 30 s, and 5 s on an ordered queue. Minimum: 100 ms.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Once { lease: Some(lease.max(MIN_LEASE)), ..self }
    }

    /// Sets the time for which duplicates of a finished job are detected. Default: 7 days.
    #[must_use]
    pub fn retention(self, retention: Duration) -> Self {
        Once { retention, ..self }
    }

    /// Marks the job inside the handler's transaction, so that the effect and the mark commit together.
    ///
    /// If another run has an open transaction with the mark, this call waits for its outcome. The mark also
    /// holds for a replay, because a job can become a dead letter after its commit.
    ///
    /// Without a [`Store`](crate::Store), give the handler a clone of the layer with `.state(once.clone())`.
    ///
    /// # Errors
    ///
    /// [`Error::Database`]. For a job with a [`key`](Self::key), also [`Error::MissingLayer`] and
    /// [`Error::UnreadableKey`].
    pub async fn begin(&self, tx: &mut Transaction<'_, DB>, ctx: &JobContext) -> Result<Begun> {
        let identity = self.identify(ctx, || ctx.job_id.to_string())?;
        let mut is_done = false;
        for subject in self.subjects(&identity, ctx) {
            let mark = self.owned(Purpose::Effect, subject, identity.owner, ctx);
            is_done |= if identity.is_by_id {
                let is_migrated = self.version.is_migrated_for_write::<DB>(tx).await?;
                !mark.acquire_mark::<DB>(tx, is_migrated).await?
            } else {
                mark.acquire::<DB>(tx).await?.1.is_some()
            };
        }
        Ok(if is_done { Begun::AlreadyDone } else { Begun::First })
    }

    /// Reads the key from the job's fields. A job type without a key function gets the key `by_id`.
    fn identify(&self, ctx: &JobContext, by_id: impl FnOnce() -> String) -> Result<Identity> {
        let job = ctx.job_type;
        let known = self.keys.get(job).map_or(&[][..], Vec::as_slice);
        let own = known.iter().rfind(|(owner, _)| owner.owns(ctx.queue));
        let set = own.map(|(owner, _)| owner.set).or(application(ctx).map(|it| it.queues));
        let owner = Owner { queue: ctx.queue, set: set.unwrap_or(QueueNames::UNKNOWN) };
        let Some((_, read)) = own.or(known.last()) else {
            let key =
                ctx.metadata.get(BODY_HASH_KEY).into_iter().fold(by_id(), |id, hash| format!("{id}/{hash}"));
            return Ok(Identity { key, owner, is_by_id: true });
        };
        let key = read(ctx.raw_payload().ok_or(Error::MissingLayer { job })?)
            .ok_or(Error::UnreadableKey { job })?;
        Ok(Identity { key, owner, is_by_id: false })
    }

    /// Returns the job's key under each name of its type, so that two releases see each other's claims and marks.
    fn subjects<'a>(&'a self, identity: &'a Identity, ctx: &JobContext) -> Vec<Subject<'a>> {
        let subject = |job_type| Subject { scope: &self.scope, job_type, key: &identity.key };
        sorted_names(ctx.job_type, aliases(ctx)).into_iter().map(subject).collect()
    }

    /// Returns a mark of the queue set `owner`.
    fn owned<'a>(
        &self,
        purpose: Purpose,
        subject: Subject<'a>,
        owner: Owner<'a>,
        ctx: &JobContext,
    ) -> OwnedKey<'a> {
        let (job_id, lifetime) = (ctx.job_id, self.retention);
        OwnedKey { purpose, subject, owner, job_id, lifetime, mode: None, due: None }
    }

    async fn admit(
        &self,
        claims: &[Key],
        identity: &Identity,
        ctx: &JobContext,
    ) -> Result<(Admission, Vec<Key>)> {
        let mut step = Step::begin(&self.pool).await?;
        let (connection, mut is_busy) = (step.connection(), false);
        for claim in claims {
            is_busy = is_busy || claim.acquire::<DB>(connection).await?.is_some();
        }
        // The marks are read after the claims, because the previous holder writes the marks before its release.
        let (mut marks, mut finishers) = (Vec::new(), Vec::new());
        let is_migrated = self.version.is_migrated::<DB>(connection).await?;
        for subject in self.subjects(identity, ctx) {
            let mark = self.owned(Purpose::Done, subject, identity.owner, ctx);
            let (done, finished) = mark.find::<DB>(connection, is_migrated).await?;
            marks.push(done);
            finishers.extend(finished);
        }
        let mut is_replaced = false;
        if let Some(name) = key_until_start(ctx) {
            let replaced = Key::new(replaced_name(name, ctx.job_id), ctx.job_id, Duration::ZERO);
            is_replaced = replaced.holder::<DB>(connection).await?.is_some();
        } else if let Some(name) = ctx.metadata.get(UNIQUE_METADATA)
            && let Some(lifetime) = ctx.metadata.get(KEY_LIFETIME_METADATA).and_then(|ms| ms.parse().ok())
        {
            renew_for_job::<DB>(connection, (name, ctx.job_id), lifetime).await?;
        }
        let is_tracked = tracking(ctx).is_some();
        let facts = Facts { job_id: ctx.job_id, is_tracked, is_busy, is_replaced, finishers };
        step.finish(Ok((decide(&facts), marks))).await
    }

    /// Runs a job under a claim, unless it is a duplicate.
    async fn guard(&self, identity: Identity, ctx: JobContext, next: Next) -> JobResult {
        // Each transaction that got `Exists` has locked the key, so the run follows its commit.
        if let Some(name) = key_until_start(&ctx)
            && !self.release(name, &ctx).await
        {
            return Err(requeue_after(self.pause()));
        }
        let lease = self
            .lease
            .unwrap_or_else(|| if ctx.order_key().is_some() { ORDERED_LEASE } else { DEFAULT_LEASE });
        // Equal keys of two queue sets share their claim, which only makes their jobs take turns.
        let claim = |subject| row(Purpose::Claim, subject, &ctx, lease);
        let claims = Vec::from_iter(self.subjects(&identity, &ctx).into_iter().map(claim));
        let admission = within(STORE_TIMEOUT, self.admit(&claims, &identity, &ctx)).await;
        let keep = || Claim::keep(self.pool.clone(), claims, ctx.job_type);
        match admission {
            Ok((Admission::Claimed, marks)) => {
                count_once(ctx.job_type, "claimed");
                let claim = keep();
                let mut result = RUNNING_JOB.scope(ctx.job_id, async { next.run(ctx.clone()).await }).await;
                let ending = Ending::of(&result, &ctx);
                if ending != Ending::Open {
                    // The duplicate of a marked job continues its chain unchanged, so only that outcome is marked.
                    let may_skip = !ctx.has_next_job() || (result.is_ok() && !ctx.has_changed_next_job());
                    let marks = if may_skip && ending == Ending::Handled { &marks[..] } else { &[] };
                    result = self.finish(&ctx, marks, result).await;
                }
                claim.release().await;
                return result;
            }
            Ok((Admission::Done(finished), _)) => {
                count_once(ctx.job_type, "duplicate");
                keep().release().await;
                // The first run may have crashed before it published the next job of its chain.
                let discard = JobError::discard_msg("duplicate of a finished job");
                let continues = ctx.has_next_job() && finished == ctx.job_id;
                if ctx.has_next_job() && !continues {
                    warn!(%finished, "another job with the same key has finished, so the rest of this chain is discarded");
                }
                return self.finish(&ctx, &[], if continues { Ok(()) } else { Err(discard) }).await;
            }
            Ok((Admission::Replaced, _)) => {
                keep().release().await;
                return Err(cancelled(CancelledWith::Nothing));
            }
            Ok((Admission::Busy, _)) => {
                count_once(ctx.job_type, "busy");
                // The claim under another name may have succeeded.
                if !aliases(&ctx).is_empty() {
                    keep().release().await;
                }
            }
            Err(error) => {
                count_once(ctx.job_type, "error");
                warn!(%error, "cannot claim the job in the database; requeuing the job without running it");
                // The claim may have been written although its reply was lost.
                keep().release().await;
            }
        }
        Err(requeue_after(self.pause()))
    }

    /// Writes the `marks`, releases the job's unique key, and returns `result`. Retries
    /// until the job is cancelled. A unique job is then requeued, because an ack would leave its key taken.
    async fn finish(&self, ctx: &JobContext, marks: &[Key], result: JobResult) -> JobResult {
        let unique = ctx.metadata.get(UNIQUE_METADATA).filter(|_| key_until_start(ctx).is_none());
        let is_cancelled = async || timeout(self.pause(), ctx.cancelled()).await.is_ok();
        while !marks.is_empty()
            && let Err(error) = within(STORE_TIMEOUT, self.mark(marks)).await
        {
            count_once(ctx.job_type, "error");
            warn!(%error, "cannot record that the job is done; retrying");
            if is_cancelled().await {
                return if unique.is_some() { Err(JobError::requeue()) } else { result };
            }
        }
        while let Some(name) = unique
            && !self.release(name, ctx).await
        {
            if is_cancelled().await {
                return Err(JobError::requeue());
            }
        }
        result
    }

    async fn mark(&self, marks: &[Key]) -> Result<()> {
        let mut step = Step::begin(&self.pool).await?;
        for done in marks {
            done.insert::<DB>(step.connection()).await?;
        }
        step.finish(Ok(())).await
    }

    /// Tries to release the unique key of a running job, and counts a failure. Returns `true` on success.
    async fn release(&self, name: &str, ctx: &JobContext) -> bool {
        let released = self.releaser.try_release(name, ctx.job_id).await;
        released.inspect_err(|event| count_once(ctx.job_type, event)).is_ok()
    }

    /// Releases the unique key of a dead letter, or of a cancelled or expired job, if the job has one.
    async fn release_unique(&self, job: &Envelope) {
        if let Some(name) = job.metadata.get(UNIQUE_METADATA) {
            let _ = self.releaser.spawn_release(name.clone(), job.job_id).await;
        }
    }

    fn pause(&self) -> Duration {
        self.lease.map_or(MAX_PAUSE, |lease| MAX_PAUSE.min(lease / 10))
    }
}

impl<DB: Database> Layer for Once<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let identity = self.identify(&ctx, || format!("{}/{}", ctx.job_id, ctx.replays))?;
        // The tracker recognizes the duplicates of an id, in batches.
        if tracking(&ctx).is_some() && identity.is_by_id && !ctx.metadata.contains_key(UNIQUE_METADATA) {
            return next.run(ctx).await;
        }
        Box::pin(self.guard(identity, ctx, next)).await
    }

    async fn before_dead_letter(&self, dead: &DeadLetter) {
        self.release_unique(&dead.envelope).await;
    }

    async fn before_cancel(&self, job: &Envelope) {
        self.release_unique(job).await;
    }

    fn on_cancellations(&self, job_ids: &[Uuid]) {
        self.releaser.release_cancelled(&self.scope, None, &of_ids(job_ids));
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some(LAYER_NAME)
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl<DB: Database> StoreLayer for Once<DB> {
    fn scope(&self) -> Option<&str> {
        Some(&*self.scope).filter(|scope| !scope.is_empty())
    }

    fn on_cancelled(&self, application: &Arc<Application>, cancellations: &[Cancellation]) {
        self.releaser.release_cancelled(&self.scope, Some(application), cancellations);
    }
}

/// Returns a row that all queue sets share.
fn row(purpose: Purpose, subject: Subject<'_>, ctx: &JobContext, lifetime: Duration) -> Key {
    Key::new(subject.name(purpose), ctx.job_id, lifetime)
}

/// Returns the name of the job's unique key if the job's start releases it.
fn key_until_start(ctx: &JobContext) -> Option<&String> {
    ctx.metadata.get(UNIQUE_METADATA).filter(|_| ctx.metadata.contains_key(UNTIL_STARTED_METADATA))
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
