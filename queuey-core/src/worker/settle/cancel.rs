//! Discards cancelled jobs, before their start or in place of another run.

use crate::{
    backend::{Delivery, Settlement},
    observe::JobOutcome,
    worker::{
        settle::{
            context::DeliveryContext,
            judge::Verdict,
            operations::{apply_verdict, requeue_unstarted},
        },
        shared::WorkerShared,
    },
};

/// Waits for a lease on the cancel log. Returns `None` if the delivery was lost, or requeued for a shutdown.
pub(crate) async fn wait_for_cancellations(
    shared: &WorkerShared,
    queue: usize,
    delivery: Box<dyn Delivery>,
) -> Option<Box<dyn Delivery>> {
    let Some(known) = &shared.settings.cancellations else { return Some(delivery) };
    let lost = delivery.lost();
    tokio::select! {
        biased;
        () = shared.shutdown.cancelled() => requeue_unstarted(shared, queue, delivery).await,
        () = lost => DeliveryContext::for_job_type(shared, queue, &delivery.envelope().job_type, &*delivery)
            .notify_dropped(&*delivery, JobOutcome::Lost),
        () = known.wait_for_lease() => return Some(delivery),
    }
    None
}

/// Discards a job with the outcome `cancelled`.
pub(crate) async fn discard_cancelled(context: &mut DeliveryContext<'_>, delivery: Box<dyn Delivery>) {
    context.is_cancelled = true;
    let verdict = Verdict { settlement: Settlement::Discard, reason: "the job was cancelled".to_owned() };
    apply_verdict(context, delivery, verdict).await;
}

/// Applies the verdict on a failed attempt, but discards a cancelled job that would run again.
pub(crate) async fn apply_unless_cancelled(
    context: &mut DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    verdict: Verdict,
) {
    let is_final = matches!(verdict.settlement, Settlement::Discard | Settlement::DeadLetter { .. });
    if !is_final && context.shared.settings.is_cancelled(delivery.envelope()) {
        return Box::pin(discard_cancelled(context, delivery)).await;
    }
    apply_verdict(context, delivery, verdict).await;
}
