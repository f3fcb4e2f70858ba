//! The tracker as a layer: admits each run of a tracked job, and records each outcome before its settlement.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use queuey_core::{
    BoxError, BoxFuture, Envelope, JobContext, JobResult, Layer, Next, Settling,
    observe::JobOutcome,
    store::{Application, Cancellation, ProblemReporter, StoreLayer, StorePool, Tracking, tracking},
};
use tokio::time::sleep;
use tracing::warn;

use crate::{
    Result,
    database::Database,
    feature::{cancellations::Cancelled, tracking::TRACKER_NAME},
    tracker::{Tracker, run::Run, start::Starter, watch::watch},
};

/// Pause before another try to record a cancellation.
const CANCEL_RETRY_PAUSE: Duration = Duration::from_secs(2);

impl<DB: Database> Layer for Tracker<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let Some(tracking) = tracking(&ctx) else { return next.run(ctx).await };
        // The box keeps the future of an untracked job small.
        Box::pin(self.run_tracked(&ctx, tracking, next)).await
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if settling.tracking.is_some() || settling.job.needs_tracker() {
            self.end(settling).await?;
        }
        if settling.outcome.is_final() && !matches!(settling.outcome, JobOutcome::Dead(_)) {
            self.finish_follow_up(settling.job).await;
        }
        Ok(())
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some(TRACKER_NAME)
    }

    fn is_tracker(&self) -> bool {
        true
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl<DB: Database> StoreLayer for Tracker<DB> {
    fn scope(&self) -> Option<&str> {
        self.reader.scope.as_deref()
    }

    fn on_cancelled(&self, application: &Arc<Application>, cancellations: &[Cancellation]) {
        self.end_cancelled(application, cancellations);
    }

    fn reserve_place(
        &self,
        job: &Envelope,
        tracking: &Tracking,
        application: &Application,
    ) -> Option<BoxFuture<'static, bool>> {
        self.ask_for_place(job, tracking, application)
    }

    fn pool(&self) -> Option<&dyn StorePool> {
        Some(&self.statuses.pool)
    }

    fn watch_held_jobs(&self, application: &Application, health: ProblemReporter) {
        tokio::spawn(watch(self.statuses.pool.for_upkeep(), application.scope.clone(), health));
    }
}

impl<DB: Database> Tracker<DB> {
    async fn run_tracked(&self, ctx: &JobContext, tracking: &Tracking, next: Next) -> JobResult {
        let starter = Starter { tracker: self, ctx, tracking };
        let outcome = match Box::pin(starter.start()).await {
            Ok(ControlFlow::Continue(run)) => {
                run.judge(ctx, self.watch_place(&run, tracking, next.run(ctx.clone())).await).await
            }
            Ok(ControlFlow::Break(result)) => Ok(result),
            Err(error) => Err(error),
        };
        outcome.unwrap_or_else(|error| {
            warn!(
                job_id = %ctx.job_id,
                job_type = ctx.job_type,
                error,
                "cannot record the job's start or its cursor; requeuing it without using up an attempt"
            );
            tracking.report(format!("tracked jobs wait for the database: {error}"));
            starter.requeue()
        })
    }

    /// Runs a handler, and tells it if another run takes its place.
    async fn watch_place(
        &self,
        run: &Run,
        tracking: &Tracking,
        mut handler: BoxFuture<'static, JobResult>,
    ) -> JobResult {
        if self.excludes_other_runs(&run.job) {
            tokio::select! {
                biased;
                result = &mut handler => return result,
                () = run.displaced.notified() => tracking.mark_displaced(),
            }
            warn!(
                job_id = %run.job.job_id, job_type = run.job.job_type,
                "the job's lease has expired, and another run has taken its place"
            );
        }
        handler.await
    }

    /// Ends the waiting jobs in a task. A delayed job would otherwise read as waiting until it is due.
    fn end_cancelled(&self, application: &Arc<Application>, cancellations: &[Cancellation]) {
        if self.cancelled.add(application, cancellations) {
            let tracker = self.clone();
            tokio::spawn(async move {
                while let Some(cancelled) = tracker.cancelled.take() {
                    if let Err(error) = tracker.statuses.cancel_jobs(&tracker.batches, &cancelled).await {
                        tokio::spawn(tracker.clone().retry_cancelled(cancelled, error));
                    }
                }
            });
        }
    }

    /// Reports a failure, and adds the cancellations again unless their worker has ended. The next worker reads them from the log.
    async fn retry_cancelled(self, cancelled: Cancelled, error: BoxError) {
        if self.statuses.pool.is_closed() {
            return;
        }
        warn!(%error, "cannot record a cancellation in the statuses of its jobs; retrying");
        let application = Arc::downgrade(&cancelled.application);
        drop(cancelled.application);
        sleep(CANCEL_RETRY_PAUSE).await;
        if let Some(application) = application.upgrade() {
            self.end_cancelled(&application, &cancelled.cancellations);
        }
    }
}
