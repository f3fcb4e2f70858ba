//! The backend interface for operator tools: inspect queues, and browse, remove or republish their messages.
//! The crate `queuey-ops` builds on it.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, SystemTime},
};

use queuey_syntax::queue::shard_name;
use serde_json::{Map, Value};

use crate::{
    Backend, BoxFuture, Envelope, Error, QueueConfig, Result, backend::ShardTransport, recurring::Firing,
};

pub use crate::error::Difference;

/// Header with the time at which a delayed job is due, in milliseconds since the Unix epoch.
pub const DUE_HEADER: &str = "x-available-at-ms";

/// End of the name of a queue in which an operator keeps jobs from running.
pub const PARKED_SUFFIX: &str = ".parked";

/// A backend that supports queue administration.
pub trait Operate: Backend {
    /// Returns a backend with connections of its own to the same broker, which closes with this one. The connections have
    /// `purpose` in their names, and report to no observer.
    ///
    /// # Errors
    ///
    /// [`Error::ShutDown`], or a connection error.
    #[doc(hidden)]
    fn connect_again<'a>(&'a self, purpose: &'a str) -> BoxFuture<'a, Result<Arc<dyn Operate>>>;

    /// Returns the name of the dead-letter queue of `queue`.
    #[doc(hidden)]
    fn dead_letter_queue(&self, queue: &str) -> String;

    /// Makes [`dead_letter_queue`](Self::dead_letter_queue) return the queues that these configurations
    /// [name](QueueConfig::dead_letter_queue()), as a declare does. The default does nothing.
    #[doc(hidden)]
    fn name_dead_letter_queues(&self, queues: &[QueueConfig]) {
        let _ = queues;
    }

    /// Names the broker for people, without a password. Default: `None`.
    #[doc(hidden)]
    fn broker_name(&self) -> Option<String> {
        None
    }

    /// Returns the major and the minor version of RabbitMQ. Default: `None`, for another kind of broker.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    fn broker_version(&self) -> BoxFuture<'_, Result<Option<(u32, u32)>>> {
        Box::pin(async { Ok(None) })
    }

    /// Returns the numbers of ready messages and consumers of a queue. RabbitMQ reports zero for both while a quorum queue has
    /// no leader.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`], or a connection error.
    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>>;

    /// Returns a source of levels for one operation that relies on an empty queue.
    #[doc(hidden)]
    fn confirmed_levels(&self) -> Box<dyn ConfirmedLevels + '_>;

    /// Starts an exclusive pass over a queue's messages, from its head.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`], [`Error::InUse`], or a connection error.
    #[doc(hidden)]
    fn read<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Box<dyn Reading>>>;

    /// Removes the `record` of a schedule that no worker fires, so that its runs no longer count as missed. The removal may
    /// take a moment, and a leader that has renewed the record since its listing keeps it.
    ///
    /// # Errors
    ///
    /// A connection error. The default always fails.
    #[doc(hidden)]
    fn dismiss_schedule<'a>(&'a self, queue: &'a str, record: &'a Firing) -> BoxFuture<'a, Result<()>> {
        let _ = (queue, record);
        Box::pin(async { Err(Error::backend("this backend can't dismiss a schedule")) })
    }

    /// Returns the permanent places in which the delayed jobs of `queue` may wait, in the order in which jobs pass them.
    #[doc(hidden)]
    fn delay_queues(&self, queue: &str) -> Vec<String>;

    /// Starts an exclusive pass over a delay queue. Each message has its due time in the header [`DUE_HEADER`], and stays
    /// delayed at least until the pass ends. Read all messages before you remove any, and [end](Reading::end) the pass.
    ///
    /// `delivery_limit` is the limit that a policy sets for the delay queue, if one is known.
    ///
    /// # Errors
    ///
    /// The errors of [`read`](Self::read). Also fails if the pass could make jobs run early.
    #[doc(hidden)]
    fn read_delayed<'a>(
        &'a self,
        delay_queue: &'a str,
        delivery_limit: Option<i64>,
    ) -> BoxFuture<'a, Result<Box<dyn Reading>>>;

    /// Republishes dead letters as jobs. Returns one result for each, in order.
    #[doc(hidden)]
    fn replay<'a>(&'a self, jobs: &'a [Replayed]) -> BoxFuture<'a, Vec<Result<()>>>;

    /// Publishes messages unchanged to `queue`. Returns one result for each, in order.
    #[doc(hidden)]
    fn put<'a>(&'a self, queue: &'a str, messages: &'a [Message]) -> BoxFuture<'a, Vec<Result<()>>>;

    /// Deletes all ready messages of a queue and returns their number.
    ///
    /// Delayed jobs and those in an outbox stay, and the deleted jobs keep their unique keys, statuses and places. To empty a
    /// queue of jobs, call `clear` on its `queuey::ops::QueueHandle` instead.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`], or a connection error.
    #[doc(hidden)]
    fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>>;

    /// Compares a queue and its dead-letter queue on the broker with their configuration. Changes nothing.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`] if the configuration is invalid, or a connection error.
    #[doc(hidden)]
    fn inspect<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Vec<Inspected>>>;

    /// Declares all delay queues of an existing queue, for programs that may not declare them. The default does
    /// nothing.
    ///
    /// # Errors
    ///
    /// A declaration that the broker refuses, or a connection error.
    #[doc(hidden)]
    fn declare_delays<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        let _ = queue;
        Box::pin(async { Ok(()) })
    }

    /// Creates the marker that pauses a queue, or deletes it if `is_paused` is `false`.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error. The default always fails.
    #[doc(hidden)]
    fn set_marker<'a>(&'a self, queue: &'a str, is_paused: bool) -> BoxFuture<'a, Result<()>> {
        let _ = (queue, is_paused);
        Box::pin(async { Err(Error::backend("this backend does not support marker queues")) })
    }

    /// Returns the names of the permanent delay and schedule queues that `queue` may have, whether or not
    /// they exist. Excludes the dead-letter queue and queues that expire by themselves.
    #[doc(hidden)]
    fn companions(&self, queue: &str) -> Vec<String>;

    /// Deletes a queue that is empty and has no consumer. A missing queue is no error.
    ///
    /// Two kinds of messages escape the check and are deleted with the queue: unsettled deliveries of a
    /// cancelled consumer, and messages that reach a quorum queue between the check and the deletion.
    ///
    /// # Errors
    ///
    /// [`Error::InUse`] if the queue has a consumer or a message, or a connection error.
    #[doc(hidden)]
    fn delete<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Publishes a message unchanged, so that it enters `queue` after `delay`.
    ///
    /// # Errors
    ///
    /// [`Error::DelayTooLong`], or a connection error.
    #[doc(hidden)]
    fn put_after<'a>(
        &'a self,
        queue: &'a QueueConfig,
        message: &'a Message,
        delay: Duration,
    ) -> BoxFuture<'a, Result<()>>;
}

/// A backend that may support queue administration. Implemented for each [`Operate`], and for the `dyn
/// Backend` that `queuey::connect` returns.
pub trait Operable: Backend {
    /// Returns the queue administration interface.
    ///
    /// # Errors
    ///
    /// [`Error::Backend`] if the backend does not support queue administration.
    fn operate(self: Arc<Self>) -> Result<Arc<dyn Operate>>;
}

impl<B: Operate> Operable for B {
    fn operate(self: Arc<Self>) -> Result<Arc<dyn Operate>> {
        Ok(self)
    }
}

impl Operable for dyn Operate {
    fn operate(self: Arc<Self>) -> Result<Arc<dyn Operate>> {
        Ok(self)
    }
}

impl Operable for dyn Backend {
    fn operate(self: Arc<Self>) -> Result<Arc<dyn Operate>> {
        let operator = self.operator().and_then(|operator| operator.downcast().ok());
        operator
            .map(|operator| *operator)
            .ok_or_else(|| Error::backend("this backend does not support operators"))
    }
}

/// Counts that never take a queue without a leader for empty. The check consumes an empty queue for a moment, so it needs the
/// read permission, and is too costly for a poll.
pub trait ConfirmedLevels: Send + Sync {
    /// Returns the level of a queue.
    ///
    /// # Errors
    ///
    /// The errors of [`Operate::level`], [`Error::AccessRefused`], and [`Error::Unavailable`] if no leader confirms that the
    /// queue is empty. After that error, each further empty queue fails at once.
    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>>;
}

/// A pass over the messages of a queue. Messages stay in the queue unless they are [removed](Self::remove),
/// even if the process crashes.
pub trait Reading: Send {
    /// Returns the number of messages that were ready when the pass began.
    fn ready(&self) -> u64;

    /// Returns the next message. `None` if all initially ready messages were read, or the pass has reached
    /// its size limit.
    ///
    /// # Errors
    ///
    /// A connection error, which ends the pass.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Read>>>;

    /// Removes messages of this pass from the queue, by their numbers.
    ///
    /// # Errors
    ///
    /// A connection error. The messages may then still be in the queue.
    fn remove<'a>(&'a mut self, numbers: &'a [u64]) -> BoxFuture<'a, Result<()>>;

    /// Returns `true` if another reader waits for the queue. Default: `false`, also if the backend can't tell.
    fn is_awaited(&mut self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }

    /// Ends the pass and waits until the remaining messages are ready in the queue again.
    fn end(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// A message returned by [`Reading::next`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Read {
    /// Id of the message within this pass, for [`Reading::remove`].
    pub number: u64,
    /// The message.
    pub message: Message,
}

impl Read {
    /// Pairs a message with its id in the pass.
    pub fn new(number: u64, message: Message) -> Self {
        Read { number, message }
    }
}

/// A raw message with its properties and headers.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct Message {
    /// The unparsed body.
    pub body: Vec<u8>,
    /// Dead-letter metadata. `None` for other messages.
    pub death: Option<Death>,
    /// The message properties, under their AMQP 0-9-1 names.
    pub properties: Map<String, Value>,
    /// The headers. A value without a JSON equivalent is an object whose only key is `$` plus its type:
    /// `{"$timestamp": 1700000000}`.
    pub headers: Map<String, Value>,
}

impl Message {
    /// Creates a message without properties or headers.
    pub fn new(body: impl Into<Vec<u8>>) -> Self {
        Message { body: body.into(), ..Self::default() }
    }

    /// Sets the dead-letter metadata.
    #[must_use]
    pub fn with_death(self, death: Death) -> Self {
        Message { death: Some(death), ..self }
    }
}

/// Origin, cause and time of a dead letter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Death {
    /// The queue that the message was consumed from.
    pub queue: String,
    /// Machine-readable cause, such as `exhausted`, `fatal` or `malformed`.
    pub cause: String,
    /// Human-readable explanation.
    pub reason: String,
    /// Number of the job's last attempt. `None` if unknown.
    pub attempts: Option<u32>,
    /// Time of dead-lettering, in whole seconds. `None` if unknown.
    pub at: Option<SystemTime>,
}

impl Death {
    /// Creates the metadata without an attempt number or time.
    pub fn new(queue: impl Into<String>, cause: impl Into<String>, reason: impl Into<String>) -> Self {
        Death { queue: queue.into(), cause: cause.into(), reason: reason.into(), attempts: None, at: None }
    }

    /// Sets the number of the last attempt.
    #[must_use]
    pub fn with_attempts(self, attempts: Option<u32>) -> Self {
        Death { attempts, ..self }
    }

    /// Sets the time.
    #[must_use]
    pub fn with_time(self, at: Option<SystemTime>) -> Self {
        Death { at, ..self }
    }
}

/// A dead letter to republish with [`Operate::replay`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replayed {
    /// The job, which names its target queue.
    pub envelope: Envelope,
    /// The source dead-letter queue, which is recorded in the republished message.
    pub from: String,
}

impl Replayed {
    /// Creates a replay of `envelope` from the dead-letter queue `from`.
    pub fn new(envelope: Envelope, from: impl Into<String>) -> Self {
        Replayed { envelope, from: from.into() }
    }
}

/// Addresses replayed jobs to the current shards of their queues, for an implementation of
/// [`Operate::replay`]. Returns one item for each job. `None` means that the job goes to its queue unchanged,
/// because it has no key or only the workers know the current shards.
pub async fn address_to_shards(
    backend: &(impl Operate + ShardTransport),
    jobs: &[Replayed],
) -> Vec<Option<Replayed>> {
    let mut current = HashMap::new();
    let mut addressed = Vec::with_capacity(jobs.len());
    for job in jobs {
        let queue = job.envelope.queue.as_str();
        let own = job.envelope.shard_count();
        if let Some(own) = own
            && !current.contains_key(&(queue, own))
        {
            let count = current_shard_count(backend, queue, own).await;
            current.insert((queue, own), count);
        }
        addressed.push(own.and_then(|own| current[&(queue, own)]).map(|count| {
            let mut job = job.clone();
            job.envelope.set_order_key(job.envelope.order_key_or_id(), count);
            job
        }));
    }
    addressed
}

/// Returns the number of shards that the workers of `queue` use, or `None` if it is uncertain. `own` is the
/// number in the job's envelope.
async fn current_shard_count(
    backend: &(impl Operate + ShardTransport),
    queue: &str,
    own: u16,
) -> Option<u16> {
    let mut counts = backend.shard_counts(queue).await.ok()?;
    if !counts.contains(&own) {
        counts.insert(0, own);
    }
    let mut existing = Vec::new();
    for count in &counts {
        match backend.level(&shard_name(queue, *count, 0)).await {
            Ok(level) => existing.push((*count, level.consumers)),
            Err(Error::NoQueue(_)) => {}
            Err(_) => return (counts == [own]).then_some(own),
        }
    }
    match existing[..] {
        [.., (newest, 1..)] => Some(newest),
        // Workers that consume only the queue itself may have no shards any more.
        [(only, 0)] => (!backend.level(queue).await.is_ok_and(|level| level.consumers > 0)).then_some(only),
        _ => None,
    }
}

/// Result of comparing a queue on the broker with its configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Inspected {
    /// The queue's name.
    pub queue: String,
    /// Message and consumer counts. `None` if the queue doesn't exist.
    pub level: Option<Level>,
    /// Arguments that differ from the configuration. For a missing queue, a backend may list all arguments
    /// that it would declare.
    pub differences: Vec<Difference>,
    /// Warning about a queue that works but was declared in an older way. Default: `None`, no warning.
    pub drawback: Option<String>,
}

impl Inspected {
    /// Creates the inspection result of `queue`. `level` is `None` if the queue doesn't exist.
    pub fn new(queue: impl Into<String>, level: Option<Level>, differences: Vec<Difference>) -> Self {
        Inspected { queue: queue.into(), level, differences, drawback: None }
    }

    /// Sets [`drawback`](Self::drawback).
    #[must_use]
    pub fn with_drawback(self, drawback: Option<impl Into<String>>) -> Self {
        Inspected { drawback: drawback.map(Into::into), ..self }
    }
}

/// Message and consumer counts of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Level {
    /// Number of ready messages. Excludes unacknowledged deliveries.
    pub ready: u64,
    /// Number of consumers.
    pub consumers: u64,
}

impl Level {
    /// Creates the message and consumer counts of a queue.
    pub fn new(ready: u64, consumers: u64) -> Self {
        Level { ready, consumers }
    }
}
