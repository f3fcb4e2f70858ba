//! The start of a tracked job.

use std::{
    ops::{
        ControlFlow,
        ControlFlow::{Break, Continue},
    },
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    JobContext, JobError, JobResult,
    status::JobState,
    store::{
        CancelledWith, Tracking, application, cancelled, has_asker, read_envelope, repeat_success,
        requeue_after, sql_millis as millis,
    },
};
use serde_json::value::RawValue;
use tokio::{sync::Notify, time::Instant};
use uuid::Uuid;

use super::MAX_PAUSE;
use crate::{
    Error, Result,
    database::{Database, Mode, lease::Lease, records::Json, transact},
    feature::{
        job_key::JobKey,
        status::{
            change::{Change, Start, Wish, imported_at},
            identity::Identity,
            request::StatusRequest,
            verdict::StartVerdict,
        },
    },
    table::{
        cursors::RunId,
        jobs,
        jobs::plain::DeclaredNames,
        time::{NEVER, signed},
    },
    tracker::{Tracker, run::Run},
};

/// A step's value, or the result of a delivery that doesn't reach its handler. An error means that the job waits for the database.
type Step<T> = Result<ControlFlow<JobResult, T>, String>;

/// A delivery that asks to run.
pub(super) struct Starter<'a, DB: Database> {
    pub(super) tracker: &'a Tracker<DB>,
    pub(super) ctx: &'a JobContext,
    pub(super) tracking: &'a Tracking,
}

/// The reason for which a delivery moves from the broker into the outbox.
pub(super) enum HoldCause {
    /// See [`StartVerdict::Full`].
    Full { trip_ms: Option<i64> },
    /// See [`StartVerdict::Busy`].
    OtherCopyRuns,
}

impl<DB: Database> Starter<'_, DB> {
    pub(super) async fn start(&self) -> Step<Arc<Run>> {
        // 1. Read the job's identity and its limit from the message.
        let Some(job) = self.identify() else { return Ok(Break(self.requeue())) };

        // 2. Record the start, if the job's status, its unique key and its limit allow that.
        let verdict = self.ask_to_start(&job).await?;

        // 3. Hold, requeue or drop a delivery that may not run.
        let run = match self.follow(verdict, job).await? {
            Continue(run) => run,
            Break(result) => return Ok(Break(result)),
        };

        // 4. Keep the lease until the outcome is recorded.
        self.tracker.batches.keep(&run);

        // 5. Take over the cursor of an earlier run.
        self.resume(run).await
    }

    pub(super) fn requeue(&self) -> JobResult {
        Err(requeue_after(MAX_PAUSE.min(self.lease() / 10)))
    }

    fn identify(&self) -> Option<Arc<Identity>> {
        let application = application(self.ctx)?;
        read_envelope(self.ctx, |message| {
            let mut job = Identity::starting(message, application, self.tracking);
            let names = DeclaredNames {
                job_type: self.ctx.job_type,
                queue: self.ctx.queue,
                scope: application.scope.as_str().into(),
            };
            let is_plain = job.is_plain(&names) && self.tracking.exclusion().is_none();
            job.plain = is_plain.then_some(names);
            Arc::new(job)
        })
    }

    async fn ask_to_start(&self, job: &Arc<Identity>) -> Result<StartVerdict, String> {
        let key = JobKey::of_running(self.ctx);
        let is_exclusive = self.tracker.excludes_other_runs(job);
        let start = Start {
            wish: if self.tracking.lacks_permit() { Wish::Hold } else { Wish::Run },
            attempt: self.ctx.attempt.into(),
            replays: self.ctx.replays.into(),
            enqueued_at: signed(job.enqueued_at_ms),
            imported_at: read_envelope(self.ctx, imported_at).flatten(),
            is_redelivery: self.ctx.redeliveries > 0 || is_exclusive && self.tracking.is_redelivery(),
            exclusion: if is_exclusive { Some(NEVER) } else { self.tracking.exclusion().map(millis) },
            lease: millis(self.tracker.lease),
        };
        let mut request = StatusRequest::of_job(job.clone(), Change::Start(start));
        // Each transaction that got `Exists` has locked the key, so the run follows its commit.
        request.key_change = key.and_then(JobKey::change_at_start);
        request.replacement = key.and_then(JobKey::replacement);
        self.tracker.batches.check_outage()?;
        let reply = self.tracker.commit(request, self.ctx.job_type).await;
        if job.recorded.get().is_some() {
            self.tracking.mark_recorded();
        }
        reply.map(StartVerdict::of)
    }

    async fn follow(&self, verdict: StartVerdict, job: Arc<Identity>) -> Step<Arc<Run>> {
        let result = match verdict {
            StartVerdict::Run(id) => return Ok(Continue(self.new_run(job, id, false))),
            StartVerdict::Succeeded(id) => return Box::pin(self.repeat(job, id)).await,
            StartVerdict::Cancelled { is_of_group } => {
                let with = if is_of_group { CancelledWith::Group } else { CancelledWith::Nothing };
                self.duplicate(JobState::Cancelled, Err(cancelled(with)))
            }
            // The first delivery may have crashed before it published the dead letter.
            StartVerdict::Ended(JobState::Dead, error) => {
                self.duplicate(JobState::Dead, Err(JobError::fatal_msg(error)))
            }
            StartVerdict::Ended(state, _) => self.discard(state),
            StartVerdict::AwaitCommit => Err(self.tracker.releaser.await_commit()),
            StartVerdict::Replaced(by) => {
                Box::pin(self.record_merge(job, by)).await?;
                Err(cancelled(CancelledWith::Nothing))
            }
            StartVerdict::Full { trip_ms } => Box::pin(self.hold(job, HoldCause::Full { trip_ms })).await?,
            // Copies that waited in the worker would fill its prefetch, and hold up the other keys.
            StartVerdict::Busy if job.limit.is_some() && !self.tracking.is_redelivery() => {
                Box::pin(self.hold(job, HoldCause::OtherCopyRuns)).await?
            }
            StartVerdict::Busy => self.requeue(),
        };
        Ok(Break(result))
    }

    /// Names the survivor in the status of a merged job. An enqueue that replaces a job has ended its status itself.
    async fn record_merge(&self, job: Arc<Identity>, survivor: Uuid) -> Result<(), String> {
        if JobKey::of_running(self.ctx).is_some_and(|key| key.merge_delay.is_some()) {
            let reason = format!("it was merged into job {survivor}").into();
            let lapse = Change::Lapse { state: JobState::Cancelled, reason };
            self.tracker.batches.request(StatusRequest::of_job(job, lapse)).await?;
        }
        Ok(())
    }

    async fn resume(&self, run: Arc<Run>) -> Step<Arc<Run>> {
        if run.id.number > 1 || run.is_repeat {
            self.tracking.mark_earlier_run();
            match run.take_over_cursor().await {
                Ok(cursor) => run.state.lock().cursor = cursor,
                Err(Error::Superseded) => return Ok(Break(self.requeue())),
                Err(error) => return Err(error.to_string()),
            }
        }
        self.tracking.attach(run.clone());
        self.tracking.call_at_end(|tracking| tracking.run::<Run>().iter().for_each(|run| run.abandon()));
        Ok(Continue(run))
    }

    /// Handles the duplicate of a succeeded job, whose first run may have crashed before it published its answer or the next
    /// job. If that job is unknown, the handler must run again.
    async fn repeat(&self, job: Arc<Identity>, id: RunId) -> Step<Arc<Run>> {
        if !self.ctx.has_next_job() && read_envelope(self.ctx, has_asker) != Some(true) {
            return Ok(Break(self.discard(JobState::Succeeded)));
        }
        let reading =
            transact!(&self.tracker.statuses.pool, Mode::Read, |tx| jobs::read_success(tx, id.row).await);
        let success = reading.await.map_err(|error| error.to_string())?;
        let changed = match success.successor.changed_job() {
            Ok(changed) => changed,
            Err(_) if self.tracking.lacks_permit() => return Ok(Break(self.requeue())),
            Err(_) if self.ctx.has_next_job() => return Ok(Continue(self.new_run(job, id, true))),
            Err(_) => None,
        };
        let answer = success.answer.map(|Json(answer)| RawValue::from_string(answer)).transpose();
        repeat_success(self.ctx, answer.map_err(|error| error.to_string())?, changed);
        Ok(Break(self.duplicate(JobState::Succeeded, Ok(()))))
    }

    fn new_run(&self, job: Arc<Identity>, id: RunId, is_repeat: bool) -> Arc<Run> {
        let lease = Lease::new(self.lease(), Instant::now());
        if is_repeat {
            lease.end();
        }
        let Tracker { statuses, batches, .. } = self.tracker;
        Arc::new(Run {
            pool: statuses.pool.clone(),
            batches: batches.clone(),
            job,
            id,
            queue: self.ctx.queue,
            lease,
            stored_lease: self.tracker.lease,
            is_repeat,
            displaced: Notify::new(),
            state: Mutex::default(),
        })
    }

    fn discard(&self, state: JobState) -> JobResult {
        self.duplicate(state, Err(JobError::discard_msg(format!("the job's status is already `{state}`"))))
    }

    fn duplicate(&self, state: JobState, result: JobResult) -> JobResult {
        self.tracking.mark_duplicate(state);
        result
    }

    /// Returns the time within which a run must renew its lease.
    fn lease(&self) -> Duration {
        self.tracker.lease.min(self.tracking.exclusion().unwrap_or(Duration::MAX))
    }
}
