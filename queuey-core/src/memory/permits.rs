//! In-memory permit queues.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::{
    BoxFuture,
    error::Result,
    fleet::permits::{Incoming, Outgoing, PermitLink, PermitTransport, Subscription},
    queue::QueueConfig,
};

/// The permit queues, by the name of their work queue.
#[derive(Default)]
pub(super) struct PermitQueues(Mutex<HashMap<String, Arc<Mutex<PermitQueue>>>>);

#[derive(Default)]
struct PermitQueue {
    /// Last number that was used as a delivery tag or as a subscriber's id.
    last_number: u64,
    unacked: BTreeMap<u64, Incoming>,
    /// Subscribers by id. The first is active. Workers wait for their replies, which bounds the channels.
    subscribers: BTreeMap<u64, mpsc::UnboundedSender<Incoming>>,
}

struct Subscriber {
    queue: Arc<Mutex<PermitQueue>>,
    id: u64,
}

impl PermitTransport for PermitQueues {
    fn prepare_permits<'a>(&'a self, _: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>> {
        let queue = self.0.lock().entry(queue.name.clone()).or_default().clone();
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let id = queue.lock().subscribe(sender);
        let link: Box<dyn PermitLink> = Box::new(Subscriber { queue, id });
        Box::pin(async move { Ok((link, stream::poll_fn(move |cx| receiver.poll_recv(cx)).boxed())) })
    }
}

impl PermitLink for Subscriber {
    fn write(&self, operation: Outgoing) -> BoxFuture<'_, Result<()>> {
        let mut queue = self.queue.lock();
        match operation {
            Outgoing::Request(body) => queue.publish(self.id.to_string(), body),
            Outgoing::Record(body) => queue.publish(String::new(), body),
            Outgoing::Reply(to, body) => {
                if let Some(subscriber) = to.parse().ok().and_then(|id: u64| queue.subscribers.get(&id)) {
                    let _ = subscriber.send(Incoming::Reply(body));
                }
            }
            Outgoing::Ack(tag) => drop(queue.unacked.remove(&tag)),
        }
        Box::pin(async { Ok(()) })
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        let mut queue = self.queue.lock();
        queue.subscribers.remove(&self.id);
        let was_active = queue.subscribers.keys().all(|other| *other > self.id);
        if was_active {
            queue.redeliver();
        }
    }
}

impl PermitQueue {
    fn subscribe(&mut self, sender: mpsc::UnboundedSender<Incoming>) -> u64 {
        self.last_number += 1;
        self.subscribers.insert(self.last_number, sender);
        if self.subscribers.len() == 1 {
            self.redeliver();
        }
        self.last_number
    }

    fn publish(&mut self, reply_to: String, body: Vec<u8>) {
        self.last_number += 1;
        let message = Incoming::Delivery { tag: self.last_number, reply_to, body };
        self.deliver(&message);
        self.unacked.insert(self.last_number, message);
    }

    fn redeliver(&self) {
        self.unacked.values().for_each(|message| self.deliver(message));
    }

    fn deliver(&self, message: &Incoming) {
        if let Some(active) = self.subscribers.values().next() {
            let _ = active.send(message.clone());
        }
    }
}
