//! The interface that backends implement for a schedule queue.

use std::pin::Pin;

use futures_util::Stream;

use super::{
    firing::{Firing, Notice, Told},
    listing::Listing,
};
use crate::{BoxFuture, Envelope, Result};

/// An unacknowledged message of a schedule queue, with the delivery tag to [acknowledge](Seat::let_go) it.
pub type Received = (u64, Notice);

/// Stream of the messages of a schedule queue, which stores the last run of each schedule.
///
/// The stream ends when the subscription is lost. The broker then redelivers the unacknowledged messages to
/// the next subscriber.
pub type Notices = Pin<Box<dyn Stream<Item = Received> + Send>>;

/// A subscription to a schedule queue. The broker delivers to one subscriber at a time (single active
/// consumer), which is the leader. When it leaves, its notices may be redelivered in any order.
///
/// A publish must arrive only while the subscription is alive, and never after its notices went to another
/// worker. This prevents two leaders from firing at the same time.
pub trait Seat: Send + Sync {
    /// Returns the display name of the subscribed worker.
    fn name(&self) -> &str;

    /// Publishes a job to its queue and the record of this run to the schedule queue in one step. If the
    /// worker crashes, both arrive or neither does. A job with a key goes to its shard, if that is one of the
    /// subscriber's shards.
    fn fire<'a>(&'a self, job: &'a Envelope, firing: &'a Firing) -> BoxFuture<'a, Told>;

    /// Publishes a notice to the schedule queue.
    fn tell<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Told>;

    /// Republishes a job to its shard or queue, and leaves the schedule queue unchanged.
    fn repeat<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, Told>;

    /// Replies to a [request for the list of schedules](Notice::Question).
    fn answer<'a>(&'a self, reply_to: &'a str, listing: &'a Listing) -> BoxFuture<'a, ()>;

    /// Acknowledges the notice with this delivery tag.
    fn let_go(&self, number: u64) -> BoxFuture<'_, ()>;

    /// Unsubscribes and requeues the unacknowledged notices. Dropping does the same, possibly a little later.
    fn leave(&self) -> BoxFuture<'_, ()>;
}

/// A subscription to a schedule queue and its stream of notices.
pub type Seated = (Box<dyn Seat>, Notices);

/// Future returned by `Backend::take_seat`.
pub type TakingSeat<'a> = BoxFuture<'a, Result<Seated>>;
