//! In-memory permit queues.

use std::{collections::HashMap, sync::Arc};

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;

use super::single_active::SingleActiveQueue;
use crate::{
    BoxFuture, QueueConfig, Result,
    permits::{Incoming, Outgoing, PermitLink, PermitTransport, Subscription},
};

/// The permit queues, by the name of their work queue.
#[derive(Default)]
pub(super) struct PermitQueues(Mutex<HashMap<String, Arc<Mutex<PermitQueue>>>>);

type PermitQueue = SingleActiveQueue<Incoming>;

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
        let (id, mut receiver) = queue.lock().subscribe();
        let link: Box<dyn PermitLink> = Box::new(Subscriber { queue, id });
        Box::pin(async move { Ok((link, stream::poll_fn(move |cx| receiver.poll_recv(cx)).boxed())) })
    }
}

impl PermitLink for Subscriber {
    fn write(&self, operation: Outgoing) -> BoxFuture<'_, Result<()>> {
        let mut queue = self.queue.lock();
        match operation {
            Outgoing::Request(body) => {
                queue.publish(|tag| Incoming::Delivery { tag, reply_to: self.id.to_string(), body });
            }
            Outgoing::Record(body) => {
                queue.publish(|tag| Incoming::Delivery { tag, reply_to: String::new(), body });
            }
            Outgoing::Reply(to, body) => {
                if let Ok(id) = to.parse() {
                    queue.deliver_to(id, Incoming::Reply(body));
                }
            }
            Outgoing::Ack(tag) => queue.ack(tag),
        }
        Box::pin(async { Ok(()) })
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.queue.lock().unsubscribe(self.id);
    }
}
