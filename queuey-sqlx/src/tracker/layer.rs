//! The tracker as a layer: admits each run of a tracked job, and records each outcome before its settlement.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use queuey_core::{
    BoxError, Envelope, JobContext, JobError, JobErrorKind, JobResult, Layer, Next, Settling,
    observe::JobOutcome,
    status::JobState,
    store::{
        Application, Cancellation, CancelledWith, ProblemReporter, StoreLayer, Tracking, application,
        cancelled, changed_next_job, group_of, has_asker, held, mark_started, read_envelope, repeat_success,
        requeue_after, sql_millis as millis, tracking,
    },
};
use tokio::time::Instant;
use tracing::warn;
use uuid::Uuid;

use super::{
    Progress, Tracker,
    outcome::{keeps_reservation, later_changes, own_change},
    run::{Certainty, FailedSave, Run},
    watch::watch,
};
use crate::{
    Database, Error,
    db::{batcher::Request as _, json::to_ascii},
    outbox::held::{HeldJob, rank},
    status::{
        changes::{Request, Target},
        ending::{Cancelled, Duplicate, HeldUntil, of_ids},
        group_row::FollowUp,
        identity::{Identity, Limited},
        job_row::{Admission, Cause, Change, RunKey},
        tags::Tagged,
    },
};

/// Longest pause before the requeue of a job that can't start.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Maximum size of a stored next job. The duplicate of a job with a larger one runs again.
const MAX_SUCCESSOR_BYTES: usize = 1 << 20;

impl<DB: Database> Layer for Tracker<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let Some(tracking) = tracking(&ctx) else { return next.run(ctx).await };
        let outcome = match self.start(&ctx, tracking).await {
            Ok(Start::Run(run)) => self.judge(&run, &ctx, next.run(ctx.clone()).await).await,
            Ok(Start::Busy) => Ok(Err(self.requeue())),
            Ok(Start::Held) => Ok(Err(held())),
            Ok(Start::Ended(state, result)) => {
                tracking.attach(Arc::new(Duplicate(state)));
                Ok(result)
            }
            Err(error) => Err(error),
        };
        outcome.unwrap_or_else(|error| {
            warn!(
                error,
                "cannot record the job's start or its cursor; requeuing it without using up an attempt"
            );
            tracking.report(format!("tracked jobs wait for the database: {error}"));
            Err(self.requeue())
        })
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if settling.tracking.is_some() || settling.job.needs_tracker() {
            self.record_outcome(settling).await?;
        }
        if settling.outcome.is_final() && !matches!(settling.outcome, JobOutcome::Dead(_)) {
            self.finish_follow_up(settling.job).await;
        }
        Ok(())
    }

    fn on_cancellations(&self, job_ids: &[Uuid]) {
        self.end_cancelled(None, &of_ids(job_ids));
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some("queuey_sqlx::Tracker")
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl<DB: Database> StoreLayer for Tracker<DB> {
    fn scope(&self) -> Option<&str> {
        self.statuses.scope.as_deref()
    }

    fn on_cancelled(&self, application: &Arc<Application>, cancellations: &[Cancellation]) {
        self.end_cancelled(Some(application), cancellations);
    }

    fn watch_held_jobs(&self, application: &Application, health: ProblemReporter) {
        tokio::spawn(watch(self.statuses.clone(), application.scope.clone(), health));
    }
}

/// An [`Admission`] with its run.
enum Start {
    Run(Arc<Run>),
    Busy,
    /// The job is stored until its key has a place.
    Held,
    /// The job had ended in this state, so this delivery has this result.
    Ended(JobState, JobResult),
}

impl<DB: Database> Tracker<DB> {
    fn requeue(&self) -> JobError {
        requeue_after(MAX_PAUSE.min(self.writer.lease / 10))
    }

    async fn start(&self, ctx: &JobContext, tracking: &Tracking) -> Result<Start, String> {
        let identify = |message: &Envelope| {
            let mut job = Identity::in_worker(message, application(ctx)?, Some(tracking));
            job.limit = tracking
                .key_limit(message)
                .map(|limit| Box::new(Limited::new(job.scope.as_deref(), limit, Some(message))));
            Some(job)
        };
        let Some(job) = read_envelope(ctx, identify).flatten().map(Arc::new) else { return Ok(Start::Busy) };
        let change = Change::Start {
            attempt: ctx.attempt.into(),
            replays: ctx.replays.into(),
            is_redelivery: ctx.redeliveries > 0,
            lease: millis(self.writer.lease),
        };
        let request = Request { id: job.job_id, target: Target::Job(job.clone()), change };
        let (lane, affects_others) = (request.lane(), request.shared_row().is_some());
        self.writer.batches.check_outage()?;
        let (key, is_repeat) = match self.writer.batches.request(request).await? {
            Some(Admission::Run(key)) => (key, false),
            Some(Admission::Succeeded(key)) => {
                match Box::pin(self.repeat(ctx, key)).await.map_err(|it| it.to_string())? {
                    Some(result) => return Ok(Start::Ended(JobState::Succeeded, result)),
                    None => (key, true),
                }
            }
            Some(Admission::Cancelled { is_of_group }) => {
                let with = if is_of_group { CancelledWith::Group } else { CancelledWith::Nothing };
                return Ok(Start::Ended(JobState::Cancelled, Err(cancelled(with))));
            }
            // The first delivery may have crashed before it published the dead letter.
            Some(Admission::Ended(JobState::Dead, error)) => {
                return Ok(Start::Ended(JobState::Dead, Err(JobError::fatal_msg(error))));
            }
            Some(Admission::Ended(state, _)) => return Ok(Start::Ended(state, discard(state))),
            Some(Admission::Full { trip_ms }) => {
                return Box::pin(self.hold(ctx, job, trip_ms, false)).await;
            }
            // Copies that waited in the worker would fill its prefetch, and hold up the other keys.
            Some(Admission::Busy) if job.limit.is_some() && !tracking.is_redelivery() => {
                return Box::pin(self.hold(ctx, job, None, true)).await;
            }
            Some(Admission::Busy | Admission::Started | Admission::Waived) | None => return Ok(Start::Busy),
        };
        let run = Arc::new(Run::new(self.writer.clone(), job, key, is_repeat));
        self.writer.batches.keep(lane, &run);
        if let Some(rescues) = self.writer.rescues.as_ref().filter(|_| affects_others) {
            rescues.keep(0, &run);
        }
        if key.1 > 1 || is_repeat {
            let cursor = match self.writer.cursors.save(key, None).await {
                Err(Error::Superseded) => return Ok(Start::Busy),
                cursor => cursor.map_err(|error| error.to_string())?,
            };
            run.state.lock().cursor = cursor;
        }
        tracking.attach(run.clone());
        Ok(Start::Run(run))
    }

    /// Moves a job whose key has no place for it, or the copy of a running job, from the broker into the outbox.
    async fn hold(
        &self,
        ctx: &JobContext,
        job: Arc<Identity>,
        trip_ms: Option<i64>,
        is_copy: bool,
    ) -> Result<Start, String> {
        let (Some(limited), Some(mut message)) = (&job.limit, read_envelope(ctx, Envelope::clone)) else {
            return Ok(Start::Busy);
        };
        // The job's former queue may be gone when its turn comes.
        (message.queue, message.redeliveries) = (ctx.queue.to_owned(), ctx.redeliveries);
        limited.limit.apply_to(&mut message);
        let is_redelivery = tracking(ctx).is_some_and(Tracking::is_redelivery);
        if is_redelivery {
            mark_started(&mut message);
        }
        let has_had_turn = limited.limit.is_admitted || ctx.attempt > 1 || ctx.deferrals > 0 || is_redelivery;
        let expiry = limited.limit.expiry(&message).filter(|_| !is_copy);
        let until = expiry.and_then(|age| Instant::now().checked_add(age.saturating_sub(message.age())));
        let change = Change::Hold(Arc::new(HeldJob {
            rank: (!is_copy).then(|| rank(&message, trip_ms.or(has_had_turn.then_some(0)))),
            envelope: String::from_utf8_lossy(&message.to_bytes()).into_owned(),
        }));
        let request = Request { id: job.job_id, target: Target::Job(job), change };
        let is_held = matches!(self.writer.batches.request(request).await?, Some(Admission::Full { .. }));
        if let Some((tracking, until)) = tracking(ctx).zip(until).filter(|_| is_held) {
            tracking.attach(Arc::new(HeldUntil(until)));
        }
        Ok(if is_held { Start::Held } else { Start::Busy })
    }

    /// Returns the result for the duplicate of a succeeded job. The first run may have crashed before it published its
    /// answer or the next job. Returns `None` if that job is unknown, so that the handler must run again.
    async fn repeat(&self, ctx: &JobContext, (row, _): RunKey) -> Result<Option<JobResult>, Error> {
        if !ctx.has_next_job() && read_envelope(ctx, has_asker) != Some(true) {
            return Ok(Some(discard(JobState::Succeeded)));
        }
        let (answer, successor) = self.statuses.success(row).await?;
        let changed = match serde_json::from_str(&successor) {
            Ok(changed) => changed,
            Err(_) if ctx.has_next_job() => return Ok(None),
            Err(_) => None,
        };
        repeat_success(ctx, answer, changed);
        Ok(Some(Ok(())))
    }

    /// Returns the result of a run, which its cursor may overrule. Fails if the job must wait for the database.
    async fn judge(&self, run: &Run, ctx: &JobContext, result: JobResult) -> Result<JobResult, String> {
        let (mut certainty, failed_save) = {
            let state = run.state.lock();
            (state.certainty, state.failed_save)
        };
        if result.is_ok() && certainty == Certainty::Followed {
            let committed = self.writer.cursors.read(run.key.0).await.map_err(|error| error.to_string())?;
            certainty = if committed == run.state.lock().cursor { certainty } else { Certainty::Misled };
        }
        let is_retryable = |error: &JobError| error.kind() == JobErrorKind::Retryable;
        if certainty == Certainty::Misled && result.as_ref().err().is_none_or(is_retryable) {
            warn!("{}; call `committed_cursor` after a rollback", Error::RolledBack);
            return Ok(Err(JobError::deferred_msg(MAX_PAUSE, Error::RolledBack.to_string())));
        }
        let Err(error) = result else {
            if ctx.has_next_job() {
                let successor = to_ascii(serde_json::to_string(&changed_next_job(ctx)).unwrap_or_default());
                run.state.lock().successor =
                    Some(successor).filter(|it| it.len() <= MAX_SUCCESSOR_BYTES).unwrap_or_default();
            }
            return Ok(tracking(ctx).map_or(Ok(()), check_answer));
        };
        match failed_save.filter(|_| is_retryable(&error)) {
            None => Ok(Err(error)),
            // The newer run may have lost its delivery, so this may be the job's only message. A deferral resets the
            // redeliveries, without which two copies would replace each other for ever.
            Some(FailedSave::Superseded) => {
                Ok(Err(JobError::deferred_msg(MAX_PAUSE, "a newer run of the job has started")))
            }
            // The handler has blocked its own save, and would do so again.
            Some(FailedSave::TimedOut) if self.writer.cursors.save(run.key, None).await.is_ok() => {
                Ok(Err(error))
            }
            Some(_) => Err(error.to_string()),
        }
    }

    async fn record_outcome(&self, settling: &Settling<'_>) -> Result<(), String> {
        let run = settling.tracking.and_then(Tracking::run::<Run>);
        let ended_as = match &run {
            Some(run) => run.is_repeat.then_some(JobState::Succeeded),
            None => settling.tracking.and_then(Tracking::run::<Duplicate>).map(|duplicate| duplicate.0),
        };
        let own = settling.tracking.filter(|_| ended_as.is_none());
        let request = own.and_then(|it| own_change(settling, it, run.as_deref())).map(|change| match &run {
            Some(run) => Request { id: run.key.0, target: Target::Job(run.job.clone()), change },
            None => {
                let mut job = Identity::in_worker(settling.job, settling.application, own);
                job.keeps_reservation = keeps_reservation(settling);
                Request::new(job, change)
            }
        });
        let reply =
            if let Some(request) = request { self.writer.batches.request(request).await? } else { None };
        if reply == Some(Admission::Busy) {
            settling.tracking.inspect(|tracking| tracking.mark_superseded());
        } else if ended_as != Some(JobState::Succeeded) && reply != Some(Admission::Started) {
            self.record_later_jobs(settling).await?;
        }
        run.inspect(|run| run.has_ended.store(true, Relaxed));
        Ok(())
    }

    /// After an expiry, the first later status shows whether another copy has continued the chain.
    async fn record_later_jobs(&self, settling: &Settling<'_>) -> Result<(), String> {
        let mut requests = later_changes(settling).into_iter();
        if settling.outcome == JobOutcome::Expired
            && let Some(first) = requests.next()
            && self.writer.batches.request(first).await? == Some(Admission::Started)
        {
            return Ok(());
        }
        self.writer.batches.request_all(requests.collect()).await
    }

    /// Starts the retention of a group whose follow-up has finished. After a failure, the group is only kept longer.
    async fn finish_follow_up(&self, job: &Envelope) {
        if let Some(group) = group_of(job)
            && let Some(follow_up) = FollowUp::of(group, job.job_id)
            && let Err(error) =
                Box::pin(self.statuses.change_group(group, |it| it.set_unfinished(follow_up, false))).await
        {
            warn!(%error, %group, "cannot record the end of a follow-up; its group is kept for 90 days");
        }
    }

    /// Ends the waiting jobs in a task. A delayed job would otherwise read as waiting until it is due.
    fn end_cancelled(&self, application: Option<&Arc<Application>>, cancellations: &[Cancellation]) {
        if self.cancelled.add(application, cancellations) {
            let tracker = self.clone();
            tokio::spawn(async move {
                while let Some(cancelled) = tracker.cancelled.take() {
                    // After a failure, a job gets its state when it arrives.
                    let _ = tracker.cancel_rows(cancelled).await;
                }
            });
        }
    }

    async fn cancel_rows(&self, Cancelled { application, cancellations }: Cancelled) -> Result<(), BoxError> {
        let (target, pool) = (application.map_or(Target::Row, Target::RowOf), &self.statuses.pool);
        let cancel =
            |id, cause, at_ms| Request { id, target: target.clone(), change: Change::Cancel(cause, at_ms) };
        self.writer
            .batches
            .request_all(cancellations.iter().map(|it| cancel(it.key, Cause::Id, it.at_ms)).collect())
            .await?;
        let mut tagged = Tagged::find(pool, &cancellations).await?;
        while let (at_ms, Some(page)) = (tagged.next_time(), tagged.next_statuses(pool).await?) {
            let requests =
                page.into_iter().map(|(id, enqueued_at_ms)| cancel(id, Cause::Tag { enqueued_at_ms }, at_ms));
            self.writer.batches.request_all(requests.collect()).await?;
        }
        Ok(())
    }
}

fn discard(state: JobState) -> JobResult {
    Err(JobError::discard_msg(format!("the job's status is already `{state}`")))
}

/// Fails for an answer that can't be stored. A follow-up would otherwise miss it without notice.
fn check_answer(tracking: &Tracking) -> JobResult {
    let why = match tracking.answer() {
        Some(Err(why)) => format!("does not survive JSON: {why}"),
        Some(Ok(answer)) if answer.get().len() > Progress::MAX_BYTES => format!(
            "has {} bytes, and {} is the maximum: store the data elsewhere, and answer with its key",
            answer.get().len(),
            Progress::MAX_BYTES
        ),
        _ => return Ok(()),
    };
    Err(JobError::fatal_msg(format!("the handler succeeded, but its answer {why}")))
}
