//! JSON serialization of [`Envelope`]. It is implemented by hand because `#[serde(flatten)]` would parse the
//! payload and the unknown fields into a tree.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashSet},
    fmt,
};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{self, MapAccess, Visitor},
    ser::SerializeMap,
};
use serde_json::value::RawValue;

use super::Envelope;
use crate::TraceContext;

impl Serialize for Envelope {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("job_id", &self.job_id)?;
        let name = &self.job_type;
        let mark = if self.is_tracked { super::tracked::PREFIX } else { "" };
        let limit = self.limit_prefix();
        let signals = self.signals_prefix();
        match self.link {
            None if mark.is_empty() => map.serialize_entry("job_type", name)?,
            None => map.serialize_entry("job_type", &format_args!("{mark}{limit}{signals}{name}"))?,
            Some(link) => {
                map.serialize_entry(
                    "job_type",
                    &format_args!("{}:{mark}{limit}{signals}{name}", link.field()),
                )?;
            }
        }
        map.serialize_entry("queue", &self.queue)?;
        map.serialize_entry("attempt", &self.attempt)?;
        map.serialize_entry("enqueued_at_ms", &self.enqueued_at_ms)?;
        map.serialize_entry("deferrals", &self.deferrals)?;
        map.serialize_entry("priority", &self.priority)?;
        if let Some(id) = &self.correlation_id {
            map.serialize_entry("correlation_id", id)?;
        }
        if self.redeliveries != 0 {
            map.serialize_entry("redeliveries", &self.redeliveries)?;
        }
        if let Some(due) = self.due_at_ms {
            map.serialize_entry("due_at_ms", &due)?;
        }
        if self.replays != 0 {
            map.serialize_entry("replays", &self.replays)?;
        }
        if let Some(since) = self.unhandled_since_ms {
            map.serialize_entry("unhandled_since_ms", &since)?;
        }
        if !self.metadata.is_empty() {
            map.serialize_entry("metadata", &self.metadata)?;
        }
        if let Some(trace) = &self.trace {
            map.serialize_entry("traceparent", trace.traceparent())?;
            if let Some(state) = trace.tracestate() {
                map.serialize_entry("tracestate", state)?;
            }
        }
        map.serialize_entry("payload", &self.payload)?;
        if self.has_exact_fields {
            map.serialize_entry("exact_fields", &true)?;
        }
        for (key, value) in &self.unknown {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Envelope {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct EnvelopeVisitor;
        impl<'de> Visitor<'de> for EnvelopeVisitor {
            type Value = Envelope;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an envelope")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Envelope, A::Error> {
                let mut fields = PartialEnvelope::default();
                while let Some(Key(key)) = map.next_key()? {
                    fields.read(&key, &mut map)?;
                }
                fields.finish()
            }
        }
        deserializer.deserialize_map(EnvelopeVisitor)
    }
}

/// The envelope fields that have been deserialized so far.
#[derive(Default)]
struct PartialEnvelope {
    job_id: Option<uuid::Uuid>,
    job_type: Option<String>,
    queue: Option<String>,
    attempt: Option<u32>,
    enqueued_at_ms: Option<u64>,
    deferrals: Option<u32>,
    priority: Option<u8>,
    correlation_id: Option<String>,
    redeliveries: Option<u32>,
    due_at_ms: Option<u64>,
    replays: Option<u32>,
    unhandled_since_ms: Option<u64>,
    metadata: Option<Metadata>,
    traceparent: Option<Box<RawValue>>,
    tracestate: Option<Box<RawValue>>,
    payload: Option<Box<RawValue>>,
    exact_fields: Option<bool>,
    unknown: Vec<(String, Box<RawValue>)>,
}

impl PartialEnvelope {
    /// Reads the next value of `map` into the field that `key` names.
    fn read<'de, A: MapAccess<'de>>(&mut self, key: &str, map: &mut A) -> Result<(), A::Error> {
        match key {
            "job_id" => read_once(&mut self.job_id, key, map),
            "job_type" => read_once(&mut self.job_type, key, map),
            "queue" => read_once(&mut self.queue, key, map),
            "attempt" => read_once(&mut self.attempt, key, map),
            "enqueued_at_ms" => read_once(&mut self.enqueued_at_ms, key, map),
            "deferrals" => read_once(&mut self.deferrals, key, map),
            "priority" => read_once(&mut self.priority, key, map),
            "correlation_id" => read_once(&mut self.correlation_id, key, map),
            "redeliveries" => read_once(&mut self.redeliveries, key, map),
            "due_at_ms" => read_once(&mut self.due_at_ms, key, map),
            "replays" => read_once(&mut self.replays, key, map),
            "unhandled_since_ms" => read_once(&mut self.unhandled_since_ms, key, map),
            "metadata" => read_once(&mut self.metadata, key, map),
            "traceparent" => read_once(&mut self.traceparent, key, map),
            "tracestate" => read_once(&mut self.tracestate, key, map),
            "payload" => read_once(&mut self.payload, key, map),
            "exact_fields" => read_once(&mut self.exact_fields, key, map),
            _ => {
                self.unknown.push((key.to_owned(), map.next_value()?));
                Ok(())
            }
        }
    }

    fn finish<E: de::Error>(self) -> Result<Envelope, E> {
        let mut seen = HashSet::new();
        if let Some((duplicate, _)) = self.unknown.iter().find(|(key, _)| !seen.insert(key.as_str())) {
            return Err(E::custom(format_args!("duplicate field `{duplicate}`")));
        }
        let attempt = self.attempt.ok_or_else(|| E::missing_field("attempt"))?;
        if attempt == 0 {
            return Err(E::invalid_value(de::Unexpected::Unsigned(0), &"an attempt counted from 1"));
        }
        let mut envelope = Envelope {
            job_id: self.job_id.ok_or_else(|| E::missing_field("job_id"))?,
            job_type: self.job_type.ok_or_else(|| E::missing_field("job_type"))?,
            queue: self.queue.ok_or_else(|| E::missing_field("queue"))?,
            attempt,
            enqueued_at_ms: self.enqueued_at_ms.ok_or_else(|| E::missing_field("enqueued_at_ms"))?,
            deferrals: self.deferrals.unwrap_or(0),
            priority: self.priority.unwrap_or(0),
            correlation_id: self.correlation_id,
            redeliveries: self.redeliveries.unwrap_or(0),
            due_at_ms: self.due_at_ms,
            replays: self.replays.unwrap_or(0),
            unhandled_since_ms: self.unhandled_since_ms,
            metadata: self.metadata.unwrap_or_default().0,
            trace: parse_trace(self.traceparent.as_deref(), self.tracestate.as_deref()),
            payload: self.payload.ok_or_else(|| E::missing_field("payload"))?,
            link: None,
            is_tracked: false,
            is_limited: false,
            takes_signals: false,
            has_exact_fields: self.exact_fields.unwrap_or(false),
            unknown: self.unknown,
        };
        envelope.read_link();
        envelope.read_tracked();
        Ok(envelope)
    }
}

/// Parses the trace fields. Returns `None` if `traceparent` is missing or invalid, because a bad trace from
/// another producer must not make the job malformed.
fn parse_trace(traceparent: Option<&RawValue>, tracestate: Option<&RawValue>) -> Option<TraceContext> {
    let text = |field: &RawValue| serde_json::from_str::<String>(field.get()).ok();
    TraceContext::new(&text(traceparent?)?, tracestate.and_then(text).as_deref())
}

/// Reads the next value of `map` into `slot`. Fails with a duplicate-field error if `slot` is already set.
fn read_once<'de, T: Deserialize<'de>, A: MapAccess<'de>>(
    slot: &mut Option<T>,
    name: &str,
    map: &mut A,
) -> Result<(), A::Error> {
    if slot.is_some() {
        return Err(de::Error::custom(format_args!("duplicate field `{name}`")));
    }
    *slot = Some(map.next_value()?);
    Ok(())
}

/// Name of a field in an envelope's JSON object. It borrows from the body if possible.
#[derive(Deserialize)]
#[serde(transparent)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// A map of strings whose deserialization rejects duplicate keys.
#[derive(Default)]
struct Metadata(BTreeMap<String, String>);

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct MetadataVisitor;
        impl<'de> Visitor<'de> for MetadataVisitor {
            type Value = Metadata;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map of strings")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Metadata, A::Error> {
                let mut read = BTreeMap::new();
                while let Some((key, value)) = map.next_entry::<String, String>()? {
                    if read.contains_key(&key) {
                        return Err(de::Error::custom(format_args!("duplicate metadata key `{key}`")));
                    }
                    read.insert(key, value);
                }
                Ok(Metadata(read))
            }
        }
        deserializer.deserialize_map(MetadataVisitor)
    }
}
