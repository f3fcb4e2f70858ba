//! Chooses the delivery that starts next. The scheduler does no I/O; the executor acts on its decisions.
//!
//! Events come in through [`push`](Scheduler::push) and the `on_*` methods. The executor then calls
//! [`next`](Scheduler::next) until it returns `None`, and sets its timer to
//! [`deadline`](Scheduler::deadline).
//!
//! # Start order
//!
//! A *suspect* is a suspected poison job, and a *copy* is a redelivery that was republished with a higher
//! count: see [`redelivery`](super::redelivery). Paused and throttled queues are always skipped.
//!
//! 1. A copy with a reserved slot starts in that slot. Nothing else starts during the reservation.
//! 2. Nothing starts if all slots are taken or a job runs in isolation.
//! 3. If no suspect is ready, the next ordinary job starts. Queues are served round-robin. Within a queue,
//!    copies go first, then higher priorities, then earlier arrivals. Jobs whose handler is at its limit are
//!    skipped.
//! 4. Otherwise ordinary jobs and suspects take turns. Ordinary jobs get one start per slot, and at least as
//!    much time as the last suspect blocked them. Redelivered ordinary jobs have a quota of their own. Then
//!    one suspect waits for the running jobs and the expected copies, and starts in isolation.
//!
//! A suspect that has waited for a minute starts without isolation. So do the suspects of the next five
//! minutes, unless the worker becomes idle. An isolation ends after five minutes, because the job may hang.
//!
//! # Waiting for copies
//!
//! A crash raises the redelivery count of every copy in the backlog, which can turn healthy jobs into dead
//! letters. A suspect therefore lets expected copies run first, and its slot is reserved for its own copy.
//!
//! On a queue without priorities the copy goes to the back, so no slot is reserved. Only the other suspects
//! of that queue wait for the copy, for at most two seconds, and only if they leave room in the prefetch.
//!
//! # Overdue deliveries
//!
//! If a delivery has waited for half of the ack timeout, the whole backlog of its queue is requeued in order.

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::backlog::{
    isolation::{IsolationTurns, IsolationWait, StartQuota},
    queues::{Arrival, Backlog, Entry, Lane},
    redelivery::PoisonRisk,
    republish::{REPUBLISH_TIMEOUT, RepublishTracker},
    slots::{Slot, Slots},
};

/// State machine that assigns slots to waiting deliveries. `T` is the delivery.
pub(crate) struct Scheduler<T> {
    queues: Vec<QueueProperties>,
    backlog: Backlog<T>,
    slots: Slots,
    turns: IsolationTurns,
    republishes: RepublishTracker,
    /// Republished jobs that arrived before their originals were acked. They wait here, because a crash at
    /// that point would leave both messages on the queue, and each further crash would add a duplicate.
    early_copies: Vec<(Arrival, T)>,
    reserved: Option<ReservedSlot>,
}

/// Settings of a queue that affect scheduling.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueProperties {
    pub(crate) prefetch: usize,
    /// True if a redelivered job goes to the front of the queue when the worker republishes the job. Only
    /// queues with priorities support this.
    pub(crate) copies_come_first: bool,
}

/// Permission to start one delivery.
#[derive(Debug)]
pub(crate) struct SlotGrant {
    pub(crate) slot: Slot,
    /// True if a suspected poison job starts without isolation because its wait for the running jobs has just
    /// timed out.
    pub(crate) wait_timed_out: bool,
}

/// Slot that is kept for an isolated job between its republish and its next delivery. Other jobs that started
/// in between could crash with the isolated job.
struct ReservedSlot {
    slot: Slot,
    until: Instant,
}

impl<T> Scheduler<T> {
    /// Creates a scheduler with `concurrency` slots. `limits` has the concurrency of each handler that sets
    /// one.
    pub(crate) fn new(concurrency: usize, limits: &[usize], queues: Vec<QueueProperties>) -> Self {
        // The quota for redelivered jobs covers all deliveries that the worker can hold at once.
        let redelivered = queues.iter().map(|queue| queue.prefetch).fold(0, usize::saturating_add);
        Scheduler {
            backlog: Backlog::new(queues.len()),
            slots: Slots::new(concurrency, limits),
            turns: IsolationTurns::new(StartQuota { fresh: concurrency, redelivered }),
            republishes: RepublishTracker::default(),
            early_copies: Vec::new(),
            reserved: None,
            queues,
        }
    }

    /// Adds a received delivery. A republished job enters the backlog only after its original is settled.
    pub(crate) fn push(&mut self, arrival: Arrival, item: T) {
        if self.republishes.is_publishing(arrival.job_id) {
            self.early_copies.push((arrival, item));
        } else {
            let first = self.republishes.on_arrival(arrival.job_id);
            self.backlog.push(arrival, first, item);
        }
    }

    /// Moves a republished job into the backlog if it arrived before its original was settled.
    fn accept_early_copies(&mut self, job_id: Uuid) {
        while let Some(at) = self.early_copies.iter().position(|(arrival, _)| arrival.job_id == job_id) {
            let (arrival, item) = self.early_copies.swap_remove(at);
            let first = self.republishes.on_arrival(job_id);
            self.backlog.push(arrival, first, item);
        }
    }

    /// Frees the slot of a job that has ended or never ran.
    pub(crate) fn on_released(&mut self, slot: Slot, now: Instant) {
        self.accept_early_copies(slot.job_id);
        self.republishes.cancel_unpublished(slot.job_id);
        self.release_slot(slot, now);
    }

    /// Stops waiting for a copy whose publish failed.
    pub(crate) fn on_not_republished(&mut self, job_id: Uuid) {
        self.republishes.cancel_unpublished(job_id);
    }

    /// Records that a copy replaced a redelivery. Reserves the slot if the job is isolated and its copy goes
    /// to the front of the queue; otherwise frees the slot.
    pub(crate) fn on_republished(&mut self, slot: Slot, now: Instant) {
        self.accept_early_copies(slot.job_id);
        self.republishes.on_published(slot.job_id, now);
        if self.slots.is_still_isolated(&slot) && self.queues[slot.queue].copies_come_first {
            self.reserved = Some(ReservedSlot { slot, until: now + REPUBLISH_TIMEOUT });
        } else {
            self.release_slot(slot, now);
        }
    }

    fn release_slot(&mut self, slot: Slot, now: Instant) {
        if slot.is_isolated() {
            self.turns.isolation_ended(now);
        }
        self.slots.release(slot);
    }

    /// Ends the expired waits for republished jobs, and drops suspected poison jobs whose delivery is lost.
    ///
    /// Returns the deliveries to requeue: the whole backlog of each queue with an overdue delivery, in order
    /// of arrival.
    #[must_use]
    pub(crate) fn on_timer(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Vec<Vec<T>> {
        self.republishes.expire(now);
        if self.reserved.as_ref().is_some_and(|reserved| reserved.until <= now) {
            self.release_reserved(now);
        }
        if self.turns.take_due_poll(now) {
            self.backlog.drop_suspects(is_lost);
        }
        into_items(self.backlog.take_overdue(now))
    }

    /// Ends an isolation that has reached its time limit, and returns the id of the job. Returns `None` if no
    /// running job has been isolated for that long.
    pub(crate) fn end_long_isolation(&mut self, now: Instant) -> Option<Uuid> {
        if !self.turns.is_isolation_expired(now) {
            return None;
        }
        self.release_reserved(now);
        self.turns.isolation_ended(now);
        self.slots.end_isolation()
    }

    /// Returns the time at which the executor must call the scheduler again. `None` if no timer is needed.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let reserved = self.reserved.as_ref().map(|reserved| reserved.until);
        let republishes = self.backlog.has_suspect(|_| true).then(|| self.republishes.deadline()).flatten();
        let backlog = [self.backlog.next_overdue(), self.backlog.next_throttle_end()];
        backlog.into_iter().chain([reserved, republishes, self.turns.deadline()]).flatten().min()
    }

    /// Pauses or resumes a queue. Its deliveries stay in the backlog.
    pub(crate) fn set_paused(&mut self, queue: usize, is_paused: bool) {
        self.backlog.set_paused(queue, is_paused);
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.backlog.is_paused(queue)
    }

    /// Keeps the jobs of a queue from starting before `until`.
    pub(crate) fn throttle(&mut self, queue: usize, until: Instant) {
        self.backlog.throttle(queue, until);
    }

    /// Removes the waiting deliveries of a queue: held-back copies first, then the rest in order of arrival.
    pub(crate) fn take(&mut self, queue: usize) -> Vec<T> {
        let (early_copies, others) =
            self.early_copies.drain(..).partition(|(arrival, _)| arrival.queue == queue);
        self.early_copies = others;
        let early_copies: Vec<(Arrival, T)> = early_copies;
        let waiting = self.backlog.take(queue).into_iter().map(|entry| entry.item);
        early_copies.into_iter().map(|(_, item)| item).chain(waiting).collect()
    }

    /// Removes all waiting deliveries. Each returned group is non-empty, from one queue, and in order of
    /// arrival.
    pub(crate) fn clear(&mut self) -> Vec<Vec<T>> {
        let early_copies = self.early_copies.drain(..).map(|(_, item)| vec![item]);
        let mut all: Vec<Vec<T>> = early_copies.collect();
        all.extend(into_items(self.backlog.clear()));
        all
    }

    /// Returns the next delivery to start with its slot, or `None` if nothing may start now. Drops the lost
    /// deliveries that it comes across, because the broker redelivers them.
    pub(crate) fn next(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<(T, SlotGrant)> {
        self.backlog.expire_throttles(now);
        if let Some(start) = self.next_reserved(now, &is_lost) {
            return Some(start);
        }
        while self.slots.has_free() {
            let (entry, mode) = self.choose(now)?;
            if !is_lost(&entry.item) {
                return Some(self.start(entry, mode, now));
            }
        }
        None
    }

    /// Grants the reserved slot to the republished job that it was kept for. Returns `None` unless that job
    /// can start. Frees the slot if the job's delivery is lost.
    fn next_reserved(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<(T, SlotGrant)> {
        let job_id = self.reserved.as_ref()?.slot.job_id;
        let entry = self.backlog.pop_suspect(|arrival| arrival.job_id == job_id)?;
        if is_lost(&entry.item) {
            self.release_reserved(now);
            return None;
        }
        let ReservedSlot { slot, .. } = self.reserved.take()?;
        Some((entry.item, SlotGrant { slot, wait_timed_out: false }))
    }

    fn release_reserved(&mut self, now: Instant) {
        if let Some(ReservedSlot { slot, .. }) = self.reserved.take() {
            self.release_slot(slot, now);
        }
    }

    /// Removes the next job to start from the backlog, alternating between ordinary and suspected poison
    /// jobs. Returns `None` if no job may start.
    fn choose(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        let awaiting_copy = self.queues_awaiting_copy();
        if !self.backlog.has_suspect(|arrival| !awaiting_copy.contains(&arrival.queue)) {
            // Keep the remaining quota while suspects are throttled; a refill would starve them.
            if !(self.turns.is_ordinary_turn() && self.backlog.has_throttled_suspects()) {
                self.turns.begin_ordinary_turn();
            }
            return self.next_ordinary(|_| true);
        }
        self.next_ordinary_in_turn(now).or_else(|| self.next_suspect(now, &awaiting_copy))
    }

    /// Returns the queues whose suspected poison jobs must wait until a republished one has arrived.
    ///
    /// If all were republished at once, one crash would raise all their redelivery counts. A queue is left
    /// out if such jobs fill its prefetch, because the republished job could never arrive.
    fn queues_awaiting_copy(&self) -> Vec<usize> {
        let has_free_prefetch =
            |queue: &usize| self.backlog.suspect_count(*queue) < self.queues[*queue].prefetch;
        self.republishes.queues_with_suspect_copy_at_back().filter(has_free_prefetch).collect()
    }

    /// Removes the next ordinary job that may start ahead of the waiting suspected poison jobs, if any.
    fn next_ordinary_in_turn(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        if !self.turns.is_ordinary_turn() {
            // Copies that were published during the ordinary turn still belong to that turn.
            return self.next_ordinary(Lane::is_awaited_copy);
        }
        let redelivered = self.turns.ordinary_may_start(true, now);
        let fresh = self.turns.ordinary_may_start(false, now);
        self.next_ordinary(|lane| if lane.redelivered { redelivered } else { fresh })
    }

    /// Removes the next job that `in_turn` accepts and whose handler is below its concurrency limit, if any.
    /// Skips suspected poison jobs.
    fn next_ordinary(&mut self, in_turn: impl Fn(&Lane) -> bool) -> Option<(Entry<T>, StartMode)> {
        let slots = &self.slots;
        let entry = self.backlog.pop(|lane| slots.handler_has_free(lane.limit_index) && in_turn(lane))?;
        Some((entry, StartMode::Ordinary))
    }

    /// Stops starting ordinary jobs, and removes the next suspected poison job. Returns `None` while that job
    /// has to wait. Falls back to an ordinary job if handler limits block all suspected poison jobs.
    fn next_suspect(&mut self, now: Instant, awaiting_copy: &[usize]) -> Option<(Entry<T>, StartMode)> {
        if self.turns.is_ordinary_turn() {
            self.turns.begin_suspect_turn(now);
        }
        let mode = self.suspect_start_mode(now)?;
        let slots = &self.slots;
        let may_start = |arrival: &Arrival| {
            slots.handler_has_free(arrival.limit_index) && !awaiting_copy.contains(&arrival.queue)
        };
        if let Some(entry) = self.backlog.pop_suspect(may_start) {
            return Some((entry, mode));
        }
        // The handlers of all ready suspects are at their limits.
        self.turns.begin_ordinary_turn();
        self.next_ordinary_in_turn(now)
    }

    /// Decides whether the next suspected poison job starts in isolation. Returns `None` if the job has to
    /// wait.
    fn suspect_start_mode(&mut self, now: Instant) -> Option<StartMode> {
        if self.slots.is_idle() {
            self.turns.end_cooldown();
            // A crash would raise the count of a copy that arrives while the suspect runs.
            return (!self.republishes.expects_copy_at_front()).then_some(StartMode::Isolated);
        }
        match self.turns.check_wait(now) {
            IsolationWait::Pending => None,
            IsolationWait::Skipped => Some(StartMode::SuspectWithoutIsolation { wait_timed_out: false }),
            IsolationWait::TimedOut => Some(StartMode::SuspectWithoutIsolation { wait_timed_out: true }),
        }
    }

    /// Acquires a slot for an entry, updates the turn, and tracks the copy if one will be published.
    fn start(
        &mut self,
        Entry { arrival, item, .. }: Entry<T>,
        mode: StartMode,
        now: Instant,
    ) -> (T, SlotGrant) {
        match mode {
            StartMode::Ordinary => {
                self.turns.ordinary_started(arrival.poison_risk == PoisonRisk::Redelivered);
            }
            StartMode::Isolated => self.turns.isolation_started(now),
            StartMode::SuspectWithoutIsolation { .. } => self.turns.begin_ordinary_turn(),
        }
        if arrival.needs_republish {
            let comes_first = self.queues[arrival.queue].copies_come_first;
            let suspect = arrival.poison_risk == PoisonRisk::Suspect;
            self.republishes.on_publish_started(arrival.job_id, arrival.queue, comes_first, suspect);
        }
        let slot = self.slots.acquire(
            arrival.job_id,
            arrival.queue,
            arrival.limit_index,
            mode == StartMode::Isolated,
        );
        (
            item,
            SlotGrant {
                slot,
                wait_timed_out: mode == StartMode::SuspectWithoutIsolation { wait_timed_out: true },
            },
        )
    }
}

/// Isolation with which a delivery starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StartMode {
    /// An ordinary job, which runs concurrently with others.
    Ordinary,
    /// A suspected poison job that runs as the worker's only job.
    Isolated,
    /// A suspected poison job that runs concurrently with others, because a wait for isolation timed out.
    /// `wait_timed_out` is true for the job's own wait, and false for an earlier job's.
    SuspectWithoutIsolation { wait_timed_out: bool },
}

fn into_items<T>(groups: Vec<Vec<Entry<T>>>) -> Vec<Vec<T>> {
    groups.into_iter().map(|group| group.into_iter().map(|entry| entry.item).collect()).collect()
}

#[cfg(test)]
mod tests;
