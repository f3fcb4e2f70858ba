//! Counts redeliveries, so that a poison job (a job that crashes its worker) ends as a dead letter.
//!
//! A classic queue only flags a message as redelivered. The count must survive a crash, so it is stored in
//! the envelope before the job runs:
//!
//! 1. When a flagged delivery gets a slot, the worker publishes a *copy* with `redeliveries + 1` and acks the
//!    original. The copy has the queue's top priority, so that the job keeps its position. On a queue without
//!    priorities it goes to the back. If the publish fails, the original runs uncounted.
//! 2. From half of the queue's `redelivery_limit`, and at least two redeliveries, the job is a *suspect*. The
//!    scheduler isolates it, because a crash also raises the count of the worker's other deliveries.
//! 3. Above the limit, the job becomes a dead letter with the cause `redelivered`.
//!
//! A requeue flags a delivery too, so a shutdown returns copies instead. A retry or a deferral resets the
//! count. On a queue without a limit, jobs are neither copied nor isolated, except that the jobs of a batch
//! handler are copied. Their count decides whether they stay in their batch.
//!
//! A quorum queue counts by itself, so step 1 is skipped. Up to RabbitMQ 4.2 it counts every delivery that
//! returns to the queue. RabbitMQ 4.3 and the memory backend leave out explicit requeues.

use std::collections::{HashSet, VecDeque};

use uuid::Uuid;

use crate::Delivery;

/// Maximum number of job ids in [`OwnRequeues`].
const MAX_OWN_REQUEUES: usize = 4096;

/// Minimum redelivery count at which a job is isolated. A single redelivery may be caused by a deploy.
const MIN_ISOLATION_THRESHOLD: u32 = 2;

/// Action to take when a delivery gets a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Run the job.
    Run,
    /// Replace the delivery by a copy with a higher redelivery count, so that the count survives a crash.
    Republish,
    /// Dead-letter the job, because its redelivery `count` exceeds the limit.
    GiveUp { count: u32 },
}

/// Degree to which a job is suspected of crashing workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PoisonRisk {
    /// The redelivery count is zero.
    None,
    /// The job was redelivered, possibly because of another job, and needs no isolation.
    Redelivered,
    /// The job was redelivered so often that it runs in isolation.
    Suspect,
}

/// Decision to run, republish or dead-letter a delivery, with its need for isolation. Made on arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RedeliveryDecision {
    pub(crate) admission: Admission,
    pub(crate) poison_risk: PoisonRisk,
    /// True for the first redelivery, unless the next one would exceed the limit. A crash returns the whole
    /// prefetch, and most of those jobs never ran.
    pub(crate) keeps_batch: bool,
}

/// Returns the recorded redeliveries of a job: the envelope's count plus the broker's count for this message.
pub(crate) fn redelivery_count(delivery: &dyn Delivery) -> u32 {
    delivery.envelope().redeliveries.saturating_add(delivery.delivery_count().unwrap_or(0))
}

impl RedeliveryDecision {
    /// Decides by the queue's `redelivery_limit`. With `is_own_requeue`, the redelivered flag is ignored,
    /// because the job never ran.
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
            // A job above the limit never runs, so it needs no isolation.
            Some(limit) if count <= limit && count >= isolation_threshold(limit) => PoisonRisk::Suspect,
            _ if count > 0 => PoisonRisk::Redelivered,
            _ => PoisonRisk::None,
        };
        let keeps_batch = count == 1 && limit.is_none_or(|limit| count < limit);
        RedeliveryDecision { admission, poison_risk, keeps_batch }
    }
}

/// Returns the count for the copy of a job that leaves a worker for the isolation of another, if the broker counts requeues.
///
/// Isolating workers keep cancelling their consumers, and the broker requeues the deliveries that are then on their way.
/// Those requeues must not take a job beyond the threshold. A poison job can lose counted crashes that way, but only while
/// other suspects are left.
pub(crate) fn count_after_isolation(recorded: u32, total: u32, limit: u32) -> u32 {
    total.min(isolation_threshold(limit)).max(recorded)
}

/// Returns the redelivery count from which a job is isolated: half of the limit, and at least two.
fn isolation_threshold(limit: u32) -> u32 {
    limit.div_ceil(2).max(MIN_ISOLATION_THRESHOLD)
}

/// Ids of the jobs that this worker requeued unstarted. The broker flags them as redelivered although they
/// never ran. The oldest ids are evicted.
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

    /// Returns `true` if this worker's own requeue caused the redelivery. Removes the job's id, because a
    /// later redelivery may come from another worker's crash.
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
    use crate::{BoxFuture, Envelope, SettleError, Settlement};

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
    fn a_redelivery_is_republished_isolated_from_half_the_limit_and_given_up_above_it() {
        // The first redelivery never makes a job a suspect, whatever the limit.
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
            // The envelope of a copy carries the broker's count of the original.
            (3, false, Some(0), Some(20), Run, Redelivered),
            (5, true, Some(16), Some(20), GiveUp { count: 21 }, Redelivered),
            (u32::MAX, true, None, Some(u32::MAX), Republish, Suspect),
        ];
        for (redeliveries, redelivered, counted, limit, admission, poison_risk) in table {
            let delivery = fake_delivery(redeliveries, redelivered, counted);
            let said = format!("{redeliveries} {redelivered} {counted:?} {limit:?}");
            let decision = RedeliveryDecision::new(&delivery, limit, false);
            assert_eq!((decision.admission, decision.poison_risk), (admission, poison_risk), "{said}");
        }
    }

    #[test]
    fn an_isolation_takes_no_other_job_beyond_the_threshold() {
        let counts = [(0, 2), (0, 5), (3, 4), (4, 5)];
        assert_eq!(counts.map(|(recorded, total)| count_after_isolation(recorded, total, 5)), [2, 3, 3, 4]);
    }

    #[test]
    fn a_requeue_by_this_worker_exempts_one_redelivery_from_counting() {
        let mut own = OwnRequeues::default();
        let delivery = fake_delivery(1, true, None);
        own.remember(delivery.0.job_id);
        let is_own_requeue = own.take(&delivery);
        let decision = RedeliveryDecision::new(&delivery, Some(2), is_own_requeue);
        assert_eq!(
            decision,
            RedeliveryDecision {
                admission: Admission::Run,
                poison_risk: PoisonRisk::Redelivered,
                keeps_batch: true
            }
        );
        assert!(!own.take(&delivery), "the next return may be another worker's crash");
        for _ in 0..2 * MAX_OWN_REQUEUES {
            own.remember(Uuid::now_v7());
        }
        assert_eq!((own.jobs.len(), own.order.len()), (MAX_OWN_REQUEUES, MAX_OWN_REQUEUES));
    }
}
