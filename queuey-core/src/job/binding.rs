//! The events that a job type subscribes to, and the events that a program publishes.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::Value;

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
    /// True if the job accepts every routing key that reaches its intake queue.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub any_key: bool,
}

impl Binding {
    /// Creates a binding to an exchange that must exist.
    pub fn new(exchange: impl Into<String>, key: impl Into<String>) -> Self {
        Binding { exchange: exchange.into().into(), key: key.into().into(), declare: None, any_key: false }
    }

    /// Creates a binding for [`Job::BINDINGS`](crate::Job::BINDINGS).
    pub const fn constant(exchange: &'static str, key: &'static str, declare: Option<ExchangeKind>) -> Self {
        Binding { exchange: Cow::Borrowed(exchange), key: Cow::Borrowed(key), declare, any_key: false }
    }

    /// Creates the exchange as a durable exchange if it is missing. Default: it must exist.
    #[must_use]
    pub fn declare(self, kind: ExchangeKind) -> Self {
        Binding { declare: Some(kind), ..self }
    }

    /// Lets the job run for every routing key that reaches its intake queue, such as through `BCC` or an operator's binding.
    /// Default: `false`, so an event with another key waits for a release that binds it. A source always accepts every key.
    ///
    /// The broker hides which binding has matched, so an event runs if it matches any routing key of the job.
    ///
    /// The events of a fanout exchange run whatever their key. With `key = ""`, a worker needn't ask the broker for the
    /// kind of the exchange. Otherwise it needs the configure permission on it, unless the events have the empty key.
    #[must_use]
    pub const fn any_key(mut self, accepts: bool) -> Self {
        self.any_key = accepts;
        self
    }

    /// Returns `true` if this binding may take a routing key. The empty key is the convention for a fanout exchange.
    fn may_take(&self, key: &str) -> bool {
        let is_fanout = self.declare == Some(ExchangeKind::Fanout) || self.exchange == "amq.fanout";
        let takes_all = self.any_key || is_fanout || self.key.is_empty();
        takes_all || self.key == key || matches(ExchangeKind::Topic, &self.key, key)
    }
}

/// Returns `true` if a message with this routing key and this header `CC` may have arrived through one of `bindings`.
///
/// A message names only its first exchange, which may be bound to another. So any binding's key counts.
pub(crate) fn subscribes(bindings: &[Binding], key: &str, cc: Option<&Value>) -> bool {
    let copies = cc.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    [key].into_iter().chain(copies).any(|key| bindings.iter().any(|binding| binding.may_take(key)))
}

/// Returns `true` if an exchange of this kind routes `key` to a binding with the key `pattern`.
pub(crate) fn matches(kind: ExchangeKind, pattern: &str, key: &str) -> bool {
    match kind {
        ExchangeKind::Direct => pattern == key,
        ExchangeKind::Fanout => true,
        ExchangeKind::Topic => matches_words(&words(pattern), &words(key)),
    }
}

/// Splits a key at its dots. An empty key has no words.
fn words(key: &str) -> Vec<&str> {
    if key.is_empty() { Vec::new() } else { key.split('.').collect() }
}

fn matches_words(pattern: &[&str], key: &[&str]) -> bool {
    match (pattern, key) {
        (["#", rest @ ..], _) => (0..=key.len()).any(|skipped| matches_words(rest, &key[skipped..])),
        ([word, rest @ ..], [own, others @ ..]) => {
            (*word == "*" || word == own) && matches_words(rest, others)
        }
        _ => pattern.is_empty() && key.is_empty(),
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

    /// Number of words in each routing key, unless a field has a dot. `None` if that is unknown.
    #[doc(hidden)]
    const KEY_WORDS: Option<usize> = None;

    /// Returns the routing key of an event, of at most 255 bytes.
    fn routing_key(event: &Self) -> String;

    /// Returns the key of the events that an outbox publishes in order. Default: `None`, no order.
    fn event_order(event: &Self) -> Option<String> {
        let _ = event;
        None
    }
}
