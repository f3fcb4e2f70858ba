//! Discards cancelled jobs, before their start or in place of another run.

use crate::{
    Delivery, Settlement,
    observe::JobOutcome,
    worker::settle::{context::DeliveryContext, judge::Verdict, operations::apply_verdict},
};

/// Returns the verdict on a cancelled job, and makes its outcome `cancelled`.
pub(crate) fn discard_cancelled(context: &mut DeliveryContext<'_>) -> Verdict {
    context.discard_outcome = JobOutcome::Cancelled;
    Verdict::discard("the job was cancelled")
}

/// Applies the verdict on a failed attempt, but discards a cancelled job that would run again.
pub(crate) async fn apply_unless_cancelled(
    context: &mut DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    mut verdict: Verdict,
) {
    let is_final = matches!(verdict.settlement, Settlement::Discard | Settlement::DeadLetter { .. });
    if !is_final && context.shared.is_cancelled(delivery.envelope()) {
        verdict = discard_cancelled(context);
    }
    apply_verdict(context, delivery, verdict).await;
}
