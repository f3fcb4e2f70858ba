//! Storage and order of the deliveries that wait for a slot.
//!
//! Queues are served round-robin. Within a queue, awaited copies of redeliveries go first, then higher
//! priorities, then earlier arrivals. Suspects (suspected poison jobs) wait in a separate list.

use std::{cmp::Reverse, collections::VecDeque};

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::backlog::redelivery::PoisonRisk;

/// Waiting deliveries of all queues. `T` is the delivery.
pub(crate) struct Backlog<T> {
    queues: Vec<QueueBacklog<T>>,
    /// Indexes of the queues with waiting ordinary jobs, in serving order.
    round_robin: VecDeque<usize>,
    /// Indexes of the queues in which suspected poison jobs wait, in round-robin order.
    suspect_round_robin: VecDeque<usize>,
    next_sequence: u64,
    /// Lower bound on the `overdue_at` of all entries.
    next_overdue: Option<Instant>,
    /// Lower bound on the `throttled_until` of all queues.
    next_throttle_end: Option<Instant>,
}

/// Waiting deliveries of one queue.
struct QueueBacklog<T> {
    /// All jobs except suspected poison jobs, grouped by [`Lane`]. Each group is in order of arrival.
    lanes: Vec<(Lane, VecDeque<Entry<T>>)>,
    /// Total number of entries in `lanes`.
    lane_entries: usize,
    /// Suspected poison jobs, in order of arrival.
    suspects: VecDeque<Entry<T>>,
    is_paused: bool,
    /// Time until which the queue's `rate` keeps its jobs from starting.
    throttled_until: Option<Instant>,
}

/// Key that groups deliveries by handler limit, priority and redelivery state. The scheduler only has to
/// check the oldest delivery of each group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lane {
    /// Index of the handler's concurrency limit. `None` if the handler has no limit.
    pub(crate) limit_index: Option<usize>,
    rank: Rank,
    /// True if the jobs were redelivered at least once.
    pub(crate) redelivered: bool,
}

/// Sort key within a queue. The lowest rank starts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// False for redelivered jobs that this worker republished to the front of the queue, so that they sort
    /// first.
    behind_republished: bool,
    priority: Reverse<u8>,
}

/// A delivery in the backlog.
pub(crate) struct Entry<T> {
    /// Position in the order of arrival.
    sequence: u64,
    pub(crate) arrival: Arrival,
    pub(crate) item: T,
}

/// Properties of a received delivery that the scheduler needs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Arrival {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    /// Index of the handler's concurrency limit. `None` if the handler has no limit.
    pub(crate) limit_index: Option<usize>,
    /// Effective priority; 0 on a queue without priorities.
    pub(crate) priority: u8,
    pub(crate) poison_risk: PoisonRisk,
    /// True if the job will be republished with a higher redelivery count when it gets a slot.
    pub(crate) needs_republish: bool,
    /// Time at which the delivery is requeued if it still waits.
    pub(crate) overdue_at: Instant,
}

impl<T> Backlog<T> {
    pub(crate) fn new(queues: usize) -> Self {
        let queues = (0..queues).map(|_| QueueBacklog {
            lanes: Vec::new(),
            lane_entries: 0,
            suspects: VecDeque::new(),
            is_paused: false,
            throttled_until: None,
        });
        Backlog {
            queues: queues.collect(),
            round_robin: VecDeque::new(),
            suspect_round_robin: VecDeque::new(),
            next_sequence: 0,
            next_overdue: None,
            next_throttle_end: None,
        }
    }

    /// Adds a delivery. With `goes_first`, an ordinary job ranks above all priorities of its queue.
    pub(crate) fn push(&mut self, arrival: Arrival, goes_first: bool, item: T) {
        self.next_overdue =
            Some(self.next_overdue.map_or(arrival.overdue_at, |from| from.min(arrival.overdue_at)));
        let entry = Entry { sequence: self.next_sequence, arrival, item };
        self.next_sequence += 1;
        let queue = &mut self.queues[arrival.queue];
        if arrival.poison_risk == PoisonRisk::Suspect {
            queue.suspects.push_back(entry);
            if queue.suspects.len() == 1 {
                self.suspect_round_robin.push_back(arrival.queue);
            }
            return;
        }
        let rank = Rank { behind_republished: !goes_first, priority: Reverse(arrival.priority) };
        let redelivered = arrival.poison_risk == PoisonRisk::Redelivered;
        queue.lane(Lane { limit_index: arrival.limit_index, rank, redelivered }).push_back(entry);
        queue.lane_entries += 1;
        if queue.lane_entries == 1 {
            self.round_robin.push_back(arrival.queue);
        }
    }

    /// Removes the next ordinary job from the lanes that `may_start` accepts. Skips paused and throttled
    /// queues. Returns `None` if no job qualifies.
    pub(crate) fn pop(&mut self, may_start: impl Fn(&Lane) -> bool) -> Option<Entry<T>> {
        for _ in 0..self.round_robin.len() {
            let index = self.round_robin.pop_front()?;
            let queue = &mut self.queues[index];
            let taken = if queue.can_start() { queue.take(&may_start) } else { None };
            if queue.lane_entries > 0 {
                self.round_robin.push_back(index);
            }
            if taken.is_some() {
                return taken;
            }
        }
        None
    }

    /// Removes the next suspected poison job that `may_start` accepts. Skips paused and throttled queues.
    ///
    /// Jobs that need no republish go first. Otherwise several republished jobs would wait at once, and one
    /// crash would raise the redelivery count of them all.
    pub(crate) fn pop_suspect(&mut self, may_start: impl Fn(&Arrival) -> bool) -> Option<Entry<T>> {
        for _ in 0..self.suspect_round_robin.len() {
            let index = self.suspect_round_robin.pop_front()?;
            let can_start = self.queues[index].can_start();
            let may_start = |arrival: &Arrival| can_start && may_start(arrival);
            let suspects = &mut self.queues[index].suspects;
            let at = suspects
                .iter()
                .position(|entry| !entry.arrival.needs_republish && may_start(&entry.arrival))
                .or_else(|| suspects.iter().position(|entry| may_start(&entry.arrival)));
            let taken = at.and_then(|at| suspects.remove(at));
            if !suspects.is_empty() {
                self.suspect_round_robin.push_back(index);
            }
            if taken.is_some() {
                return taken;
            }
        }
        None
    }

    /// Returns `true` if [`pop_suspect`](Self::pop_suspect) would return an entry.
    pub(crate) fn has_suspect(&self, may_start: impl Fn(&Arrival) -> bool) -> bool {
        let queues = self.suspect_round_robin.iter().map(|queue| &self.queues[*queue]);
        let suspects = queues.filter(|queue| queue.can_start()).flat_map(|queue| &queue.suspects);
        suspects.map(|entry| &entry.arrival).any(may_start)
    }

    /// Returns `true` if a suspected poison job waits because of its queue's `rate`. Ignores paused queues.
    pub(crate) fn has_throttled_suspects(&self) -> bool {
        let mut queues = self.suspect_round_robin.iter().map(|queue| &self.queues[*queue]);
        queues.any(|queue| !queue.is_paused && queue.throttled_until.is_some())
    }

    /// Returns the number of suspected poison jobs that wait in a queue.
    pub(crate) fn suspect_count(&self, queue: usize) -> usize {
        self.queues[queue].suspects.len()
    }

    /// Pauses or resumes a queue. Its deliveries stay in the backlog.
    pub(crate) fn set_paused(&mut self, queue: usize, is_paused: bool) {
        self.queues[queue].is_paused = is_paused;
    }

    pub(crate) fn is_paused(&self, queue: usize) -> bool {
        self.queues[queue].is_paused
    }

    /// Keeps the jobs of a queue from starting before `until`.
    pub(crate) fn throttle(&mut self, queue: usize, until: Instant) {
        self.queues[queue].throttled_until = Some(until);
        self.next_throttle_end = Some(self.next_throttle_end.map_or(until, |from| from.min(until)));
    }

    /// Returns the earliest time at which a throttle may end. `None` if no queue is throttled.
    pub(crate) fn next_throttle_end(&self) -> Option<Instant> {
        self.next_throttle_end
    }

    /// Removes the throttles that have ended.
    pub(crate) fn expire_throttles(&mut self, now: Instant) {
        if self.next_throttle_end.is_none_or(|from| from > now) {
            return;
        }
        for queue in &mut self.queues {
            queue.throttled_until = queue.throttled_until.filter(|until| *until > now);
        }
        self.next_throttle_end = self.queues.iter().filter_map(|queue| queue.throttled_until).min();
    }

    /// Drops the suspected poison jobs for which `is_lost` returns `true`.
    pub(crate) fn drop_suspects(&mut self, is_lost: impl Fn(&T) -> bool) {
        for queue in &mut self.queues {
            queue.suspects.retain(|entry| !is_lost(&entry.item));
        }
        self.refresh_indexes();
    }

    /// Returns a cached lower bound on the time at which an entry becomes overdue. `None` implies an empty
    /// backlog.
    pub(crate) fn next_overdue(&self) -> Option<Instant> {
        self.next_overdue
    }

    /// Empties each queue that has an overdue entry. Returns one group per queue, in order of arrival.
    pub(crate) fn take_overdue(&mut self, now: Instant) -> Vec<Vec<Entry<T>>> {
        if self.next_overdue.is_none_or(|from| from > now) {
            return Vec::new();
        }
        let overdue_at =
            self.queues.iter_mut().filter(|queue| queue.earliest_overdue().is_some_and(|at| at <= now));
        let taken = overdue_at.map(QueueBacklog::clear).collect();
        self.refresh_indexes();
        taken
    }

    /// Removes and returns all entries of a queue, in order of arrival.
    pub(crate) fn take(&mut self, queue: usize) -> Vec<Entry<T>> {
        let taken = self.queues[queue].clear();
        self.refresh_indexes();
        taken
    }

    /// Removes all entries. Returns one group per non-empty queue, in order of arrival.
    pub(crate) fn clear(&mut self) -> Vec<Vec<Entry<T>>> {
        let taken =
            self.queues.iter_mut().map(QueueBacklog::clear).filter(|entries| !entries.is_empty()).collect();
        self.refresh_indexes();
        taken
    }

    /// Updates the round-robin lists and `next_overdue` after entries were removed.
    fn refresh_indexes(&mut self) {
        let queues = &self.queues;
        self.round_robin.retain(|index| queues[*index].lane_entries > 0);
        self.suspect_round_robin.retain(|index| !queues[*index].suspects.is_empty());
        self.next_overdue = queues.iter().filter_map(QueueBacklog::earliest_overdue).min();
    }
}

impl Lane {
    /// Returns `true` if the lane holds copies that this worker republished to the front of their queue.
    pub(crate) fn is_awaited_copy(&self) -> bool {
        !self.rank.behind_republished
    }
}

impl<T> QueueBacklog<T> {
    /// Returns `false` while the queue is paused or throttled by its `rate`.
    fn can_start(&self) -> bool {
        !self.is_paused && self.throttled_until.is_none()
    }

    /// Returns the entries of a lane, and creates the lane if it is missing.
    fn lane(&mut self, wanted: Lane) -> &mut VecDeque<Entry<T>> {
        let at = self.lanes.iter().position(|(lane, _)| *lane == wanted).unwrap_or_else(|| {
            // Drop empty lanes to keep the search short: few priorities are in use at a time.
            self.lanes.retain(|(_, entries)| !entries.is_empty());
            self.lanes.push((wanted, VecDeque::new()));
            self.lanes.len() - 1
        });
        &mut self.lanes[at].1
    }

    /// Removes the oldest entry of the lowest rank from the lanes that `may_start` accepts.
    fn take(&mut self, may_start: impl Fn(&Lane) -> bool) -> Option<Entry<T>> {
        let startable = self.lanes.iter_mut().filter(|(lane, _)| may_start(lane));
        let heads =
            startable.filter_map(|(lane, entries)| Some(((lane.rank, entries.front()?.sequence), entries)));
        let (_, entries) = heads.min_by_key(|(key, _)| *key)?;
        let entry = entries.pop_front()?;
        self.lane_entries -= 1;
        Some(entry)
    }

    /// Returns the earliest time at which a waiting delivery must be requeued. `None` if no delivery waits.
    fn earliest_overdue(&self) -> Option<Instant> {
        let heads = self.lanes.iter().filter_map(|(_, entries)| entries.front());
        heads.chain(self.suspects.front()).map(|entry| entry.arrival.overdue_at).min()
    }

    fn clear(&mut self) -> Vec<Entry<T>> {
        let lanes = self.lanes.iter_mut().flat_map(|(_, entries)| entries.drain(..));
        let mut all: Vec<Entry<T>> = lanes.chain(self.suspects.drain(..)).collect();
        self.lane_entries = 0;
        all.sort_unstable_by_key(|entry| entry.sequence);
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
            limit_index: None,
            priority: 0,
            poison_risk: PoisonRisk::None,
            needs_republish: false,
            overdue_at: Instant::now() + Duration::from_secs(60),
        }
    }

    fn suspect(queue: usize) -> Arrival {
        Arrival { poison_risk: PoisonRisk::Suspect, ..arrival(queue) }
    }

    fn drain(backlog: &mut Backlog<&'static str>) -> Vec<&'static str> {
        std::iter::from_fn(|| backlog.pop(|_| true)).map(|entry| entry.item).collect()
    }

    #[test]
    fn queues_take_turns_and_each_keeps_its_order() {
        let mut backlog = Backlog::new(3);
        for (queue, item) in [(0, "a1"), (0, "a2"), (0, "a3"), (1, "b1"), (2, "c1"), (2, "c2")] {
            backlog.push(arrival(queue), false, item);
        }
        assert_eq!(drain(&mut backlog), ["a1", "b1", "c1", "a2", "c2", "a3"]);
        assert!(backlog.clear().is_empty());
    }

    #[test]
    fn a_handler_at_its_limit_does_not_block_other_jobs() {
        let mut backlog = Backlog::new(1);
        backlog.push(Arrival { limit_index: Some(7), ..arrival(0) }, false, "limited");
        backlog.push(arrival(0), false, "free");
        let below = |lane: &Lane| lane.limit_index != Some(7);
        assert_eq!(backlog.pop(below).map(|entry| entry.item), Some("free"));
        assert!(backlog.pop(below).is_none());
        assert_eq!(drain(&mut backlog), ["limited"]);
    }

    #[test]
    fn a_copy_and_then_the_higher_priority_overtake_their_own_queue_only() {
        let mut backlog = Backlog::new(2);
        backlog.push(arrival(0), false, "a1");
        backlog.push(arrival(1), false, "b1");
        backlog.push(Arrival { priority: 3, ..arrival(1) }, false, "b of 3");
        backlog.push(Arrival { priority: 9, limit_index: Some(0), ..arrival(1) }, false, "b of 9");
        backlog.push(Arrival { priority: 9, ..arrival(1) }, false, "b of 9 too");
        backlog.push(arrival(1), true, "copy");
        assert_eq!(drain(&mut backlog), ["a1", "copy", "b of 9", "b of 9 too", "b of 3", "b1"]);
    }

    #[test]
    fn suspects_wait_apart_and_their_queues_take_turns() {
        let mut backlog = Backlog::new(2);
        for (queue, item) in [(0, "a1"), (0, "a2"), (1, "b1")] {
            backlog.push(suspect(queue), false, item);
        }
        assert!(backlog.pop(|_| true).is_none());
        assert!(backlog.pop_suspect(|_| false).is_none() && !backlog.has_suspect(|_| false));
        assert_eq!(backlog.pop_suspect(|_| true).map(|entry| entry.item), Some("a1"));
        assert_eq!(backlog.pop_suspect(|_| true).map(|entry| entry.item), Some("b1"));
        backlog.drop_suspects(|item| *item == "a2");
        assert!(!backlog.has_suspect(|_| true));
    }

    #[test]
    fn a_paused_or_throttled_queue_is_skipped_and_keeps_its_entries() {
        let mut backlog = Backlog::new(2);
        for (queue, item) in [(0, "a1"), (1, "b1"), (0, "a2")] {
            backlog.push(arrival(queue), false, item);
        }
        backlog.push(suspect(0), false, "a3");
        backlog.set_paused(0, true);
        assert_eq!(drain(&mut backlog), ["b1"]);
        assert!(!backlog.has_suspect(|_| true) && backlog.pop_suspect(|_| true).is_none());
        backlog.set_paused(0, false);
        let now = Instant::now();
        backlog.throttle(0, now + Duration::from_secs(1));
        backlog.expire_throttles(now);
        assert!(drain(&mut backlog).is_empty() && backlog.next_throttle_end().is_some());
        backlog.expire_throttles(now + Duration::from_secs(1));
        assert_eq!(backlog.pop(|_| true).map(|entry| entry.item), Some("a1"));
        let left: Vec<_> = backlog.take(0).into_iter().map(|entry| entry.item).collect();
        assert_eq!((left, backlog.next_throttle_end()), (vec!["a2", "a3"], None));
    }

    #[test]
    fn a_redelivered_job_can_be_popped_from_behind_a_fresh_job() {
        let mut backlog = Backlog::new(1);
        backlog.push(arrival(0), false, "fresh");
        backlog.push(Arrival { poison_risk: PoisonRisk::Redelivered, ..arrival(0) }, false, "counted");
        assert_eq!(backlog.pop(|lane| lane.redelivered).map(|entry| entry.item), Some("counted"));
        assert!(backlog.pop(|lane| lane.redelivered).is_none());
        assert_eq!(drain(&mut backlog), ["fresh"]);
    }

    #[test]
    fn an_overdue_entry_empties_its_queue_in_arrival_order() {
        // The overdue suspect is found although a suspect of another queue, with a later deadline, arrived
        // first.
        let mut backlog = Backlog::new(3);
        let now = Instant::now();
        backlog.push(suspect(1), false, "late");
        backlog.push(Arrival { priority: 5, ..arrival(0) }, false, "a1");
        backlog.push(Arrival { overdue_at: now, ..suspect(0) }, false, "a2");
        backlog.push(arrival(0), false, "a3");
        backlog.push(arrival(2), false, "c");
        assert_eq!(backlog.next_overdue(), Some(now));
        let items = |groups: Vec<Vec<Entry<_>>>| -> Vec<Vec<_>> {
            groups.into_iter().map(|group| group.into_iter().map(|entry| entry.item).collect()).collect()
        };
        assert!(backlog.take_overdue(now - Duration::from_secs(1)).is_empty());
        assert_eq!(items(backlog.take_overdue(now)), [["a1", "a2", "a3"]]);
        assert!(backlog.next_overdue() > Some(now));
        assert_eq!(items(backlog.clear()), [["late"], ["c"]]);
        assert_eq!(backlog.next_overdue(), None);
    }
}
