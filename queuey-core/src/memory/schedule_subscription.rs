//! A worker's subscription to a schedule queue.

use std::{sync::Arc, task::Poll, time::Duration};

use futures_util::stream;

use super::{queue::MemoryQueue, schedule_queue::LEADER_NAME};
use crate::{
    BoxFuture,
    envelope::Envelope,
    fleet::recurring::{Firing, Listing, Notice, Seat, Seated, Told},
    signal::Signal,
};

/// A subscription to the schedule queue of `queue`. Unsubscribes on drop.
struct ScheduleSubscription {
    id: u64,
    queue: Arc<MemoryQueue>,
    closed: Arc<Signal>,
}

/// Subscribes to the schedule queue of `queue`.
pub(super) fn subscribe(queue: Arc<MemoryQueue>, closed: Arc<Signal>) -> Seated {
    let id = queue.schedules.subscribe();
    let subscription = ScheduleSubscription { id, queue: queue.clone(), closed: closed.clone() };
    let notices = stream::poll_fn(move |context| {
        if closed.is_cancelled() { Poll::Ready(None) } else { queue.schedules.poll_next(id, context) }
    });
    (Box::new(subscription), Box::pin(notices))
}

impl ScheduleSubscription {
    /// Publishes `notice` to the schedule queue and then `job` to its queue. Returns `InDoubt` without
    /// publishing if the subscription has ended.
    fn publish(&self, job: Option<&Envelope>, notice: Option<Notice>) -> Told {
        if self.closed.is_cancelled() || !self.queue.schedules.publish(self.id, notice) {
            return Told::InDoubt;
        }
        let published = job.map_or(Ok(()), |job| self.queue.publish(job.clone(), Duration::ZERO));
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
        Box::pin(async move { self.queue.schedules.ack(number) })
    }

    fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.queue.schedules.unsubscribe(self.id) })
    }
}

impl Drop for ScheduleSubscription {
    fn drop(&mut self) {
        self.queue.schedules.unsubscribe(self.id);
    }
}
