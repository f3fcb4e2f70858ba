//! The one rule for starting a job. The starter applies it before it spends a rate, and the runner applies
//! it again before the handler, because time has passed.

use std::time::Duration;

use crate::{
    clock,
    observe::StallReason,
    worker::{
        backlog::{blocks::Block, redelivery::Admission},
        delivery::Execution,
        settle::started::may_have_started,
        shared::WorkerShared,
        start::{breaker::find_refusal, moved::must_move},
        state::{circuits::Refusal, local_pauses::PauseDelay},
    },
};

/// Next step for a delivery that has a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartDecision {
    /// The job runs as soon as its rates allow.
    Run,
    /// The job has no place in its key. It goes to the tracker, and uses no rate.
    Hold,
    /// The delivery is settled without the handler, and uses no rate.
    Skip(Skip),
    /// The job returns to the backlog, and its queue is blocked.
    Wait(Block),
}

/// Reason to settle a delivery without running its job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skip {
    /// The job is tracked, and this worker has no tracker.
    NoTracker,
    /// The job holds a unique key, and this worker has its handler but no layer that releases the key.
    NoKeyRelease,
    Cancelled,
    /// The job is a question that can't be answered in time.
    TooLate,
    /// The job has waited longer than its `expires_after`.
    Expired,
    /// This worker has no handler for the job, or its type lacks one of the job's fields.
    Unhandled,
    /// A copy with a higher redelivery count must replace the delivery, because the job may crash the process.
    CountRedelivery,
    /// The job's redelivery `count` exceeds the limit.
    GiveUp {
        count: u32,
    },
    /// The job's type has moved to another queue, and the job must follow.
    Moved,
    /// The job is deferred by this time, because its key is at its rate.
    OverRate(Duration),
    /// The job is deferred by this time, because a handler has paused its rate key.
    Paused(Duration),
    /// The job is deferred, because a handler of this worker has paused its key or its type.
    PausedHere(PauseDelay),
    /// The job is deferred, because the breaker of its type or key refuses it.
    Breaker(Refusal),
    /// An earlier run of the job's schedule is running.
    Overlap,
    /// The holder of the schedule's lock has long been silent.
    SilentLock,
    /// The job is the retry of a scheduled run, and a newer run has become due since its failure.
    Replaced,
    /// The job must wait for the lock of its schedule, because it may have started, or because the broker or the
    /// holder didn't answer.
    Locked,
}

impl StartDecision {
    /// Returns the reason to skip the job, if there is one.
    pub(crate) fn skip(self) -> Option<Skip> {
        if let StartDecision::Skip(skip) = self { Some(skip) } else { None }
    }
}

/// Input of [`decide`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Facts {
    /// Reason of a lease that has ended. The worker may be missing a cancellation, or have lost the shard.
    missing_lease: Option<StallReason>,
    lacks_tracker: bool,
    lacks_key_release: bool,
    is_cancelled: bool,
    is_too_late: bool,
    is_expired: bool,
    has_handler: bool,
    admission: Admission,
    must_move: bool,
    local_pause: Option<PauseDelay>,
    refusal: Option<Refusal>,
}

impl Facts {
    /// Reads the current facts of a job. A question is too late unless it has more than `needed` left. Requests
    /// the renewal of each lease that ends soon.
    #[inline]
    pub(crate) fn of(job: &Execution, shared: &WorkerShared, needed: Duration) -> Self {
        let envelope = job.delivery.envelope();
        let known = shared.cancellations.as_deref();
        Facts {
            // The lease is read first, because it covers only the cancellations that were known before.
            missing_lease: job.missing_lease(known).map(|lease| lease.reason),
            lacks_tracker: shared.settings.lacks_tracker_for(envelope),
            lacks_key_release: job.handler.is_some() && shared.settings.lacks_key_release_for(envelope),
            is_cancelled: known.is_some_and(|known| known.contains(envelope))
                || shared.cancelled_groups.contains(envelope, clock::now_ms),
            is_too_late: envelope
                .asker()
                .is_some_and(|asker| asker.time_left(clock::now_ms()) <= Some(needed)),
            is_expired: is_expired(job, shared),
            has_handler: job.handler.is_some(),
            admission: job.admission,
            must_move: must_move(job, shared),
            local_pause: job.handler.and_then(|handler| {
                let handler = shared.settings.registry.get(handler);
                shared.states[job.queue].local_pauses.delay_of(handler.job, || handler.breaker_key(envelope))
            }),
            refusal: find_refusal(job, shared),
        }
    }
}

/// Returns `true` if a job is older than its `expires_after`. A job that may have started is half done, and must end.
#[inline]
fn is_expired(job: &Execution, shared: &WorkerShared) -> bool {
    let delivery = &*job.delivery;
    let envelope = job.delivery.envelope();
    let of_type = job.handler.and_then(|handler| shared.settings.registry.get(handler).expires_after);
    let Some(limit) = envelope.expires_after(of_type) else { return false };
    let is_delayed = envelope.due_at_ms > Some(envelope.enqueued_at_ms);
    let rounding = if is_delayed { shared.settings.queues[job.queue].delay_step } else { Duration::ZERO };
    !may_have_started(delivery) && envelope.age() > limit.saturating_add(rounding)
}

/// Decides by the first rule that applies.
#[inline]
pub(crate) fn decide(facts: Facts) -> StartDecision {
    StartDecision::Skip(match facts {
        Facts { missing_lease: Some(reason), .. } => return StartDecision::Wait(Block::Lease(reason)),
        Facts { lacks_tracker: true, .. } => Skip::NoTracker,
        Facts { lacks_key_release: true, .. } => Skip::NoKeyRelease,
        Facts { is_cancelled: true, .. } => Skip::Cancelled,
        Facts { is_too_late: true, .. } => Skip::TooLate,
        Facts { is_expired: true, .. } => Skip::Expired,
        Facts { has_handler: false, .. } => Skip::Unhandled,
        Facts { admission: Admission::Republish, .. } => Skip::CountRedelivery,
        Facts { admission: Admission::GiveUp { count }, .. } => Skip::GiveUp { count },
        Facts { must_move: true, .. } => Skip::Moved,
        Facts { local_pause: Some(pause), .. } => Skip::PausedHere(pause),
        Facts { refusal: Some(refusal), .. } => Skip::Breaker(refusal),
        Facts { admission: Admission::Run, .. } => return StartDecision::Run,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::state::circuits::Cause;

    const REFUSAL: Refusal =
        Refusal { delay: Duration::MAX, cause: Cause::Open, is_of_key: false, stops_type: true };

    #[test]
    fn an_earlier_rule_precedes_all_later_rules() {
        let mut facts = Facts {
            missing_lease: None,
            lacks_tracker: false,
            lacks_key_release: false,
            is_cancelled: false,
            is_too_late: false,
            is_expired: false,
            has_handler: true,
            admission: Admission::Run,
            must_move: false,
            local_pause: None,
            refusal: None,
        };
        assert_eq!(decide(facts), StartDecision::Run);
        let rules: [(fn(&mut Facts), _); 10] = [
            (|facts| facts.refusal = Some(REFUSAL), Skip::Breaker(REFUSAL)),
            (|facts| facts.must_move = true, Skip::Moved),
            (|facts| facts.admission = Admission::Republish, Skip::CountRedelivery),
            (|facts| facts.admission = Admission::GiveUp { count: 9 }, Skip::GiveUp { count: 9 }),
            (|facts| facts.has_handler = false, Skip::Unhandled),
            (|facts| facts.is_expired = true, Skip::Expired),
            (|facts| facts.is_too_late = true, Skip::TooLate),
            (|facts| facts.is_cancelled = true, Skip::Cancelled),
            (|facts| facts.lacks_key_release = true, Skip::NoKeyRelease),
            (|facts| facts.lacks_tracker = true, Skip::NoTracker),
        ];
        for (add_reason, skip) in rules {
            add_reason(&mut facts);
            assert_eq!(decide(facts), StartDecision::Skip(skip));
        }
        facts.missing_lease = Some(StallReason::CancelLog);
        assert_eq!(decide(facts), StartDecision::Wait(Block::Lease(StallReason::CancelLog)));
    }
}
