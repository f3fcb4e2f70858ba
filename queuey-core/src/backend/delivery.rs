//! Deliveries and the ways to settle them.

use std::{any::Any, fmt, pin::Pin, time::Duration};

use futures_util::{FutureExt, Stream};

use crate::{BoxFuture, DeadLetterCause, Envelope, Error, QueueConfig, Result, error::fmt_with_sources};

/// The deliveries of one consumer.
///
/// The stream continues after [`Error::Malformed`]. Any other error, or the end of the stream, means that the
/// consumer has stopped permanently.
pub type DeliveryStream = Pin<Box<dyn Stream<Item = Result<Box<dyn Delivery>>> + Send>>;

/// A job that was delivered to a worker and awaits its [`Settlement`]. Dropping it unsettled requeues it.
pub trait Delivery: Any + Send {
    /// Returns the envelope of the job.
    fn envelope(&self) -> &Envelope;

    /// Returns true if the broker flags the message as delivered before.
    fn redelivered(&self) -> bool;

    /// Returns the number of earlier deliveries, or `None` if the broker doesn't count them.
    fn delivery_count(&self) -> Option<u32>;

    /// Returns the time since the job's delay ended. `None` if the job had no delay or the time is unknown.
    fn overdue(&self) -> Option<Duration> {
        None
    }

    /// Settles the delivery. Retries transient failures until the delivery is lost.
    ///
    /// # Errors
    ///
    /// [`SettleError`] if the delivery is lost or the failure is permanent.
    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>>;

    /// Replaces an unstarted delivery by `next`, whose message has the next higher priority. The envelope is unchanged.
    ///
    /// The job thus keeps its place without a requeue, which the broker may count. A worker calls this only below the
    /// highest strict priority. The default is [`Settlement::Rejoin`].
    ///
    /// # Errors
    ///
    /// As [`settle`](Self::settle).
    fn return_to_place(self: Box<Self>, next: Envelope) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Rejoin { next })
    }

    /// Replaces the envelope by [that of the next run](Settlement::into_next), and leaves the message
    /// unacknowledged. Only deliveries from a [shard](crate::backend::ShardConsumer) need this. The default
    /// does nothing.
    fn settle_locally(&mut self, settlement: Settlement) {
        drop(settlement);
    }

    /// Returns the payload, so that a worker can keep it in a file while the job waits in a shard. The worker may drop
    /// the delivery without putting the payload back. The default, `None`, leaves the payload in memory.
    fn payload_mut(&mut self) -> Option<&mut Box<serde_json::value::RawValue>> {
        None
    }

    /// Resolves when the delivery is lost: it can no longer be settled, and the broker will redeliver the
    /// message. The default never resolves.
    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// Returns true if the delivery is [lost](Self::lost). Override this to avoid creating a future.
    fn is_lost(&self) -> bool {
        self.lost().now_or_never().is_some()
    }

    /// Acknowledges the job as succeeded.
    fn ack(self: Box<Self>) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Ack)
    }

    /// Publishes `next` after `delay` at the back of the queue, then acknowledges.
    fn retry(
        self: Box<Self>,
        next: Envelope,
        delay: Duration,
    ) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Retry { next, delay })
    }

    /// Publishes `next` after `delay` with its priority, which is usually the top one, then acknowledges.
    fn defer(
        self: Box<Self>,
        next: Envelope,
        delay: Duration,
    ) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Defer { next, delay })
    }

    /// Dead-letters the job with the cause [`Fatal`](DeadLetterCause::Fatal), then acknowledges.
    fn dead_letter(self: Box<Self>, reason: String) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason })
    }

    /// Requeues the message unchanged.
    fn requeue(self: Box<Self>) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Requeue)
    }
}

/// Failure to settle a delivery.
#[derive(thiserror::Error)]
#[error("{} could not be settled", describe_delivery(.delivery.as_deref()))]
pub struct SettleError {
    /// The underlying error.
    #[source]
    pub error: Error,
    /// The delivery, if this settlement failed permanently but another may succeed. `None` if the delivery is
    /// lost; the broker then redelivers the message.
    pub delivery: Option<Box<dyn Delivery>>,
}

fn describe_delivery(delivery: Option<&dyn Delivery>) -> String {
    match delivery.map(Delivery::envelope) {
        Some(Envelope { job_id, queue, .. }) => format!("the delivery of job {job_id} from queue `{queue}`"),
        None => "a delivery that is lost".to_owned(),
    }
}

impl fmt::Debug for SettleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_with_sources(self, f)
    }
}

/// The final operation on a delivery: acknowledge it, replace it with another message, or requeue it.
///
/// [`Retry`](Self::Retry), [`Defer`](Self::Defer), [`DeadLetter`](Self::DeadLetter),
/// [`Redeliver`](Self::Redeliver) and [`Rejoin`](Self::Rejoin) publish a message and wait for its confirm
/// before they acknowledge. A crash in between can therefore duplicate the job but can't lose it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settlement {
    /// Acknowledge a job that succeeded.
    Ack,
    /// Acknowledge a job that is dropped without a dead letter.
    Discard,
    /// Publish `next` after `delay`, at the back of the queue.
    Retry {
        /// The envelope of the next attempt.
        next: Envelope,
        /// Delay before the next attempt. Zero publishes immediately.
        delay: Duration,
    },
    /// Publish `next` after `delay` with its priority, which is usually the top one.
    Defer {
        /// The envelope of the same attempt.
        next: Envelope,
        /// Delay before the job runs again. Zero means the shortest delay that the backend supports.
        delay: Duration,
    },
    /// Move the job to the dead-letter queue.
    DeadLetter {
        /// Machine-readable cause.
        cause: DeadLetterCause,
        /// Human-readable explanation.
        reason: String,
    },
    /// Publish `next` at once, at the top priority of the queue.
    Redeliver {
        /// The envelope, published as given.
        next: Envelope,
    },
    /// Publish `next` at once, behind the ready jobs of its own priority.
    Rejoin {
        /// The envelope, published as given.
        next: Envelope,
    },
    /// Have the broker requeue the message unchanged, which it may count as a redelivery.
    Requeue,
    /// Publish the next job of a chain to its own queue, wait for the confirm, and acknowledge the job as
    /// succeeded. A worker also sends a job to its type's new queue this way.
    Continue(Box<Continuation>),
}

impl Settlement {
    /// Returns the envelope of the job's next run, or `None` if the settlement has none.
    pub fn into_next(self) -> Option<Envelope> {
        match self {
            Self::Retry { next, .. }
            | Self::Defer { next, .. }
            | Self::Redeliver { next }
            | Self::Rejoin { next } => Some(next),
            _ => None,
        }
    }
}

/// The next job of a chain, in a [`Settlement::Continue`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Continuation {
    /// The job, with the rest of the chain.
    pub next: Envelope,
    /// Delay before the job enters its queue.
    pub delay: Duration,
    /// True if the delay is a deferral.
    pub is_deferred: bool,
    /// The job's queue, which may be undeclared on this backend. `None` if the worker's queue set lacks it.
    pub queue: Option<QueueConfig>,
}

impl Continuation {
    /// Returns `true` if `next` is the settled job itself, on its way to another queue. Its publish should fail fast,
    /// because the worker can defer the job instead.
    pub fn is_move(&self) -> bool {
        self.next.is_moved()
    }
}

/// Two continuations are equal if their jobs and delays are equal.
impl PartialEq for Continuation {
    fn eq(&self, other: &Self) -> bool {
        (&self.next, self.delay, self.is_deferred) == (&other.next, other.delay, other.is_deferred)
    }
}

impl Eq for Continuation {}
