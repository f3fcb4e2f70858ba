//! The part of a backend that ordered queues need.

use std::task::{Context, Poll};

use super::delivery::Delivery;
use crate::{BoxFuture, QueueConfig, Result};

/// Access to the shards of [ordered queues](QueueConfig::shards).
///
/// A shard delivers to one consumer at a time, in order. It also stores a *state*: bytes that a consumer
/// leaves for its successor.
pub trait ShardTransport: Send + Sync {
    /// Subscribes to all shards of `queue`. Each shard delivers to its oldest consumer.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error.
    fn subscribe_shards<'a>(
        &'a self,
        queue: &'a QueueConfig,
    ) -> BoxFuture<'a, Result<Box<dyn ShardConsumer>>>;

    /// Replaces the state of a shard. `Ok` means that the broker confirmed the state.
    ///
    /// # Errors
    ///
    /// The errors of a publish.
    fn save_shard_state<'a>(&'a self, shard: &'a str, state: Vec<u8>) -> BoxFuture<'a, Result<()>>;

    /// Returns the numbers of ready messages and of consumers of a shard.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`](crate::Error::NoQueue), or a connection error.
    fn shard_level<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>>;

    /// Returns the numbers of shards with which `queue` was ever declared, in the order of their first
    /// declaration. The latest `drains_shards` comes before its `shards`. The shards of a listed number may be
    /// deleted by now. The list is empty if there is no record.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>>;

    /// Records that a shard of `queue` is about to get the prefetch `grown`, unless that is 0. Returns the largest
    /// prefetch with which the queue was ever declared, and the largest of all. Both are 0 if there is no record.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn record_prefetch<'a>(&'a self, queue: &'a str, grown: u16) -> BoxFuture<'a, Result<(u16, u16)>>;

    /// Returns the same as [`shard_level`](Self::shard_level), which the default calls. Workers call this every few
    /// seconds, so it should be cheap. Zero consumers may also mean that the shard doesn't respond.
    ///
    /// # Errors
    ///
    /// As `shard_level`.
    fn probe_shard<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        self.shard_level(shard)
    }
}

/// The index of a shard, with a delivery or an [`Error::Malformed`](crate::Error::Malformed).
pub type ShardMessage = (usize, Result<Box<dyn Delivery>>);

/// The state of a shard, and `true` if no consumer has loaded it since it was saved.
pub type LoadedState = (Vec<u8>, bool);

/// A subscription to all shards of a queue. To hand the shards over in order, drop the unsettled deliveries
/// and then the consumer. Dropping or requeuing a single delivery may end the whole subscription.
pub trait ShardConsumer: Send {
    /// Polls for the next message. `None` means that the subscription and its deliveries are lost.
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<ShardMessage>>;

    /// Returns the number of consumers of the queue itself, or `None` if the broker fails to report it.
    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>>;

    /// Waits until all acks have reached the broker, or the subscription is lost.
    fn flush(&mut self) -> BoxFuture<'_, ()>;

    /// Ends the subscription without losing an ack. Afterwards the caller must drop it with its unsettled deliveries. The
    /// default calls [`flush`](Self::flush).
    fn close(&mut self) -> BoxFuture<'_, ()> {
        self.flush()
    }

    /// Loads the states of shards that have begun to deliver. A state is empty if none was saved. Afterwards, each message
    /// that such a shard has delivered at once is ready to be polled.
    ///
    /// Meanwhile, the call may pass arriving messages to `receive`, so that they don't pile up in memory.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error.
    fn take_over_receiving<'a>(
        &'a mut self,
        shards: &'a [usize],
        receive: &'a mut (dyn FnMut(ShardMessage) + Send),
    ) -> BoxFuture<'a, Result<Vec<LoadedState>>>;

    /// Hands shards over, and subscribes to each again behind its other consumers, with the given prefetch. With `None`,
    /// the shard stays unsubscribed. Afterwards the caller must drop the unsettled deliveries of these shards.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error. The whole subscription is then lost.
    fn hand_over<'a>(&'a mut self, shards: &'a [(usize, Option<u16>)]) -> BoxFuture<'a, Result<()>>;

    /// Makes a round trip which proves that the broker still had this subscription after the call. The default
    /// succeeds at once.
    ///
    /// # Errors
    ///
    /// A connection error. The whole subscription is then lost.
    fn confirm(&mut self) -> BoxFuture<'static, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}
