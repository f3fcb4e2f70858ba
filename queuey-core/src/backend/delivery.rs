//! Deliveries and the ways to settle them.

use std::{fmt, pin::Pin, time::Duration};

use futures_util::{FutureExt, Stream};

use crate::{
    BoxFuture,
    dead_letter::DeadLetterCause,
    envelope::Envelope,
    error::{Error, Result, fmt_with_sources},
};

/// The deliveries of one consumer. [`Error::Malformed`] is an item that more may follow; after any other error, and
/// after the end, the consumer is gone for good.
pub type DeliveryStream = Pin<Box<dyn Stream<Item = Result<Box<dyn Delivery>>> + Send>>;

/// An envelope in the hands of a worker. It is settled once; dropped unsettled, it goes back to its queue.
pub trait Delivery: Send + 'static {
    /// The job.
    fn envelope(&self) -> &Envelope;

    /// Whether it was handed out before and never settled, as the broker says.
    fn redelivered(&self) -> bool;

    /// How often it was handed out before, where the broker counts.
    fn delivery_count(&self) -> Option<u32>;

    /// How long ago the wait was over from which it comes. `None` where it was not held, or where that is not known.
    fn overdue(&self) -> Option<Duration> {
        None
    }

    /// Ends the delivery. A passing trouble is waited out inside, while the delivery lives.
    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>>;

    /// Resolves when the broker will hand this delivery out again, whatever is done with it. Never by default.
    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// Whether it is lost already. Override it where that can be told without a future.
    fn is_lost(&self) -> bool {
        self.lost().now_or_never().is_some()
    }

    /// Settles as done.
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

    /// Publishes `next` after `delay` ahead of the backlog, then acknowledges.
    fn defer(
        self: Box<Self>,
        next: Envelope,
        delay: Duration,
    ) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Defer { next, delay })
    }

    /// Keeps the job as a dead letter of cause [`Fatal`](DeadLetterCause::Fatal), then acknowledges.
    fn dead_letter(self: Box<Self>, reason: String) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason })
    }

    /// Hands the delivery back.
    fn requeue(self: Box<Self>) -> BoxFuture<'static, Result<(), SettleError>> {
        self.settle(Settlement::Requeue)
    }
}

/// Why a delivery could not be settled.
#[derive(thiserror::Error)]
#[error("{} could not be settled", describe_delivery(.delivery.as_deref()))]
pub struct SettleError {
    /// What went wrong.
    #[source]
    pub error: Error,
    /// The delivery, where this settlement can never succeed and another may. `None` where the delivery is lost: the
    /// broker hands it out again.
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

/// What becomes of a delivery: exactly one of these ends it.
///
/// Where a successor is published ([`Retry`](Self::Retry), [`Defer`](Self::Defer),
/// [`DeadLetter`](Self::DeadLetter), [`Redeliver`](Self::Redeliver), [`Rejoin`](Self::Rejoin)), it is confirmed before the delivery is
/// acknowledged, so that a crash in between makes a duplicate and never a loss.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settlement {
    /// The job is done.
    Ack,
    /// The job is not worth keeping.
    Discard,
    /// Publish `next` after `delay`, at the back of the queue.
    Retry {
        /// The envelope of the next attempt.
        next: Envelope,
        /// How long it is held; zero is at once.
        delay: Duration,
    },
    /// Publish `next` after `delay`, ahead of the backlog.
    Defer {
        /// The envelope of the same attempt.
        next: Envelope,
        /// How long it is held; zero is the shortest wait the backend has.
        delay: Duration,
    },
    /// Keep the job in the dead-letter queue.
    DeadLetter {
        /// Why, for programs.
        cause: DeadLetterCause,
        /// Why, for people.
        reason: String,
    },
    /// Publish `next` at once, at the top priority of the queue.
    Redeliver {
        /// The envelope, published as given.
        next: Envelope,
    },
    /// Publish `next` at once, at the priority it carries: behind what is ready.
    Rejoin {
        /// The envelope, published as given.
        next: Envelope,
    },
    /// Hand the delivery back as it is: the broker's own hand-back.
    Requeue,
}
