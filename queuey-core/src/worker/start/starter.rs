//! Takes deliveries from their arrival to their start: through the backlog, the decision and the rates.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
};

use futures_util::future::{OptionFuture, select_all};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    Backend, BoxFuture, Delivery, clock,
    fleet::cancel_log::transport::LEASE,
    observe::StallReason,
    permits::message::{Decision, Reply},
    worker::{
        answer_times::{AnswerTimes, Question},
        backlog::{
            batching::BatchRole,
            blocks::Block,
            queues::{Arrival, Entry},
            redelivery::{Admission, OwnRequeues, PoisonRisk, RedeliveryDecision},
            scheduler::{QueueProperties, Scheduler, Slot, StartMode},
        },
        delivery::{Execution, Pending},
        lease::Lease,
        order::accept_from_shard,
        prefetch::PrefetchPermit,
        settings::Settings,
        settle::operations::notify_if_lost,
        shared::WorkerShared,
        start::{
            batches::{BatchCalls, CallShare},
            decide::{Facts, Skip, StartDecision, decide},
            rates::{Permit, Rates},
            screen::{ask_for_place, screen},
            timer::Timer,
        },
        state::waits::Wait,
    },
};

/// Owner of the deliveries that have yet to start.
pub(crate) struct Starter {
    pub(super) shared: Arc<WorkerShared>,
    pub(crate) scheduler: Scheduler<Pending>,
    pub(crate) own_requeues: OwnRequeues,
    pub(super) rates: Rates,
    calls: BatchCalls,
    pub(crate) answer_times: AnswerTimes,
    /// Jobs that start together, such as the rest of a batch. The executor takes them all before it waits.
    ready: VecDeque<Start>,
    /// Suspects that wait in their slots for a lease, or for the gate.
    pub(super) suspects: Vec<(Entry<Pending>, Slot)>,
    /// Queue of an isolated job that has yet to run, and the sender whose drop opens the job's gate.
    pub(crate) isolation_gate: Option<(usize, oneshot::Sender<()>)>,
    /// Wait of that job. It precedes the job's permit, which would otherwise be used late.
    passing_gate: Option<BoxFuture<'static, ()>>,
    /// Replies with permits that wait for a lease, by queue index. No queue requests permits meanwhile.
    held_replies: Vec<(usize, Reply)>,
    /// Guard of each blocked queue that has jobs, by queue index.
    waits: BTreeMap<usize, Wait>,
    /// Leases for which queues are blocked, or replies are held.
    awaited: Vec<Arc<Lease>>,
    timer: Timer,
}

/// A job for a runner.
pub(crate) struct Start {
    pub(crate) job: Pending,
    /// `None` if the job has used its rate, and should run.
    pub(crate) skip: Option<Skip>,
    pub(crate) slot: HeldSlot,
}

/// The slot that a job takes.
pub(crate) enum HeldSlot {
    Own(Slot),
    Shared(Box<CallShare>),
}

impl Starter {
    pub(crate) fn new(shared: Arc<WorkerShared>, backend: &Arc<dyn Backend>) -> Self {
        let Settings { queues, registry, concurrency, .. } = &*shared.settings;
        let properties = queues.iter().map(|queue| QueueProperties {
            prefetch: queue.config.total_prefetch().into(),
            slots: queue.slots,
            copies_come_first: queue.config.max_priority_argument().is_some()
                || queue.config.shards.is_some(),
        });
        Starter {
            scheduler: Scheduler::new(*concurrency, registry.limits(), properties.collect()),
            own_requeues: OwnRequeues::default(),
            rates: Rates::new(shared.clone(), backend),
            calls: BatchCalls::default(),
            answer_times: AnswerTimes::default(),
            ready: VecDeque::new(),
            suspects: Vec::new(),
            isolation_gate: None,
            passing_gate: None,
            held_replies: Vec::new(),
            waits: BTreeMap::new(),
            awaited: Vec::new(),
            timer: Timer::default(),
            shared,
        }
    }

    /// Adds a delivery to the backlog, with its handler and the decision to run, republish or dead-letter it.
    pub(crate) fn accept(
        &mut self,
        queue: usize,
        delivery: Box<dyn Delivery>,
        permit: PrefetchPermit,
        now: Instant,
    ) {
        let Settings { queues, registry, .. } = &*self.shared.settings;
        let (consumed, envelope) = (&queues[queue], delivery.envelope());
        let is_own_requeue = self.own_requeues.take(&*delivery);
        let RedeliveryDecision { admission, poison_risk } =
            RedeliveryDecision::new(&*delivery, consumed.config.redelivery_limit, is_own_requeue);
        consumed.notify_delivered(&*delivery);
        let handler = registry.index_for(envelope, consumed.name);
        let shard_lease = accept_from_shard(&*delivery);
        let mut arrival = Arrival {
            job_id: envelope.job_id,
            queue,
            limit_index: handler.and_then(|handler| registry.get(handler).limit_index),
            priority: consumed.effective_priority(envelope.priority),
            // A job without a handler never runs, so it can't crash this worker.
            poison_risk: handler.map_or(PoisonRisk::None, |_| poison_risk),
            needs_republish: handler.is_some() && admission == Admission::Republish,
            goes_first: false,
            batching: None,
            overdue_at: now + consumed.max_pending_time(),
        };
        if let Some(handler) = handler {
            arrival.set_batching(registry.get(handler), consumed, &*delivery, now);
        }
        let mut job = Execution {
            delivery,
            queue,
            handler,
            admission,
            question: None,
            shard_lease,
            call_guard: None,
            screening: None,
            lacks_permit: false,
        };
        job.screening = ask_for_place(&job, &self.shared);
        self.scheduler.push(arrival, (job, permit));
    }

    /// Returns the next job for a runner. If no job may start, requests the missing permits and returns `None`.
    #[inline]
    pub(crate) fn next(&mut self, now: Instant) -> Option<Start> {
        while self.ready.is_empty() {
            let Some((entry, slot)) = self.scheduler.next(now, |(job, _)| notify_if_lost(&self.shared, job))
            else {
                self.rates.claims.request(now);
                self.record_waiting();
                return None;
            };
            if let start @ Some(_) = self.admit(entry, slot, now) {
                return start;
            }
        }
        self.next_ready()
    }

    /// Returns the next job that has its slot and its permit, if any.
    pub(crate) fn next_ready(&mut self) -> Option<Start> {
        self.ready.pop_front()
    }

    /// Counts a start against the queue's own rate.
    pub(crate) fn record_start(&mut self, queue: usize, now: Instant) {
        self.rates.record_start(queue, &mut self.scheduler.backlog.blocks, now);
    }

    /// Waits for a leader's reply, a lease or a gate, and applies it. Returns `true` at the scheduler's deadline.
    pub(crate) async fn wait_for_change(&mut self) -> bool {
        let deadline = self.scheduler.deadline().into_iter().chain(self.renew_ahead());
        let deadline = deadline.chain(self.rates.claims.deadline()).min();
        let renewed = async { select_all(self.awaited.iter().map(|lease| Box::pin(lease.wait()))).await.1 };
        tokio::select! {
            biased;
            (queue, reply) = self.rates.claims.next_reply() => match reply {
                Some(reply) => self.on_reply(queue, reply),
                None => self.rates.on_timeout(queue, &mut self.scheduler),
            },
            _ = renewed, if !self.awaited.is_empty() => self.on_lease(),
            Some(()) = OptionFuture::from(self.passing_gate.as_mut()) => self.on_gate(),
            () = self.timer.sleep_until(deadline) => return true,
        }
        false
    }

    /// Removes all unstarted deliveries. Returns one group per queue.
    pub(crate) fn clear(&mut self) -> Vec<Vec<Pending>> {
        (self.isolation_gate, self.passing_gate) = (None, None);
        self.rates.withdraw_claims(&mut self.scheduler);
        self.suspects.drain(..).for_each(|(entry, slot)| self.scheduler.withdraw(entry, slot));
        self.scheduler.backlog.clear()
    }

    /// Frees the slot of a job of `queue`. The last job of a call frees the call's slot.
    pub(crate) fn release(&mut self, queue: usize, slot: &mut Option<HeldSlot>) {
        let Some(HeldSlot::Shared(share)) = slot else {
            let Some(HeldSlot::Own(slot)) = slot.take() else { return };
            return self.scheduler.on_released(slot);
        };
        match share.slot.take().map(Arc::into_inner) {
            Some(Some(slot)) => self.scheduler.on_released(slot),
            Some(None) => _ = self.shared.states[queue].sharing_slots.fetch_sub(1, Relaxed),
            None => {}
        }
    }

    /// Applies the decision on a job that has a slot. Returns `None` if the job waits for its gate, a lease
    /// or a permit.
    #[inline]
    fn admit(&mut self, mut entry: Entry<Pending>, slot: Slot, now: Instant) -> Option<Start> {
        let queue = entry.arrival.queue;
        if slot.is_gated {
            self.hold_at_gate(entry, slot);
            return None;
        }
        let decision = match self.decide(&mut entry.item, now) {
            StartDecision::Run if slot.batch_role.is_none() => {
                screen(&mut entry.item.0, &self.shared.settings)
            }
            decision => decision,
        };
        match decision {
            StartDecision::Wait(block) => self.block(entry, slot, block),
            StartDecision::Skip(skip) => return self.start(entry.item, Some(skip), slot, now),
            StartDecision::Hold => {
                entry.item.0.lacks_permit = true;
                return self.start(entry.item, None, slot, now);
            }
            StartDecision::Run => match self.rates.permit(&entry.item.0, now) {
                permit @ (Permit::Needless | Permit::InShare) => {
                    self.record_start(queue, now);
                    if let Permit::InShare = permit {
                        entry.item.0.call_guard = self.rates.claims.queues[&queue].guard_share(now);
                    }
                    return self.start(entry.item, None, slot, now);
                }
                Permit::Missing(skip) => return self.start(entry.item, Some(skip), slot, now),
                Permit::Request => self.rates.claim(entry, slot, &mut self.scheduler.backlog.blocks),
                Permit::Later(until) => {
                    self.scheduler.backlog.blocks.set(queue, Block::Rate(until));
                    self.scheduler.withdraw(entry, slot);
                }
            },
        }
        None
    }

    /// Decides on a job that has a slot, and notes the time that a question has left.
    #[inline]
    fn decide(&mut self, (job, permit): &mut Pending, decided_at: Instant) -> StartDecision {
        let envelope = job.delivery.envelope();
        job.question = envelope.asker().zip(job.handler).map(|(asker, handler)| {
            let limit = asker.time_left(envelope.enqueued_at_ms).unwrap_or_default();
            let time_left = asker.time_left(clock::now_ms()).unwrap_or_default();
            Box::new(Question { handler, limit, time_left, decided_at })
        });
        let needed = job.question.as_ref().map(|question| self.answer_times.needed(**question));
        let needed = needed.filter(|_| self.has_rivals(job, permit)).unwrap_or_default();
        decide(Facts::of(job, &self.shared, needed))
    }

    /// Returns `true` if other jobs wait for the capacity that `job` would take. Jobs behind a full prefetch or
    /// behind an order key are invisible, so they are assumed.
    fn has_rivals(&self, job: &Execution, permit: &PrefetchPermit) -> bool {
        let settings = &self.shared.settings;
        let batch = job.handler.and_then(|handler| settings.registry.get(handler).batch.as_ref());
        self.scheduler.backlog.count(job.queue) >= batch.map_or(1, |batch| batch.size)
            || permit.fills_prefetch()
            || settings.queues[job.queue].config.shards.is_some()
    }

    /// Blocks a job's queue, and returns the job to the backlog. A suspect keeps its slot instead, because it
    /// would have to wait for its isolation again.
    fn block(&mut self, entry: Entry<Pending>, slot: Slot, block: Block) {
        let job = &entry.item.0;
        let known = self.shared.cancellations.as_deref();
        let screened = job.screening.as_ref().map(|screening| &screening.lease);
        let mut leases = known.map(|known| &known.lease).into_iter().chain(&job.shard_lease).chain(screened);
        self.awaited.extend(leases.find(|lease| block == Block::Lease(lease.reason)).cloned());
        self.scheduler.backlog.blocks.set(entry.arrival.queue, block);
        match slot.mode {
            StartMode::Concurrent => self.scheduler.withdraw(entry, slot),
            _ => self.suspects.push((entry, slot)),
        }
    }

    /// Keeps an isolated job in its slot until a crash would harm no other job.
    fn hold_at_gate(&mut self, entry: Entry<Pending>, slot: Slot) {
        let ((sender, gate), shared) = (oneshot::channel(), self.shared.clone());
        self.isolation_gate = Some((entry.arrival.queue, sender));
        self.passing_gate = Some(Box::pin(async move { shared.pass_gate(gate).await }));
        self.suspects.push((entry, slot));
    }

    fn on_gate(&mut self) {
        self.passing_gate = None;
        self.suspects.iter_mut().for_each(|(_, slot)| slot.is_gated = false);
        self.admit_suspects();
    }

    /// Applies a leader's reply. Permits wait for a lease, because a late start would exceed the shared rate.
    fn on_reply(&mut self, queue: usize, reply: Reply) {
        let known = self.shared.cancellations.as_deref();
        let mut claims = self.rates.claims.queues.get(&queue).into_iter().flat_map(|claims| &claims.waiting);
        let missing = || claims.find_map(|claim| claim.entry.item.0.missing_lease(known)).cloned();
        if let Some(lease) = reply.decisions.contains(&Decision::Start).then(missing).flatten() {
            self.awaited.push(lease);
            return self.held_replies.push((queue, reply));
        }
        for (claim, skip) in self.rates.on_reply(queue, &reply, &mut self.scheduler) {
            self.ready.push_back(Start { job: claim.entry.item, skip, slot: HeldSlot::Own(claim.slot) });
        }
    }

    /// Lifts the blocks for leases, and continues with the permits and suspects that have waited.
    fn on_lease(&mut self) {
        for lease in self.awaited.drain(..) {
            self.scheduler.backlog.blocks.lift(Block::Lease(lease.reason));
        }
        for (queue, reply) in std::mem::take(&mut self.held_replies) {
            self.on_reply(queue, reply);
        }
        self.admit_suspects();
    }

    fn admit_suspects(&mut self) {
        for (entry, slot) in Vec::from_iter(self.suspects.extract_if(.., |(_, slot)| !slot.is_gated)) {
            if self.scheduler.backlog.is_paused(entry.arrival.queue) || entry.item.0.delivery.is_lost() {
                self.scheduler.withdraw(entry, slot);
            } else if let Some(start) = self.admit(entry, slot, Instant::now()) {
                self.ready.push_back(start);
            }
        }
    }

    /// Renews the lease shortly before a rate lets the next job start, so that the job needn't wait for a read.
    /// Returns the time for that renewal if it is still ahead.
    fn renew_ahead(&self) -> Option<Instant> {
        let (end, known) = (self.scheduler.backlog.blocks.next_end()?, self.shared.cancellations.as_ref()?);
        let renew_at = end.checked_sub(LEASE / 2).filter(|_| !self.waits.is_empty())?;
        if Instant::now() < renew_at {
            return Some(renew_at);
        }
        known.lease.is_held();
        None
    }

    /// Returns the start of a job. If the job begins a call of a batch handler, the other jobs follow in `ready`.
    #[inline]
    fn start(&mut self, job: Pending, skip: Option<Skip>, slot: Slot, now: Instant) -> Option<Start> {
        if slot.batch_role.is_none() {
            return Some(Start { job, skip, slot: HeldSlot::Own(slot) });
        }
        self.begin_call(vec![(job, skip)], slot, now);
        self.ready.pop_front()
    }

    /// Fills a call that has its first job with the handler's next jobs, and makes all of them ready.
    fn begin_call(&mut self, mut jobs: Vec<(Pending, Option<Skip>)>, slot: Slot, now: Instant) {
        let Execution { queue, handler: Some(handler), .. } = jobs[0].0.0 else {
            unreachable!("a job with a batch role has a handler")
        };
        let limit_index = self.shared.settings.registry.get(handler).limit_index;
        while matches!(slot.batch_role, Some(BatchRole::Member { size }) if jobs.len() < size.into())
            && let Some(mut job) = self.scheduler.backlog.pop_member(queue, limit_index)
        {
            if !notify_if_lost(&self.shared, &job.0) {
                let skip = self.decide(&mut job, now).skip();
                if skip.is_none() {
                    self.record_start(queue, now);
                }
                jobs.push((job, skip));
            }
        }
        self.shared.states[queue].sharing_slots.fetch_add(jobs.len() as u64 - 1, Relaxed);
        for (share, (job, skip)) in self.calls.begin(handler, slot, jobs.len()).zip(jobs) {
            self.ready.push_back(Start { job, skip, slot: HeldSlot::Shared(Box::new(share)) });
        }
    }

    /// Records the backlogs and the blocked queues for health and for the worker's report.
    fn record_waiting(&mut self) {
        let (backlog, states) = (&self.scheduler.backlog, &self.shared.states);
        for &queue in &self.shared.counted_queues {
            states[queue].backlog.store(backlog.count(queue) as u64, Relaxed);
        }
        let is_isolating = self.scheduler.is_isolating();
        let reason = |queue| match backlog.blocks.get(queue) {
            // The claims are outside the backlog. Their request times out within a second.
            Some(Block::Permits) => Some(StallReason::Rate),
            Some(Block::Lease(reason)) => Some(reason),
            _ if backlog.count(queue) == 0 => None,
            Some(Block::Rate(_)) => Some(StallReason::Rate),
            Some(Block::NoLeader) => Some(StallReason::NoLeader),
            None => is_isolating.then_some(StallReason::Isolation),
        };
        if !self.waits.is_empty() {
            self.waits.retain(|queue, wait| reason(*queue) == Some(wait.reason));
        }
        let waiting = backlog.blocks.queues().chain(0..if is_isolating { states.len() } else { 0 });
        for (queue, reason) in waiting.filter_map(|queue| Some((queue, reason(queue)?))) {
            self.waits.entry(queue).or_insert_with(|| states[queue].waits.begin(reason));
        }
    }
}
