//! The task that runs the pipeline, and the executor's record of its job.
//!
//! Each running job has its own task, so it can be aborted individually, and an uncaught panic affects only
//! that job. Tasks are reused, because a spawn takes longer than a short job.
//!
//! A runner gets each job from the executor, at the cost of one wake-up. If runners took jobs from the backlog
//! without yielding, a handler that blocks its thread would also block the task that the previous job woke.

use std::sync::Arc;

use tokio::task::JoinHandle;
use tracing::{Instrument, Span, error};
use uuid::Uuid;

use crate::worker::{
    answer_times::Question,
    delivery::{Execution, InFlight, IsolationBarrier},
    prefetch::PrefetchPermit,
    run::{
        mailbox::Mailbox,
        pipeline::{Disposition, Pipeline, Progress},
    },
    shared::WorkerShared,
    start::{decide::Skip, starter::HeldSlot},
};

/// Task that runs one job after the other; aborted on drop.
pub(super) struct Runner {
    /// Holds at most one job, because only an idle runner gets a job.
    pub(super) mailbox: Arc<Mailbox<Assignment>>,
    pub(super) task: JoinHandle<()>,
    pub(super) in_flight: Arc<InFlight>,
    /// `None` while the runner is idle.
    pub(super) job: Option<AssignedJob>,
}

/// Arguments of [`Pipeline::execute`], and the span of the job.
pub(super) struct Assignment {
    pub(super) execution: Execution,
    pub(super) skip: Option<Skip>,
    pub(super) barrier: Option<IsolationBarrier>,
    pub(super) span: Span,
}

/// Resources of a job that the executor holds until the runner reports its [`Progress`].
pub(super) struct AssignedJob {
    pub(super) job_id: Uuid,
    pub(super) attempt: u32,
    pub(super) redeliveries: u32,
    pub(super) queue: usize,
    /// `None` if this worker has no handler for the job.
    pub(super) handler: Option<usize>,
    pub(super) step: Step,
    /// `None` once a job with its own slot settles.
    pub(super) slot: Option<HeldSlot>,
    pub(super) permit: PrefetchPermit,
    /// `None` unless the job is a question whose run has yet to end.
    pub(super) question: Option<Box<Question>>,
    /// Span that the settlement of an aborted job is recorded in; `Span::none()` without a propagator.
    pub(super) trace_span: Span,
}

/// Step of a job in a runner, while its layers and its handler aren't running.
#[derive(Clone, Copy)]
pub(super) enum Step {
    Starting,
    /// A store has kept the job from running, and returns it after a pause.
    Pausing,
    /// The job has run, or is skipped.
    Settling,
}

/// Guard that reports the end of a job on drop, also after an abort or a panic.
struct EndGuard<'a> {
    pipeline: &'a Pipeline,
    progress: Progress,
}

impl Runner {
    /// Spawns an idle runner that reports to `progress` under the key `runner`.
    pub(super) fn spawn(
        shared: Arc<WorkerShared>,
        runner: usize,
        progress: Arc<Mailbox<(usize, Progress)>>,
    ) -> Self {
        let reports = progress.clone();
        let free_slot = move || reports.send((runner, Progress::Settling));
        let in_flight = Arc::new(InFlight::new(
            shared.shutdown.clone(),
            shared.cancellations.clone(),
            shared.health.overdue_threads.clone(),
            free_slot,
        ));
        let pipeline = Pipeline { shared, in_flight: in_flight.clone(), runner, progress };
        let mailbox = Arc::new(Mailbox::new());
        Runner { task: tokio::spawn(run_jobs(pipeline, mailbox.clone())), mailbox, in_flight, job: None }
    }

    /// Aborts the task at its next await. Returns `true` if that drops a job which the task has yet to
    /// receive, and whose end the task therefore never reports.
    pub(super) fn abort(&self) -> bool {
        self.task.abort();
        !self.mailbox.take(Vec::new()).is_empty()
    }
}

async fn run_jobs(pipeline: Pipeline, mailbox: Arc<Mailbox<Assignment>>) {
    loop {
        let Assignment { execution, skip, barrier, span } = mailbox.wait_for(Vec::pop).await;
        // The executor must learn of a job's end only after the delivery and the span were dropped.
        let mut end = EndGuard { pipeline: &pipeline, progress: Progress::Died };
        // Instrumenting copies the whole future.
        let disposition = if span.is_disabled() {
            pipeline.execute(execution, skip, barrier).await
        } else {
            pipeline.execute(execution, skip, barrier).instrument(span).await
        };
        end.finish(disposition);
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.abort();
    }
}

impl EndGuard<'_> {
    fn finish(&mut self, disposition: Disposition) {
        let is_stopping = self.pipeline.shared.shutdown.is_cancelled();
        self.progress = Progress::Done(is_stopping.then_some(disposition));
    }
}

impl Drop for EndGuard<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            error!("the worker itself panicked; the job is requeued");
        }
        self.pipeline.report(self.progress);
    }
}
