//! The interface between the runtime and a broker, and helpers for implementing it.
//!
//! A backend implements [`Backend`] and [`Delivery`]. The helpers give all backends the same rules and errors:
//!
//! | task | helpers |
//! |---|---|
//! | parse an address | [`trim_address`] |
//! | validate queues before declaring them | [`validate_queues`] |
//! | name the auxiliary queues of a queue | [`QueueSuffixes`], [`SCHEDULE_QUEUE_SUFFIX`], [`PAUSE_MARKER_SUFFIX`] |
//! | report a queue that exists with other arguments | [`queue_mismatch_error`], [`Difference`] |
//! | read the clock that envelopes use | [`now_ms`] |
//! | log an error with its sources | [`format_error_chain`] |
//!
//! The types for optional features are in [`recurring`](crate::recurring), [`control`](crate::control) and
//! [`operate`](crate::operate).

use std::{any::Any, sync::Arc, time::Duration, time::SystemTime};

use futures_util::StreamExt;

use crate::{
    BoxFuture,
    control_log::Joining,
    envelope::Envelope,
    error::{Error, Result},
    queue::QueueConfig,
    recurring::{Listing, TakingSeat},
};

mod delivery;
mod erased;

pub use crate::{
    address::trim_address,
    clock::now_ms,
    error::{Difference, format_error_chain, queue_mismatch_error},
    queue::{PAUSE_MARKER_SUFFIX, QueueSuffixes, SCHEDULE_QUEUE_SUFFIX, validate_queues},
};
pub use delivery::{Delivery, DeliveryStream, SettleError, Settlement};
pub(crate) use erased::{WeakBackend, erase};

/// A broker, or what stands for one. Every call is bounded in time.
///
/// The trait only ever gains methods with a default.
pub trait Backend: Send + Sync + 'static {
    /// Makes the queues and their dead-letter queues, or finds them as wanted. Repeating it changes nothing.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`], [`Error::QueueMismatch`], [`Error::AccessRefused`], or the state of the connection.
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;

    /// Makes sure that jobs of these queues can wait, where that takes more than their queues. Nothing to do by default.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) asks for it, after the queues are declared, for every queue that
    /// it consumes and has a handler for: any handler can defer its job.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`] that names what the broker's user lacks, [`Error::UnknownQueue`], or the state of the
    /// connection.
    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        let _ = queues;
        Box::pin(async { Ok(()) })
    }

    /// Publishes an envelope to its queue, at once or after a delay, and resolves when it is kept there.
    ///
    /// # Errors
    ///
    /// What [`Envelope::check`] refuses; [`Error::Unroutable`] for a missing queue; with a delay [`Error::UnknownQueue`] for
    /// one that was not declared here, and [`Error::DelayTooLong`]; else what the broker said.
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>>;

    /// Publishes several envelopes at once; each has its own result, in their order. One by one by default.
    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move {
            let mut results = Vec::with_capacity(envelopes.len());
            for envelope in envelopes {
                results.push(self.publish(envelope, None).await);
            }
            results
        })
    }

    /// Holds an envelope for `delay` (the shortest wait there is where it is zero), to come back at its priority.
    ///
    /// # Errors
    ///
    /// As [`publish`](Self::publish) with a delay.
    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>>;

    /// Subscribes to a queue. Dropping the stream cancels the consumer and hands back what it had not given out.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownQueue`] for a queue that was not declared here, or the state of the connection.
    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>>;

    /// Subscribes to the queue that another [takes the place of](QueueConfig::drains), as it is there. Its deliveries are those of
    /// `queue`: whatever follows from them goes there. It goes on until `stop` resolves, as in
    /// [`consume_until`](Self::consume_until), but the stream may end before, and is then asked for again.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`] where there is no old one, as by default; [`Error::UnknownQueue`] where `queue` was not declared here; or the
    /// state of the connection.
    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        let _ = (queue, stop);
        Box::pin(async move { Err(Error::NoQueue(old.to_owned())) })
    }

    /// [`consume`](Self::consume) until `stop` resolves: then the consumer ends, and the stream after it, with all that has come.
    ///
    /// A worker that pauses a queue gives all of that back itself, as copies: a broker counts what a dropped stream hands back. By
    /// default the stream ends at once, and the broker has what was still to come.
    ///
    /// # Errors
    ///
    /// As [`consume`](Self::consume).
    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(async move { Ok(Box::pin(self.consume(queue).await?.take_until(stop)) as DeliveryStream) })
    }

    /// Resolves when all that was settled or handed back on a queue has reached the broker. Nothing to do by default.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        let _ = queue;
        Box::pin(async { Ok(()) })
    }

    /// Makes what it takes to keep the schedules of these queues. By default there is nothing, and this is an error.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) asks for it, after the queues are declared, for those with schedules.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], [`Error::QueueMismatch`], or the state of the connection.
    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        let _ = queues;
        Box::pin(async { Err(Error::backend("this backend keeps no schedules")) })
    }

    /// Takes a place among the workers that keep the schedules of a queue.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownQueue`], or the state of the connection.
    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        let _ = queue;
        Box::pin(async { Err(Error::backend("this backend keeps no schedules")) })
    }

    /// The schedules of a queue: when each was fired last and by whom, when it comes round next, and who fires them now.
    ///
    /// ```
    /// # extern crate queuey_core as queuey;
    /// # async fn show(backend: &dyn queuey::Backend) -> queuey::Result<()> {
    /// for schedule in backend.schedules("reports.daily").await?.schedules {
    ///     println!("{}: last {:?}, next {:?}", schedule.schedule, schedule.last(), schedule.next());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The state of the connection.
    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        let _ = queue;
        Box::pin(async { Err(Error::backend("this backend keeps no schedules")) })
    }

    /// Makes the log in which all workers of a set are told something, or finds it. By default there is none, and this is an error.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) asks for it where [`control`](crate::WorkerBuilder::control) is on.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] and [`Error::NotConnected`] where it can't be had now; otherwise why there can't be one.
    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        let _ = log;
        Box::pin(async { Err(Error::backend("this backend keeps no control log")) })
    }

    /// Joins those who hear such a log, from its beginning.
    ///
    /// # Errors
    ///
    /// As [`prepare_control`](Self::prepare_control).
    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        let _ = log;
        Box::pin(async { Err(Error::backend("this backend keeps no control log")) })
    }

    /// Whether a marker says that a queue is paused, for workers without such a log. Never by default.
    ///
    /// # Errors
    ///
    /// The state of the connection.
    fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        let _ = queue;
        Box::pin(async { Ok(false) })
    }

    /// Returns an `Arc<dyn Operate>` in a box if operators can use this backend, and `None` by default.
    ///
    /// An implementation of [`Operate`](crate::operate::Operate) returns `Some(Box::new(self as Arc<dyn Operate>))`, so
    /// that operators can use the backend that `queuey::connect` returns.
    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        None
    }

    /// How it stands, for a probe.
    fn health(&self) -> BoxFuture<'_, Health>;

    /// Ends every connection. What comes after fails with [`Error::ShutDown`].
    ///
    /// # Errors
    ///
    /// Where the broker could not be told; it is closed all the same.
    fn close(&self) -> BoxFuture<'_, Result<()>>;
}

/// How a backend stands.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Health {
    /// Whether there is a connection.
    pub connected: bool,
    /// Why the broker takes no messages at present.
    pub blocked: Option<String>,
    /// Since when the connection is being rebuilt.
    pub reconnecting: Option<Reconnecting>,
    /// Why nobody tries to get a lost connection back; only another backend will have one.
    pub given_up: Option<String>,
    /// The queues that have a consumer attached.
    pub consuming: Vec<String>,
    /// The queues that were given up on, and why.
    pub suspended: Vec<(String, String)>,
    /// The queues whose deliveries can't be settled until somebody changes something on the broker, and what it says.
    pub held_up: Vec<(String, String)>,
}

/// A connection that is being rebuilt.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reconnecting {
    /// When it was lost.
    pub since: SystemTime,
    /// How often it was dialled since.
    pub attempts: u32,
    /// Why it is not there: how it was lost, or what the last attempt failed with.
    pub reason: String,
}

impl Reconnecting {
    /// For backends to tell.
    pub fn new(since: SystemTime, attempts: u32, reason: impl Into<String>) -> Self {
        Reconnecting { since, attempts, reason: reason.into() }
    }
}
