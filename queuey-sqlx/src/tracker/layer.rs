//! The tracker as a layer: admits each run of a tracked job, and records each outcome before its settlement.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use queuey_core::{
    BoxError, JobContext, JobError, JobErrorKind, JobResult, Layer, Next, Settlement, Settling,
    observe::JobOutcome,
    status::JobState,
    store::{Tracking, requeue_after, sql_millis as millis, tracking},
};
use tracing::warn;
use uuid::Uuid;

use super::{
    Progress, Tracker,
    writer::{FailedSave, Run},
};
use crate::{
    Database, Error,
    status::{
        changes::Request,
        job_row::{Admission, Change},
        jobs::MAX_ROWS,
    },
};

/// Longest pause before the requeue of a job that can't start.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Record of a delivery whose job had ended in this state before.
struct Duplicate(JobState);

impl<DB: Database> Layer for Tracker<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let Some(tracking) = tracking(&ctx) else { return next.run(ctx).await };
        let requeue = || Err(requeue_after(MAX_PAUSE.min(self.writer.lease / 10)));
        let run = match self.start(&ctx, tracking).await {
            Ok(Start::Run(run)) => run,
            Ok(Start::Busy) => return requeue(),
            Ok(Start::Ended(state, error)) => {
                tracking.attach(Arc::new(Duplicate(state)));
                return match state {
                    // The first run may have crashed before it published the next job, which it may have changed.
                    JobState::Succeeded if ctx.has_next_job() => next.run(ctx).await,
                    // The first delivery may have crashed before it published the dead letter.
                    JobState::Dead => Err(JobError::fatal_msg(error)),
                    _ => Err(JobError::discard_msg(format!(
                        "the job's status is already `{}`",
                        state.as_str()
                    ))),
                };
            }
            Err(error) => {
                warn!(error, "cannot record the job's start; requeuing the job without running it");
                tracking.report(format!("tracked jobs wait for the database: {error}"));
                return requeue();
            }
        };
        let Err(error) = next.run(ctx.clone()).await else { return check_answer(tracking) };
        let failed_save = run.state.lock().failed_save;
        match failed_save.filter(|_| error.kind() == JobErrorKind::Retryable) {
            None => Err(error),
            // The newer run may have lost its delivery, so this may be the job's only message. A deferral resets the
            // redeliveries, without which two copies would replace each other for ever.
            Some(FailedSave::Superseded) => {
                Err(JobError::deferred_msg(MAX_PAUSE, "a newer run of the job has started"))
            }
            // The handler has blocked its own save, and would do so again.
            Some(FailedSave::TimedOut) if self.writer.storage.save(run.key, None).await.is_ok() => Err(error),
            Some(_) => {
                warn!(%error, "the job can't save its cursor; requeuing it without using up an attempt");
                tracking.report(format!("tracked jobs wait for the database: {error}"));
                requeue()
            }
        }
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if settling.tracking.is_none() && !settling.job.needs_tracker() {
            return Ok(());
        }
        let run = settling.tracking.and_then(Tracking::run::<Run>);
        let duplicate = settling.tracking.and_then(Tracking::run::<Duplicate>);
        let own = settling.tracking.filter(|_| duplicate.is_none());
        let own = own.and_then(|tracking| own_change(settling, tracking, run.as_deref()));
        let reply = match own {
            Some(change) => self.writer.request(Request::new(settling.job, change)).await?,
            None => None,
        };
        if reply == Some(Admission::Busy) {
            settling.tracking.inspect(|tracking| tracking.mark_superseded());
        } else if duplicate.is_none_or(|duplicate| duplicate.0 != JobState::Succeeded) {
            self.writer.request_all(later_changes(settling)).await?;
        }
        run.inspect(|run| run.has_ended.store(true, Relaxed));
        Ok(())
    }

    /// Ends the waiting jobs at once. A delayed job would otherwise read as waiting until it is due.
    fn on_cancellations(&self, job_ids: &[Uuid]) {
        let (writer, job_ids) = (self.writer.clone(), job_ids.to_vec());
        tokio::spawn(async move {
            for ids in job_ids.chunks(MAX_ROWS) {
                let cancel =
                    |id: &Uuid| Request { id: *id, names: None, change: Change::Cancel { of_group: false } };
                // After a failure, a job gets its state when it arrives.
                let _ = writer.request_all(ids.iter().map(cancel).collect()).await;
            }
        });
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some("queuey_sqlx::Tracker")
    }
}

/// An [`Admission`] with its run.
enum Start {
    Run(Arc<Run>),
    Busy,
    Ended(JobState, String),
}

impl<DB: Database> Tracker<DB> {
    async fn start(&self, ctx: &JobContext, tracking: &Tracking) -> Result<Start, String> {
        let change = Change::Start {
            attempt: ctx.attempt.into(),
            replays: ctx.replays.into(),
            is_redelivery: ctx.redeliveries > 0,
            lease: millis(self.writer.lease),
        };
        let names = Some((ctx.job_type.to_owned(), ctx.queue.to_owned()));
        let run = match self.writer.request(Request { id: ctx.job_id, names, change }).await? {
            Some(Admission::Run(number)) => self.writer.begin_run((ctx.job_id, number)),
            Some(Admission::Ended(state, error)) => return Ok(Start::Ended(state, error)),
            Some(Admission::Busy) | None => return Ok(Start::Busy),
        };
        if run.key.1 > 1 {
            let cursor = match self.writer.storage.save(run.key, None).await {
                Err(Error::Superseded) => return Ok(Start::Busy),
                cursor => cursor.map_err(|error| error.to_string())?,
            };
            run.state.lock().cursor = cursor;
        }
        tracking.attach(run.clone());
        Ok(Start::Run(run))
    }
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

/// Returns the change of the settled job, or `None` if its row stays as it is.
fn own_change(settling: &Settling<'_>, tracking: &Tracking, run: Option<&Run>) -> Option<Change> {
    let (by, Settling { job, reason, .. }) = (run.map(Run::reporter), settling);
    let (attempt, replays) = (job.attempt.into(), job.replays.into());
    let end = |state, text| Change::End { by, state, attempt, replays, text };
    let wait = |delay: &Duration, error| Change::Wait { by, delay: millis(*delay), error };
    Some(match (settling.outcome, settling.settlement) {
        (JobOutcome::Succeeded, _) => {
            let answer = tracking.answer().and_then(Result::ok).map(|answer| answer.get().to_owned());
            end(JobState::Succeeded, answer.filter(|it| it.len() <= Progress::MAX_BYTES).unwrap_or_default())
        }
        (JobOutcome::Dead(_), _) => end(JobState::Dead, (*reason).to_owned()),
        (JobOutcome::Discarded, _) => end(JobState::Discarded, (*reason).to_owned()),
        (JobOutcome::Cancelled, _) => end(JobState::Cancelled, (*reason).to_owned()),
        (JobOutcome::Expired, _) => {
            Change::Lapse { state: JobState::Cancelled, reason: "the job expired before it started" }
        }
        (_, Settlement::Retry { delay, .. }) => wait(delay, Some((attempt, (*reason).to_owned()))),
        (_, Settlement::Defer { delay, .. }) => wait(delay, None),
        _ if by.is_some() => wait(&Duration::ZERO, None),
        _ => return None,
    })
}

/// Returns the changes of the later tracked jobs of a chain: the next is due, or all end with the settled job.
fn later_changes(settling: &Settling<'_>) -> Vec<Request> {
    let state = match (settling.outcome, settling.settlement) {
        (_, Settlement::Continue(chain)) if chain.next.is_tracked() => {
            return vec![Request::new(
                &chain.next,
                Change::Wait { by: None, delay: millis(chain.delay), error: None },
            )];
        }
        (JobOutcome::Discarded, _) => JobState::Discarded,
        (JobOutcome::Cancelled | JobOutcome::Expired, _) => JobState::Cancelled,
        _ => return Vec::new(),
    };
    let lapse = Change::Lapse { state, reason: "an earlier job has ended its chain" };
    let rest = settling.job.rest_of_chain().unwrap_or_default();
    rest.iter().filter(|job| job.is_tracked()).map(|job| Request::new(job, lapse.clone())).collect()
}
