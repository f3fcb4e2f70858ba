//! The limited jobs that a worker can't start, and those that have paused their key.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    BoxFuture, Envelope, JobError, JobResult, Settlement, Settling,
    store::{Application, Tracking, lock_of_unstarted_run, mark_started, read_envelope},
};
use tokio::time::timeout;
use tracing::warn;

use super::MAX_PAUSE;
use crate::{
    Result,
    database::{Database, Mode, Pool, transact},
    feature::{
        concurrency::{schedules::ScheduledRun, unique_keys::keep_keys_of_held, upkeep::pause_key},
        job_key::JobKey,
        status::{
            change::{Change, HeldJob, Start, Wish, imported_at},
            identity::Identity,
            request::StatusRequest,
            verdict::Verdict,
        },
    },
    table::{
        key_id::{KeyId, Rank},
        time::signed,
    },
    tracker::{
        Tracker,
        run::Run,
        start::{HoldCause, Starter},
    },
};

/// Number of deferrals up to which a job that has paused its key keeps its turn. A service may refuse one job forever, which
/// would then take its key's place after each pause.
const DEFERRALS_AT_FRONT: u32 = 2;

/// Length from which a pause extends the unique keys of the jobs that are already held. That reads the key's whole backlog.
const MIN_PAUSE_FOR_UNIQUE_KEYS: Duration = Duration::from_mins(1);

impl<DB: Database> Tracker<DB> {
    /// Reserves a place ahead of the job's permit. Without a reply, the job's start decides.
    pub(super) fn ask_for_place(
        &self,
        message: &Envelope,
        tracking: &Tracking,
        application: &Application,
    ) -> Option<BoxFuture<'static, bool>> {
        let job = Identity::starting(message, application, tracking);
        if job.limit.is_none() || self.batches.check_outage().is_err() {
            return None;
        }
        let start = Start {
            wish: Wish::Place,
            attempt: message.attempt.into(),
            replays: message.replays.into(),
            enqueued_at: signed(message.enqueued_at_ms),
            imported_at: imported_at(message),
            is_redelivery: false,
            exclusion: None,
            lease: 0,
        };
        let mut request = StatusRequest::of_job(job, Change::Start(start));
        request.replacement = JobKey::of(message).and_then(JobKey::replacement);
        let reply = timeout(MAX_PAUSE, self.batches.request(request));
        Some(Box::pin(async {
            match reply.await {
                Ok(Ok(verdict)) => verdict == Some(Verdict::Placed),
                _ => true,
            }
        }))
    }

    /// Pauses the key of a run that has asked for that, and holds its deferred job. The run keeps its place meanwhile,
    /// so no other job takes that.
    pub(super) async fn pause_key_of(&self, settling: &Settling<'_>, run: &Run) -> Result<(), String> {
        let Some(tracking) = settling.tracking.filter(|tracking| !tracking.is_stored()) else {
            return Ok(());
        };
        let (Some((delay, reason)), Some(limited)) = (tracking.key_pause(), &run.job.limit) else {
            return Ok(());
        };
        // As for a deferral, zero stands for the shortest delay.
        let delay = if delay.is_zero() { MAX_PAUSE } else { *delay };
        let pausing = pause_key(&self.statuses.pool, &limited.key, delay, reason);
        if pausing.await.map_err(|error| error.to_string())? >= MIN_PAUSE_FOR_UNIQUE_KEYS {
            tokio::spawn(extend_unique_keys(self.statuses.pool.for_upkeep(), limited.key.id, delay));
        }

        let Settlement::Defer { next, .. } = settling.settlement else { return Ok(()) };
        let mut message = next.clone();
        run.queue.clone_into(&mut message.queue);
        limited.key.limit.apply_to(&mut message);
        let rank = Rank::of(&message, (message.deferrals <= DEFERRALS_AT_FRONT).then_some(0));
        let change = Change::Hold(Arc::new(HeldJob { rank: Some(rank), job: message }));
        let request = StatusRequest::of_job(run.job.clone(), change);
        if self.batches.request(request).await? == Some(Verdict::Held) {
            tracking.mark_stored();
        }
        Ok(())
    }
}

impl<DB: Database> Starter<'_, DB> {
    /// Moves a job whose key has no place for it, or the copy of a running job, from the broker into the outbox.
    pub(super) async fn hold(&self, job: Arc<Identity>, cause: HoldCause) -> Result<JobResult, String> {
        let Starter { tracker, ctx, tracking } = self;
        let Some((limited, mut message)) = job.limit.as_ref().zip(read_envelope(ctx, Envelope::clone)) else {
            return Ok(self.requeue());
        };
        // The job's former queue may be gone when its turn comes.
        ctx.queue.clone_into(&mut message.queue);
        message.redeliveries = ctx.redeliveries;
        limited.key.limit.apply_to(&mut message);
        if tracking.is_redelivery() {
            mark_started(&mut message);
        }

        if let Some(lock) = lock_of_unstarted_run(&message) {
            let run = ScheduledRun { job: &job, limited, lock: &lock, message: &message };
            let asking = transact!(&tracker.statuses.pool, Mode::WRITE, |tx| run.may_be_held(tx).await);
            if !asking.await.map_err(|error| error.to_string())? {
                warn!(
                    job_id = %ctx.job_id, job_type = ctx.job_type,
                    "run skipped, because an earlier run of its schedule still waits for a place"
                );
                return Ok(Err(JobError::discard_msg(
                    "an earlier run of its schedule still waits for a place",
                )));
            }
        }

        let rank = match cause {
            HoldCause::Full { trip_ms } => Some(Rank::of(&message, trip_ms)),
            HoldCause::OtherCopyRuns => None,
        };
        let change = Change::Hold(Arc::new(HeldJob { rank, job: message }));
        let verdict = tracker.batches.request(StatusRequest::of_job(job, change)).await?;
        Ok(if verdict == Some(Verdict::Held) { Err(queuey_core::store::held()) } else { self.requeue() })
    }
}

async fn extend_unique_keys(pool: Pool, key: KeyId, pause: Duration) {
    if let Err(error) = keep_keys_of_held(&pool, key, pause).await
        && !pool.is_closed()
    {
        warn!(%error, "cannot extend the unique keys of a paused key's jobs; they last for their `free_after`");
    }
}
