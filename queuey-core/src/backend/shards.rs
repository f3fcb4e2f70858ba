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
    /// deleted by now. The list is empty if there is no record, which is the default.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>> {
        let _ = queue;
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Returns the largest prefetch with which the ordered queue `queue` was ever declared. The result is 0 if
    /// there is no record, which is the default.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn largest_prefetch<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u16>> {
        let _ = queue;
        Box::pin(async { Ok(0) })
    }

    /// Records that a shard of `queue` is about to get the prefetch `grown`, unless that is 0. Returns the
    /// [largest declared prefetch](Self::largest_prefetch), and the largest of all. The default records nothing, so
    /// no prefetch grows.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn record_prefetch<'a>(&'a self, queue: &'a str, grown: u16) -> BoxFuture<'a, Result<(u16, u16)>> {
        let _ = grown;
        Box::pin(async move { self.largest_prefetch(queue).await.map(|largest| (largest, largest)) })
    }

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

    /// Returns the state of a shard, which is empty if none was saved.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error.
    fn load_state(&mut self, shard: usize) -> BoxFuture<'_, Result<Vec<u8>>>;

    /// Returns the number of consumers of the queue itself, or `None` if the broker fails to report it.
    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>>;

    /// Hands one shard over, and subscribes to it again behind its other consumers. Afterwards the caller must
    /// drop the shard's unsettled deliveries.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error. The whole subscription is then lost.
    fn resubscribe(&mut self, shard: usize) -> BoxFuture<'_, Result<()>>;

    /// Waits until all acks have reached the broker, or the subscription is lost.
    fn flush(&mut self) -> BoxFuture<'_, ()>;

    /// Ends the subscription without losing an ack. Afterwards the caller must drop it with its unsettled deliveries. The
    /// default calls [`flush`](Self::flush).
    fn close(&mut self) -> BoxFuture<'_, ()> {
        self.flush()
    }

    /// Loads the states of shards that have begun to deliver. Afterwards, each message that such a shard has
    /// delivered at once is ready to be polled. The default calls [`load_state`](Self::load_state).
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error.
    fn take_over<'a>(&'a mut self, shards: &'a [usize]) -> BoxFuture<'a, Result<Vec<LoadedState>>> {
        Box::pin(async move {
            let mut states = Vec::new();
            for &shard in shards {
                states.push((self.load_state(shard).await?, false));
            }
            Ok(states)
        })
    }

    /// Does the same as [`take_over`](Self::take_over), which the default calls. Meanwhile, it may pass arriving
    /// messages to `receive`, so that they don't pile up in memory.
    ///
    /// # Errors
    ///
    /// As `take_over`.
    fn take_over_receiving<'a>(
        &'a mut self,
        shards: &'a [usize],
        receive: &'a mut (dyn FnMut(ShardMessage) + Send),
    ) -> BoxFuture<'a, Result<Vec<LoadedState>>> {
        let _ = receive;
        self.take_over(shards)
    }

    /// Hands shards over like [`resubscribe`](Self::resubscribe), each with the prefetch of its next subscription.
    /// With `None`, the shard stays unsubscribed. `Ok(false)` means that all of them stay unsubscribed, so the
    /// caller needs a new consumer. The default ignores the prefetch.
    ///
    /// # Errors
    ///
    /// The broker's refusal, or a connection error. The whole subscription is then lost.
    fn hand_over<'a>(&'a mut self, shards: &'a [(usize, Option<u16>)]) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            for &(shard, _) in shards {
                self.resubscribe(shard).await?;
            }
            Ok(true)
        })
    }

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
