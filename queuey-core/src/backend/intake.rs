//! The interface for messages of other programs. Workers move them from an *intake queue* to the queue of their job.

use std::{collections::BTreeMap, fmt};

use queuey_syntax::auxiliary::{Auxiliary, INTAKE_INFIX};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::lock::Lock;
use crate::{
    BoxFuture, Error, QueueConfig, Result,
    job::binding::{Binding, ExchangeKind},
    registration::JobRegistration,
};

/// Maximum number of messages that a worker holds of one intake queue.
pub const INTAKE_PREFETCH: u16 = 256;

/// A message as another program has published it. No property is required. A property that is no UTF-8 arrives in
/// hexadecimal digits.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Message {
    /// The exchange that it was published to. Empty for the default exchange.
    pub exchange: String,
    /// The routing key that it was published with.
    pub routing_key: String,
    /// The property `message-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message_id: Option<String>,
    /// The property `correlation-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_id: Option<String>,
    /// The property `content-type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// The property `content-encoding`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_encoding: Option<String>,
    /// The property `type`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The property `reply-to`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply_to: Option<String>,
    /// The property `app-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// The property `user-id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_id: Option<String>,
    /// The property `expiration`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration: Option<String>,
    /// The property `timestamp`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<u64>,
    /// The property `priority`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// The headers. Bytes that are no text become a list of numbers.
    pub headers: BTreeMap<String, Value>,
    #[serde(skip)]
    pub(crate) body: Vec<u8>,
}

impl Message {
    /// Creates a message without properties.
    pub fn new(
        exchange: impl Into<String>,
        routing_key: impl Into<String>,
        body: impl Into<Vec<u8>>,
    ) -> Self {
        Message {
            exchange: exchange.into(),
            routing_key: routing_key.into(),
            body: body.into(),
            ..Self::default()
        }
    }

    /// Returns the body.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// Returns a header, or `None` if it is missing or no text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.as_str()
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Message")
            .field("exchange", &self.exchange)
            .field("routing_key", &self.routing_key)
            .field("message_id", &self.message_id)
            .field("body", &format_args!("{} bytes", self.body.len()))
            .finish_non_exhaustive()
    }
}

/// A queue of other programs' messages.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Intake {
    /// The name on the broker.
    pub name: String,
    /// The queue of jobs that the intake queue counts with, and that gets its dead letters.
    pub queue: QueueConfig,
    /// The bindings that the queue needs. Others stay.
    pub bindings: Vec<Binding>,
    /// The program that creates the queue.
    pub owner: IntakeOwner,
    /// The arguments with which a missing queue of [`IntakeOwner::Either`] is created.
    pub arguments: serde_json::Map<String, serde_json::Value>,
    /// True for a source whose jobs have order keys. One worker at a time consumes it, under a lock.
    pub is_locked: bool,
    /// True for the intake queue from before a [rename](QueueConfig::drains). It may be of either kind, and is never created.
    pub is_former: bool,
}

/// The program that creates an intake queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum IntakeOwner {
    /// queuey does, with the kind of its job's queue and a single active consumer.
    Subscription,
    /// Another program does.
    Other,
    /// Another program may. If the queue is missing, queuey creates a durable queue.
    Either,
}

impl Intake {
    /// Describes the intake queue of a job type with these bindings.
    pub fn of_job(job: &str, queue: QueueConfig, bindings: &[Binding]) -> Self {
        let name = Auxiliary::Intake(job).name(&queue.name);
        Intake {
            name,
            queue,
            bindings: bindings.to_vec(),
            owner: IntakeOwner::Subscription,
            arguments: Default::default(),
            is_locked: false,
            is_former: false,
        }
    }

    /// Describes the intake queue that this subscription had while its queue of jobs was named `former`.
    #[must_use]
    pub fn under_former_name(&self, former: &str) -> Self {
        Intake { name: [former, self.suffix()].concat(), is_former: true, ..self.clone() }
    }

    /// Returns the part of a subscription's name that follows its queue of jobs.
    pub(crate) fn suffix(&self) -> &str {
        self.name.strip_prefix(&self.queue.name).unwrap_or(&self.name)
    }

    /// Returns the intake queues of this program's derived jobs on `queue`, sorted by name.
    pub fn of_queue(queue: &QueueConfig) -> Vec<Self> {
        let jobs = inventory::iter::<JobRegistration>().filter(|job| !job.bindings.is_empty());
        let jobs = jobs.filter(|job| (job.queues)()[0].0 == queue.name);
        let mut all = Vec::from_iter(jobs.map(|job| Self::of_job(job.name, queue.clone(), job.bindings)));
        all.sort_by(|one, other| one.name.cmp(&other.name));
        all
    }

    /// Returns the error for a queue of another program that is missing.
    pub fn missing_queue(&self) -> Error {
        let why = match self.owner {
            IntakeOwner::Subscription => "it is missing; create it with `topology declare`",
            _ => "it is missing; let its owner create it, or call `declare()` on its source",
        };
        Error::InvalidQueue { name: self.name.clone(), why: why.to_owned() }
    }

    /// Returns the error for a binding whose exchange is missing.
    pub fn missing_exchange(&self, binding: &Binding) -> Error {
        let why = format!(
            "its exchange `{}` is missing; let its owner create it, or add `declare` with its kind to the binding",
            binding.exchange
        );
        Error::InvalidQueue { name: self.name.clone(), why }
    }

    /// Returns the queue and the job of a subscription's intake queue, or `None` for another name.
    pub fn split_name(name: &str) -> Option<(&str, &str)> {
        name.split_once(INTAKE_INFIX)
    }
}

/// The failure of one binding, from [`IntakeTransport::try_bindings`].
#[derive(Debug)]
#[non_exhaustive]
pub enum BindFailure {
    /// The exchange doesn't exist. A worker starts nevertheless, and reports the error in its health.
    MissingExchange(Error),
    /// The broker has refused the binding for another reason. A worker isn't built.
    Refused(Error),
}

impl BindFailure {
    /// Returns the error of either kind.
    pub fn into_error(self) -> Error {
        match self {
            Self::MissingExchange(error) | Self::Refused(error) => error,
        }
    }
}

/// A backend's access to exchanges and intake queues.
pub trait IntakeTransport: Send + Sync {
    /// Creates a durable exchange, unless an exchange has that name.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error.
    fn declare_exchange<'a>(&'a self, name: &'a str, kind: ExchangeKind) -> BoxFuture<'a, Result<()>>;

    /// Creates or checks an intake queue and its exchanges, and adds its bindings. Idempotent.
    ///
    /// If the queue has existed before, the call tries each binding, and returns the failures. A new queue isn't created
    /// if one of its exchanges is missing.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`] if a queue or an exchange of another program is missing, or
    /// as `Backend::declare`.
    fn try_bindings<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Vec<BindFailure>>>;

    /// Checks that workers can share the messages of an existing queue. The default accepts each queue.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`] for a stream, or a connection error.
    fn check_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<()>> {
        let _ = intake;
        Box::pin(async { Ok(()) })
    }

    /// Returns whether an exchange is a fanout, or `None` if the broker doesn't tell. The request may be
    /// cheaper if the exchange has the `expected` kind.
    ///
    /// # Errors
    ///
    /// A connection error.
    fn is_fanout<'a>(
        &'a self,
        exchange: &'a str,
        expected: ExchangeKind,
    ) -> BoxFuture<'a, Result<Option<bool>>>;

    /// Removes a binding of a queue. A missing binding is no error.
    ///
    /// # Errors
    ///
    /// [`Error::AccessRefused`], or a connection error.
    fn unbind<'a>(&'a self, queue: &'a str, binding: &'a Binding) -> BoxFuture<'a, Result<()>>;

    /// Returns a guard under which this worker should try the `lock` of a source, or `None` if the try would be refused. If the
    /// worker `has_waited` a moment ago, a cheap sign of another worker suffices. The default always returns a guard.
    fn turn_to_lock<'a>(
        &'a self,
        intake: &'a Intake,
        lock: &'a str,
        has_waited: bool,
    ) -> BoxFuture<'a, Option<Lock>> {
        let _ = (intake, lock, has_waited);
        Box::pin(async { Some(Lock::new(())) })
    }

    /// Subscribes to an intake queue, with a prefetch of at most [`INTAKE_PREFETCH`].
    ///
    /// # Errors
    ///
    /// Fails if the queue is missing, the permission is missing, or the connection fails.
    fn consume_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Box<dyn IntakeConsumer>>>;

    /// Publishes a message that no envelope can hold as a malformed dead letter of the intake's queue of jobs.
    ///
    /// # Errors
    ///
    /// As `Backend::publish`.
    fn dead_letter_message<'a>(
        &'a self,
        intake: &'a Intake,
        message: &'a Message,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<()>>;
}

/// A subscription to an intake queue. When it ends, its unacknowledged messages return to the front, in their order.
pub trait IntakeConsumer: Send {
    /// Waits for a message, and returns those that have arrived. Cancel safe.
    ///
    /// # Errors
    ///
    /// Fails if the subscription is lost.
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<Message>>>;

    /// Acknowledges all messages that [`receive`](Self::receive) has returned. A failure loses the subscription.
    fn ack(&mut self) -> BoxFuture<'_, ()>;

    /// Returns `true` if the subscription is lost, so that the broker delivers its messages again.
    fn is_lost(&self) -> bool;

    /// Describes a problem of the waiting messages for health. Default: `None`.
    fn problem(&self) -> Option<String> {
        None
    }

    /// Ends the subscription, and waits until the broker has its acknowledgements.
    fn close(self: Box<Self>) -> BoxFuture<'static, ()>;
}
