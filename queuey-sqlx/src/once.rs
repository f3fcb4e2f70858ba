//! Idempotent handlers: the layer, and the mark inside a handler's transaction.

use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

use queuey_core::{DeadLetter, Envelope, Job, JobContext, JobError, JobErrorKind, JobResult, Layer, Next};
use sqlx::{Pool, Transaction};
use tokio::time::{sleep, timeout};
use tracing::{Instrument, warn};
use uuid::Uuid;

use crate::{
    claim::Claim,
    counters::{count_once, describe},
    database::{Database, Step, within},
    error::{Error, Result},
    keys::{Holder, Key, Purpose, STORE_TIMEOUT},
    release::Releaser,
    unique::{RUNNING_JOB, UNIQUE_METADATA, UNTIL_STARTED_METADATA},
};

/// Name by which unique jobs require the layer.
pub(crate) const LAYER_NAME: &str = "queuey_sqlx::Once";

const DEFAULT_LEASE: Duration = Duration::from_secs(30);
const MIN_LEASE: Duration = Duration::from_millis(100);
const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// Longest pause before a requeue, or before another try of a statement.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Function from a payload to its key. It returns `None` if the payload doesn't match the job type.
type KeyFn = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;

/// A layer that discards duplicates of finished jobs, and releases the keys of unique jobs. Cheap to clone.
///
/// Only a success or a discard marks a job as done. If another worker runs the job, or the database is down,
/// the layer requeues the job without using up an attempt. Add it before any layer that changes results.
///
/// A crash between the handler and the mark still repeats the job. [`begin`](Self::begin) closes that gap.
pub struct Once<DB: Database> {
    pool: Pool<DB>,
    lease: Duration,
    retention: Duration,
    keys: Arc<HashMap<&'static str, KeyFn>>,
    releaser: Releaser,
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

/// The state of a job after a worker has tried to claim it.
enum Admission {
    Claimed,
    Busy,
    /// The job with this id has finished.
    Done(Uuid),
}

impl<DB: Database> Once<DB> {
    /// Creates the layer. The key of a job is its id and its number of replays.
    pub fn new(pool: Pool<DB>) -> Self {
        describe();
        Once {
            pool,
            lease: DEFAULT_LEASE,
            retention: DEFAULT_RETENTION,
            keys: Arc::default(),
            releaser: Releaser::new(),
        }
    }

    /// Identifies jobs of type `J` by their fields instead: `.key(|job: &Charge| job.order)`.
    #[must_use]
    pub fn key<J: Job, K: fmt::Display>(mut self, key: impl Fn(&J) -> K + Send + Sync + 'static) -> Self {
        let read = move |payload: &str| Some(key(&serde_json::from_str(payload).ok()?).to_string());
        Arc::make_mut(&mut self.keys).insert(J::NAME, Arc::new(read));
        self
    }

    /// Sets the time for which the claim of a crashed worker blocks its job. A running job renews its claim
    /// three times per lease. Default: 30 s. Minimum: 100 ms.
    #[must_use]
    pub fn lease(self, lease: Duration) -> Self {
        Once { lease: lease.max(MIN_LEASE), ..self }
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
    /// # Errors
    ///
    /// [`Error::Database`]. For a job with a [`key`](Self::key), also [`Error::MissingLayer`] and
    /// [`Error::UnreadableKey`].
    pub async fn begin(&self, tx: &mut Transaction<'_, DB>, ctx: &JobContext) -> Result<Begun> {
        let key = self.key_from_fields(ctx)?.unwrap_or_else(|| ctx.job_id.to_string());
        let mark = Key::new(Purpose::Effect.name(ctx.job_type, &key), ctx.job_id, self.retention);
        Ok(match mark.acquire::<DB>(&mut **tx).await? {
            Holder::Caller => Begun::First,
            Holder::Other(_) => Begun::AlreadyDone,
        })
    }

    /// Returns the key from the job's fields, or `None` if its type is identified by the job id.
    fn key_from_fields(&self, ctx: &JobContext) -> Result<Option<String>> {
        let job = ctx.job_type;
        let Some(read) = self.keys.get(job) else { return Ok(None) };
        let payload = ctx.raw_payload().ok_or(Error::MissingLayer { job })?;
        read(payload).map(Some).ok_or(Error::UnreadableKey { job })
    }

    async fn admit(&self, claim: &Key, done: &Key) -> Result<Admission> {
        let mut step = Step::begin(&self.pool).await?;
        // The mark is read after the claim, because the previous holder writes the mark before its release.
        let holder = claim.acquire::<DB>(step.connection()).await?;
        let finished = done.holder::<DB>(step.connection()).await?;
        step.commit().await?;
        Ok(match (finished, holder) {
            (Some(job_id), _) => Admission::Done(job_id),
            (None, Holder::Caller) => Admission::Claimed,
            (None, Holder::Other(_)) => Admission::Busy,
        })
    }

    /// Writes the mark `done` if there is one, releases the job's unique key, and returns `result`. Retries
    /// until the job is cancelled. A unique job is then requeued, because an ack would leave its key taken.
    async fn finish(&self, ctx: &JobContext, done: Option<&Key>, result: JobResult) -> JobResult {
        let unique = ctx.metadata.get(UNIQUE_METADATA).filter(|_| key_until_start(ctx).is_none());
        let is_cancelled = async || timeout(self.pause(), ctx.cancelled()).await.is_ok();
        while let Some(done) = done
            && let Err(error) = within(STORE_TIMEOUT, self.mark(done)).await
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

    async fn mark(&self, done: &Key) -> Result<()> {
        let mut step = Step::begin(&self.pool).await?;
        done.insert::<DB>(step.connection()).await?;
        Ok(step.commit().await?)
    }

    /// Tries to release the unique key of a running job, and counts a failure. Returns `true` on success.
    async fn release(&self, name: &str, ctx: &JobContext) -> bool {
        let released = self.try_release(name, ctx.job_id).await;
        released.inspect_err(|event| count_once(ctx.job_type, event)).is_ok()
    }

    /// Releases the unique key of a dead letter or a cancelled job, if the job has one.
    async fn release_unique(&self, job: &Envelope) {
        let Some(name) = job.metadata.get(UNIQUE_METADATA).cloned() else { return };
        let (once, job_id) = (self.clone(), job.job_id);
        // An open transaction can outlast the time limit of a hook, so a task keeps trying.
        let releasing = async move {
            while once.try_release(&name, job_id).await.is_err() && !once.pool.is_closed() {
                sleep(once.pause()).await;
            }
        };
        let _ = tokio::spawn(releasing.in_current_span()).await;
    }

    /// Tries to release a unique key. Logs a failure, and returns its event.
    async fn try_release(&self, name: &str, job_id: Uuid) -> Result<(), &'static str> {
        match self.releaser.release(&self.pool, name, job_id, MAX_PAUSE).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                warn!(%job_id, "an open transaction has locked the job's unique key; retrying until it ends");
                Err("locked")
            }
            Err(error) => {
                warn!(%job_id, %error, "cannot release the job's unique key; retrying");
                Err("error")
            }
        }
    }

    async fn requeue(&self, ctx: &JobContext) -> JobResult {
        let _ = timeout(self.pause(), ctx.cancelled()).await;
        Err(JobError::requeue())
    }

    fn pause(&self) -> Duration {
        MAX_PAUSE.min(self.lease / 10)
    }
}

impl<DB: Database> Layer for Once<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let key = self.key_from_fields(&ctx)?.unwrap_or_else(|| format!("{}/{}", ctx.job_id, ctx.replays));
        // Each transaction that got `Exists` has locked the key, so the run follows its commit.
        if let Some(name) = key_until_start(&ctx)
            && !self.release(name, &ctx).await
        {
            return self.requeue(&ctx).await;
        }
        let claim = Key::new(Purpose::Claim.name(ctx.job_type, &key), ctx.job_id, self.lease);
        let done = Key::new(Purpose::Done.name(ctx.job_type, &key), ctx.job_id, self.retention);
        let admission = within(STORE_TIMEOUT, self.admit(&claim, &done)).await;
        let keep = || Claim::keep(self.pool.clone(), claim, ctx.job_type);
        match admission {
            Ok(Admission::Claimed) => {
                count_once(ctx.job_type, "claimed");
                let claim = keep();
                let mut result = RUNNING_JOB.scope(ctx.job_id, async { next.run(ctx.clone()).await }).await;
                if is_done(&result) {
                    // The duplicate of a marked job continues its chain unchanged, so only that outcome is marked.
                    let may_skip = !ctx.has_next_job() || (result.is_ok() && !ctx.has_changed_next_job());
                    result = self.finish(&ctx, may_skip.then_some(&done), result).await;
                }
                claim.release().await;
                return result;
            }
            Ok(Admission::Done(finished)) => {
                count_once(ctx.job_type, "duplicate");
                keep().release().await;
                // The first run may have crashed before it published the next job of its chain.
                let discard = JobError::discard_msg("duplicate of a finished job");
                let continues = ctx.has_next_job() && finished == ctx.job_id;
                if ctx.has_next_job() && !continues {
                    warn!(%finished, "another job with the same key has finished, so the rest of this chain is discarded");
                }
                return self.finish(&ctx, None, if continues { Ok(()) } else { Err(discard) }).await;
            }
            Ok(Admission::Busy) => count_once(ctx.job_type, "busy"),
            Err(error) => {
                count_once(ctx.job_type, "error");
                warn!(%error, "cannot claim the job in the database; requeuing the job without running it");
                // The claim may have been written although its reply was lost.
                keep().release().await;
            }
        }
        self.requeue(&ctx).await
    }

    async fn before_dead_letter(&self, dead: &DeadLetter) {
        self.release_unique(&dead.envelope).await;
    }

    async fn before_cancel(&self, job: &Envelope) {
        self.release_unique(job).await;
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some(LAYER_NAME)
    }
}

/// Returns the name of the job's unique key if the job's start releases it.
fn key_until_start(ctx: &JobContext) -> Option<&String> {
    ctx.metadata.get(UNIQUE_METADATA).filter(|_| ctx.metadata.contains_key(UNTIL_STARTED_METADATA))
}

/// Returns `true` for a success or a discard. After any other result the same job id may have to run again.
fn is_done(result: &JobResult) -> bool {
    result.as_ref().err().is_none_or(|error| error.kind() == JobErrorKind::Discard)
}

impl<DB: Database> Clone for Once<DB> {
    fn clone(&self) -> Self {
        Once { pool: self.pool.clone(), keys: self.keys.clone(), releaser: self.releaser.clone(), ..*self }
    }
}

impl<DB: Database> fmt::Debug for Once<DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Once")
            .field("lease", &self.lease)
            .field("retention", &self.retention)
            .finish_non_exhaustive()
    }
}
