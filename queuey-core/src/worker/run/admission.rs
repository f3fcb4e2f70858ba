//! Settles started deliveries that must not run: after a shutdown, without a handler, or after a redelivery.

use std::{ops::ControlFlow, time::Duration};

use crate::{
    backend::{SettleError, Settlement},
    clock,
    dead_letter::DeadLetterCause,
    duration::format_short,
    error::format_error_chain,
    observe::{JobOutcome, Operation},
    worker::{
        delivery::{Execution, Started},
        log::log,
        settle::{
            context::DeliveryContext,
            judge::Verdict,
            operations::{apply_verdict, requeue_unstarted},
        },
        shared::WorkerShared,
        slot_guard::Disposition,
    },
};

/// First and longest delay before a job without a handler is delivered again.
const UNHANDLED_DELAY_RANGE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(320));

/// Requeues a delivery that got its slot just before the shutdown began.
pub(super) async fn requeue_at_shutdown(shared: &WorkerShared, execution: Execution<Started>) -> Disposition {
    drop(execution.stage.slot);
    requeue_unstarted(shared, &shared.settings.queues[execution.queue], execution.delivery).await;
    Disposition::Returned
}

/// Defers a job without a handler, because a deploy may be running. After the time limit the job becomes a
/// dead letter.
pub(super) async fn defer_unhandled(shared: &WorkerShared, mut execution: Execution<Started>) -> Disposition {
    drop(execution.stage.slot);
    execution.permit.begin_settling();
    let (queue, delivery) = (&shared.settings.queues[execution.queue], execution.delivery);
    let envelope = delivery.envelope();
    let job_type = envelope.job_type.clone();
    let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*delivery);
    let reason = format!("no handler for job `{job_type}` in this worker");
    let now = clock::now_ms();
    // Time spent behind other jobs in the queue does not count as waiting for a handler.
    let in_backlog = clock::millis(delivery.overdue().unwrap_or_default());
    let since = envelope.unhandled_since_ms.map_or(now, |since| since.saturating_add(in_backlog).min(now));
    let waited = Duration::from_millis(now.saturating_sub(since));
    // `build()` prepares delays only for queues with handlers. A job without a name has no handler in any
    // worker.
    let may_wait =
        !job_type.is_empty() && shared.settings.registry.iter().any(|handler| handler.queue == queue.name);
    let delay = unhandled_delay(waited, shared.settings.handler_wait).filter(|_| may_wait);
    let verdict = match delay {
        Some(delay) => {
            if shared.unhandled_warnings.should_warn(&job_type) {
                log!(
                    warn,
                    context.job,
                    "this worker has no handler for the job: it waits up to {} for a worker with a handler, and then becomes a dead letter",
                    format_short(shared.settings.handler_wait)
                );
            }
            let next = envelope.unhandled(since, queue.config.deferral_priority());
            Verdict { settlement: Settlement::Defer { next, delay }, reason }
        }
        None => Verdict::dead(DeadLetterCause::NoHandler, reason),
    };
    apply_verdict(context, delivery, verdict).await;
    Disposition::Finished
}

/// Returns the next delay of a job without a handler. The delay doubles as `waited` grows, within
/// [`UNHANDLED_DELAY_RANGE`]. Returns `None` once `waited` reaches `limit`.
fn unhandled_delay(waited: Duration, limit: Duration) -> Option<Duration> {
    let mut delay = UNHANDLED_DELAY_RANGE.0;
    while delay * 2 <= waited && delay < UNHANDLED_DELAY_RANGE.1 {
        delay *= 2;
    }
    (waited < limit).then_some(delay)
}

/// Makes a dead letter of a job that was redelivered `count` times, which is above the limit of its queue.
pub(super) async fn dead_letter_poison_job(
    context: DeliveryContext<'_>,
    mut execution: Execution<Started>,
    count: u32,
) -> Disposition {
    drop(execution.stage.slot);
    execution.permit.begin_settling();
    let reason = format!("delivered {count} times without being settled");
    apply_verdict(context, execution.delivery, Verdict::dead(DeadLetterCause::Redelivered, reason)).await;
    Disposition::Finished
}

/// Republishes a redelivered job with a higher redelivery count. Returns `Continue` if the publish failed and
/// the delivery itself has to run.
pub(super) async fn count_redelivery(
    context: DeliveryContext<'_>,
    mut execution: Execution<Started>,
) -> ControlFlow<Disposition, Execution<Started>> {
    let next = execution.delivery.envelope().redelivered();
    let settling =
        context.begin_settling(&*execution.delivery, JobOutcome::Redelivered, Some(Operation::Redeliver));
    let result = execution.delivery.settle(Settlement::Redeliver { next }).await;
    settling.finish(&result);
    let (error, delivery) = match result {
        Ok(()) => {
            execution.stage.slot.republished();
            return ControlFlow::Break(Disposition::Returned);
        }
        Err(SettleError { error, delivery }) => (format_error_chain(&error), delivery),
    };
    let Some(delivery) = delivery else {
        log!(warn, context.job, error, "redelivery lost before it started");
        return ControlFlow::Break(Disposition::Returned);
    };
    execution.delivery = delivery;
    if context.shared.shutdown.is_cancelled() {
        return ControlFlow::Break(requeue_at_shutdown(context.shared, execution).await);
    }
    log!(warn, context.job, error, "cannot republish the job to count its redelivery; running it anyway");
    execution.stage.slot.not_republished();
    ControlFlow::Continue(execution)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_without_a_handler_gets_growing_delays_until_the_limit() {
        let (mut waited, mut delays) = (Duration::ZERO, Vec::new());
        while let Some(delay) = unhandled_delay(waited, Duration::from_secs(900)) {
            delays.push(delay.as_secs());
            waited += delay;
        }
        assert_eq!(delays, [5, 5, 10, 20, 40, 80, 160, 320, 320]);
        assert_eq!(unhandled_delay(Duration::ZERO, Duration::ZERO), None);
    }
}
