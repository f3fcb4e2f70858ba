//! `Once` as a layer: claims a job, runs it unless it is a duplicate, and marks it.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    BoxFuture, DeadLetter, Envelope, JobContext, JobError, JobErrorKind, JobResult, Layer, Next,
    store::{
        Application, Cancellation, CancelledWith, StoreLayer, StorePool, Tracking, aliases, application,
        cancelled, effect_calls, free_slot, is_outermost, requeue_after, tracking,
    },
};
use tokio::time::{Instant, timeout};
use tracing::warn;
use uuid::Uuid;

use super::{DEFAULT_LEASE, ORDERED_LEASE};
use crate::{
    Error, Result,
    database::{Database, LockWait, Mode, transact},
    feature::{
        counters::count_once,
        duplicates::{
            batch::{ClaimRequest, Contender, Marks},
            claim::Claim,
            decide::{Decision, Facts, decide},
        },
        job_key::JobKey,
        status::identity::Identity,
        tracking::TRACKER_NAME,
        unique::{enqueue::RUNNING_JOB, release::KeyOutcome, retries::Retry},
    },
    once::{LAYER_NAME, Once},
    table::{
        once::{
            effects::EndedEffect,
            names::{Purpose, RowName, Subject, sorted_names},
            unique_keys::KeyChange,
        },
        owner::{KeyOwner, Owner},
    },
};

/// Longest pause before a requeue, or before another try of a statement.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Time after a replaced job for which the jobs with a rate are screened. Other programs are spared that read.
const SCREENING_TIME: Duration = Duration::from_secs(60);

/// Time after which a job is retried without knowing whether an equal job waits.
const YIELD_TIMEOUT: Duration = Duration::from_secs(3);

/// The rows of one delivery.
struct OnceRows {
    owner: Owner<'static>,
    /// The first and the spare row of the mark, for each name of the job's type.
    marks: Vec<[RowName; 2]>,
    /// The job's unique key, unless the tracker changes that.
    key: Option<JobKey>,
}

impl<DB: Database> Layer for Once<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        if self.needs_claim(&ctx) {
            // The boxes keep the futures of running jobs small.
            return Box::pin(self.run_claimed(&ctx, next)).await;
        }
        let result = self.run_unclaimed(&ctx, next).await;
        if is_finished(&result) {
            self.shorten_later(self.effect_of_run(&ctx));
        }
        result
    }

    async fn before_dead_letter(&self, dead: &DeadLetter) {
        if let Some(key) = JobKey::of(&dead.envelope) {
            let _ = self.releaser.spawn_change(key.release()).await;
        }
    }

    async fn before_cancel(&self, job: &Envelope) {
        if let Some(key) = JobKey::of(job) {
            let _ = self.releaser.spawn_release_of_copy(key, job.enqueued_at_ms).await;
        }
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some(LAYER_NAME)
    }

    fn releases_unique_keys(&self) -> bool {
        true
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
        self.releaser.release_cancelled(&self.scope, application, cancellations);
    }

    fn before_cancel_of_started(&self, ctx: &JobContext) {
        self.shorten_later(self.ended_effect(ctx));
    }

    fn failure(&self) -> Option<(u64, String)> {
        self.failures.current()
    }

    fn pool(&self) -> Option<&dyn StorePool> {
        Some(&self.pool)
    }

    fn needs_pool(&self, job_type: &'static str, queue: &'static str, is_tracked: bool) -> bool {
        self.keys.contains_key(job_type) || !is_tracked && !self.is_excepted(job_type, queue)
    }

    fn find_equal_retry<'a>(
        &'a self,
        job: &'a Envelope,
        delay: Duration,
    ) -> Option<BoxFuture<'a, Option<Uuid>>> {
        let name = JobKey::of(job)?.retry?;
        // An operator may have changed the payload of a replay, and another scope may have no relay.
        if job.replays > 0 || Identity::scope_of(job, None).unwrap_or_default() != &*self.scope {
            return None;
        }
        Some(Box::pin(async move {
            let retry = Retry { job, name, scope: &self.scope, delay };
            let asking =
                transact!(&self.pool, Mode::Write(LockWait::Brief), |tx| retry.lead_or_yield(tx).await);
            timeout(YIELD_TIMEOUT, asking).await.ok()?.ok()?
        }))
    }

    fn screen(&self, job: &Envelope) -> Option<BoxFuture<'static, bool>> {
        let replacement = JobKey::of(job)?.replacement()?;
        self.replaced_at.lock().filter(|at| at.elapsed() < SCREENING_TIME)?;
        let reply =
            self.batches.request(ClaimRequest { reads: vec![replacement], ..ClaimRequest::default() });
        let replaced_at = self.replaced_at.clone();
        Some(Box::pin(async move {
            let Ok(Ok(reply)) = timeout(MAX_PAUSE, reply).await else {
                // The queue may have jobs that need no database.
                *replaced_at.lock() = None;
                return false;
            };
            let is_replaced = !reply.holders.is_empty();
            if is_replaced {
                *replaced_at.lock() = Some(Instant::now());
            }
            is_replaced
        }))
    }
}

impl<DB: Database> Once<DB> {
    /// Returns `false` for a job that is excepted, or whose duplicates the tracker recognizes.
    fn needs_claim(&self, ctx: &JobContext) -> bool {
        self.keys.contains_key(ctx.job_type)
            || own_key(ctx).is_some()
            || tracking(ctx).is_none() && !self.is_excepted(ctx.job_type, ctx.queue)
    }

    fn is_excepted(&self, job_type: &str, queue: &str) -> bool {
        self.excepted.iter().any(|(excepted, owner)| match excepted {
            Some(excepted) => *excepted == job_type && owner.owns(queue, ""),
            None => owner.queue == queue,
        })
    }

    async fn run_unclaimed(&self, ctx: &JobContext, next: Next) -> JobResult {
        let Some((tracking, key)) = tracking(ctx).zip(JobKey::of_running(ctx)) else {
            return run_checked(ctx, next).await;
        };
        tracking.exclude_redeliveries(self.lease_of(ctx));
        let result = RUNNING_JOB.scope(key.job_id, run_checked(ctx, next)).await;
        self.note_replacement(Some(key), &result);
        result
    }

    /// Returns the marks of the effect of a finished job, or `None` if it has none.
    fn effect_of_run(&self, ctx: &JobContext) -> Option<EndedEffect> {
        let has_asked = effect_calls(ctx, |calls| !calls.is_empty()) == Some(true);
        if has_asked || ctx.may_have_run() { self.ended_effect(ctx) } else { None }
    }

    /// Shortens marks without delaying their job. After a failure, they are only kept longer.
    fn shorten_later(&self, effect: Option<EndedEffect>) {
        if effect.is_some() && self.batches.check_outage().is_ok() {
            self.batches.send(ClaimRequest { effect, is_of_run: true, ..ClaimRequest::default() });
        }
    }

    async fn run_claimed(&self, ctx: &JobContext, next: Next) -> JobResult {
        // 1. Name the job's rows.
        let rows = self.rows_of(ctx)?;
        let mut claim = self.new_claim(&rows, ctx);

        // 2. Take the claim, and run the job unless it is a duplicate.
        let result = match Box::pin(self.admit(&mut claim, &rows, ctx)).await {
            Ok(Some((Decision::Claimed, marks))) => {
                let result = run_inner_layers(ctx, next).await;
                let marks = if deserves_mark(&result, ctx) { marks } else { None };
                Box::pin(self.finish(ctx, &mut claim, marks, result)).await
            }
            Ok(Some((Decision::Done(finished), _))) => {
                Box::pin(self.finish(ctx, &mut claim, None, skip_duplicate(ctx, finished))).await
            }
            Ok(Some((Decision::Replaced, _))) => Err(cancelled(CancelledWith::Nothing)),
            Ok(Some((Decision::Busy, _))) => {
                count_once(ctx.job_type, "busy");
                Err(requeue_after(self.pause()))
            }
            Ok(None) => Err(self.releaser.await_commit()),
            Err(error) => {
                self.failures.add(ctx.job_type, &error);
                warn!(
                    job_id = %ctx.job_id, job_type = ctx.job_type, error,
                    "cannot claim the job in the database; requeuing the job without running it"
                );
                Err(requeue_after(self.pause()))
            }
        };
        self.note_replacement(JobKey::of_running(ctx), &result);

        // 3. Release the claim, unless that has come with the mark.
        claim.release().await;
        result
    }

    fn rows_of(&self, ctx: &JobContext) -> Result<OnceRows> {
        let identity = self.identify(ctx, || format!("{}/{}", ctx.job_id, ctx.replays))?;
        let owner = identity.owner;
        let names =
            |subject: Subject<'_>| [subject.name(Purpose::Done), subject.spare_name(Purpose::Done, owner)];
        let marks = self.subjects(&identity, ctx).into_iter().map(names).collect();
        Ok(OnceRows { owner, marks, key: own_key(ctx) })
    }

    fn new_claim(&self, rows: &OnceRows, ctx: &JobContext) -> Claim<'_> {
        // Equal keys of two queue sets share their claim, which only makes their jobs take turns.
        let names = rows.marks.iter().map(|[first, _]| first.with_purpose(Purpose::Claim)).collect();
        let contender =
            Contender { names, token: Uuid::now_v7(), job_id: ctx.job_id, lease: self.lease_of(ctx) };
        Claim::new(&self.batches, contender, ctx.job_type)
    }

    /// Tries to claim a job. Returns the decision with the marks for a success, or `None` if the job's unique key stays locked.
    async fn admit(
        &self,
        claim: &mut Claim<'_>,
        rows: &OnceRows,
        ctx: &JobContext,
    ) -> Result<Option<(Decision, Option<Marks>)>, String> {
        let replacement = rows.key.and_then(JobKey::replacement);
        let reads = || [rows.marks.as_flattened(), replacement.as_slice()].concat();
        // Each transaction that got `Exists` has locked the key, so the run follows its commit.
        let key_change = rows.key.and_then(JobKey::change_at_start);
        let mut reply = claim.take(key_change, reads()).await?;
        if reply.is_key_locked
            && let Some(change) = key_change
        {
            // Only a start that releases its key depends on that change.
            let (waiting, rest) = change.split_at_lock();
            if !change.effect.ends_key() {
                self.releaser.change_now_or_later(ctx.job_type, waiting).await;
            } else if self.releaser.try_change_for(ctx.job_type, waiting).await != KeyOutcome::Done {
                return Ok(None);
            }
            reply = claim.take(rest, reads()).await?;
            if reply.is_key_locked {
                return Ok(None);
            }
        }
        let mut facts = Facts {
            job_id: ctx.job_id,
            is_tracked: tracking(ctx).is_some(),
            is_busy: !reply.has_claim,
            is_replaced: replacement.is_some_and(|name| reply.holders.contains_key(&name)),
            finishers: Vec::new(),
        };
        let mut marks = Marks {
            rows: Vec::new(),
            scope: self.scope.clone(),
            owner: self.describe(rows.owner),
            retention: self.retention,
        };
        for ([first, spare], job_type) in rows.marks.iter().zip(sorted_names(ctx.job_type, aliases(ctx))) {
            let is_foreign =
                reply.holders.get(first).is_some_and(|holder| !rows.owner.owns_key(&holder.owner));
            let own = if is_foreign { spare } else { first };
            facts
                .finishers
                .extend(reply.holders.get(own).or(reply.holders.get(spare)).map(|holder| holder.job_id));
            marks.rows.push((*own, job_type));
        }
        // A mark without a lifetime could be revived by a clock that is set back.
        Ok(Some((decide(&facts), (!self.retention.is_zero()).then_some(marks))))
    }

    /// Returns the [description](Owner::of_key) of a mark's set, which takes long to derive.
    pub(super) fn describe(&self, owner: Owner<'static>) -> Arc<KeyOwner> {
        self.owners.lock().entry(owner.queue).or_insert_with(|| owner.of_key().into()).clone()
    }

    /// After a final result, writes the `marks`, shortens those of the job's effect, and releases its unique key and its claim. A
    /// locked key is released later. Retries until the job is cancelled. A unique job is then requeued, because an ack would leave its key taken.
    async fn finish(
        &self,
        ctx: &JobContext,
        claim: &mut Claim<'_>,
        marks: Option<Marks>,
        result: JobResult,
    ) -> JobResult {
        let release = own_key(ctx).and_then(JobKey::change_at_end);
        if !is_finished(&result) {
            return result;
        }
        let effect = self.effect_of_run(ctx);
        if marks.is_none() && release.is_none() {
            self.shorten_later(effect);
            return result;
        }
        loop {
            match (claim.end(marks.clone(), effect.clone(), release).await, release) {
                (Ok(false), Some(locked)) => {
                    if self.release_locked_key(ctx, locked).await {
                        return result;
                    }
                }
                (Ok(_), _) => return result,
                (Err(error), _) => {
                    self.failures.add(ctx.job_type, &error);
                    warn!(
                        job_id = %ctx.job_id, job_type = ctx.job_type, error,
                        "cannot record that the job is done; retrying"
                    );
                }
            }
            if timeout(self.pause(), ctx.cancelled()).await.is_ok() {
                return if release.is_some() { Err(JobError::requeue()) } else { result };
            }
        }
    }

    /// Releases a key after a short wait, or leaves that to a task. Returns `false` unless the release or a knock is stored.
    async fn release_locked_key(&self, ctx: &JobContext, release: KeyChange) -> bool {
        let outcome = self.releaser.try_change_for(ctx.job_type, release).await;
        if outcome == KeyOutcome::Locked {
            self.releaser.change_later(release);
        }
        outcome != KeyOutcome::Failed
    }

    /// Starts the screening if a job may have been replaced.
    fn note_replacement(&self, key: Option<JobKey>, result: &JobResult) {
        if key.is_some_and(|key| key.ends_at_start) && result.as_ref().is_err_and(JobError::is_cancelled) {
            *self.replaced_at.lock() = Some(Instant::now());
        }
    }

    fn lease_of(&self, ctx: &JobContext) -> Duration {
        self.lease.unwrap_or_else(|| if ctx.order_key().is_some() { ORDERED_LEASE } else { DEFAULT_LEASE })
    }

    fn pause(&self) -> Duration {
        self.lease.map_or(MAX_PAUSE, |lease| MAX_PAUSE.min(lease / 10))
    }
}

/// Returns the job's unique key, unless this crate's tracker changes it.
fn own_key(ctx: &JobContext) -> Option<JobKey> {
    let has_tracker = application(ctx).is_some_and(|application| application.tracker == Some(TRACKER_NAME));
    if has_tracker && tracking(ctx).is_some() { None } else { JobKey::of_running(ctx) }
}

async fn run_inner_layers(ctx: &JobContext, next: Next) -> JobResult {
    count_once(ctx.job_type, "claimed");
    let is_outermost = is_outermost(&next);
    let result = RUNNING_JOB.scope(ctx.job_id, run_checked(ctx, next)).await;
    if is_outermost && is_finished(&result) {
        free_slot(ctx);
    }
    result
}

/// Runs the inner layers. Fails a run that has skipped a second effect, whatever its handler has done with that error.
async fn run_checked(ctx: &JobContext, next: Next) -> JobResult {
    let result = next.run(ctx.clone()).await;
    if effect_calls(ctx, |calls| calls.has_mistake()) == Some(true) {
        return Err(Error::SecondEffect.into());
    }
    result
}

/// Returns the result of a delivery whose key the job `finished` has marked.
fn skip_duplicate(ctx: &JobContext, finished: Uuid) -> JobResult {
    count_once(ctx.job_type, "duplicate");
    if ctx.has_next_job() {
        // The first run may have crashed before it published the next job of its chain.
        if finished == ctx.job_id {
            return Ok(());
        }
        warn!(
            job_id = %ctx.job_id, job_type = ctx.job_type, %finished,
            "another job with the same key has finished, so the rest of this chain is discarded"
        );
    }
    Err(JobError::discard_msg("duplicate of a finished job"))
}

/// Returns `false` if the same id may have to run again. The hooks of a dead letter or a cancelled job free its unique key.
fn is_finished(result: &JobResult) -> bool {
    match result {
        Ok(()) => true,
        Err(error) => error.kind() == JobErrorKind::Discard && !error.is_cancelled(),
    }
}

/// Returns `true` if later deliveries may be skipped because of this finished one.
fn deserves_mark(result: &JobResult, ctx: &JobContext) -> bool {
    let has_reached_handler = tracking(ctx).and_then(Tracking::ended_as).is_none();
    // The duplicate of a marked job continues its chain unchanged, so only that outcome is marked.
    has_reached_handler && (!ctx.has_next_job() || result.is_ok() && !ctx.has_changed_next_job())
}
