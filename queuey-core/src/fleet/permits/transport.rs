//! The interface that backends implement for a permit queue.

use futures_util::stream::BoxStream;

use crate::{BoxFuture, QueueConfig, Result};

/// Name suffix of the queue through which workers share the rate limits of a queue.
pub const PERMIT_QUEUE_SUFFIX: &str = queuey_syntax::queue::PERMIT_QUEUE_SUFFIX;

/// Access to the permit queues of a backend.
pub trait PermitTransport: Send + Sync {
    /// Declares the permit queues of these queues. Idempotent.
    ///
    /// # Errors
    ///
    /// A refusal of the broker, or a connection error.
    fn prepare_permits<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;

    /// Returns `true` if the broker may have deleted records that still count for a rate with this `period`. It precedes
    /// [`prepare_permits`](Self::prepare_permits). The default returns `false`.
    fn may_have_lost_records<'a>(
        &'a self,
        queue: &'a str,
        period: std::time::Duration,
    ) -> BoxFuture<'a, bool> {
        let _ = (queue, period);
        Box::pin(async { false })
    }

    /// Subscribes to the permit queue of `queue`. Only one subscriber at a time receives its messages.
    ///
    /// # Errors
    ///
    /// A refusal of the broker, or a connection error. The worker then tries again.
    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>>;
}

/// Both directions of a subscription. The stream ends when the subscription is lost.
pub type Subscription = (Box<dyn PermitLink>, BoxStream<'static, Incoming>);

/// The writing half of a subscription. Dropping it unsubscribes and requeues the unacknowledged messages.
pub trait PermitLink: Send + Sync {
    /// Writes an operation. Operations must take effect in order, and only while the subscription lasts.
    ///
    /// # Errors
    ///
    /// Fails if the subscription is lost.
    fn write(&self, operation: Outgoing) -> BoxFuture<'_, Result<()>>;
}

/// An operation of a subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outgoing {
    /// Publish a body to the permit queue, with the subscriber's reply address.
    Request(Vec<u8>),
    /// Publish a body to the permit queue, as a persistent message.
    Record(Vec<u8>),
    /// Publish a body to a reply address. The reply is dropped if its subscriber has left.
    Reply(String, Vec<u8>),
    /// Acknowledge the message with this delivery tag.
    Ack(u64),
}

/// A message for a subscriber.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incoming {
    /// A message of the permit queue.
    Delivery {
        /// The delivery tag.
        tag: u64,
        /// The reply address. Empty for a record.
        reply_to: String,
        /// The body.
        body: Vec<u8>,
    },
    /// The body of a reply to this subscriber.
    Reply(Vec<u8>),
}
