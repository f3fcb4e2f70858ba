//! A queue with a single active consumer, which elects the leader for schedules and for permits.

use std::collections::BTreeMap;

use tokio::sync::mpsc;

/// A queue that delivers to its oldest subscriber, and redelivers to the next one until a message is acked.
pub(super) struct SingleActiveQueue<T> {
    /// Last number that was used as a delivery tag or as a subscriber's id.
    last_number: u64,
    unacked: BTreeMap<u64, T>,
    /// Subscribers by id. The first is active.
    /// Unacknowledged messages and awaited replies bound the channels.
    subscribers: BTreeMap<u64, mpsc::UnboundedSender<T>>,
}

impl<T> Default for SingleActiveQueue<T> {
    fn default() -> Self {
        SingleActiveQueue { last_number: 0, unacked: BTreeMap::new(), subscribers: BTreeMap::new() }
    }
}

impl<T: Clone> SingleActiveQueue<T> {
    /// Adds a subscriber behind the others. Returns its id and the receiver of its messages.
    pub(super) fn subscribe(&mut self) -> (u64, mpsc::UnboundedReceiver<T>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.last_number += 1;
        self.subscribers.insert(self.last_number, sender);
        if self.subscribers.len() == 1 {
            self.redeliver();
        }
        (self.last_number, receiver)
    }

    /// Removes a subscriber. If it was active, the next one receives all unacknowledged messages.
    pub(super) fn unsubscribe(&mut self, id: u64) {
        let was_active = self.active() == Some(id);
        self.subscribers.remove(&id);
        if was_active {
            self.redeliver();
        }
    }

    /// Appends the message that `with_tag` builds from its delivery tag.
    pub(super) fn publish(&mut self, with_tag: impl FnOnce(u64) -> T) {
        self.last_number += 1;
        let message = with_tag(self.last_number);
        self.deliver(&message);
        self.unacked.insert(self.last_number, message);
    }

    /// Delivers a message to one subscriber without storing it. Drops it if `id` has unsubscribed.
    pub(super) fn deliver_to(&self, id: u64, message: T) {
        if let Some(subscriber) = self.subscribers.get(&id) {
            let _ = subscriber.send(message);
        }
    }

    pub(super) fn ack(&mut self, tag: u64) {
        self.unacked.remove(&tag);
    }

    /// Returns the unacknowledged messages, the oldest first, including those that wait for a subscriber.
    pub(super) fn unacked(&self) -> impl Iterator<Item = &T> {
        self.unacked.values()
    }

    /// Returns the id of the active subscriber, or `None` if the queue has no subscriber.
    pub(super) fn active(&self) -> Option<u64> {
        self.subscribers.keys().next().copied()
    }

    pub(super) fn is_subscribed(&self, id: u64) -> bool {
        self.subscribers.contains_key(&id)
    }

    fn redeliver(&self) {
        self.unacked().for_each(|message| self.deliver(message));
    }

    fn deliver(&self, message: &T) {
        if let Some(active) = self.active() {
            self.deliver_to(active, message.clone());
        }
    }
}
