//! In-memory schedule queue with a single active consumer.

use std::{
    collections::{BTreeMap, VecDeque},
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;

use crate::fleet::recurring::{Listing, Notice, Received};

/// Display name of the leader. All workers of a memory backend share one process.
pub(super) const LEADER_NAME: &str = "this process";

/// Queue that stores the schedule state of one job queue, and delivers to a single active consumer.
#[derive(Default)]
pub(super) struct ScheduleQueue(Mutex<State>);

#[derive(Default)]
struct State {
    ready: VecDeque<Received>,
    unacked: BTreeMap<u64, Notice>,
    /// Subscribers, the oldest first. Only the first receives notices.
    subscribers: Vec<Subscriber>,
    last_id: u64,
}

struct Subscriber {
    id: u64,
    waker: Option<Waker>,
}

impl ScheduleQueue {
    /// Returns the leader's name and the last-run record of each schedule.
    pub(super) fn listing(&self) -> Listing {
        let state = self.0.lock();
        let notices = state.unacked.values().chain(state.ready.iter().map(|(_, notice)| notice));
        let firings = notices.filter_map(|notice| match notice {
            Notice::Fired(firing) => Some(firing.clone()),
            _ => None,
        });
        Listing::new(state.subscribers.first().map(|_| LEADER_NAME.to_owned()), firings)
    }

    /// Adds a subscriber and returns its id.
    pub(super) fn subscribe(&self) -> u64 {
        let mut state = self.0.lock();
        let id = state.next_id();
        state.subscribers.push(Subscriber { id, waker: None });
        id
    }

    /// Delivers the next notice if `id` is the active subscriber. Returns `None` if `id` has unsubscribed.
    pub(super) fn poll_next(&self, id: u64, context: &Context<'_>) -> Poll<Option<Received>> {
        let mut state = self.0.lock();
        if !state.is_subscribed(id) {
            return Poll::Ready(None);
        }
        if state.subscribers[0].id == id
            && let Some((tag, notice)) = state.ready.pop_front()
        {
            state.unacked.insert(tag, notice.clone());
            return Poll::Ready(Some((tag, notice)));
        }
        let subscriber = state.subscribers.iter_mut().find(|subscriber| subscriber.id == id);
        subscriber.into_iter().for_each(|subscriber| subscriber.waker = Some(context.waker().clone()));
        Poll::Pending
    }

    /// Publishes `notice`, if there is one. Returns false and drops the notice if `id` has unsubscribed.
    pub(super) fn publish(&self, id: u64, notice: Option<Notice>) -> bool {
        let mut state = self.0.lock();
        if !state.is_subscribed(id) {
            return false;
        }
        notice.into_iter().for_each(|notice| state.push(notice));
        true
    }

    /// Acknowledges a delivered notice.
    pub(super) fn ack(&self, tag: u64) {
        self.0.lock().unacked.remove(&tag);
    }

    /// Removes a subscriber and requeues its unacknowledged notices.
    pub(super) fn unsubscribe(&self, id: u64) {
        let mut state = self.0.lock();
        let Some(index) = state.subscribers.iter().position(|subscriber| subscriber.id == id) else { return };
        state.subscribers.remove(index).waker.into_iter().for_each(Waker::wake);
        if index == 0 {
            let unacked = std::mem::take(&mut state.unacked);
            unacked.into_iter().rev().for_each(|received| state.ready.push_front(received));
            state.wake();
        }
    }
}

impl State {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn push(&mut self, notice: Notice) {
        let tag = self.next_id();
        self.ready.push_back((tag, notice));
        self.wake();
    }

    fn wake(&mut self) {
        self.subscribers
            .first_mut()
            .and_then(|subscriber| subscriber.waker.take())
            .into_iter()
            .for_each(Waker::wake);
    }

    fn is_subscribed(&self, id: u64) -> bool {
        self.subscribers.iter().any(|subscriber| subscriber.id == id)
    }
}
