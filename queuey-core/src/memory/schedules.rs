//! In-memory schedule queues: their listing, and a worker's subscription.

use std::{sync::Arc, task::Poll, time::Duration};

use futures_util::stream;

use super::{queue::MemoryQueue, shard_routes::ShardQueues};
use crate::{
    BoxFuture, Envelope,
    recurring::{Firing, Listing, Notice, Seat, Seated, Told},
    signal::Signal,
};

/// Display name of the leader. All workers of a memory backend share one process.
const LEADER_NAME: &str = "this process";

/// A subscription to the schedule queue of `owner`. Unsubscribes on drop.
struct ScheduleSubscription {
    id: u64,
    owner: Arc<MemoryQueue>,
    /// The queue of the jobs, which differs from `owner` during a rename.
    queue: Arc<MemoryQueue>,
    /// The shards of the subscriber's configuration.
    shards: ShardQueues,
    closed: Arc<Signal>,
}

/// Returns the leader's name and the last-run record of each schedule of `queue`.
pub(super) fn listing(queue: &MemoryQueue) -> Listing {
    let schedules = queue.schedules.lock();
    let firings = schedules.unacked().filter_map(|(_, notice)| match notice {
        Notice::Fired(firing) => Some(firing.clone()),
        _ => None,
    });
    Listing::new(schedules.active().map(|_| LEADER_NAME.to_owned()), firings)
}

/// Subscribes to the schedule queue of `owner`, with jobs for `queue`.
pub(super) fn subscribe(
    owner: Arc<MemoryQueue>,
    queue: Arc<MemoryQueue>,
    shards: ShardQueues,
    closed: Arc<Signal>,
) -> Seated {
    let (id, mut receiver) = owner.schedules.lock().subscribe();
    let subscription =
        ScheduleSubscription { id, owner: owner.clone(), queue, shards, closed: closed.clone() };
    let notices = stream::poll_fn(move |context| {
        // The channel may still have notices that now belong to the next subscriber.
        let has_ended = closed.is_cancelled() || !owner.schedules.lock().is_subscribed(id);
        if has_ended { Poll::Ready(None) } else { receiver.poll_recv(context) }
    });
    (Box::new(subscription), Box::pin(notices))
}

impl ScheduleSubscription {
    /// Publishes `notice` to the schedule queue and then `job` to its shard or queue. Returns `InDoubt` without
    /// publishing if the subscription has ended.
    fn publish(&self, job: Option<&Envelope>, notice: Option<Notice>) -> Told {
        let mut schedules = self.owner.schedules.lock();
        if self.closed.is_cancelled() || !schedules.is_subscribed(self.id) {
            return Told::InDoubt;
        }
        if let Some(notice) = notice {
            schedules.publish(|tag| (tag, notice));
        }
        drop(schedules);
        let published = job.map_or(Ok(()), |job| match job.shard().and_then(|name| self.shards.get(&name)) {
            Some(shard) => shard.publish_at_priority(job.clone(), u8::MAX),
            None => self.queue.publish(job.clone(), Duration::ZERO),
        });
        published.map_or_else(Told::Refused, |()| Told::Kept)
    }
}

impl Seat for ScheduleSubscription {
    fn name(&self) -> &str {
        LEADER_NAME
    }

    fn fire<'a>(&'a self, job: &'a Envelope, firing: &'a Firing) -> BoxFuture<'a, Told> {
        Box::pin(async move { self.publish(Some(job), Some(Notice::Fired(firing.clone()))) })
    }

    fn tell<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Told> {
        Box::pin(async move { self.publish(None, Some(notice.clone())) })
    }

    fn repeat<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, Told> {
        Box::pin(async move { self.publish(Some(job), None) })
    }

    fn answer<'a>(&'a self, _: &'a str, _: &'a Listing) -> BoxFuture<'a, ()> {
        // This backend reads listings directly from the schedule queue and sends no questions.
        Box::pin(async {})
    }

    fn let_go(&self, number: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut schedules = self.owner.schedules.lock();
            if schedules.is_subscribed(self.id) {
                schedules.ack(number);
            }
        })
    }

    fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.owner.schedules.lock().unsubscribe(self.id) })
    }
}

impl Drop for ScheduleSubscription {
    fn drop(&mut self) {
        self.owner.schedules.lock().unsubscribe(self.id);
    }
}
