//! The calls of batch handlers: classifies arriving jobs, and lets the jobs of a call share one slot.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::{
    Delivery, clock,
    worker::{
        backlog::{
            batching::{BatchRole, Batching},
            queues::Arrival,
            redelivery::PoisonRisk,
            scheduler::Slot,
        },
        delivery::IsolationBarrier,
        handlers::{
            batch::{BatchMember, BatchPermit},
            registry::RegisteredHandler,
        },
        order::received_from_shard_at,
    },
};

/// Time for which repeatedly redelivered jobs gather, so that they can start in a random order.
const SHUFFLE_WAIT: Duration = Duration::from_millis(100);

/// Number of random priorities that shuffle those jobs.
const SHUFFLE_PRIORITIES: u8 = 16;

/// Shortest wait of an ordered job. The next jobs of the last call's keys arrive within this time.
const NEXT_OF_KEY_WAIT: Duration = Duration::from_millis(20);

impl Arrival {
    /// Chooses the role of a job that has a batch handler. Leaves other jobs and suspects unchanged.
    pub(super) fn set_batching(
        &mut self,
        handler: &RegisteredHandler,
        delivery: &dyn Delivery,
        keeps_batch: bool,
        now: Instant,
    ) {
        let Some(batch) = &handler.batch else { return };
        // `build()` has checked that both numbers fit.
        let slots = handler.concurrency.unwrap_or(1) as u16;
        let size = batch.size as u16;
        let single = BatchRole::Single { slots };
        let member = BatchRole::Member { size };
        // The time behind a key counts, or a busy key would run one job per `within`.
        let waited = received_from_shard_at(delivery).map_or(Duration::ZERO, |at| now - at);
        let within = batch.within.saturating_sub(waited).max(batch.within.min(NEXT_OF_KEY_WAIT));
        let (role, wait) = match self.poison_risk {
            PoisonRisk::None => (member, within),
            PoisonRisk::Redelivered if keeps_batch && self.needs_republish => {
                (BatchRole::Uncounted { size, slots }, Duration::ZERO)
            }
            PoisonRisk::Redelivered if keeps_batch => (member, within),
            // A quorum queue counts each crash for all waiting jobs. In a fixed order, the whole prefetch
            // would stay behind the poison job and need isolation too.
            PoisonRisk::Redelivered if delivery.delivery_count() > Some(1) => {
                self.priority = u8::MAX - fastrand::u8(..SHUFFLE_PRIORITIES);
                (single, SHUFFLE_WAIT)
            }
            PoisonRisk::Redelivered => (single, Duration::ZERO),
            PoisonRisk::Suspect => return,
        };
        // A question keeps half of its time for the run and the answer.
        let time_left =
            delivery.envelope().asker().map(|asker| asker.time_left(clock::now_ms()).unwrap_or_default());
        let wait = time_left.map_or(wait, |left| wait.min(left / 2));
        self.batching = Some(Batching { role, due_at: now + wait });
    }
}

/// Barrier that opens when the latest call of a batch handler is settled, by handler index.
#[derive(Default)]
pub(super) struct BatchCalls(BTreeMap<usize, IsolationBarrier>);

/// One job's part in a call of a batch handler.
pub(crate) struct CallShare {
    /// Slot of the whole call. `None` once this job settles.
    pub(crate) slot: Option<Arc<Slot>>,
    /// Sender whose drop shows that all jobs of the call are settled.
    _settled: Arc<oneshot::Sender<()>>,
    /// `None` for a job that runs by itself.
    pub(crate) permit: Option<BatchPermit>,
    /// Receiver for the task that makes the call. Only the first job of a batch has it.
    pub(crate) joining: Option<mpsc::Receiver<BatchMember>>,
    /// Barrier of the previous call, for a job that runs by itself. Such a job may crash the process, so the acks
    /// of that call must reach the broker first.
    pub(crate) barrier: Option<IsolationBarrier>,
}

impl BatchCalls {
    /// Begins a call of `handler` on `slot`, and returns a share for each of its `jobs`.
    pub(super) fn begin(
        &mut self,
        handler: usize,
        slot: Slot,
        jobs: usize,
    ) -> impl Iterator<Item = CallShare> + use<> {
        let is_batch = !matches!(slot.batch_role, Some(BatchRole::Single { .. }));
        let (settled, barrier) = oneshot::channel();
        let former_barrier = self.0.insert(handler, barrier);
        let mut barrier = if is_batch { None } else { former_barrier };
        let (call, mut joining) = is_batch.then(|| mpsc::channel(jobs)).unzip();
        let slot = Arc::new(slot);
        let settled = Arc::new(settled);
        (0..jobs).map(move |position| CallShare {
            slot: Some(slot.clone()),
            _settled: settled.clone(),
            permit: call.clone().map(|call| BatchPermit { position, call }),
            joining: joining.take(),
            barrier: barrier.take(),
        })
    }
}
