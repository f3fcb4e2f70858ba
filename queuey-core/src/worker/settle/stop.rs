//! Returns the deliveries of a worker that shuts down.
//!
//! A job's redelivery count raises an alert, and finally makes the job a dead letter, so a graceful stop must not add to it.
//! Where a requeue would count, a copy therefore replaces the delivery. The delivery is requeued after all if the copy would
//! lose the job's turn, or if the broker doesn't confirm the copy.

use std::time::Duration;

use tokio::time::timeout;

use crate::{
    Backend, Delivery, SettleError, Settlement,
    error::format_error_chain,
    observe::{JobOutcome, Operation},
    worker::{
        backlog::redelivery::Admission,
        log::log,
        settle::{
            context::DeliveryContext,
            operations::{copy_of, requeue, settle},
        },
    },
};

/// Time limit of the question whether a queue has a backlog.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns a delivery to its queue, and reports `outcome`.
pub(crate) async fn return_at_stop(
    context: &DeliveryContext<'_>,
    delivery: Box<dyn Delivery>,
    admission: Admission,
    outcome: JobOutcome,
) {
    // The guard reports the job if the shutdown drops this future.
    let deciding = context.begin_settling(&*delivery, outcome, None);
    let is_counted_by_broker = delivery.delivery_count().is_some();
    let mut permit = None;
    if needs_copy(context, is_counted_by_broker, delivery.envelope().priority).await {
        permit = context.shared.stop_copies.acquire().await.ok();
    }
    deciding.dismiss();
    let copy = if permit.is_some() && !delivery.is_lost() { copy_of(&*delivery, admission) } else { None };
    let Some(next) = copy else { return requeue(context, delivery, outcome).await };
    let settling = context.begin_settling(&*delivery, outcome, Some(Operation::Requeue));
    let copied = settle(context, delivery, Settlement::Redeliver { next }).await;
    settling.finish(&copied);
    if let Err(SettleError { error, delivery: Some(delivery) }) = copied {
        let error = format_error_chain(&error);
        log!(
            info,
            context.job,
            error,
            "cannot republish the job; requeuing it, which counts as a redelivery"
        );
        requeue(context, delivery, outcome).await;
    }
}

/// Returns `true` if a requeue would count as a redelivery, and a copy keeps the turn of a job with this priority.
async fn needs_copy(context: &DeliveryContext<'_>, is_counted_by_broker: bool, priority: u8) -> bool {
    let queue = &context.queue.config;
    // The handover of a shard counts no redelivery.
    if queue.shards.is_some() {
        return false;
    }
    // The next worker would count the requeue with a copy that has the same turn.
    if !is_counted_by_broker {
        return queue.redelivery_limit.is_some();
    }
    let Some(backend) = context.shared.backend() else { return false };
    backend.counts_requeues() && (backend.copy_passes(priority) || !has_backlog(context, &*backend).await)
}

/// Returns `true` if the queue has more ready jobs than one prefetch, or if the broker doesn't tell. Asks only once.
async fn has_backlog(context: &DeliveryContext<'_>, backend: &dyn Backend) -> bool {
    let ask = async || match timeout(COUNT_TIMEOUT, backend.count_ready_jobs(context.queue.name)).await {
        Ok(Ok(ready)) => ready > context.queue.config.prefetch.into(),
        _ => true,
    };
    *context.state.has_backlog_at_stop.get_or_init(ask).await
}
