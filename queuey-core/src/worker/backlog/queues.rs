//! Deliveries that were received and wait for their turn: fair between queues; within each, copies of redeliveries first,
//! then by priority, then in order; and past those whose handler is at its own limit. Pure.

use std::{cmp::Reverse, collections::VecDeque};

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::backlog::redelivery::PoisonRisk;

/// The waiting room. `T` is what waits.
pub(crate) struct Room<T> {
    queues: Vec<Queue<T>>,
    /// The queues of which others than suspects wait, next turn first.
    turns: VecDeque<usize>,
    /// The queues of which suspects wait, next turn first.
    suspect_turns: VecDeque<usize>,
    next_number: u64,
    /// Nothing that waits is overdue before this.
    overdue_from: Option<Instant>,
    /// No queue has rested for long enough before this.
    rested_from: Option<Instant>,
}

/// One queue.
struct Queue<T> {
    /// Each in the order of arrival.
    lanes: Vec<(Lane, VecDeque<Entry<T>>)>,
    /// How many wait in the lanes.
    waiting: usize,
    /// In the order of arrival.
    suspects: VecDeque<Entry<T>>,
    /// Nothing of it starts until it is opened.
    is_closed: bool,
    /// Nothing of it starts before this.
    rests_until: Option<Instant>,
}

/// What is the same of those that wait in one row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lane {
    /// Their handler's own limit.
    pub(crate) limit: Option<usize>,
    rank: Rank,
    /// Whether they were handed out before.
    pub(crate) counted: bool,
}

/// What goes before what on one queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    later: bool,
    priority: Reverse<u8>,
}

/// One that waits.
pub(crate) struct Entry<T> {
    number: u64,
    pub(crate) arrival: Arrival,
    pub(crate) item: T,
}

/// What is to be known of a delivery that arrives.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    /// Its handler's own limit.
    pub(crate) limit: Option<usize>,
    /// The priority it came with, 0 on a queue that has none.
    pub(crate) priority: u8,
    pub(crate) poison_risk: PoisonRisk,
    /// Whether it will be replaced by a copy when it starts.
    pub(crate) needs_republish: bool,
    /// When it has waited too long.
    pub(crate) overdue: Instant,
}

impl<T> Room<T> {
    pub(crate) fn new(queues: usize) -> Self {
        let queues = (0..queues).map(|_| Queue {
            lanes: Vec::new(),
            waiting: 0,
            suspects: VecDeque::new(),
            is_closed: false,
            rests_until: None,
        });
        Room {
            queues: queues.collect(),
            turns: VecDeque::new(),
            suspect_turns: VecDeque::new(),
            next_number: 0,
            overdue_from: None,
            rested_from: None,
        }
    }

    /// Seats one; before all others that wait on its queue, where it is `first`.
    pub(crate) fn enter(&mut self, arrival: Arrival, first: bool, item: T) {
        self.overdue_from = Some(self.overdue_from.map_or(arrival.overdue, |from| from.min(arrival.overdue)));
        let entry = Entry { number: self.next_number, arrival, item };
        self.next_number += 1;
        let queue = &mut self.queues[arrival.queue];
        if arrival.poison_risk == PoisonRisk::Suspect {
            queue.suspects.push_back(entry);
            if queue.suspects.len() == 1 {
                self.suspect_turns.push_back(arrival.queue);
            }
            return;
        }
        let rank = Rank { later: !first, priority: Reverse(arrival.priority) };
        let counted = arrival.poison_risk == PoisonRisk::Counted;
        queue.lane(Lane { limit: arrival.limit, rank, counted }).push_back(entry);
        queue.waiting += 1;
        if queue.waiting == 1 {
            self.turns.push_back(arrival.queue);
        }
    }

    /// The next one of the queue whose turn it is, among those that `may_start`.
    pub(crate) fn next(&mut self, may_start: impl Fn(&Lane) -> bool) -> Option<Entry<T>> {
        for _ in 0..self.turns.len() {
            let turn = self.turns.pop_front()?;
            let queue = &mut self.queues[turn];
            let taken = if queue.is_open() { queue.take(&may_start) } else { None };
            if queue.waiting > 0 {
                self.turns.push_back(turn);
            }
            if taken.is_some() {
                return taken;
            }
        }
        None
    }

    /// The next suspect of the queue whose turn it is, among those that `may_start`; first what is a copy already, for what
    /// is copied while that waits may be counted with it.
    pub(crate) fn next_suspect(&mut self, may_start: impl Fn(&Arrival) -> bool) -> Option<Entry<T>> {
        for _ in 0..self.suspect_turns.len() {
            let turn = self.suspect_turns.pop_front()?;
            let is_open = self.queues[turn].is_open();
            let may_start = |arrival: &Arrival| is_open && may_start(arrival);
            let suspects = &mut self.queues[turn].suspects;
            let at = suspects
                .iter()
                .position(|entry| !entry.arrival.needs_republish && may_start(&entry.arrival))
                .or_else(|| suspects.iter().position(|entry| may_start(&entry.arrival)));
            let taken = at.and_then(|at| suspects.remove(at));
            if !suspects.is_empty() {
                self.suspect_turns.push_back(turn);
            }
            if taken.is_some() {
                return taken;
            }
        }
        None
    }

    /// Whether a suspect waits that `may_start`.
    pub(crate) fn has_suspect(&self, may_start: impl Fn(&Arrival) -> bool) -> bool {
        let queues = self.suspect_turns.iter().map(|queue| &self.queues[*queue]);
        let suspects = queues.filter(|queue| queue.is_open()).flat_map(|queue| &queue.suspects);
        suspects.map(|entry| &entry.arrival).any(may_start)
    }

    /// Whether suspects wait for a queue to have rested.
    pub(crate) fn has_resting_suspects(&self) -> bool {
        let mut queues = self.suspect_turns.iter().map(|queue| &self.queues[*queue]);
        queues.any(|queue| !queue.is_closed && queue.rests_until.is_some())
    }

    /// How many suspects of a queue wait.
    pub(crate) fn suspects_of(&self, queue: usize) -> usize {
        self.queues[queue].suspects.len()
    }

    /// Keeps a queue from starting anything, or lets it go on. What waits for it waits on.
    pub(crate) fn close(&mut self, queue: usize, is_closed: bool) {
        self.queues[queue].is_closed = is_closed;
    }

    pub(crate) fn is_closed(&self, queue: usize) -> bool {
        self.queues[queue].is_closed
    }

    /// Keeps a queue from starting anything for a while.
    pub(crate) fn rest(&mut self, queue: usize, until: Instant) {
        self.queues[queue].rests_until = Some(until);
        self.rested_from = Some(self.rested_from.map_or(until, |from| from.min(until)));
    }

    /// When a queue has rested for long enough.
    pub(crate) fn rested_from(&self) -> Option<Instant> {
        self.rested_from
    }

    /// Lets the queues go on that have rested.
    pub(crate) fn wake(&mut self, now: Instant) {
        if self.rested_from.is_none_or(|from| from > now) {
            return;
        }
        for queue in &mut self.queues {
            queue.rests_until = queue.rests_until.filter(|until| *until > now);
        }
        self.rested_from = self.queues.iter().filter_map(|queue| queue.rests_until).min();
    }

    /// Takes out the suspects that are `over`.
    pub(crate) fn drop_suspects(&mut self, over: impl Fn(&T) -> bool) {
        for queue in &mut self.queues {
            queue.suspects.retain(|entry| !over(&entry.item));
        }
        self.recount();
    }

    /// Nothing that waits has waited too long before this; a bound, which costs nothing to ask for.
    pub(crate) fn overdue_from(&self) -> Option<Instant> {
        self.overdue_from
    }

    /// Takes out all that waits for a queue of which one has waited too long: queue by queue, in the order of arrival.
    pub(crate) fn take_overdue(&mut self, now: Instant) -> Vec<Vec<Entry<T>>> {
        if self.overdue_from.is_none_or(|from| from > now) {
            return Vec::new();
        }
        let overdue =
            self.queues.iter_mut().filter(|queue| queue.first_overdue().is_some_and(|at| at <= now));
        let taken = overdue.map(Queue::clear).collect();
        self.recount();
        taken
    }

    /// Takes out all that waits for a queue, in the order of arrival.
    pub(crate) fn take(&mut self, queue: usize) -> Vec<Entry<T>> {
        let taken = self.queues[queue].clear();
        self.recount();
        taken
    }

    /// Takes out everything: queue by queue, in the order of arrival.
    pub(crate) fn clear(&mut self) -> Vec<Vec<Entry<T>>> {
        let taken = self.queues.iter_mut().map(Queue::clear).filter(|entries| !entries.is_empty()).collect();
        self.recount();
        taken
    }

    fn recount(&mut self) {
        let queues = &self.queues;
        self.turns.retain(|turn| queues[*turn].waiting > 0);
        self.suspect_turns.retain(|turn| !queues[*turn].suspects.is_empty());
        self.overdue_from = queues.iter().filter_map(Queue::first_overdue).min();
    }
}

impl Lane {
    /// Whether these are copies that this worker waits for.
    pub(crate) fn is_first(&self) -> bool {
        !self.rank.later
    }
}

impl<T> Queue<T> {
    fn is_open(&self) -> bool {
        !self.is_closed && self.rests_until.is_none()
    }

    fn lane(&mut self, wanted: Lane) -> &mut VecDeque<Entry<T>> {
        let at = self.lanes.iter().position(|(lane, _)| *lane == wanted).unwrap_or_else(|| {
            // Few are in use at a time, whatever priorities there are.
            self.lanes.retain(|(_, entries)| !entries.is_empty());
            self.lanes.push((wanted, VecDeque::new()));
            self.lanes.len() - 1
        });
        &mut self.lanes[at].1
    }

    /// The first by rank and number among the lanes that may start.
    fn take(&mut self, may_start: impl Fn(&Lane) -> bool) -> Option<Entry<T>> {
        let startable = self.lanes.iter_mut().filter(|(lane, _)| may_start(lane));
        let heads =
            startable.filter_map(|(lane, entries)| Some(((lane.rank, entries.front()?.number), entries)));
        let (_, entries) = heads.min_by_key(|(key, _)| *key)?;
        let entry = entries.pop_front()?;
        self.waiting -= 1;
        Some(entry)
    }

    fn first_overdue(&self) -> Option<Instant> {
        let heads = self.lanes.iter().filter_map(|(_, entries)| entries.front());
        heads.chain(self.suspects.front()).map(|entry| entry.arrival.overdue).min()
    }

    fn clear(&mut self) -> Vec<Entry<T>> {
        let lanes = self.lanes.iter_mut().flat_map(|(_, entries)| entries.drain(..));
        let mut all: Vec<Entry<T>> = lanes.chain(self.suspects.drain(..)).collect();
        self.waiting = 0;
        all.sort_unstable_by_key(|entry| entry.number);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn arrival(queue: usize) -> Arrival {
        Arrival {
            job_id: Uuid::now_v7(),
            queue,
            limit: None,
            priority: 0,
            poison_risk: PoisonRisk::None,
            needs_republish: false,
            overdue: Instant::now() + Duration::from_secs(60),
        }
    }

    fn suspect(queue: usize) -> Arrival {
        Arrival { poison_risk: PoisonRisk::Suspect, ..arrival(queue) }
    }

    fn drain(room: &mut Room<&'static str>) -> Vec<&'static str> {
        std::iter::from_fn(|| room.next(|_| true)).map(|entry| entry.item).collect()
    }

    #[test]
    fn queues_take_turns_and_each_keeps_its_order() {
        let mut room = Room::new(3);
        for (queue, item) in [(0, "a1"), (0, "a2"), (0, "a3"), (1, "b1"), (2, "c1"), (2, "c2")] {
            room.enter(arrival(queue), false, item);
        }
        assert_eq!(drain(&mut room), ["a1", "b1", "c1", "a2", "c2", "a3"]);
        assert!(room.clear().is_empty());
    }

    #[test]
    fn a_handler_at_its_limit_holds_up_nobody_else() {
        let mut room = Room::new(1);
        room.enter(Arrival { limit: Some(7), ..arrival(0) }, false, "limited");
        room.enter(arrival(0), false, "free");
        let below = |lane: &Lane| lane.limit != Some(7);
        assert_eq!(room.next(below).map(|entry| entry.item), Some("free"));
        assert!(room.next(below).is_none());
        assert_eq!(drain(&mut room), ["limited"]);
    }

    #[test]
    fn a_copy_and_then_the_higher_priority_overtake_their_own_queue_only() {
        // W08
        let mut room = Room::new(2);
        room.enter(arrival(0), false, "a1");
        room.enter(arrival(1), false, "b1");
        room.enter(Arrival { priority: 3, ..arrival(1) }, false, "b of 3");
        room.enter(Arrival { priority: 9, limit: Some(0), ..arrival(1) }, false, "b of 9");
        room.enter(Arrival { priority: 9, ..arrival(1) }, false, "b of 9 too");
        room.enter(arrival(1), true, "copy");
        assert_eq!(drain(&mut room), ["a1", "copy", "b of 9", "b of 9 too", "b of 3", "b1"]);
    }

    #[test]
    fn suspects_wait_apart_and_their_queues_take_turns() {
        let mut room = Room::new(2);
        for (queue, item) in [(0, "a1"), (0, "a2"), (1, "b1")] {
            room.enter(suspect(queue), false, item);
        }
        assert!(room.next(|_| true).is_none());
        assert!(room.next_suspect(|_| false).is_none() && !room.has_suspect(|_| false));
        assert_eq!(room.next_suspect(|_| true).map(|entry| entry.item), Some("a1"));
        assert_eq!(room.next_suspect(|_| true).map(|entry| entry.item), Some("b1"));
        room.drop_suspects(|item| *item == "a2");
        assert!(!room.has_suspect(|_| true));
    }

    #[test]
    fn a_closed_queue_keeps_what_waits_and_holds_up_nobody() {
        let mut room = Room::new(2);
        for (queue, item) in [(0, "a1"), (1, "b1"), (0, "a2")] {
            room.enter(arrival(queue), false, item);
        }
        room.enter(suspect(0), false, "a3");
        room.close(0, true);
        assert_eq!(drain(&mut room), ["b1"]);
        assert!(!room.has_suspect(|_| true) && room.next_suspect(|_| true).is_none());
        room.close(0, false);
        let now = Instant::now();
        room.rest(0, now + Duration::from_secs(1));
        room.wake(now);
        assert!(drain(&mut room).is_empty() && room.rested_from().is_some());
        room.wake(now + Duration::from_secs(1));
        assert_eq!(room.next(|_| true).map(|entry| entry.item), Some("a1"));
        let left: Vec<_> = room.take(0).into_iter().map(|entry| entry.item).collect();
        assert_eq!((left, room.rested_from()), (vec!["a2", "a3"], None));
    }

    #[test]
    fn those_that_were_handed_out_before_are_found_behind_those_that_were_not() {
        let mut room = Room::new(1);
        room.enter(arrival(0), false, "fresh");
        room.enter(Arrival { poison_risk: PoisonRisk::Counted, ..arrival(0) }, false, "counted");
        assert_eq!(room.next(|lane| lane.counted).map(|entry| entry.item), Some("counted"));
        assert!(room.next(|lane| lane.counted).is_none());
        assert_eq!(drain(&mut room), ["fresh"]);
    }

    #[test]
    fn all_of_a_queue_go_back_in_order_once_its_head_is_overdue() {
        // W05, W10: a suspect is seen behind one of another queue that is due later.
        let mut room = Room::new(3);
        let now = Instant::now();
        room.enter(suspect(1), false, "late");
        room.enter(Arrival { priority: 5, ..arrival(0) }, false, "a1");
        room.enter(Arrival { overdue: now, ..suspect(0) }, false, "a2");
        room.enter(arrival(0), false, "a3");
        room.enter(arrival(2), false, "c");
        assert_eq!(room.overdue_from(), Some(now));
        let items = |groups: Vec<Vec<Entry<_>>>| -> Vec<Vec<_>> {
            groups.into_iter().map(|group| group.into_iter().map(|entry| entry.item).collect()).collect()
        };
        assert!(room.take_overdue(now - Duration::from_secs(1)).is_empty());
        assert_eq!(items(room.take_overdue(now)), [["a1", "a2", "a3"]]);
        assert!(room.overdue_from() > Some(now));
        assert_eq!(items(room.clear()), [["late"], ["c"]]);
        assert_eq!(room.overdue_from(), None);
    }
}
