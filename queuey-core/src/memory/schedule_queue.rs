//! The schedule queue of a queue: one of its seats is given all there is.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
};

use crate::recurring::{Listing, Notice, Received};

/// Who leads, for people: there is no other process.
pub(super) const NAME: &str = "this process";

/// The notices of the schedules of a queue.
#[derive(Default)]
pub(super) struct Schedules(Mutex<State>);

#[derive(Default)]
struct State {
    ready: VecDeque<Received>,
    held: BTreeMap<u64, Notice>,
    /// In the order in which they came; the first one is given what there is.
    seats: Vec<Sitting>,
    next_number: u64,
}

struct Sitting {
    id: u64,
    waker: Option<Waker>,
}

impl Schedules {
    pub(super) fn listing(&self) -> Listing {
        let state = self.lock();
        let notices = state.held.values().chain(state.ready.iter().map(|(_, notice)| notice));
        let firings = notices.filter_map(|notice| match notice {
            Notice::Fired(firing) => Some(firing.clone()),
            _ => None,
        });
        Listing::new(state.seats.first().map(|_| NAME.to_owned()), firings)
    }

    /// Adds a subscriber and returns its id.
    pub(super) fn subscribe(&self) -> u64 {
        let mut state = self.lock();
        let id = state.number();
        state.seats.push(Sitting { id, waker: None });
        id
    }

    /// Delivers the next notice if `id` is the active subscriber. Returns `None` if `id` has unsubscribed.
    pub(super) fn poll_next(&self, id: u64, context: &Context<'_>) -> Poll<Option<Received>> {
        let mut state = self.lock();
        if !state.has(id) {
            return Poll::Ready(None);
        }
        if state.seats[0].id == id
            && let Some((number, notice)) = state.ready.pop_front()
        {
            state.held.insert(number, notice.clone());
            return Poll::Ready(Some((number, notice)));
        }
        let seat = state.seats.iter_mut().find(|seat| seat.id == id);
        seat.into_iter().for_each(|seat| seat.waker = Some(context.waker().clone()));
        Poll::Pending
    }

    /// Publishes `notice`, if there is one. Returns false and drops the notice if `id` has unsubscribed.
    pub(super) fn publish(&self, id: u64, notice: Option<Notice>) -> bool {
        let mut state = self.lock();
        if !state.has(id) {
            return false;
        }
        notice.into_iter().for_each(|notice| state.push(notice));
        true
    }

    /// Acknowledges a delivered notice.
    pub(super) fn ack(&self, number: u64) {
        self.lock().held.remove(&number);
    }

    /// Removes a subscriber and requeues its unacknowledged notices.
    pub(super) fn unsubscribe(&self, id: u64) {
        let mut state = self.lock();
        let Some(index) = state.seats.iter().position(|seat| seat.id == id) else { return };
        state.seats.remove(index).waker.into_iter().for_each(Waker::wake);
        if index == 0 {
            let held = std::mem::take(&mut state.held);
            held.into_iter().rev().for_each(|received| state.ready.push_front(received));
            state.wake();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    fn push(&mut self, notice: Notice) {
        let number = self.number();
        self.ready.push_back((number, notice));
        self.wake();
    }

    fn wake(&mut self) {
        self.seats.first_mut().and_then(|seat| seat.waker.take()).into_iter().for_each(Waker::wake);
    }

    fn has(&self, id: u64) -> bool {
        self.seats.iter().any(|seat| seat.id == id)
    }
}
