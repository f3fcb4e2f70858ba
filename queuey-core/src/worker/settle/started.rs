//! Keeps the fact that a job may have started, on its way through the broker.
//!
//! Only a job that has yet to start may expire, or be skipped for the lock of its schedule. Two settlements would
//! falsify that fact: a copy lacks the broker's flag `redelivered`, and a plain requeue sets it.

use crate::{
    Delivery, Settlement,
    worker::{
        backlog::redelivery::redelivery_count, delivery::Execution, settle::context::DeliveryContext,
        shared::WorkerShared,
    },
};

/// Returns `true` if a job has had an attempt, or was in a worker that may have started one.
pub(crate) fn may_have_started(delivery: &dyn Delivery) -> bool {
    delivery.envelope().has_started() || delivery.redelivered() || redelivery_count(delivery) > 0
}

/// Returns `true` for a job that would lose its expiry by a requeue, because a redelivered job may have started.
pub(crate) fn needs_copy(shared: &WorkerShared, job: &Execution) -> bool {
    job.shard_lease.is_none() && can_lapse(shared, &*job.delivery)
}

/// Returns `true` if the job has an expiry or a lock, and has certainly not started.
pub(crate) fn can_lapse(shared: &WorkerShared, delivery: &dyn Delivery) -> bool {
    shared.may_lapse(delivery.envelope()) && !may_have_started(delivery)
}

/// Marks the next message of a job that has run or may have started, unless its counters show that. A job without an
/// expiry needs the mark too, because the next release may add one.
pub(super) fn mark_started(
    &DeliveryContext { queue, has_run, .. }: &DeliveryContext<'_>,
    delivery: &mut dyn Delivery,
    settlement: &mut Settlement,
) {
    let job = delivery.envelope();
    let next = match settlement {
        Settlement::Redeliver { next } | Settlement::Rejoin { next } | Settlement::Defer { next, .. } => next,
        Settlement::Continue(moved) if moved.is_move() => &mut moved.next,
        // The orderly handover of a shard hides the redelivery, so the shard's state must show the run.
        Settlement::Requeue if has_run && queue.config.shards.is_some() => {
            let mut next = job.clone();
            next.mark_started();
            return delivery.settle_locally(Settlement::Redeliver { next });
        }
        _ => return,
    };
    if !next.has_started() && next.redeliveries == 0 && (has_run || may_have_started(delivery)) {
        next.mark_started();
    }
}
