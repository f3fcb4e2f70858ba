//! The executor's part in batches: classifies arriving jobs, and starts the jobs of a call on one slot.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::{
    backend::Delivery,
    worker::{
        backlog::{
            batching::{BatchRole, Batching},
            queues::Arrival,
            redelivery::PoisonRisk,
            scheduler::Slot,
        },
        delivery::Pending,
        handlers::{batch::BatchPermit, registry::RegisteredHandler},
        receive::Consumers,
        run::{
            batch_call::run_calls,
            executor::{Executor, notify_if_lost},
            reconciler::cancel_consumers,
            runner::CallShare,
        },
        start::decide::{Facts, StartDecision, decide},
    },
};

/// Time for which repeatedly redelivered jobs gather, so that they can start in a random order.
const SHUFFLE_WAIT: Duration = Duration::from_millis(100);

/// Number of random priorities that shuffle those jobs.
const SHUFFLE_PRIORITIES: u8 = 16;

impl Arrival {
    /// Chooses the role of a job that has a batch handler. Leaves other jobs and suspects unchanged.
    pub(super) fn set_batching(
        &mut self,
        handler: &RegisteredHandler,
        delivery: &dyn Delivery,
        now: Instant,
    ) {
        let Some(batch) = &handler.batch else { return };
        // `build()` has checked that both numbers fit.
        let single = BatchRole::Single { slots: handler.concurrency.unwrap_or(1) as u16 };
        let (role, wait) = match self.poison_risk {
            PoisonRisk::None => (BatchRole::Member { size: batch.size as u16 }, batch.within),
            // A quorum queue counts each crash for all waiting jobs. In a fixed order, the whole prefetch
            // would stay behind the poison job and need isolation too.
            PoisonRisk::Redelivered if delivery.delivery_count() > Some(1) => {
                self.priority = u8::MAX - fastrand::u8(..SHUFFLE_PRIORITIES);
                (single, SHUFFLE_WAIT)
            }
            PoisonRisk::Redelivered => (single, Duration::ZERO),
            PoisonRisk::Suspect => return,
        };
        self.batching = Some(Batching { role, due_at: now + wait });
    }
}

impl Executor {
    /// Starts a call of a batch handler, beginning with the job that got the slot.
    pub(super) fn start_call(&mut self, first: Pending, slot: Slot, now: Instant) {
        let handler = first.0.handler.expect("a job with a batch role has a handler");
        let (role, (settled, gate)) = (slot.batch_role, oneshot::channel());
        let previous_call = self.last_calls.insert(handler, gate);
        let share = CallShare { slot: Some(Arc::new(slot)), _settled: Arc::new(settled) };
        if let Some(BatchRole::Member { size }) = role {
            let members = self.fill_batch(first, handler, size, now);
            return self.start_members(members, handler, &share);
        }
        // The job may crash the process, so the acks of the previous call must reach the broker first.
        let (runner, span) = self.assign(&first.0, first.1, None, Some(share));
        runner.mailbox.send((first.0, previous_call, span));
    }

    /// Returns `first` and the handler's next jobs from the backlog, at most `size` in all.
    fn fill_batch(&mut self, first: Pending, handler: usize, size: u16, now: Instant) -> Vec<Pending> {
        let (queue, limit_index) = (first.0.queue, self.shared.settings.registry.get(handler).limit_index);
        let mut members = vec![first];
        while members.len() < size.into()
            && let Some(pending) = self.scheduler.backlog.pop_member(queue, limit_index)
        {
            if !notify_if_lost(&self.shared, &pending) {
                if !matches!(decide(Facts::of(&pending.0, &self.shared)), StartDecision::Skip(_)) {
                    self.apply_rate_limit(queue, now);
                }
                members.push(pending);
            }
        }
        self.shared.settings.queues[queue].batches.sharing_slots.fetch_add(members.len() as u64 - 1, Relaxed);
        members
    }

    fn start_members(&mut self, members: Vec<Pending>, handler: usize, share: &CallShare) {
        let (call, joining) = mpsc::channel(members.len());
        for (position, (execution, permit)) in members.into_iter().enumerate() {
            let (runner, span) = self.assign(&execution, permit, None, Some(share.clone()));
            *runner.in_flight.batch_permit() = Some(BatchPermit { position, call: call.clone() });
            runner.mailbox.send((execution, None, span));
        }
        self.side_tasks.spawn(run_calls(self.shared.clone(), handler, joining));
    }

    /// Removes a runner's job from its call, if it has one. The last job of a call releases the slot.
    pub(super) fn leave_call(&mut self, runner: usize) {
        let runner = &mut self.runners[runner];
        let Some(job) = &mut runner.job else { return };
        let Some(slot) = job.call.as_mut().and_then(|call| call.slot.take()) else { return };
        // The permit is unused if the job ended before its layers, for example with an undecodable payload.
        *runner.in_flight.batch_permit() = None;
        if let Some(slot) = Arc::into_inner(slot) {
            self.scheduler.on_released(slot);
        } else {
            self.shared.settings.queues[job.queue].batches.sharing_slots.fetch_sub(1, Relaxed);
        }
    }

    /// Records the backlog of each queue with a batch handler, for the worker's report.
    pub(super) fn record_waiting(&self) {
        for &queue in &self.shared.settings.batch_queues {
            let waiting = self.scheduler.backlog.count(queue) as u64;
            self.shared.settings.queues[queue].batches.waiting.store(waiting, Relaxed);
        }
    }

    /// Stops consuming the queues with batch handlers, and republishes their backlog. After a requeue, the
    /// next worker would have to run these jobs one by one.
    pub(crate) fn republish_batches(&mut self, consumers: &mut Consumers) {
        for queue in self.shared.settings.batch_queues.clone() {
            // The worker is stopping, so the failure of a consumer doesn't matter.
            let _ = cancel_consumers(queue, consumers, self);
            self.requeue_tasks.republish_all(self.scheduler.backlog.take(queue));
        }
    }
}
