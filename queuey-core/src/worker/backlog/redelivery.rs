//! What a delivery that was handed out before is owed: a count that survives the worker, an end, and no neighbours to
//! take down. Pure.

use std::collections::{HashSet, VecDeque};

use uuid::Uuid;

use crate::backend::Delivery;

/// How many hand-backs of its own a worker remembers.
const MAX_OWN_REQUEUES: usize = 4096;

/// How often a job has been handed out without being settled before it may run alone: the first time may have been a
/// deploy.
const MIN_ISOLATION_THRESHOLD: u32 = 2;

/// How a delivery that is about to start goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// It runs.
    Run,
    /// A copy with a higher count takes its place, so that a crash is not forgotten.
    Republish,
    /// It came back this often, which is more than its limit.
    GiveUp { count: u32 },
}

/// How much a delivery is suspected of being the job that kills its workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PoisonRisk {
    /// It was never handed out before.
    None,
    /// It was, and so may others that were beside it.
    Redelivered,
    /// So often that it runs alone.
    Suspect,
}

/// What a delivery is owed, decided once when it arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RedeliveryDecision {
    pub(crate) admission: Admission,
    pub(crate) poison_risk: PoisonRisk,
}

/// How often a job came back unsettled, as far as that is written down: as the broker counts for this message, and as the envelope
/// says of those before.
pub(crate) fn redelivery_count(delivery: &dyn Delivery) -> u32 {
    delivery.envelope().redeliveries.saturating_add(delivery.delivery_count().unwrap_or(0))
}

impl RedeliveryDecision {
    /// Decides by the queue's `redelivery_limit`. A hand-back `is_own_requeue` is no redelivery: nothing ran.
    pub(crate) fn new(delivery: &dyn Delivery, limit: Option<u32>, is_own_requeue: bool) -> Self {
        let redelivered = delivery.redelivered() && !is_own_requeue;
        let is_uncounted = redelivered && delivery.delivery_count().is_none();
        let count = redelivery_count(delivery).saturating_add(u32::from(is_uncounted));
        let admission = match limit {
            Some(limit) if count > limit => Admission::GiveUp { count },
            Some(_) if is_uncounted => Admission::Republish,
            _ => Admission::Run,
        };
        let poison_risk = match limit {
            // Past the limit it does not run at all.
            Some(limit) if count <= limit && count >= isolation_threshold(limit) => PoisonRisk::Suspect,
            _ if count > 0 => PoisonRisk::Redelivered,
            _ => PoisonRisk::None,
        };
        RedeliveryDecision { admission, poison_risk }
    }
}

/// From half of the limit on a job runs alone.
fn isolation_threshold(limit: u32) -> u32 {
    limit.div_ceil(2).max(MIN_ISOLATION_THRESHOLD)
}

/// What this worker handed back unstarted: it comes back flagged as redelivered, though nothing has happened to it. The
/// oldest are forgotten.
#[derive(Debug, Default)]
pub(crate) struct OwnRequeues {
    jobs: HashSet<Uuid>,
    order: VecDeque<Uuid>,
}

impl OwnRequeues {
    pub(crate) fn remember(&mut self, job_id: Uuid) {
        if !self.jobs.insert(job_id) {
            return;
        }
        self.order.push_back(job_id);
        while self.order.len() > MAX_OWN_REQUEUES {
            if let Some(oldest) = self.order.pop_front() {
                self.jobs.remove(&oldest);
            }
        }
    }

    /// Whether this redelivery is one of them. It counts for one return only: what another worker makes of the job is
    /// not known here.
    pub(crate) fn take(&mut self, delivery: &dyn Delivery) -> bool {
        if self.jobs.is_empty() || !self.jobs.remove(&delivery.envelope().job_id) {
            return false;
        }
        self.order.retain(|job_id| *job_id != delivery.envelope().job_id);
        delivery.redelivered()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        BoxFuture,
        backend::{SettleError, Settlement},
        envelope::Envelope,
    };

    struct FakeDelivery(Envelope, bool, Option<u32>);

    impl Delivery for FakeDelivery {
        fn envelope(&self) -> &Envelope {
            &self.0
        }
        fn redelivered(&self) -> bool {
            self.1
        }
        fn delivery_count(&self) -> Option<u32> {
            self.2
        }
        fn settle(self: Box<Self>, _: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
            Box::pin(async { Ok(()) })
        }
    }

    fn fake_delivery(redeliveries: u32, redelivered: bool, counted: Option<u32>) -> FakeDelivery {
        let mut envelope = Envelope::raw("job", "q", Default::default());
        envelope.redeliveries = redeliveries;
        FakeDelivery(envelope, redelivered, counted)
    }

    #[test]
    fn a_redelivery_is_copied_isolated_from_half_its_limit_and_ended_past_it() {
        // W03: the first redelivery makes no suspect, whatever the limit.
        use Admission::{GiveUp, Republish, Run};
        use PoisonRisk::{None as Not, Redelivered, Suspect};
        let table = [
            (0, false, None, Some(20), Run, Not),
            (0, true, None, Some(20), Republish, Redelivered),
            (8, true, None, Some(20), Republish, Redelivered),
            (9, true, None, Some(20), Republish, Suspect),
            (10, false, None, Some(20), Run, Suspect),
            (19, true, None, Some(20), Republish, Suspect),
            (20, false, None, Some(20), Run, Suspect),
            (20, true, None, Some(20), GiveUp { count: 21 }, Redelivered),
            (0, true, None, Some(3), Republish, Redelivered),
            (1, true, None, Some(3), Republish, Suspect),
            (0, true, None, Some(2), Republish, Redelivered),
            (1, true, None, Some(2), Republish, Suspect),
            (0, true, None, Some(1), Republish, Redelivered),
            (1, false, None, Some(1), Run, Redelivered),
            (1, true, None, Some(1), GiveUp { count: 2 }, Redelivered),
            (0, true, None, Some(0), GiveUp { count: 1 }, Redelivered),
            (99, true, None, None, Run, Redelivered),
            (0, true, Some(5), Some(20), Run, Redelivered),
            (0, true, Some(10), Some(20), Run, Suspect),
            (0, true, Some(21), Some(20), GiveUp { count: 21 }, Redelivered),
            // A copy took the place of one that the broker had counted.
            (3, false, Some(0), Some(20), Run, Redelivered),
            (5, true, Some(16), Some(20), GiveUp { count: 21 }, Redelivered),
            (u32::MAX, true, None, Some(u32::MAX), Republish, Suspect),
        ];
        for (redeliveries, redelivered, counted, limit, admission, poison_risk) in table {
            let delivery = fake_delivery(redeliveries, redelivered, counted);
            let said = format!("{redeliveries} {redelivered} {counted:?} {limit:?}");
            assert_eq!(
                RedeliveryDecision::new(&delivery, limit, false),
                RedeliveryDecision { admission, poison_risk },
                "{said}"
            );
        }
    }

    #[test]
    fn what_this_worker_handed_back_unstarted_is_not_counted_once() {
        let mut own = OwnRequeues::default();
        let delivery = fake_delivery(1, true, None);
        own.remember(delivery.0.job_id);
        let is_own_requeue = own.take(&delivery);
        let decision = RedeliveryDecision::new(&delivery, Some(2), is_own_requeue);
        assert_eq!(
            decision,
            RedeliveryDecision { admission: Admission::Run, poison_risk: PoisonRisk::Redelivered }
        );
        assert!(!own.take(&delivery), "the next return may be another worker's crash");
        for _ in 0..2 * MAX_OWN_REQUEUES {
            own.remember(Uuid::now_v7());
        }
        assert_eq!((own.jobs.len(), own.order.len()), (MAX_OWN_REQUEUES, MAX_OWN_REQUEUES));
    }
}
