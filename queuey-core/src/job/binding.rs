//! The events that a job type subscribes to, and the events that a program publishes.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// The way in which an exchange matches routing keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ExchangeKind {
    /// A binding matches its own key.
    Direct,
    /// A binding is a pattern of words between dots. `*` matches one word, and `#` any number of words.
    Topic,
    /// Each binding matches all keys.
    Fanout,
}

/// The messages of an exchange that have a routing key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Binding {
    /// The name of the exchange.
    pub exchange: Cow<'static, str>,
    /// The routing key, or a pattern on a topic exchange.
    pub key: Cow<'static, str>,
    /// Kind with which a missing exchange is created. `None` if the exchange must exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declare: Option<ExchangeKind>,
}

impl Binding {
    /// Creates a binding to an exchange that must exist.
    pub fn new(exchange: impl Into<String>, key: impl Into<String>) -> Self {
        Binding { exchange: exchange.into().into(), key: key.into().into(), declare: None }
    }

    /// Creates a binding for [`Job::BINDINGS`](crate::Job::BINDINGS).
    pub const fn constant(exchange: &'static str, key: &'static str, declare: Option<ExchangeKind>) -> Self {
        Binding { exchange: Cow::Borrowed(exchange), key: Cow::Borrowed(key), declare }
    }

    /// Creates the exchange as a durable exchange if it is missing. Default: it must exist.
    #[must_use]
    pub fn declare(self, kind: ExchangeKind) -> Self {
        Binding { declare: Some(kind), ..self }
    }
}

/// A message for other services, whose body is the value as plain JSON. Usually implemented with
/// `#[derive(Event)]`, and sent with [`Producer::publish`](crate::Producer::publish).
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an event",
    label = "expected an event",
    note = "put `#[derive(Event)]` on it, with `#[event(exchange = \"...\", key = \"...\")]`; to run a job, call `enqueue`"
)]
pub trait Event: Serialize {
    /// The message's property `type`.
    const EVENT_NAME: &'static str;

    /// The exchange that the event is published to.
    const EXCHANGE: &'static str;

    /// `true` if an event that reaches no queue counts as published. Default: `false`.
    const ALLOWS_NO_SUBSCRIBER: bool = false;

    /// Returns the routing key of an event, of at most 255 bytes.
    fn routing_key(event: &Self) -> String;
}
