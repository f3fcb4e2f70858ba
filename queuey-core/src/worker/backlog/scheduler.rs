//! Which delivery starts next, and with what beside it. Pure: time is an argument, and the tasks around it carry out.
//!
//! Events come in through [`push`](Scheduler::push) and the `on_*` methods. The executor then calls
//! [`next`](Scheduler::next) until it returns `None`, and sets its timer to [`deadline`](Scheduler::deadline).

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::backlog::{
    isolation::{IsolationTurns, IsolationWait, StartQuota},
    queues::{Arrival, Backlog, Entry, Lane},
    redelivery::PoisonRisk,
    republish::{REPUBLISH_TIMEOUT, RepublishTracker},
    slots::{Slot, Slots},
};

/// Owns what waits, the slots, and whose turn it is. `T` is a delivery.
pub(crate) struct Scheduler<T> {
    queues: Vec<QueueProperties>,
    backlog: Backlog<T>,
    slots: Slots,
    turns: IsolationTurns,
    republishes: RepublishTracker,
    /// Copies that came before their redeliveries were settled. Started at once, they could take down the worker with both
    /// on the queue, and there would be one more each time.
    early_copies: Vec<(Arrival, T)>,
    reserved: Option<ReservedSlot>,
}

/// What it has to know of a queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueProperties {
    pub(crate) prefetch: usize,
    /// Whether the copy of a redelivery comes before all that waits on it: it has priorities.
    pub(crate) copies_come_first: bool,
}

/// Permission to start one delivery.
#[derive(Debug)]
pub(crate) struct SlotGrant {
    pub(crate) slot: Slot,
    /// True if a suspected poison job starts without isolation because its wait for the running jobs has just timed out.
    pub(crate) wait_timed_out: bool,
}

/// The slot of a suspect, kept until its copy has come: what would start in between would be counted with it.
struct ReservedSlot {
    slot: Slot,
    until: Instant,
}

impl<T> Scheduler<T> {
    /// `concurrency` jobs at once, and of each limited handler as many as `limits` says.
    pub(crate) fn new(concurrency: usize, limits: &[usize], queues: Vec<QueueProperties>) -> Self {
        // As many as can be in the worker at once.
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

    /// A delivery came in; it waits for its turn.
    pub(crate) fn push(&mut self, arrival: Arrival, item: T) {
        if self.republishes.is_publishing(arrival.job_id) {
            self.early_copies.push((arrival, item));
        } else {
            let first = self.republishes.on_arrival(arrival.job_id);
            self.backlog.push(arrival, first, item);
        }
    }

    /// A redelivery is settled, or was run: its copy, where that has come already, waits like all others.
    fn accept_early_copies(&mut self, job_id: Uuid) {
        while let Some(at) = self.early_copies.iter().position(|(arrival, _)| arrival.job_id == job_id) {
            let (arrival, item) = self.early_copies.swap_remove(at);
            let first = self.republishes.on_arrival(job_id);
            self.backlog.push(arrival, first, item);
        }
    }

    /// A run has ended, or never was.
    pub(crate) fn on_released(&mut self, slot: Slot, now: Instant) {
        self.accept_early_copies(slot.job_id);
        self.republishes.cancel_unpublished(slot.job_id);
        self.release_slot(slot, now);
    }

    /// A redelivery runs without a copy: nobody has to wait for one.
    pub(crate) fn on_not_republished(&mut self, job_id: Uuid) {
        self.republishes.cancel_unpublished(job_id);
    }

    /// A redelivery was replaced by its copy.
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

    /// Time has passed. Gives what has waited too long and goes back, with all that waits for the same queue: queue by
    /// queue, in order.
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

    /// Lets others start beside a job that has run alone for long enough, and tells which one it is.
    pub(crate) fn end_long_isolation(&mut self, now: Instant) -> Option<Uuid> {
        if !self.turns.is_isolation_expired(now) {
            return None;
        }
        self.release_reserved(now);
        self.turns.isolation_ended(now);
        self.slots.end_isolation()
    }

    /// When it is to be told the time again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let reserved = self.reserved.as_ref().map(|reserved| reserved.until);
        let republishes = self.backlog.has_suspect(|_| true).then(|| self.republishes.deadline()).flatten();
        let backlog = [self.backlog.next_overdue(), self.backlog.next_throttle_end()];
        backlog.into_iter().chain([reserved, republishes, self.turns.deadline()]).flatten().min()
    }

    /// Keeps a queue from starting anything, or lets it go on.
    pub(crate) fn set_paused(&mut self, queue: usize, is_paused: bool) {
        self.backlog.set_paused(queue, is_paused);
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.backlog.is_paused(queue)
    }

    /// Keeps a queue from starting anything before `until`.
    pub(crate) fn throttle(&mut self, queue: usize, until: Instant) {
        self.backlog.throttle(queue, until);
    }

    /// Takes out all that waits for a queue, in order.
    pub(crate) fn take(&mut self, queue: usize) -> Vec<T> {
        let (early_copies, others) =
            self.early_copies.drain(..).partition(|(arrival, _)| arrival.queue == queue);
        self.early_copies = others;
        let early_copies: Vec<(Arrival, T)> = early_copies;
        let waiting = self.backlog.take(queue).into_iter().map(|entry| entry.item);
        early_copies.into_iter().map(|(_, item)| item).chain(waiting).collect()
    }

    /// Takes out all that waits: queue by queue, in order.
    pub(crate) fn clear(&mut self) -> Vec<Vec<T>> {
        let early_copies = self.early_copies.drain(..).map(|(_, item)| vec![item]);
        let mut all: Vec<Vec<T>> = early_copies.collect();
        all.extend(into_items(self.backlog.clear()));
        all
    }

    /// What starts next. What is lost is dropped instead: the broker hands it out again anyway.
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

    /// The copy for which a slot is kept.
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

    fn choose(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        let awaiting_copy = self.queues_awaiting_copy();
        if !self.backlog.has_suspect(|arrival| !awaiting_copy.contains(&arrival.queue)) {
            // Those of a queue that rests have their turn once it goes on, and the others what is left of theirs.
            if !(self.turns.is_ordinary_turn() && self.backlog.has_throttled_suspects()) {
                self.turns.begin_ordinary_turn();
            }
            return self.next_ordinary(|_| true);
        }
        self.next_ordinary_in_turn(now).or_else(|| self.next_suspect(now, &awaiting_copy))
    }

    /// The queues whose suspects wait until the copy of one of them comes round: copied all at once, they would be counted
    /// all at once. They don't wait where they would fill the prefetch, for then nothing comes round.
    fn queues_awaiting_copy(&self) -> Vec<usize> {
        let has_free_prefetch =
            |queue: &usize| self.backlog.suspect_count(*queue) < self.queues[*queue].prefetch;
        self.republishes.queues_with_suspect_copy_at_back().filter(has_free_prefetch).collect()
    }

    /// The next of the others while suspects wait.
    fn next_ordinary_in_turn(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        if !self.turns.is_ordinary_turn() {
            // The copies that were made in the turn of the others belong to it.
            return self.next_ordinary(Lane::is_awaited_copy);
        }
        let redelivered = self.turns.ordinary_may_start(true, now);
        let fresh = self.turns.ordinary_may_start(false, now);
        self.next_ordinary(|lane| if lane.redelivered { redelivered } else { fresh })
    }

    fn next_ordinary(&mut self, in_turn: impl Fn(&Lane) -> bool) -> Option<(Entry<T>, StartMode)> {
        let slots = &self.slots;
        let entry = self.backlog.pop(|lane| slots.handler_has_free(lane.limit_index) && in_turn(lane))?;
        Some((entry, StartMode::Ordinary))
    }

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
        // The handlers of all that wait are at their limits.
        self.turns.begin_ordinary_turn();
        self.next_ordinary_in_turn(now)
    }

    /// Alone, or beside what has been waited for in vain, or not yet.
    fn suspect_start_mode(&mut self, now: Instant) -> Option<StartMode> {
        if self.slots.is_idle() {
            self.turns.end_cooldown();
            // A copy that comes while it runs would be counted with it.
            return (!self.republishes.expects_copy_at_front()).then_some(StartMode::Isolated);
        }
        match self.turns.check_wait(now) {
            IsolationWait::Pending => None,
            IsolationWait::Skipped => Some(StartMode::SuspectWithoutIsolation { wait_timed_out: false }),
            IsolationWait::TimedOut => Some(StartMode::SuspectWithoutIsolation { wait_timed_out: true }),
        }
    }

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

/// How a delivery starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StartMode {
    /// Beside others.
    Ordinary,
    /// A suspect, with nothing beside it.
    Isolated,
    /// A suspect, beside what it has waited for in vain, now or lately.
    SuspectWithoutIsolation { wait_timed_out: bool },
}

fn into_items<T>(groups: Vec<Vec<Entry<T>>>) -> Vec<Vec<T>> {
    groups.into_iter().map(|group| group.into_iter().map(|entry| entry.item).collect()).collect()
}

#[cfg(test)]
mod tests;
