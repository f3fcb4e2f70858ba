//! The interface between the runtime and a broker, and helpers for implementing it.
//!
//! A backend implements [`Backend`] and [`Delivery`]. These helpers provide shared rules and errors:
//!
//! | task | helpers |
//! |---|---|
//! | parse an address | [`trim_address`], [`CertificateFiles`] |
//! | validate queues before declaring them | [`validate_queues`] |
//! | name auxiliary queues | [`QueueSuffixes`], [`SCHEDULE_QUEUE_SUFFIX`], [`PAUSE_MARKER_SUFFIX`] |
//! | report a queue that exists with other arguments | [`queue_mismatch_error`], [`Difference`] |
//! | read the clock that envelopes use | [`now_ms`] |
//! | wait between the tries of an operation | [`RetryPause`] |
//! | log an error with its sources | [`format_error_chain`] |
//!
//! The types for optional features are in [`recurring`](crate::recurring), [`control`](crate::control) and
//! [`operate`](crate::operate).

use std::{any::Any, sync::Arc, time::Duration, time::SystemTime};

use futures_util::StreamExt;
use uuid::Uuid;

#[cfg(doc)]
use crate::Error;
use crate::{
    BoxFuture, Envelope, QueueConfig, Result,
    cancel::CancelStreams,
    control::Joining,
    permits::PermitTransport,
    recurring::{Listing, TakingSeat},
};

mod address;
mod certificates;
mod delivery;
mod inbox;
pub(crate) mod intake;
pub(crate) mod spill;
mod lock;
mod priorities;
pub(crate) mod resize;
mod retry_pause;
mod shards;
mod weak;

pub use crate::{
    backend::address::trim_address,
    clock::now_ms,
    envelope::event::EventRoute,
    error::{Difference, format_error_chain, queue_mismatch_error},
    queue::{PAUSE_MARKER_SUFFIX, QueueSuffixes, SCHEDULE_QUEUE_SUFFIX, validate_queues},
};
pub use certificates::{CertificateFiles, Certificates};
pub use delivery::{Continuation, Delivery, DeliveryStream, SettleError, Settlement};
pub use inbox::Inbox;
pub(crate) use inbox::{Reply, Unexpectable};
pub use intake::{BindFailure, INTAKE_PREFETCH, Intake, IntakeConsumer, IntakeOwner, IntakeTransport};
pub use lock::{LocalLocks, Lock};
pub use priorities::QuorumPriorities;
pub use queuey_syntax::queue::{SHARD_COUNTS_SUFFIX, shard_counts_name, shard_owner, shard_state_name};
pub use retry_pause::RetryPause;
pub use shards::{LoadedState, ShardConsumer, ShardMessage, ShardTransport};
pub(crate) use weak::WeakBackend;
#[doc(hidden)]
pub use {crate::fleet::control_log::shell_word, lock::lock_queue_name};

/// A client of a message broker, or a substitute such as [`MemoryBackend`](crate::MemoryBackend).
///
/// Pass a backend to a producer, a worker or a store. Its other methods are internal, and may change in any release.
// Every call must finish in bounded time.
pub trait Backend: Upcast + Send + Sync + 'static {
    /// Declares the queues and their dead-letter queues. Idempotent.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`], [`Error::KindMismatch`], [`Error::QueueMismatch`], [`Error::AccessRefused`], or a connection error.
    #[doc(hidden)]
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;

    /// Prepares the broker to delay jobs of these queues. The default does nothing.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) calls this after declaring the queues. It passes
    /// every consumed queue that has a handler, because any handler can defer its job. A backend whose
    /// broker deletes unused queues also starts to renew them here.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`] with the missing permission, [`Error::InvalidQueue`] if the broker refuses a delay
    /// queue for another reason, [`Error::UnknownQueue`], or a connection error.
    #[doc(hidden)]
    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        let _ = queues;
        Box::pin(async { Ok(()) })
    }

    /// Publishes an envelope to its queue, with an optional delay. `Ok` means that the broker confirmed it.
    ///
    /// # Errors
    ///
    /// - The errors of [`Envelope::check`].
    /// - [`Error::Unroutable`] if the queue doesn't exist.
    /// - With a delay: [`Error::DelayTooLong`], or [`Error::UnknownQueue`] if the queue was not declared on
    ///   this backend.
    /// - An error of the broker or the connection.
    #[doc(hidden)]
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>>;

    /// Publishes several envelopes and returns one result for each, in order.
    #[doc(hidden)]
    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>>;

    /// Publishes an envelope that enters its queue after `delay`, at its own priority. Zero means the
    /// shortest delay that the backend supports.
    ///
    /// # Errors
    ///
    /// As [`publish`](Self::publish) with a delay.
    #[doc(hidden)]
    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>>;

    /// Returns the most by which this backend rounds a delay on this queue up. The expiry of a delayed job allows for
    /// it. The default is zero.
    #[doc(hidden)]
    fn delay_step(&self, queue: &QueueConfig) -> Duration {
        let _ = queue;
        Duration::ZERO
    }

    /// Returns the priority up to which the broker delivers the messages of this queue strictly by priority. A worker uses it
    /// for [`Delivery::return_to_place`]. The value 0 means that the queue has no such order.
    #[doc(hidden)]
    fn highest_strict_priority(&self, queue: &QueueConfig) -> u8;

    /// Returns the priorities that the broker's quorum queues tell apart. The default is [`QuorumPriorities::Strict`].
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn quorum_priorities(&self) -> BoxFuture<'_, Result<QuorumPriorities>> {
        Box::pin(async { Ok(QuorumPriorities::Strict) })
    }

    /// Returns `true` if [`Settlement::Requeue`] raises a [`delivery_count`](Delivery::delivery_count). A worker that shuts down
    /// then returns copies instead, as far as they keep the turn of their jobs. The default returns `false`.
    #[doc(hidden)]
    fn counts_requeues(&self) -> bool {
        false
    }

    /// Returns `true` if, on a queue that counts requeues, the copy of a [`Settlement::Redeliver`] passes the ready jobs of this
    /// priority. The default returns `false`.
    #[doc(hidden)]
    fn copy_passes(&self, priority: u8) -> bool {
        let _ = priority;
        false
    }

    /// Returns the time for which the broker lets a delivery of this queue stay unacknowledged, or `None` if it has no
    /// limit. A worker warns of jobs that may take longer. The default is the queue's `ack_timeout`, or 30 minutes.
    #[doc(hidden)]
    fn ack_timeout<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Option<Duration>> {
        Box::pin(async { Some(queue.ack_timeout.unwrap_or(Duration::from_secs(30 * 60))) })
    }

    /// Subscribes to a queue. Dropping the stream cancels the consumer and requeues its buffered deliveries.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownQueue`] if the queue was not declared on this backend, or a connection error.
    #[doc(hidden)]
    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>>;

    /// Subscribes to the queue `old`, which `queue` [replaces](QueueConfig::drains), without declaring it.
    ///
    /// The deliveries count as deliveries of `queue`, which also gets their retries and dead letters. `stop`
    /// works as in [`consume_until`](Self::consume_until). If the stream ends earlier, the worker subscribes
    /// again.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`] if `old` doesn't exist. [`Error::UnknownQueue`] if `queue`
    /// was not declared on this backend, or a connection error.
    #[doc(hidden)]
    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>>;

    /// Subscribes to a queue until `stop` resolves. The consumer is then cancelled, and the stream ends after
    /// yielding the deliveries that the broker has already sent.
    ///
    /// A worker that pauses a queue republishes these deliveries, because the broker would count a requeue as
    /// a redelivery. The default ends the stream immediately and leaves them to the broker.
    ///
    /// # Errors
    ///
    /// As [`consume`](Self::consume).
    #[doc(hidden)]
    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        Box::pin(async move { Ok(Box::pin(self.consume(queue).await?.take_until(stop)) as DeliveryStream) })
    }

    /// Subscribes like [`consume_until`](Self::consume_until), and applies `resizes` to the subscription. The default
    /// drops `resizes`, and the worker then replaces the subscription for each change.
    #[doc(hidden)]
    fn consume_resizable<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
        resizes: resize::Resizes,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        drop(resizes);
        self.consume_until(queue, stop)
    }

    /// Says that an operator has paused a queue, whose consumers the worker stops. The backend may then show tools that the
    /// worker still has jobs. A worker repeats the call during the pause. The default does nothing.
    #[doc(hidden)]
    fn announce_pause(&self, queue: &str) {
        let _ = queue;
    }

    /// Waits until all settlements on a queue have reached the broker. The default does nothing.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        let _ = queue;
        Box::pin(async { Ok(()) })
    }

    /// Makes one round trip to the broker on the connection that consumes, so that a worker with
    /// [`Prefetch::Auto`](crate::Prefetch::Auto) can time it. The default does nothing.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn ping(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns `false` if a queue has ready jobs or only one consumer. No other worker then waits for a job, so a
    /// worker with [`Prefetch::Auto`](crate::Prefetch::Auto) keeps its waiting jobs.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>>;

    /// Returns the number of a queue's ready jobs, without reading any. A worker that runs jobs and starts none uses it to tell
    /// whether the queue is behind.
    ///
    /// # Errors
    ///
    /// A connection error, or a failure if the broker can't count the jobs in time.
    #[doc(hidden)]
    fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>>;

    /// Declares the schedule queues of these queues.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) calls this for the queues that have schedules,
    /// after declaring them.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], [`Error::QueueMismatch`], or a connection error.
    #[doc(hidden)]
    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;

    /// Subscribes to the queue that stores the schedule state of `queue`. One subscriber at a time is the
    /// leader, which enqueues the scheduled jobs.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownQueue`], or a connection error.
    #[doc(hidden)]
    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a>;

    /// Subscribes like [`take_seat`](Self::take_seat) to the schedule queue of `former`, which `queue`
    /// [replaces](QueueConfig::drains), without declaring it. The jobs go to `queue`.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`] if that schedule queue doesn't exist. Otherwise as `take_seat`.
    #[doc(hidden)]
    fn take_former_seat<'a>(&'a self, queue: &'a QueueConfig, former: &'a str) -> TakingSeat<'a>;

    /// Returns `true` if a schedule queue or an intake queue has this name. After a rename, a worker keeps using those of the
    /// former queue.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn has_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>>;

    /// Returns `true` if a control log or one of the [`CancelStreams`] has this name. Most of the streams that a program asks
    /// for are missing. The call may append an empty message.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn has_stream<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>>;

    /// Lists the schedules of a queue with their last and next runs, and the current leader.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>>;

    /// Takes the lock `name` of a queue, for all clients of the broker. Returns `None` if the lock is taken. The
    /// broker must release the lock of a client that has lost its connection.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error.
    #[doc(hidden)]
    fn try_lock<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, Result<Option<Lock>>>;

    /// Asks the holder of a lock that [`try_lock`](Self::try_lock) found taken. Returns `false` if no holder replies
    /// within about a second, because a lock can outlast its holder for a while. The default returns `true`.
    #[doc(hidden)]
    fn is_lock_held<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, bool> {
        let _ = (queue, name);
        Box::pin(async { true })
    }

    /// Declares the [control log](crate::control) named `log`. Idempotent.
    ///
    /// [`WorkerBuilder::build`](crate::WorkerBuilder::build) calls this if
    /// [`control`](crate::WorkerBuilder::control) is enabled.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] or [`Error::NotConnected`] if the failure is transient. Other errors are
    /// permanent.
    #[doc(hidden)]
    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Subscribes to an existing control log, starting at its oldest message.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`] if the user may not read the log, and otherwise as [`prepare_control`](Self::prepare_control).
    #[doc(hidden)]
    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a>;

    /// Returns the streams that store cancellations.
    #[doc(hidden)]
    fn cancel_streams(&self) -> Arc<dyn CancelStreams>;

    /// Returns true if the marker queue `{queue}.paused` exists. Workers without a control log pause `queue`
    /// while the marker exists. The default returns false.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        let _ = queue;
        Box::pin(async { Ok(false) })
    }

    /// Returns the interface for [ordered queues](QueueConfig::shards).
    /// The backend also publishes to [`Envelope::shard`].
    #[doc(hidden)]
    fn shard_transport(&self) -> Arc<dyn ShardTransport>;

    /// Returns the interface for the messages of other services.
    /// The backend also publishes each envelope that has an [event's route](Envelope::event_route).
    #[doc(hidden)]
    fn intake_transport(&self) -> Arc<dyn IntakeTransport>;

    /// Returns the inbox for the replies to new questions. The backend closes an inbox whose connection is
    /// lost, and returns a new inbox afterwards.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error.
    #[doc(hidden)]
    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>>;

    /// Publishes the reply to a question to the [`Inbox`] with this address. Returns `false` if the asker is
    /// known to be gone.
    ///
    /// # Errors
    ///
    /// [`Error::TooLarge`], or a connection error.
    #[doc(hidden)]
    fn publish_reply<'a>(
        &'a self,
        address: &'a str,
        job_id: Uuid,
        body: Vec<u8>,
    ) -> BoxFuture<'a, Result<bool>>;

    /// Returns the queue administration interface as a boxed `Arc<dyn Operate>`. `None` means that the
    /// backend has no such interface.
    ///
    /// An implementation of [`Operate`](crate::operate::Operate) returns `Some(Box::new(self as Arc<dyn
    /// Operate>))`, so that operators can use the backend that `queuey::connect` returns.
    #[doc(hidden)]
    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>>;

    /// Returns the access to [permit queues](crate::permits).
    #[doc(hidden)]
    fn permit_transport(&self) -> &dyn PermitTransport;

    /// Returns the latest configuration of each queue that was declared on this backend. An outbox relay follows
    /// their renames and shards.
    #[doc(hidden)]
    fn declared_queues(&self) -> Vec<QueueConfig>;

    /// Returns the name of the broker's virtual host, by which outbox relays recognize the relays of another
    /// application. The default, `None`, means that the backend has none.
    #[doc(hidden)]
    fn virtual_host(&self) -> Option<String> {
        None
    }

    /// Returns `true` if an address `memory://` has selected this backend, which may have happened by mistake. A store then refuses
    /// the tables of a broker. The default is `false`.
    #[doc(hidden)]
    fn has_memory_address(&self) -> bool {
        false
    }

    /// Returns the state of the connections and consumers. Health probes poll the future only once, so it
    /// should be ready immediately.
    fn health(&self) -> BoxFuture<'_, Health>;

    /// Closes all connections. Later calls fail with [`Error::ShutDown`].
    ///
    /// # Errors
    ///
    /// Fails if a connection could not be closed cleanly. The backend is closed anyway.
    fn close(&self) -> BoxFuture<'_, Result<()>>;
}

/// Converts a backend that may be a trait object already. A reference to its `Arc` has no such coercion.
#[doc(hidden)]
pub trait Upcast {
    /// Returns the same allocation as a trait object.
    fn upcast(self: Arc<Self>) -> Arc<dyn Backend>;
}

impl<B: Backend> Upcast for B {
    fn upcast(self: Arc<Self>) -> Arc<dyn Backend> {
        self
    }
}

/// State of a backend's connections and consumers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Health {
    /// True if the backend is connected.
    pub connected: bool,
    /// The broker's reason for blocking publishers. `None` if it accepts messages.
    pub blocked: Option<String>,
    /// The current outage. `None` unless the backend is reconnecting.
    pub reconnecting: Option<Reconnecting>,
    /// True if a publish would wait for the end of an outage, and false if only consumers are affected.
    pub publishes_wait: bool,
    /// Reason why the backend stopped reconnecting for good. If `Some`, only a new backend can connect again.
    pub given_up: Option<String>,
    /// The queues that have a consumer attached.
    pub consuming: Vec<String>,
    /// A queue's name for each stopped consumer that the broker still counts, because it has unsettled deliveries.
    pub stopped_consumers: Vec<String>,
    /// The queues that can't be consumed, each with the reason.
    pub suspended: Vec<(String, String)>,
    /// The queues whose deliveries can't be settled until an operator fixes the broker, each with the
    /// broker's error.
    pub held_up: Vec<(String, String)>,
    /// The queues whose delayed jobs the broker has recently released late, or one of whose delay queues it has
    /// refused, each with the cause and the remedy.
    pub late_delays: Vec<(String, String)>,
    /// The broker's limit of channels, with the remedy. `None` unless the broker has recently refused a channel.
    pub channel_limit: Option<String>,
    /// A lasting failure to keep a worker's queues from expiring, with the remedy. `None` if there is none.
    pub failed_renewal: Option<String>,
}

/// Progress of reconnecting after a lost connection.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reconnecting {
    /// Time at which the connection was lost.
    pub since: SystemTime,
    /// Number of connection attempts since the loss.
    pub attempts: u32,
    /// Error of the last attempt, or the cause of the loss before the first attempt.
    pub reason: String,
}

impl Reconnecting {
    /// Creates the description of an outage.
    pub fn new(since: SystemTime, attempts: u32, reason: impl Into<String>) -> Self {
        Reconnecting { since, attempts, reason: reason.into() }
    }
}
