//! Which delivery starts next, and with what beside it. Pure: time is an argument, and the tasks around it carry out.
//!
//! Events come in by [`arrived`](Scheduler::arrived), [`released`](Scheduler::released), [`republished`](Scheduler::republished),
//! [`not_republished`](Scheduler::not_republished) and [`tick`](Scheduler::tick); what follows is asked for with
//! [`next`](Scheduler::next) until there is nothing more, and with [`deadline`](Scheduler::deadline).

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::backlog::{
    isolation::{Left, Patience, Turns},
    queues::{Arrival, Entry, Lane, Room},
    redelivery::PoisonRisk,
    republish::{Copies, PATIENCE},
    slots::{Slot, Slots},
};

/// Owns what waits, the slots, and whose turn it is. `T` is a delivery.
pub(crate) struct Scheduler<T> {
    queues: Vec<QueueShape>,
    room: Room<T>,
    slots: Slots,
    turns: Turns,
    copies: Copies,
    /// Copies that came before their redeliveries were settled. Started at once, they could take down the worker with both
    /// on the queue, and there would be one more each time.
    early: Vec<(Arrival, T)>,
    kept: Option<Kept>,
}

/// What it has to know of a queue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueShape {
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
struct Kept {
    slot: Slot,
    until: Instant,
}

impl<T> Scheduler<T> {
    /// `concurrency` jobs at once, and of each limited handler as many as `limits` says.
    pub(crate) fn new(concurrency: usize, limits: &[usize], queues: Vec<QueueShape>) -> Self {
        // As many as can be in the worker at once.
        let counted = queues.iter().map(|queue| queue.prefetch).fold(0, usize::saturating_add);
        Scheduler {
            room: Room::new(queues.len()),
            slots: Slots::new(concurrency, limits),
            turns: Turns::new(Left { fresh: concurrency, counted }),
            copies: Copies::default(),
            early: Vec::new(),
            kept: None,
            queues,
        }
    }

    /// A delivery came in; it waits for its turn.
    pub(crate) fn arrived(&mut self, arrival: Arrival, item: T) {
        if self.copies.is_being_made(arrival.job_id) {
            self.early.push((arrival, item));
        } else {
            let first = self.copies.arrived(arrival.job_id);
            self.room.enter(arrival, first, item);
        }
    }

    /// A redelivery is settled, or was run: its copy, where that has come already, waits like all others.
    fn let_early_in(&mut self, job_id: Uuid) {
        while let Some(at) = self.early.iter().position(|(arrival, _)| arrival.job_id == job_id) {
            let (arrival, item) = self.early.swap_remove(at);
            let first = self.copies.arrived(job_id);
            self.room.enter(arrival, first, item);
        }
    }

    /// A run has ended, or never was.
    pub(crate) fn released(&mut self, slot: Slot, now: Instant) {
        self.let_early_in(slot.job_id);
        self.copies.unmade(slot.job_id);
        self.give_back(slot, now);
    }

    /// A redelivery runs without a copy: nobody has to wait for one.
    pub(crate) fn not_republished(&mut self, job_id: Uuid) {
        self.copies.unmade(job_id);
    }

    /// A redelivery was replaced by its copy.
    pub(crate) fn republished(&mut self, slot: Slot, now: Instant) {
        self.let_early_in(slot.job_id);
        self.copies.made(slot.job_id, now);
        if self.slots.is_still_alone(&slot) && self.queues[slot.queue].copies_come_first {
            self.kept = Some(Kept { slot, until: now + PATIENCE });
        } else {
            self.give_back(slot, now);
        }
    }

    fn give_back(&mut self, slot: Slot, now: Instant) {
        if slot.is_isolated() {
            self.turns.alone_ended(now);
        }
        self.slots.give_back(slot);
    }

    /// Time has passed. Gives what has waited too long and goes back, with all that waits for the same queue: queue by
    /// queue, in order.
    #[must_use]
    pub(crate) fn tick(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Vec<Vec<T>> {
        self.copies.expire(now);
        if self.kept.as_ref().is_some_and(|kept| kept.until <= now) {
            self.give_up_kept(now);
        }
        if self.turns.is_time_to_look(now) {
            self.room.drop_suspects(is_lost);
        }
        items(self.room.take_overdue(now))
    }

    /// Lets others start beside a job that has run alone for long enough, and tells which one it is.
    pub(crate) fn end_long_isolation(&mut self, now: Instant) -> Option<Uuid> {
        if !self.turns.is_alone_for_long(now) {
            return None;
        }
        self.give_up_kept(now);
        self.turns.alone_ended(now);
        self.slots.let_others_in()
    }

    /// When it is to be told the time again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let kept = self.kept.as_ref().map(|kept| kept.until);
        let copies = self.room.has_suspect(|_| true).then(|| self.copies.deadline()).flatten();
        let room = [self.room.overdue_from(), self.room.rested_from()];
        room.into_iter().chain([kept, copies, self.turns.deadline()]).flatten().min()
    }

    /// Keeps a queue from starting anything, or lets it go on.
    pub(crate) fn close(&mut self, queue: usize, is_closed: bool) {
        self.room.close(queue, is_closed);
    }

    pub(crate) fn is_closed(&self, queue: usize) -> bool {
        self.room.is_closed(queue)
    }

    /// Keeps a queue from starting anything before `until`.
    pub(crate) fn rest(&mut self, queue: usize, until: Instant) {
        self.room.rest(queue, until);
    }

    /// Takes out all that waits for a queue, in order.
    pub(crate) fn take(&mut self, queue: usize) -> Vec<T> {
        let (early, others) = self.early.drain(..).partition(|(arrival, _)| arrival.queue == queue);
        self.early = others;
        let early: Vec<(Arrival, T)> = early;
        let waiting = self.room.take(queue).into_iter().map(|entry| entry.item);
        early.into_iter().map(|(_, item)| item).chain(waiting).collect()
    }

    /// Takes out all that waits: queue by queue, in order.
    pub(crate) fn clear(&mut self) -> Vec<Vec<T>> {
        let early = self.early.drain(..).map(|(_, item)| vec![item]);
        let mut all: Vec<Vec<T>> = early.collect();
        all.extend(items(self.room.clear()));
        all
    }

    /// What starts next. What is lost is dropped instead: the broker hands it out again anyway.
    pub(crate) fn next(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<(T, SlotGrant)> {
        self.room.wake(now);
        if let Some(start) = self.next_kept(now, &is_lost) {
            return Some(start);
        }
        while self.slots.are_free() {
            let (entry, way) = self.choose(now)?;
            if !is_lost(&entry.item) {
                return Some(self.start(entry, way, now));
            }
        }
        None
    }

    /// The copy for which a slot is kept.
    fn next_kept(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<(T, SlotGrant)> {
        let job_id = self.kept.as_ref()?.slot.job_id;
        let entry = self.room.next_suspect(|arrival| arrival.job_id == job_id)?;
        if is_lost(&entry.item) {
            self.give_up_kept(now);
            return None;
        }
        let Kept { slot, .. } = self.kept.take()?;
        Some((entry.item, SlotGrant { slot, wait_timed_out: false }))
    }

    fn give_up_kept(&mut self, now: Instant) {
        if let Some(Kept { slot, .. }) = self.kept.take() {
            self.give_back(slot, now);
        }
    }

    fn choose(&mut self, now: Instant) -> Option<(Entry<T>, Way)> {
        let held = self.held_queues();
        if !self.room.has_suspect(|arrival| !held.contains(&arrival.queue)) {
            // Those of a queue that rests have their turn once it goes on, and the others what is left of theirs.
            if !(self.turns.is_of_others() && self.room.has_resting_suspects()) {
                self.turns.give_to_others();
            }
            return self.next_other(|_| true);
        }
        self.next_in_turn(now).or_else(|| self.next_suspect(now, &held))
    }

    /// The queues whose suspects wait until the copy of one of them comes round: copied all at once, they would be counted
    /// all at once. They don't wait where they would fill the prefetch, for then nothing comes round.
    fn held_queues(&self) -> Vec<usize> {
        let room_for_others = |queue: &usize| self.room.suspects_of(*queue) < self.queues[*queue].prefetch;
        self.copies.suspects_at_the_back().filter(room_for_others).collect()
    }

    /// The next of the others while suspects wait.
    fn next_in_turn(&mut self, now: Instant) -> Option<(Entry<T>, Way)> {
        if !self.turns.is_of_others() {
            // The copies that were made in the turn of the others belong to it.
            return self.next_other(Lane::is_first);
        }
        let counted = self.turns.others_may_start(true, now);
        let fresh = self.turns.others_may_start(false, now);
        self.next_other(|lane| if lane.counted { counted } else { fresh })
    }

    fn next_other(&mut self, in_turn: impl Fn(&Lane) -> bool) -> Option<(Entry<T>, Way)> {
        let slots = &self.slots;
        let entry = self.room.next(|lane| slots.allow(lane.limit) && in_turn(lane))?;
        Some((entry, Way::Other))
    }

    fn next_suspect(&mut self, now: Instant, held: &[usize]) -> Option<(Entry<T>, Way)> {
        if self.turns.is_of_others() {
            self.turns.give_to_suspects(now);
        }
        let way = self.way_of_suspect(now)?;
        let slots = &self.slots;
        let may_start = |arrival: &Arrival| slots.allow(arrival.limit) && !held.contains(&arrival.queue);
        if let Some(entry) = self.room.next_suspect(may_start) {
            return Some((entry, way));
        }
        // The handlers of all that wait are at their limits.
        self.turns.give_to_others();
        self.next_in_turn(now)
    }

    /// Alone, or beside what has been waited for in vain, or not yet.
    fn way_of_suspect(&mut self, now: Instant) -> Option<Way> {
        if self.slots.nothing_runs() {
            self.turns.nothing_runs();
            // A copy that comes while it runs would be counted with it.
            return (!self.copies.any_first()).then_some(Way::Alone);
        }
        match self.turns.patience(now) {
            Patience::Waits => None,
            Patience::Over => Some(Way::Beside { wait_timed_out: false }),
            Patience::JustOver => Some(Way::Beside { wait_timed_out: true }),
        }
    }

    fn start(&mut self, Entry { arrival, item, .. }: Entry<T>, way: Way, now: Instant) -> (T, SlotGrant) {
        match way {
            Way::Other => self.turns.other_started(arrival.poison_risk == PoisonRisk::Counted),
            Way::Alone => self.turns.alone(now),
            Way::Beside { .. } => self.turns.give_to_others(),
        }
        if arrival.needs_republish {
            let comes_first = self.queues[arrival.queue].copies_come_first;
            let suspect = arrival.poison_risk == PoisonRisk::Suspect;
            self.copies.begun(arrival.job_id, arrival.queue, comes_first, suspect);
        }
        let slot = self.slots.take(arrival.job_id, arrival.queue, arrival.limit, way == Way::Alone);
        (item, SlotGrant { slot, wait_timed_out: way == Way::Beside { wait_timed_out: true } })
    }
}

/// How a delivery starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Beside others.
    Other,
    /// A suspect, with nothing beside it.
    Alone,
    /// A suspect, beside what it has waited for in vain, now or lately.
    Beside { wait_timed_out: bool },
}

fn items<T>(groups: Vec<Vec<Entry<T>>>) -> Vec<Vec<T>> {
    groups.into_iter().map(|group| group.into_iter().map(|entry| entry.item).collect()).collect()
}

#[cfg(test)]
mod tests;
