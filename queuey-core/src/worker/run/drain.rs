//! Shutdown of the executor: requeues the backlog, waits for running jobs, and aborts them at the deadline.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::Instrument;
use uuid::Uuid;

use crate::{
    backend::Delivery,
    observe::JobOutcome,
    worker::{
        delivery::{Execution, InFlight},
        report::RunReport,
        run::executor::Executor,
        settle::{context::DeliveryContext, operations::requeue},
        shared::WorkerShared,
    },
};

impl Executor {
    /// Requeues the whole backlog in background tasks.
    pub(crate) fn requeue_pending(&mut self) {
        for group in self.scheduler.clear() {
            self.requeue_tasks.requeue_all(&self.shared, group[0].queue, group);
        }
    }

    /// Waits until all jobs, side tasks and requeues have finished, and stops the runners.
    pub(crate) async fn wait_until_idle(&mut self) {
        self.process_completions(Instant::now());
        while self.idle_runners.len() < self.runners.len() || !self.side_tasks.is_empty() {
            tokio::select! {
                () = self.completions.notified() => self.process_completions(Instant::now()),
                Some(_) = self.side_tasks.join_next() => {}
            }
        }
        while let Some(index) = self.idle_runners.pop() {
            self.runners.remove(index).abort_and_join().await;
        }
        self.requeue_tasks.wait_until_idle().await;
    }

    /// Aborts the running jobs and requeues their deliveries.
    ///
    /// Waits up to `timeout` for the aborted tasks and for settlements in progress, then up to `timeout` for
    /// the requeues. A handler that blocks its thread keeps running.
    pub(crate) async fn abort(&mut self, timeout: Duration) {
        // Jobs that have already finished must not be reported as aborted.
        self.process_completions(Instant::now());
        let aborted = self.abort_running();
        self.report.aborted = aborted.iter().map(|(job_id, _)| *job_id).collect();
        let _ = tokio::time::timeout(timeout, self.wait_until_idle()).await;
        self.process_completions(Instant::now());
        // Deliveries that are still unsettled are requeued when their tasks are dropped.
        self.side_tasks.abort_all();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_flight) = &runner.in_flight else { continue };
            if !self.report.aborted.contains(&in_flight.job_id) {
                self.report.aborted.push(in_flight.job_id);
            }
        }
        for (_, returned) in aborted {
            self.side_tasks.spawn(returned);
        }
        let _ = tokio::time::timeout(timeout, self.wait_until_idle()).await;
    }

    /// Takes the deliveries of all running jobs and aborts their tasks. Returns each job's id with a future
    /// that requeues it.
    ///
    /// Taking the delivery decides the race with a finishing job: a job that took its delivery first goes on
    /// to settle it.
    fn abort_running(&self) -> Vec<(Uuid, impl Future<Output = ()> + use<>)> {
        let taken = self.runners.iter().filter_map(|(_, runner)| {
            let in_flight = runner.in_flight.as_ref()?;
            let delivery = in_flight.take()?;
            runner.abort();
            let requeuing = requeue_aborted(self.shared.clone(), in_flight.clone(), delivery);
            let requeuing = requeuing.instrument(runner.trace_span.clone());
            Some((in_flight.job_id, requeuing))
        });
        taken.collect()
    }

    /// Returns the report of the shutdown.
    pub(crate) fn into_report(mut self) -> RunReport {
        self.report.returned += self.requeue_tasks.returned();
        std::mem::take(&mut self.report)
    }
}

async fn requeue_aborted(shared: Arc<WorkerShared>, in_flight: Arc<InFlight>, delivery: Box<dyn Delivery>) {
    let job_type = delivery.envelope().job_type.clone();
    let context = DeliveryContext::for_job_type(
        &shared,
        &shared.settings.queues[in_flight.queue],
        &job_type,
        &*delivery,
    );
    requeue(context.after_run(in_flight.run_time(), None), delivery, JobOutcome::Aborted).await;
}

impl Drop for Executor {
    /// Aborts all jobs and drops their deliveries, even if a handler blocks its thread. Signals the shutdown
    /// to tasks that handlers have spawned.
    fn drop(&mut self) {
        self.shared.shutdown.cancel();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_flight) = &runner.in_flight else { continue };
            if let Some(delivery) = in_flight.take() {
                let _span = runner.trace_span.enter();
                let queue = &self.shared.settings.queues[in_flight.queue];
                DeliveryContext::for_job_type(&self.shared, queue, &delivery.envelope().job_type, &*delivery)
                    .after_run(in_flight.run_time(), None)
                    .notify_dropped(&*delivery, JobOutcome::Aborted);
            }
        }
        for Execution { queue, delivery, .. } in self.scheduler.clear().into_iter().flatten() {
            let job_type = &delivery.envelope().job_type;
            DeliveryContext::for_job_type(
                &self.shared,
                &self.shared.settings.queues[queue],
                job_type,
                &*delivery,
            )
            .notify_dropped(&*delivery, JobOutcome::Requeued);
        }
    }
}
