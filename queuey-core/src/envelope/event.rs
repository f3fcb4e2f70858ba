//! Events in envelopes: the route of a job's message, and an outgoing event.
//!
//! Hooks, traces and the outbox treat an outgoing event as they treat a job. Its queue is `exchange:{name}`. No such queue exists, so an older relay keeps the row.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Envelope;
use crate::{
    Error, Result, clock,
    error::EXCHANGE_PREFIX,
    job::binding::{Binding, Event, subscribes},
};

const FIELD: &str = "event";

/// Start of the metadata keys that queuey sets.
const OWN_PREFIX: &str = "queuey.";

/// Metadata key of the id of the job that has enqueued this job.
pub const CAUSE_KEY: &str = "queuey.cause";

/// Header in which an event carries the id of its cause.
pub(crate) const CAUSE_HEADER: &str = "x-cause-id";

/// Metadata key of the exchange that a job's message was published to.
pub const EXCHANGE_KEY: &str = "queuey.exchange";

/// Metadata key of the routing key of a job's message.
pub const ROUTING_KEY: &str = "queuey.routing_key";

/// Metadata key of the header with a message's further routing keys.
const CC_KEY: &str = "queuey.header.CC";

/// Field of a job that a subscription has moved. It is `true` if that subscription names the message's exchange.
const SUBSCRIBED: &str = "subscribed";

/// Maximum size of a published event, and of a compressed body before and after unpacking: 8 MiB. A worker reads other bodies of up
/// to 16 MiB.
pub const MAX_BODY_BYTES: usize = 8 * 1024 * 1024;

/// Maximum size of the headers of an event. They must fit into one frame.
const MAX_HEADER_BYTES: usize = 32 * 1024;

/// Maximum size of an AMQP 0-9-1 short string.
const MAX_NAME_BYTES: usize = 255;

/// The destination of an event, in the envelope's field `event`. In the outbox, such an envelope has the `queue` `exchange:`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EventRoute {
    /// The name of the exchange.
    pub exchange: String,
    /// The routing key.
    pub key: String,
    /// True if the event must reach a queue.
    pub mandatory: bool,
    /// The key of the events that an outbox publishes in order. `None` if the event has no order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<String>,
}

/// Logs a problem of an event's type, once in a process.
pub(crate) fn warn_once<E: Event>(problem: &'static str) {
    static WARNED: Mutex<BTreeSet<(&str, &str)>> = Mutex::new(BTreeSet::new());
    if WARNED.lock().insert((E::EVENT_NAME, problem)) {
        tracing::warn!(event = E::EVENT_NAME, "the event is published, but {problem}");
    }
}

impl Envelope {
    pub(crate) fn of_event<E: Event>(event: &E, exchange: String) -> Result<Self> {
        let payload = serde_json::value::to_raw_value(event).map_err(|error| Error::Serde {
            job_type: E::EVENT_NAME.to_owned(),
            why: "it can't be serialized".to_owned(),
            source: Some(error),
        })?;
        let mut envelope = Envelope::raw(E::EVENT_NAME, format!("{EXCHANGE_PREFIX}{exchange}"), payload);
        let key = E::routing_key(event);
        let order = E::event_order(event);
        if E::KEY_WORDS.is_some_and(|words| key.split('.').count() > words) {
            warn_once::<E>(
                "a field of its routing key has a dot, so a pattern with `*` for that field misses it",
            );
        }
        envelope.set_field(FIELD, EventRoute { exchange, key, mandatory: !E::ALLOWS_NO_SUBSCRIBER, order });
        Ok(envelope)
    }

    /// Returns the destination of an [`Event`], or `None` for a job. A backend publishes only the payload of an event,
    /// with its [headers](Self::event_headers).
    #[inline]
    #[doc(hidden)]
    pub fn event_route(&self) -> Option<EventRoute> {
        if !self.queue.starts_with(EXCHANGE_PREFIX) {
            return None;
        }
        self.field(FIELD)
    }

    /// Returns the headers of an event: the application's metadata, the id of its cause and its trace.
    #[doc(hidden)]
    pub fn event_headers(&self) -> BTreeMap<&str, &str> {
        let own = self.metadata.iter().filter(|(key, _)| !key.starts_with(OWN_PREFIX));
        let trace = self.trace.as_ref();
        let added = [
            (CAUSE_HEADER, self.metadata.get(CAUSE_KEY).map(String::as_str)),
            ("traceparent", trace.map(|trace| trace.traceparent())),
            ("tracestate", trace.and_then(|trace| trace.tracestate())),
        ];
        let added = added.into_iter().filter_map(|(name, value)| Some((name, value?)));
        own.map(|(key, value)| (key.as_str(), value.as_str())).chain(added).collect()
    }

    /// Returns the age that `give_up_after` limits. It leaves out the time before a message became this job, and before the
    /// end of a wait for a signal.
    pub(crate) fn retry_age(&self) -> Duration {
        let age = self.age_awake();
        let since_enqueue = Duration::from_millis(clock::now_ms().saturating_sub(self.enqueued_at_ms));
        if self.metadata.contains_key(EXCHANGE_KEY) { age.min(since_enqueue) } else { age }
    }

    pub(crate) fn mark_subscribed(&mut self, names_exchange: bool) {
        self.set_field(SUBSCRIBED, names_exchange);
    }

    /// Returns the exchange and the routing key of a job that has arrived through none of `bindings`, but through those of
    /// another release. Returns `None` for any other job, and without bindings, because a source may have replaced them.
    #[inline]
    pub(crate) fn foreign_route(
        &self,
        bindings: &[Binding],
        is_of_fanout: impl Fn((&str, &str)) -> bool,
    ) -> Option<(&str, &str)> {
        let is_bound = (!bindings.is_empty()).then(|| self.field(SUBSCRIBED))??;
        let exchange = self.metadata.get(EXCHANGE_KEY)?;
        let key = self.metadata.get(ROUTING_KEY)?;
        let cc = self.metadata.get(CC_KEY).and_then(|keys| serde_json::from_str(keys).ok());
        let lacks_exchange = is_bound && bindings.iter().all(|binding| binding.exchange != **exchange);
        let has_key = subscribes(bindings, key, cc.as_ref()) || is_of_fanout((exchange, key));
        (lacks_exchange || !has_key).then_some((exchange, key))
    }

    /// Fails for an event that AMQP or a subscriber can't carry.
    pub(crate) fn check_event(&self) -> Result<()> {
        let (Some(EventRoute { exchange, key, .. }), headers) = (self.event_route(), self.event_headers())
        else {
            return Ok(());
        };
        if self.payload.get().len() > MAX_BODY_BYTES {
            return Err(Error::TooLarge { size: self.payload.get().len(), limit: MAX_BODY_BYTES });
        }
        let names = [("exchange", &*exchange), ("routing key", &key), ("name", &self.job_type)].into_iter();
        let mut names = names.chain(headers.keys().map(|name| ("longest metadata key", *name)));
        let why = if let Some((what, name)) = names.find(|(_, name)| name.len() > MAX_NAME_BYTES) {
            format!("its {what} has {} bytes; {MAX_NAME_BYTES} is the maximum", name.len())
        } else if headers.iter().map(|(name, value)| name.len() + value.len() + 6).sum::<usize>()
            > MAX_HEADER_BYTES
        {
            format!("its metadata becomes headers, which may have {MAX_HEADER_BYTES} bytes")
        } else if headers.contains_key("CC") || headers.contains_key("BCC") {
            "the broker reserves the headers `CC` and `BCC`; choose another metadata key".to_owned()
        } else {
            return self.check();
        };
        Err(Error::InvalidOption { job_type: self.job_type.clone(), why })
    }
}
