//! One run of a tracked job: its lease, its progress and its cursor.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::{
    JobContext, JobError, JobErrorKind, JobResult,
    status::Fraction,
    store::{Tracking, changed_next_job, postponed, sql_millis as millis, tracking},
};
use tokio::sync::Notify;
use tracing::warn;

use super::{
    MAX_PAUSE,
    waits::{Ending, Waits},
};
use crate::{
    Error, Result,
    database::{
        Mode, Pool,
        batcher::{Batcher, LeaseHolder},
        lease::Lease,
        transact,
    },
    feature::{
        signals::MAX_JSON_BYTES,
        status::{
            change::{Change, Reporter},
            identity::Identity,
            request::{StatusRequest, Target},
            verdict::Verdict,
        },
    },
    table::{cursors, cursors::RunId, jobs::job_row::Successor, signals::SignalRow},
};

/// One run of a job. It keeps its lease until it is dropped or has reported its outcome.
pub(super) struct Run {
    pub(super) pool: Pool,
    pub(super) batches: Arc<Batcher<StatusRequest>>,
    pub(super) job: Arc<Identity>,
    pub(super) id: RunId,
    /// The queue that has delivered the job.
    pub(super) queue: &'static str,
    pub(super) lease: Lease,
    /// The time that each renewal stores. A run that excludes redeliveries may renew more often than this needs.
    pub(super) stored_lease: Duration,
    /// True if the job has succeeded before, and runs again only to continue its chain.
    pub(super) is_repeat: bool,
    /// Fires when another run has taken its place.
    pub(super) displaced: Notify,
    pub(super) state: Mutex<RunState>,
}

/// The values of a run that its handler changes.
#[derive(Default)]
pub(super) struct RunState {
    pub(super) cursor: Option<String>,
    pub(super) certainty: Certainty,
    pub(super) successor: Successor,
    pub(super) progress: Option<Fraction>,
    /// The progress in the last renewal, unless that has failed.
    reported: Option<Fraction>,
    /// `None` unless the last save of a cursor has failed.
    pub(super) failed_save: Option<FailedSave>,
    pub(super) waits: Waits,
    /// The rows of the job's waits, as the run has last read them.
    pub(super) signals: Vec<SignalRow>,
}

/// The knowledge whether the cursor in memory is the stored one. The tracker doesn't see a handler's commits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Certainty {
    #[default]
    Committed,
    /// The cursor was written in a transaction of the handler.
    Written,
    /// The handler has read that cursor, so its next step depends on the commit.
    Followed,
    /// The handler has followed a cursor that was rolled back.
    Misled,
}

/// Reason for which a cursor was not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailedSave {
    Superseded,
    /// The save waited too long, in an outage or for the handler's own transaction.
    TimedOut,
    Outage,
}

impl Run {
    pub(super) fn reporter(&self) -> Reporter {
        Reporter { run: self.id.number, progress: self.state.lock().progress }
    }

    /// Ends the lease of a run that was aborted or has lost its delivery.
    pub(super) fn abandon(&self) {
        if self.lease.end() {
            self.batches.send(self.renew_for(Duration::ZERO));
        }
    }

    /// Excludes the earlier runs from the cursor, and returns it.
    pub(super) async fn take_over_cursor(&self) -> Result<Option<String>> {
        Box::pin(transact!(&self.pool, Mode::WRITE, |tx| cursors::take_over(tx, self.id).await)).await
    }

    pub(super) async fn committed_cursor(&self) -> Result<Option<String>> {
        Box::pin(transact!(&self.pool, Mode::Read, |tx| cursors::read(tx, self.id.row).await)).await
    }

    /// Returns the result of the run, which its waits and its cursor may overrule. Fails if the job must wait for the database.
    pub(super) async fn judge(&self, ctx: &JobContext, result: JobResult) -> Result<JobResult, String> {
        let ending = self.state.lock().waits.ending();
        match ending {
            // The delay applies only if the job can't fall asleep, and so must read its wait again.
            Some(Ending::Sleep(_)) => return Ok(Err(postponed(MAX_PAUSE, "it waits for a signal"))),
            Some(ending) => return Ok(Err(ending.to_error())),
            None => {}
        }
        let kind = result.as_ref().err().map(JobError::kind);
        if kind.is_some_and(|kind| kind != JobErrorKind::Retryable) {
            return Ok(result);
        }
        if self.is_misled(&result).await.map_err(|error| error.to_string())? {
            warn!(
                job_id = %ctx.job_id, job_type = ctx.job_type,
                "{}; call `committed_cursor` after a rollback", Error::RolledBack
            );
            return Ok(Err(JobError::deferred_msg(MAX_PAUSE, Error::RolledBack.to_string())));
        }
        if let Err(error) = result {
            return self.judge_failure(error).await.map(Err);
        }
        if ctx.has_next_job() {
            self.state.lock().successor = Successor::new(changed_next_job(ctx).as_ref());
        }
        Ok(tracking(ctx).map_or(Ok(()), check_answer))
    }

    /// Returns `true` if the result rests on a cursor that was rolled back.
    async fn is_misled(&self, result: &JobResult) -> Result<bool> {
        let certainty = self.state.lock().certainty;
        if certainty == Certainty::Followed && result.is_ok() {
            let committed = self.committed_cursor().await?;
            return Ok(committed != self.state.lock().cursor);
        }
        Ok(certainty == Certainty::Misled)
    }

    async fn judge_failure(&self, error: JobError) -> Result<JobError, String> {
        let failed_save = self.state.lock().failed_save;
        match failed_save {
            None => Ok(error),
            // The newer run may have lost its delivery, so this may be the job's only message. A deferral resets the
            // redeliveries, without which two copies would replace each other for ever.
            Some(FailedSave::Superseded) => {
                Ok(JobError::deferred_msg(MAX_PAUSE, "a newer run of the job has started"))
            }
            // The handler has blocked its own save, and would do so again.
            Some(FailedSave::TimedOut) if self.take_over_cursor().await.is_ok() => Ok(error),
            Some(_) => Err(error.to_string()),
        }
    }

    fn renew_for(&self, lease: Duration) -> StatusRequest {
        let by = self.reporter();
        self.state.lock().reported = by.progress;
        StatusRequest::new(
            self.id.row,
            Target::RunOf(self.job.clone()),
            Change::Renew { by, lease: millis(lease) },
        )
    }
}

impl LeaseHolder<StatusRequest> for Run {
    fn lease(&self) -> &Lease {
        &self.lease
    }

    fn renewal(&self) -> StatusRequest {
        self.renew_for(self.stored_lease)
    }

    fn has_news(&self) -> bool {
        let state = self.state.lock();
        state.progress != state.reported
    }

    fn on_renewal(&self, reply: Result<Option<Verdict>, String>) {
        match reply {
            Ok(Some(Verdict::Displaced)) => self.displaced.notify_one(),
            Ok(_) => {}
            Err(_) => self.state.lock().reported = None,
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// Fails for an answer that can't be stored. A follow-up would otherwise miss it without notice.
fn check_answer(tracking: &Tracking) -> JobResult {
    let why = match tracking.answer() {
        Some(Err(why)) => format!("does not survive JSON: {why}"),
        Some(Ok(answer)) if answer.get().len() > MAX_JSON_BYTES => format!(
            "has {} bytes, and {} is the maximum: store the data elsewhere, and answer with its key",
            answer.get().len(),
            MAX_JSON_BYTES
        ),
        _ => return Ok(()),
    };
    Err(JobError::fatal_msg(format!("the handler succeeded, but its answer {why}")))
}
