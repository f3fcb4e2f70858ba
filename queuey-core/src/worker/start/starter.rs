//! Takes deliveries from their arrival to their start: through the backlog, the decision and the rates.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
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
            breaker::rest_after,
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
    /// Suspects that wait in their slots for a lease, or for the barrier.
    pub(super) suspects: Vec<(Entry<Pending>, Slot)>,
    /// Queue of an isolated job that has yet to run, and the sender whose drop opens the job's barrier.
    pub(crate) isolation_barrier: Option<(usize, oneshot::Sender<()>)>,
    /// Wait of that job. It precedes the job's permit, which would otherwise be used late.
    passing_barrier: Option<BoxFuture<'static, ()>>,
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

/// The event that has ended [`Starter::wait_for_change`].
pub(crate) enum Wakeup {
    /// A reply, a request's timeout, a lease or a barrier, which the starter has applied.
    Change,
    /// A deadline of the scheduler, of a lease's renewal or of a share of a rate.
    Deadline,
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
            isolation_barrier: None,
            passing_barrier: None,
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
        let consumed = &queues[queue];
        let envelope = delivery.envelope();
        let is_own_requeue = self.own_requeues.take(&*delivery);
        let handler = registry.index_for(envelope, consumed.name);
        // The role of a job in a batch depends on its redeliveries, so those count even without a limit.
        let is_batched = handler.is_some_and(|handler| registry.get(handler).batch.is_some());
        let limit = consumed.config.redelivery_limit.or(is_batched.then_some(u32::MAX));
        let RedeliveryDecision { admission, poison_risk, keeps_batch } =
            RedeliveryDecision::new(&*delivery, limit, is_own_requeue);
        consumed.notify_delivered(&*delivery);
        let shard_lease = accept_from_shard(&*delivery);
        let mut arrival = Arrival {
            job_id: envelope.job_id,
            queue,
            limit_index: handler.and_then(|handler| registry.get(handler).limit_index),
            priority: consumed.effective_priority(envelope.priority),
            // A job without a handler never runs, so it can't crash this worker.
            poison_risk: if handler.is_some() { poison_risk } else { PoisonRisk::None },
            needs_republish: handler.is_some() && admission == Admission::Republish,
            goes_first: false,
            batching: None,
            overdue_at: now + consumed.max_pending_time(),
        };
        if let Some(handler) = handler {
            arrival.set_batching(registry.get(handler), &*delivery, keeps_batch, now);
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
        self.scheduler.push(arrival, Pending { job, permit });
    }

    /// Returns the next job for a runner. If no job may start, requests the missing permits and returns `None`.
    #[inline]
    pub(crate) fn next(&mut self, now: Instant) -> Option<Start> {
        while self.ready.is_empty() {
            let is_lost = |pending: &Pending| notify_if_lost(&self.shared, &pending.job);
            let Some((entry, slot)) = self.scheduler.next(now, is_lost) else {
                self.rates.claims.request(now);
                self.record_waiting();
                return None;
            };
            if let Some(start) = self.admit(entry, slot, now) {
                return Some(start);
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

    /// Waits for a leader's reply, a lease or a barrier, and applies it. Also returns at the next deadline.
    pub(crate) async fn wait_for_change(&mut self) -> Wakeup {
        let deadlines = [self.scheduler.deadline(), self.renew_ahead(), self.rates.claims.deadline()];
        let deadline = deadlines.into_iter().flatten().min();
        let renewed = async { select_all(self.awaited.iter().map(|lease| Box::pin(lease.wait()))).await.1 };
        tokio::select! {
            biased;
            (queue, reply) = self.rates.claims.next_reply() => match reply {
                Some(reply) => self.on_reply(queue, reply),
                None => self.rates.on_timeout(queue, &mut self.scheduler),
            },
            _ = renewed, if !self.awaited.is_empty() => self.on_lease(),
            Some(()) = OptionFuture::from(self.passing_barrier.as_mut()) => self.on_barrier(),
            () = self.timer.sleep_until(deadline) => return Wakeup::Deadline,
        }
        Wakeup::Change
    }

    /// Removes all unstarted deliveries. Returns one group per queue.
    pub(crate) fn clear(&mut self) -> Vec<Vec<Pending>> {
        self.isolation_barrier = None;
        self.passing_barrier = None;
        self.rates.withdraw_claims(&mut self.scheduler);
        for (entry, slot) in self.suspects.drain(..) {
            self.scheduler.withdraw(entry, slot);
        }
        self.scheduler.backlog.clear()
    }

    /// Frees the slot of a job of `queue`. The last job of a call frees the call's slot.
    pub(crate) fn release(&mut self, queue: usize, slot: &mut Option<HeldSlot>) {
        let Some(HeldSlot::Shared(share)) = slot else {
            let Some(HeldSlot::Own(slot)) = slot.take() else { return };
            return self.scheduler.on_released(slot);
        };
        let Some(shared_slot) = share.slot.take() else { return };
        if let Some(slot) = Arc::into_inner(shared_slot) {
            self.scheduler.on_released(slot);
        } else {
            self.shared.states[queue].sharing_slots.fetch_sub(1, Relaxed);
        }
    }

    /// Applies the decision on a job that has a slot. Returns `None` if the job waits for its barrier, a lease
    /// or a permit.
    #[inline]
    fn admit(&mut self, mut entry: Entry<Pending>, slot: Slot, now: Instant) -> Option<Start> {
        let queue = entry.arrival.queue;
        if slot.awaits_barrier {
            self.record_suspect(&entry.item.job);
            self.hold_at_barrier(entry, slot);
            return None;
        }
        let decision = match self.decide(&mut entry.item, now) {
            StartDecision::Run if slot.batch_role.is_none() => {
                screen(&mut entry.item.job, &self.shared.settings)
            }
            decision => decision,
        };
        match decision {
            StartDecision::Wait(block) => self.block(entry, slot, block),
            StartDecision::Skip(skip) => {
                if let Skip::Breaker(refusal) = skip
                    && let Some(rest) = rest_after(refusal, queue, &self.shared)
                {
                    self.scheduler.backlog.blocks.set(queue, Block::Breaker(now + rest));
                }
                return self.start(entry.item, Some(skip), slot, now);
            }
            StartDecision::Hold => {
                entry.item.job.lacks_permit = true;
                return self.start(entry.item, None, slot, now);
            }
            StartDecision::Run => match self.rates.permit(&entry.item.job, now) {
                permit @ (Permit::Needless | Permit::InShare) => {
                    self.record_start(queue, now);
                    if let Permit::InShare = permit {
                        entry.item.job.call_guard = self.rates.claims.queues[&queue].guard_share(now);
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
    fn decide(&mut self, pending: &mut Pending, decided_at: Instant) -> StartDecision {
        let Pending { job, permit } = pending;
        let envelope = job.delivery.envelope();
        job.question = envelope.asker().zip(job.handler).map(|(asker, handler)| {
            let limit = asker.time_left(envelope.enqueued_at_ms).unwrap_or_default();
            let time_left = asker.time_left(clock::now_ms()).unwrap_or_default();
            Box::new(Question { handler, limit, time_left, decided_at })
        });
        let needed = job.question.as_ref().map(|question| self.answer_times.needed(**question));
        let needed = match needed {
            Some(needed) if self.has_rivals(job, permit) => needed,
            _ => Duration::ZERO,
        };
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
        let job = &entry.item.job;
        let known = self.shared.cancellations.as_deref();
        let screened = job.screening.as_ref().map(|screening| &screening.lease);
        let mut leases = known.map(|known| &known.lease).into_iter().chain(&job.shard_lease).chain(screened);
        if let Some(lease) = leases.find(|lease| block == Block::Lease(lease.reason)) {
            self.awaited.push(lease.clone());
        }
        self.scheduler.backlog.blocks.set(entry.arrival.queue, block);
        match slot.mode {
            StartMode::Concurrent => self.scheduler.withdraw(entry, slot),
            _ => self.suspects.push((entry, slot)),
        }
    }

    /// Keeps an isolated job in its slot until a crash would harm no other job.
    fn hold_at_barrier(&mut self, entry: Entry<Pending>, slot: Slot) {
        let (sender, barrier) = oneshot::channel();
        let shared = self.shared.clone();
        self.isolation_barrier = Some((entry.arrival.queue, sender));
        self.passing_barrier = Some(Box::pin(async move { shared.pass_barrier(barrier).await }));
        self.suspects.push((entry, slot));
    }

    fn on_barrier(&mut self) {
        self.passing_barrier = None;
        for (_, slot) in &mut self.suspects {
            slot.awaits_barrier = false;
        }
        self.admit_suspects();
    }

    /// Applies a leader's reply. Permits wait for a lease, because a late start would exceed the shared rate.
    fn on_reply(&mut self, queue: usize, reply: Reply) {
        let known = self.shared.cancellations.as_deref();
        let mut claims = self.rates.claims.queues.get(&queue).into_iter().flat_map(|claims| &claims.waiting);
        if reply.decisions.contains(&Decision::Start)
            && let Some(lease) = claims.find_map(|claim| claim.entry.item.job.missing_lease(known))
        {
            self.awaited.push(lease.clone());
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
        for (entry, slot) in Vec::from_iter(self.suspects.extract_if(.., |(_, slot)| !slot.awaits_barrier)) {
            if self.scheduler.backlog.is_paused(entry.arrival.queue) || entry.item.job.delivery.is_lost() {
                self.scheduler.withdraw(entry, slot);
            } else if let Some(start) = self.admit(entry, slot, Instant::now()) {
                self.ready.push_back(start);
            }
        }
    }

    /// Renews the lease shortly before a rate lets the next job start, so that the job needn't wait for a read.
    /// Returns the time for that renewal if it is still ahead.
    fn renew_ahead(&self) -> Option<Instant> {
        let end = self.scheduler.backlog.blocks.next_end()?;
        let known = self.shared.cancellations.as_ref()?;
        if self.waits.is_empty() {
            return None;
        }
        let renew_at = end.checked_sub(LEASE / 2)?;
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
        let (first, _) = &jobs[0];
        let Execution { queue, handler: Some(handler), .. } = first.job else {
            unreachable!("a job with a batch role has a handler")
        };
        let limit_index = self.shared.settings.registry.get(handler).limit_index;
        while let Some(role) = slot.batch_role
            && jobs.len() < role.size()
            && let Some(mut member) = self.scheduler.backlog.pop_member(queue, limit_index, role)
        {
            if !notify_if_lost(&self.shared, &member.job) {
                let skip = self.decide(&mut member, now).skip();
                if skip.is_none() {
                    self.record_start(queue, now);
                }
                jobs.push((member, skip));
            }
        }
        self.shared.states[queue].sharing_slots.fetch_add(jobs.len() as u64 - 1, Relaxed);
        for (share, (job, skip)) in self.calls.begin(handler, slot, jobs.len()).zip(jobs) {
            self.ready.push_back(Start { job, skip, slot: HeldSlot::Shared(Box::new(share)) });
        }
    }

    /// Records the job for which the worker isolates, so that the warning of a stall can name it.
    fn record_suspect(&self, job: &Execution) {
        let job_type = job.handler.map(|handler| self.shared.settings.registry.get(handler).job);
        *self.shared.health.suspect.lock() =
            job_type.map(|job_type| (job.delivery.envelope().job_id, job_type));
    }

    /// Records the backlogs and the blocked queues for health and for the worker's report.
    fn record_waiting(&mut self) {
        let backlog = &self.scheduler.backlog;
        let states = &self.shared.states;
        for (queue, state) in states.iter().enumerate() {
            if state.is_measured() || self.shared.settings.batch_queues.contains(&queue) {
                state.backlog.store(backlog.count(queue) as u64, Relaxed);
            }
        }
        let is_isolating = self.scheduler.is_isolating();
        if is_isolating
            && self.scheduler.isolated_job().is_none()
            && let Some(suspect) = backlog.first_suspect()
        {
            self.record_suspect(&suspect.job);
        }
        let reason = |queue| match backlog.blocks.get(queue) {
            // The claims are outside the backlog. Their request times out within a second.
            Some(Block::Permits) => Some(StallReason::Rate),
            Some(Block::Lease(reason)) => Some(reason),
            _ if backlog.count(queue) == 0 => None,
            Some(Block::Rate(_)) => Some(StallReason::Rate),
            Some(Block::NoLeader) => Some(StallReason::NoLeader),
            // The open breaker has its own reports.
            Some(Block::Breaker(_)) => None,
            None => is_isolating.then_some(StallReason::Isolation),
        };
        if !self.waits.is_empty() {
            self.waits.retain(|queue, wait| reason(*queue) == Some(wait.reason));
        }
        let isolated_queues = if is_isolating { 0..states.len() } else { 0..0 };
        for queue in backlog.blocks.queues().chain(isolated_queues) {
            let Some(reason) = reason(queue) else { continue };
            self.waits.entry(queue).or_insert_with(|| states[queue].waits.begin(reason));
        }
    }
}
