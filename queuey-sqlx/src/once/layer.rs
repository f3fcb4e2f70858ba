//! `Once` as a layer: claims a job, runs it unless it is a duplicate, and marks it.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    BoxFuture, DeadLetter, Envelope, JobContext, JobError, JobResult, Layer, Next,
    store::{
        Application, Cancellation, CancelledWith, StoreLayer, aliases, cancelled, free_slot, is_outermost,
        read_envelope, requeue_after, sql_millis, tracking,
    },
};
use tokio::time::{Instant, timeout};
use tracing::{Instrument, warn};
use uuid::Uuid;

use super::{
    DEFAULT_LEASE, LAYER_NAME, ORDERED_LEASE, Once,
    batch::{Contender, Marks, Request},
    claim::Claim,
    decide::{Admission, Facts, decide},
    keys::UniqueChange,
    names::{Purpose, Short, replaced_name, sorted_names},
    owner::Owner,
    unique::{KEY_LIFETIME_METADATA, RUNNING_JOB, UNIQUE_METADATA, UNTIL_STARTED_METADATA},
};
use crate::{
    Database,
    counters::count_once,
    status::{
        copies::has_newer_holder,
        ending::{Ending, HeldUntil, of_ids},
    },
};

/// Longest pause before a requeue, or before another try of a statement.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Time after a replaced job for which the jobs with a rate are screened. Other programs are spared that read.
const SCREENING_TIME: Duration = Duration::from_secs(60);

impl<DB: Database> Layer for Once<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        if !self.needs_claim(&ctx) {
            return next.run(ctx).await;
        }
        let identity = self.identify(&ctx, || format!("{}/{}", ctx.job_id, ctx.replays))?;
        let subjects = self.subjects(&identity, &ctx);
        let lease = self
            .lease
            .unwrap_or_else(|| if ctx.order_key().is_some() { ORDERED_LEASE } else { DEFAULT_LEASE });
        // Equal keys of two queue sets share their claim, which only makes their jobs take turns.
        let hashes = Vec::from_iter(subjects.iter().map(|subject| subject.hash()));
        let names = hashes.iter().map(|hash| Short::name(Purpose::Claim, *hash)).collect();
        let contender =
            Contender { names, token: Short::id(Uuid::now_v7()), job_id: Short::id(ctx.job_id), lease };
        let mut claim = Claim::new(&self.releaser.batches, contender, ctx.job_type);
        let marks = Vec::from_iter(subjects.iter().zip(hashes).map(|(subject, hash)| {
            [hash, subject.spare_hash(identity.owner)].map(|hash| Short::name(Purpose::Done, hash))
        }));
        let result = match self.admit(&mut claim, identity.owner, &marks, &ctx).await {
            Ok(Some((Admission::Claimed, marks))) => {
                count_once(ctx.job_type, "claimed");
                let is_outermost = is_outermost(&next);
                let result = RUNNING_JOB.scope(ctx.job_id, async { next.run(ctx.clone()).await }).await;
                // The duplicate of a marked job continues its chain unchanged, so only that outcome is marked.
                let may_skip = !ctx.has_next_job() || (result.is_ok() && !ctx.has_changed_next_job());
                let ending = Ending::of(&result, &ctx);
                if is_outermost && ending != Ending::Open {
                    free_slot(&ctx);
                }
                match ending {
                    Ending::Open => {
                        if let Some(change) = change_at_hold(&ctx) {
                            Box::pin(self.insist(&change, &ctx)).await;
                        }
                        result
                    }
                    Ending::Handled if may_skip => self.finish(&ctx, &mut claim, marks, result).await,
                    _ => self.finish(&ctx, &mut claim, None, result).await,
                }
            }
            Ok(Some((Admission::Done(finished), _))) => {
                count_once(ctx.job_type, "duplicate");
                // The first run may have crashed before it published the next job of its chain.
                let continues = ctx.has_next_job() && finished == ctx.job_id;
                if ctx.has_next_job() && !continues {
                    warn!(%finished, "another job with the same key has finished, so the rest of this chain is discarded");
                }
                let discard = JobError::discard_msg("duplicate of a finished job");
                self.finish(&ctx, &mut claim, None, if continues { Ok(()) } else { Err(discard) }).await
            }
            Ok(Some((Admission::Replaced, _))) => {
                *self.replaced_at.lock() = Some(Instant::now());
                Err(cancelled(CancelledWith::Nothing))
            }
            Ok(Some((Admission::Busy, _))) => {
                count_once(ctx.job_type, "busy");
                Err(requeue_after(self.pause()))
            }
            Ok(None) => Err(requeue_after(self.pause())),
            Err(error) => {
                self.failures.add(ctx.job_type, &error);
                warn!(error, "cannot claim the job in the database; requeuing the job without running it");
                Err(requeue_after(self.pause()))
            }
        };
        claim.release().await;
        result
    }

    async fn before_dead_letter(&self, dead: &DeadLetter) {
        if let Some(name) = dead.envelope.metadata.get(UNIQUE_METADATA) {
            let _ = self.releaser.spawn_release(name, dead.envelope.job_id).await;
        }
    }

    async fn before_cancel(&self, job: &Envelope) {
        let Some(name) = job.metadata.get(UNIQUE_METADATA).cloned() else { return };
        let (pool, releaser, id, enqueued_at_ms) =
            (self.pool.clone(), self.releaser.clone(), job.job_id, job.enqueued_at_ms);
        // An outage can outlast the time limit of this hook.
        let releasing = async move {
            if !has_newer_holder(&pool, &name, id, enqueued_at_ms).await {
                let _ = releaser.spawn_release(&name, id).await;
            }
        };
        let _ = tokio::spawn(releasing.in_current_span()).await;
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

    fn failure(&self) -> Option<(u64, String)> {
        self.failures.current()
    }

    fn screen(&self, job: &Envelope) -> Option<BoxFuture<'static, bool>> {
        let key = job.metadata.get(UNTIL_STARTED_METADATA).and(job.metadata.get(UNIQUE_METADATA))?;
        self.replaced_at.lock().filter(|at| at.elapsed() < SCREENING_TIME)?;
        let request = Request { reads: vec![replaced_name(key, job.job_id)], ..Request::default() };
        let (reply, replaced_at) = (self.releaser.batches.request(request), self.replaced_at.clone());
        Some(Box::pin(async move {
            let Ok(Ok(reply)) = timeout(MAX_PAUSE, reply).await else {
                // The queue may have jobs that need no database.
                *replaced_at.lock() = None;
                return false;
            };
            reply.holders.first().inspect(|_| *replaced_at.lock() = Some(Instant::now())).is_some()
        }))
    }
}

impl<DB: Database> Once<DB> {
    /// Returns `false` for a job that is excepted, or whose duplicates the tracker recognizes.
    fn needs_claim(&self, ctx: &JobContext) -> bool {
        let is_excepted = self.excepted.iter().any(|(job_type, owner)| match job_type {
            Some(job_type) => *job_type == ctx.job_type && owner.owns(ctx.queue),
            None => owner.queue == ctx.queue,
        });
        let has_key = self.keys.contains_key(ctx.job_type) || ctx.metadata.contains_key(UNIQUE_METADATA);
        has_key || !(is_excepted || tracking(ctx).is_some())
    }

    /// Returns `true` for a limited job whose unique key lets copies pile up. The tracker takes those off the broker.
    fn leaves_copies_to_tracker(&self, ctx: &JobContext) -> bool {
        let Some(tracking) = tracking(ctx) else { return false };
        key_until_start(ctx).is_some()
            && !self.keys.contains_key(ctx.job_type)
            && read_envelope(ctx, |job| tracking.key_limit(job)).flatten().is_some()
    }

    /// Tries to claim a job. `marks` has the first and the spare row for each name of its type. Returns the decision with
    /// the marks for a success, or `None` if the job's unique key stays locked.
    async fn admit(
        &self,
        claim: &mut Claim<'_>,
        owner: Owner<'static>,
        marks: &[[Short; 2]],
        ctx: &JobContext,
    ) -> Result<Option<(Admission, Option<Marks>)>, String> {
        let replaced = key_until_start(ctx).map(|name| replaced_name(name, ctx.job_id));
        let names = || Vec::from_iter(marks.as_flattened().iter().copied().chain(replaced));
        // Each transaction that got `Exists` has locked the key, so the run follows its commit.
        let unique = change_at_start(ctx);
        let mut reply = claim.take(unique, names()).await?;
        if let Some(change) = unique.filter(|_| reply.is_locked) {
            if !Box::pin(self.change_locked(&change, ctx)).await {
                return Ok(None);
            }
            reply = claim.take(None, names()).await?;
        }
        let holder = |name: Short| reply.holders.iter().find(|it| it.0 == name).map(|it| &it.1);
        let (mut rows, mut finishers) = (Vec::with_capacity(marks.len()), Vec::new());
        for (&[first, spare], job_type) in marks.iter().zip(sorted_names(ctx.job_type, aliases(ctx))) {
            let own = if holder(first).is_some_and(|it| !owner.owns(&it.queues)) { spare } else { first };
            finishers.extend(holder(own).or(holder(spare)).map(|it| it.job_id));
            rows.push((own, job_type));
        }
        let (is_tracked, is_replaced) = (tracking(ctx).is_some(), replaced.and_then(holder).is_some());
        let is_busy = !reply.has_claim && !self.leaves_copies_to_tracker(ctx);
        let facts = Facts { job_id: ctx.job_id, is_tracked, is_busy, is_replaced, finishers };
        let marks = Marks {
            rows,
            scope: self.scope.clone(),
            queues: self.queues_of(owner),
            retention: self.retention,
        };
        // A mark without a lifetime could be revived by a clock that is set back.
        Ok(Some((decide(&facts), Some(marks).filter(|_| !self.retention.is_zero()))))
    }

    /// Returns the [queues](Owner::queues) of a mark, which take long to derive.
    fn queues_of(&self, owner: Owner<'static>) -> Arc<str> {
        self.queues.lock().entry(owner.queue).or_insert_with(|| owner.queues().into()).clone()
    }

    /// Writes the `marks`, releases the job's unique key and its claim, and returns `result`. Retries until the job is
    /// cancelled. A unique job is then requeued, because an ack would leave its key taken.
    async fn finish(
        &self,
        ctx: &JobContext,
        claim: &mut Claim<'_>,
        marks: Option<Marks>,
        result: JobResult,
    ) -> JobResult {
        let name = ctx.metadata.get(UNIQUE_METADATA).filter(|_| key_until_start(ctx).is_none());
        let unique = name.and_then(|name| UniqueChange::new(name, ctx.job_id, None));
        let is_cancelled = async || timeout(self.pause(), ctx.cancelled()).await.is_ok();
        if marks.is_none() && unique.is_none() {
            return result;
        }
        loop {
            match claim.end(marks.clone(), unique).await {
                Ok(true) => return result,
                Ok(false) => break,
                Err(error) => {
                    self.failures.add(ctx.job_type, &error);
                    warn!(error, "cannot record that the job is done; retrying");
                }
            }
            if is_cancelled().await {
                return if unique.is_some() { Err(JobError::requeue()) } else { result };
            }
        }
        match unique {
            Some(change) if !Box::pin(self.insist(&change, ctx)).await => Err(JobError::requeue()),
            _ => result,
        }
    }

    /// Retries a change of the job's unique key. Returns `false` if the job is cancelled first.
    async fn insist(&self, change: &UniqueChange, ctx: &JobContext) -> bool {
        while !self.change_locked(change, ctx).await {
            if timeout(self.pause(), ctx.cancelled()).await.is_ok() {
                return false;
            }
        }
        true
    }

    /// Tries to change the locked unique key of a job, and counts a failure. Returns `true` on success.
    async fn change_locked(&self, change: &UniqueChange, ctx: &JobContext) -> bool {
        self.releaser.try_change(change).await.inspect_err(|event| count_once(ctx.job_type, event)).is_ok()
    }

    fn pause(&self) -> Duration {
        self.lease.map_or(MAX_PAUSE, |lease| MAX_PAUSE.min(lease / 10))
    }
}

/// Returns the name of the job's unique key if the job's start releases it.
fn key_until_start(ctx: &JobContext) -> Option<&String> {
    ctx.metadata.get(UNIQUE_METADATA).filter(|_| ctx.metadata.contains_key(UNTIL_STARTED_METADATA))
}

/// Returns what the start of a job does to its unique key: it releases the key, or keeps it from lapsing.
fn change_at_start(ctx: &JobContext) -> Option<UniqueChange> {
    let lifetime_ms = match key_until_start(ctx) {
        Some(_) => None,
        None => Some(ctx.metadata.get(KEY_LIFETIME_METADATA)?.parse().ok()?),
    };
    UniqueChange::new(ctx.metadata.get(UNIQUE_METADATA)?, ctx.job_id, lifetime_ms)
}

/// Returns the change that lets the unique key lapse with its job again, because the job was held and has not started.
fn change_at_hold(ctx: &JobContext) -> Option<UniqueChange> {
    let left = tracking(ctx)?.run::<HeldUntil>()?.0.saturating_duration_since(Instant::now());
    let change = change_at_start(ctx)?;
    Some(UniqueChange { lifetime_ms: Some(change.lifetime_ms?.min(sql_millis(left))), ..change })
}
