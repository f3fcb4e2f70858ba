//! Shutdown of the executor: requeues the backlog, waits for running jobs, and aborts them at the deadline.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::Instrument;
use uuid::Uuid;

use crate::{
    RunReport,
    observe::JobOutcome,
    worker::{
        backlog::redelivery::Admission,
        delivery::{Execution, RunningAttempt},
        receive::Consumers,
        run::{executor::Executor, pipeline::Progress, reconciler::cancel_consumers},
        settle::{context::DeliveryContext, stop::return_at_stop},
        shared::WorkerShared,
    },
};

impl Executor {
    /// Cancels the consumers, and returns all unstarted deliveries to the broker in background tasks.
    pub(crate) fn return_unstarted(&mut self, mut consumers: Consumers) {
        // After a requeue, the next worker would have to run the jobs of a batch handler one by one.
        for queue in self.shared.settings.batch_queues.clone() {
            // The worker is stopping, so the failure of a consumer doesn't matter.
            let _ = cancel_consumers(queue, &mut consumers, self);
            self.requeue_tasks.republish_all(self.starter.scheduler.backlog.take(queue));
        }
        // The cancels precede the requeues, which the consumers would otherwise receive again. The handover of a
        // shard returns its deliveries.
        let queues = &self.shared.settings.queues;
        for (queue, rest) in consumers.close_all().filter(|(queue, _)| queues[*queue].config.shards.is_none())
        {
            self.requeue_tasks.requeue_remaining(queue, rest);
        }
        for group in self.starter.clear() {
            self.requeue_tasks.requeue_all(group);
        }
    }

    /// Waits until all jobs, side tasks and requeues have finished, and stops the runners.
    pub(crate) async fn wait_until_idle(&mut self) {
        self.process_progress(Instant::now());
        while self.idle_runners.len() < self.runners.len() || !self.side_tasks.is_empty() {
            tokio::select! {
                biased;
                Some(inquiry) = self.inquiries.recv() => self.answer(inquiry),
                () = self.progress.readable() => self.process_progress(Instant::now()),
                Some(_) = self.side_tasks.join_next() => {}
            }
        }
        while let Some(index) = self.idle_runners.pop() {
            let mut runner = self.runners.remove(index);
            runner.abort();
            // The cancellation error is expected.
            let _ = (&mut runner.task).await;
        }
        while self.requeue_tasks.join_next().await.is_some() {}
    }

    /// Aborts the running jobs and requeues their deliveries.
    ///
    /// Waits up to `timeout` for the aborted tasks and for settlements in progress, and up to twice that time in
    /// all. A handler that blocks its thread keeps running.
    pub(crate) async fn abort(&mut self, timeout: Duration) {
        let deadline = Instant::now() + 2 * timeout;
        // Jobs that have already finished must not be reported as aborted.
        self.process_progress(Instant::now());
        let aborted = self.abort_running();
        self.report.aborted = aborted.iter().map(|(job_id, _)| *job_id).collect();
        let _ = tokio::time::timeout(timeout, self.wait_until_idle()).await;
        self.process_progress(Instant::now());
        // Deliveries that are still unsettled are requeued when their tasks are dropped.
        self.side_tasks.abort_all();
        for (key, runner) in &self.runners {
            if runner.abort() {
                self.progress.send((key, Progress::Died));
            }
            if let Some(job) = runner.job.as_ref().filter(|job| !self.report.aborted.contains(&job.job_id)) {
                self.report.aborted.push(job.job_id);
            }
        }
        for (_, returned) in aborted {
            self.side_tasks.spawn(returned);
        }
        let _ = tokio::time::timeout_at(deadline.max(Instant::now() + timeout), self.wait_until_idle()).await;
    }

    /// Takes the deliveries of all running jobs and aborts their tasks. Returns each job's id with a future
    /// that requeues it.
    ///
    /// Taking the delivery decides the race with a finishing job: a job that took its delivery first goes on
    /// to settle it.
    fn abort_running(&self) -> Vec<(Uuid, impl Future<Output = ()> + use<>)> {
        let mut aborted = Vec::new();
        for (runner, job) in self.assigned() {
            let Some(attempt) = runner.in_flight.attempt().take() else { continue };
            runner.abort();
            let requeuing = requeue_aborted(self.shared.clone(), job.queue, attempt);
            aborted.push((job.job_id, requeuing.instrument(job.trace_span.clone())));
        }
        aborted
    }

    /// Returns the report of the shutdown.
    pub(crate) fn into_report(mut self) -> RunReport {
        self.report.returned += self.requeue_tasks.returned;
        std::mem::take(&mut self.report)
    }
}

async fn requeue_aborted(shared: Arc<WorkerShared>, queue: usize, attempt: RunningAttempt) {
    let job_type = attempt.delivery.envelope().job_type.clone();
    let mut context = DeliveryContext::for_job_type(&shared, queue, &job_type, &*attempt.delivery);
    context.has_run = true;
    context.ran = attempt.started_at.map(|started_at| started_at.elapsed());
    return_at_stop(&context, attempt.delivery, Admission::Run, JobOutcome::Aborted).await;
}

impl Drop for Executor {
    /// Aborts all jobs and drops their deliveries, even if a handler blocks its thread. Signals the shutdown
    /// to tasks that handlers have spawned.
    fn drop(&mut self) {
        self.shared.shutdown.cancel();
        for (runner, job) in self.assigned() {
            runner.abort();
            let Some(RunningAttempt { delivery, started_at, .. }) = runner.in_flight.attempt().take() else {
                continue;
            };
            let _span = job.trace_span.enter();
            let job_type = &delivery.envelope().job_type;
            let mut context = DeliveryContext::for_job_type(&self.shared, job.queue, job_type, &*delivery);
            context.ran = started_at.map(|started_at| started_at.elapsed());
            context.notify_dropped(&*delivery, JobOutcome::Aborted);
        }
        for pending in self.starter.clear().into_iter().flatten() {
            let Execution { queue, delivery, .. } = pending.job;
            DeliveryContext::for_job_type(&self.shared, queue, &delivery.envelope().job_type, &*delivery)
                .notify_dropped(&*delivery, JobOutcome::Requeued);
        }
    }
}
