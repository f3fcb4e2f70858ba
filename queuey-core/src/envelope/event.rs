//! An outgoing event in an envelope, so that hooks, traces and the outbox treat it as they treat a job.
//!
//! The envelope's queue is `exchange:{name}`. No such queue exists, so an older relay keeps the row.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Envelope;
use crate::{Error, Result, error::EXCHANGE_PREFIX, job::binding::Event};

const FIELD: &str = "event";

/// Start of the metadata keys that queuey sets.
const OWN_PREFIX: &str = "queuey.";

/// Metadata key of the id of the job that has enqueued this job.
pub const CAUSE_KEY: &str = "queuey.cause";

/// Header in which an event carries the id of its cause.
pub(crate) const CAUSE_HEADER: &str = "x-cause-id";

/// Maximum size of the headers of an event. They must fit into one frame.
const MAX_HEADER_BYTES: usize = 32 * 1024;

/// Maximum size of an AMQP 0-9-1 short string.
const MAX_NAME_BYTES: usize = 255;

/// The destination of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EventRoute {
    /// The name of the exchange.
    pub exchange: String,
    /// The routing key.
    pub key: String,
    /// True if the event must reach a queue.
    pub mandatory: bool,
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
        envelope.set_field(FIELD, EventRoute { exchange, key, mandatory: !E::ALLOWS_NO_SUBSCRIBER });
        Ok(envelope)
    }

    /// Returns the destination of an [`Event`], or `None` for a job. A backend publishes only the payload of an event,
    /// with its [headers](Self::event_headers).
    #[inline]
    pub fn event_route(&self) -> Option<EventRoute> {
        self.field(FIELD).filter(|_| self.queue.starts_with(EXCHANGE_PREFIX))
    }

    /// Returns the headers of an event: the application's metadata, the id of its cause and its trace.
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

    /// Fails for an event that AMQP can't carry.
    pub(crate) fn check_event(&self) -> Result<()> {
        let (Some(EventRoute { exchange, key, .. }), headers) = (self.event_route(), self.event_headers())
        else {
            return Ok(());
        };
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
