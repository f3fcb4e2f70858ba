//! The steps from the start of a delivery to its settlement.
//!
//! The slot is released before settling, because a settlement may wait for a confirm, and for a dead-letter
//! hook of up to 30 s. The futures of rare branches are boxed, so that a runner's future stays small.

use std::{sync::Arc, time::Duration};

use tokio::{sync::oneshot, time::timeout};

use crate::{
    backend::{Delivery, SettleError, Settlement},
    dead_letter::DeadLetterCause,
    error::format_error_chain,
    job_error::JobErrorKind,
    observe::{JobOutcome, Operation},
    worker::{
        backlog::redelivery::{Admission, redelivery_count},
        delivery::{Execution, InFlight},
        handlers::registry::RegisteredHandler,
        log::log,
        run::{
            attempt::{Attempt, run_attempt},
            mailbox::Mailbox,
            unhandled::defer_unhandled,
        },
        settle::{
            cancel::{apply_unless_cancelled, discard_cancelled, wait_for_cancellations},
            context::DeliveryContext,
            judge::{Case, Outcome, Verdict, judge},
            operations::{
                acknowledge, acknowledge_linked, apply_verdict, discard_expired, requeue, requeue_unstarted,
            },
            reply::is_expired_question,
        },
        shared::WorkerShared,
    },
};

/// Maximum time that an isolated job waits for earlier settlements to reach the broker.
const ISOLATION_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum time that an isolated job waits for its [`IsolationGate`].
const ISOLATION_GATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Channel that closes once the worker has republished the suspects whose count a crash would raise. For
/// a redelivered job of a batch handler, the channel closes once the handler's previous call is settled.
pub(super) type IsolationGate = oneshot::Receiver<()>;

/// State that a runner's task uses for all its jobs.
pub(super) struct Pipeline {
    pub(super) shared: Arc<WorkerShared>,
    pub(super) in_flight: Arc<InFlight>,
    /// Key of the runner in `Executor::runners`.
    pub(super) runner: usize,
    pub(super) progress: Arc<Mailbox<(usize, Progress)>>,
}

/// Event that a runner reports to the executor. A job causes at most three, and ends with `Done` or `Died`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Progress {
    /// A copy has replaced the redelivery.
    Republished,
    /// Republishing failed, so the redelivery itself runs.
    NotRepublished,
    /// Only the settlement is left, so the slot is free.
    Settling,
    /// The runner is idle again. The disposition is `None` if the job ended before the shutdown began.
    Done(Option<Disposition>),
    /// The runner's task was aborted or has panicked.
    Died,
}

/// Final state of a delivery that got a slot, for the shutdown report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disposition {
    /// The delivery was settled, or lost before its settlement completed.
    Finished,
    /// The delivery was requeued, republished or lost before its job ran.
    Returned,
    /// A shutdown took the delivery while the job ran, so the job's result is ignored.
    Aborted,
}

impl Pipeline {
    /// Takes one delivery from its start to its settlement. Only a possible poison job has a `gate`.
    pub(super) async fn execute(&self, execution: Execution, gate: Option<IsolationGate>) -> Disposition {
        let Execution { mut delivery, queue, handler, admission } = execution;
        let shared = &*self.shared;

        // 1. Prepare for a crash by a suspected poison job, which would lose unflushed settlements.
        if let Some(gate) = gate {
            let _ = Box::pin(timeout(ISOLATION_GATE_TIMEOUT, gate)).await;
            let _ = Box::pin(timeout(ISOLATION_FLUSH_TIMEOUT, shared.flush())).await;
        }

        // 2. Check for a shutdown, which may have begun before this task was polled.
        if shared.shutdown.is_cancelled() {
            Box::pin(requeue_unstarted(shared, queue, delivery)).await;
            return Disposition::Returned;
        }

        // 3. Discard a cancelled job or an expired question, and find the handler.
        if shared
            .settings
            .cancellations
            .as_ref()
            .is_some_and(|known| !known.allows_start(delivery.envelope()))
        {
            match Box::pin(self.check_cancellation(queue, delivery)).await {
                Ok(wanted) => delivery = wanted,
                Err(disposition) => return disposition,
            }
        }
        if is_expired_question(delivery.envelope()) {
            self.report(Progress::Settling);
            Box::pin(discard_expired(shared, queue, delivery)).await;
            return Disposition::Finished;
        }
        let Some(registered) = handler.map(|index| shared.settings.registry.get(index)) else {
            self.report(Progress::Settling);
            Box::pin(defer_unhandled(shared, queue, delivery)).await;
            return Disposition::Finished;
        };
        let context = &mut DeliveryContext::new(shared, queue, Some(registered), registered.job, &*delivery);

        // 4. Count a redelivery before the run, because the job may crash the process.
        match admission {
            Admission::Run => {}
            Admission::Republish => match Box::pin(self.count_redelivery(context, delivery)).await {
                // The failed publish may have outlasted the lease on the cancel log.
                Some(uncounted) => match Box::pin(self.check_cancellation(queue, uncounted)).await {
                    Ok(wanted) => delivery = wanted,
                    Err(disposition) => return disposition,
                },
                None => return Disposition::Returned,
            },
            Admission::GiveUp { count } => {
                self.report(Progress::Settling);
                let reason = format!("delivered {count} times without being settled");
                Box::pin(apply_verdict(
                    context,
                    delivery,
                    Verdict::dead(DeadLetterCause::Redelivered, reason),
                ))
                .await;
                return Disposition::Finished;
            }
        }

        // 5. Decode the payload, and run the layers and the handler.
        let Some(attempt) = run_attempt(context, registered, &self.in_flight, delivery).await else {
            return Disposition::Aborted;
        };
        if let Outcome::Failed { kind: JobErrorKind::RateLimited(delay), reason, .. } = &attempt.outcome {
            shared.pauses.pause_for_rate_limit(queue, *delay, reason);
        }

        // 6. Release the slot, so that the next job runs while this job waits for the broker.
        self.report(Progress::Settling);

        // 7. Judge the outcome, and settle the delivery.
        match attempt.outcome {
            Outcome::Succeeded => acknowledge(context, attempt.delivery).await,
            Outcome::Produced(output) => {
                Box::pin(acknowledge_linked(context, attempt.delivery, Some(output))).await;
            }
            _ => Box::pin(settle_failure(context, registered, attempt)).await,
        }
        Disposition::Finished
    }

    pub(super) fn report(&self, progress: Progress) {
        self.progress.send((self.runner, progress));
    }

    /// Returns the delivery if its job may start, and otherwise the disposition. Discards a cancelled job.
    async fn check_cancellation(
        &self,
        queue: usize,
        delivery: Box<dyn Delivery>,
    ) -> Result<Box<dyn Delivery>, Disposition> {
        let delivery =
            wait_for_cancellations(&self.shared, queue, delivery).await.ok_or(Disposition::Returned)?;
        if !self.shared.settings.is_cancelled(delivery.envelope()) {
            return Ok(delivery);
        }
        self.report(Progress::Settling);
        let job_type = delivery.envelope().job_type.clone();
        let mut context = DeliveryContext::for_job_type(&self.shared, queue, &job_type, &*delivery);
        discard_cancelled(&mut context, delivery).await;
        Err(Disposition::Finished)
    }

    /// Republishes a redelivered job with a higher redelivery count. Returns the delivery if the publish
    /// failed and the delivery itself has to run.
    async fn count_redelivery(
        &self,
        context: &DeliveryContext<'_>,
        delivery: Box<dyn Delivery>,
    ) -> Option<Box<dyn Delivery>> {
        let next = delivery.envelope().redelivered();
        let settling =
            context.begin_settling(&*delivery, JobOutcome::Redelivered, Some(Operation::Redeliver));
        let result = delivery.settle(Settlement::Redeliver { next }).await;
        settling.finish(&result);
        let Err(SettleError { error, delivery }) = result else {
            self.report(Progress::Republished);
            return None;
        };
        let error = format_error_chain(&error);
        let Some(delivery) = delivery else {
            log!(warn, context.job, error, "redelivery lost before it started");
            return None;
        };
        if self.shared.shutdown.is_cancelled() {
            requeue(context, delivery, JobOutcome::Requeued).await;
            return None;
        }
        log!(warn, context.job, error, "cannot republish the job to count its redelivery; running it anyway");
        self.report(Progress::NotRepublished);
        Some(delivery)
    }
}

/// Chooses the settlement for a failed attempt, and applies it.
async fn settle_failure(context: &mut DeliveryContext<'_>, registered: &RegisteredHandler, attempt: Attempt) {
    let Attempt { delivery, outcome, own_policy } = attempt;
    context.failure = outcome.failure();
    let verdict = judge(outcome, || Case {
        envelope: delivery.envelope(),
        redeliveries: redelivery_count(&*delivery),
        policy: own_policy.as_deref().unwrap_or(&registered.policy),
        max_deferrals: registered.max_deferrals,
        deferral_priority: context.queue.config.deferral_priority(),
        stopping: context.shared.shutdown.is_cancelled(),
        age: delivery.envelope().age(),
        random: fastrand::f64(),
    });
    apply_unless_cancelled(context, delivery, verdict).await;
}
