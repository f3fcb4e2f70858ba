//! Converts between AMQP messages and the backend-independent [`Message`] of the operator API.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    Envelope, Result,
    operate::{Death, Message, Replayed},
};
use serde_json::{Map, Value};

use super::json::{object, table};
use crate::{
    amqp::message::Message as Outgoing,
    message::{ReceivedHeaders, count},
    topology::headers::{
        HEADER_ACQUIRED_COUNT, HEADER_ATTEMPTS, HEADER_COUNTERS, HEADER_DEAD_AT, HEADER_DEATH_CAUSE,
        HEADER_DEATH_DETAIL, HEADER_DEATH_REASON, HEADER_DELIVERY_COUNT, HEADER_NONCE, HEADER_ORIGINAL_QUEUE,
    },
};

/// Headers that belong to one message and not to its copies: the broker's counters of deliveries, the
/// nonce, and the counters of a retry in place.
const UNCOPIED_HEADERS: [&str; 4] =
    [HEADER_COUNTERS, HEADER_DELIVERY_COUNT, HEADER_ACQUIRED_COUNT, HEADER_NONCE];

/// Headers that would route a republished message to additional queues.
const ROUTING_HEADERS: [&str; 2] = ["CC", "BCC"];

/// Converts a received message, without its [`UNCOPIED_HEADERS`]. The counters of a retry in place move
/// into the body.
pub(super) fn from_amqp(properties: &BasicProperties, mut body: Vec<u8>) -> Message {
    if let Some(counters) = ReceivedHeaders::of(properties).counters
        && let Ok(mut envelope) = Envelope::from_bytes(&body)
    {
        counters.apply_to(&mut envelope);
        body = envelope.to_bytes();
    }
    let mut message = Message::new(body);
    if let Some(headers) = properties.headers() {
        message.death = death_by_worker(headers).or_else(|| death_by_broker(headers));
        message.headers = object(headers);
        for name in UNCOPIED_HEADERS {
            message.headers.remove(name);
        }
    }
    message.properties = properties_to_json(properties);
    message
}

/// Reads the dead-letter headers that a worker wrote. `None` if the cause header is missing.
fn death_by_worker(headers: &FieldTable) -> Option<Death> {
    let cause = text(headers, HEADER_DEATH_CAUSE)?;
    let queue = text(headers, HEADER_ORIGINAL_QUEUE).unwrap_or_default();
    let mut reason = text(headers, HEADER_DEATH_REASON).unwrap_or_default();
    if let Some(detail) = text(headers, HEADER_DEATH_DETAIL) {
        reason = if detail.starts_with(&reason) { detail } else { format!("{reason}: {detail}") };
    }
    let attempts = headers.inner().get(HEADER_ATTEMPTS).and_then(count);
    let at = headers.inner().get(HEADER_DEAD_AT).and_then(time);
    Some(Death::new(queue, cause, reason).with_attempts(attempts).with_time(at))
}

/// Reads the `x-death` header of a message that the broker dead-lettered, for example after its TTL or
/// delivery limit. `None` if the header is missing or malformed.
fn death_by_broker(headers: &FieldTable) -> Option<Death> {
    let AMQPValue::FieldArray(deaths) = headers.inner().get("x-death")? else { return None };
    // The newest entry is first. Older entries come from the delay queues that the job passed through.
    let AMQPValue::FieldTable(death) = deaths.as_slice().first()? else { return None };
    let why = text(death, "reason")?;
    let queue = text(death, "queue")?;
    let (cause, reason) = match why.as_str() {
        "expired" => ("expired", "expired before it was consumed"),
        "delivery_limit" => ("redelivered", "delivered too often without being settled"),
        other => (other, "dropped by the broker"),
    };
    Some(Death::new(queue, cause, reason).with_time(death.inner().get("time").and_then(time)))
}

fn text(headers: &FieldTable, name: &str) -> Option<String> {
    match headers.inner().get(name)? {
        AMQPValue::LongString(text) => Some(text.to_string()),
        _ => None,
    }
}

/// Converts an AMQP timestamp. `None` for another type, or a time that is out of range.
fn time(value: &AMQPValue) -> Option<SystemTime> {
    match value {
        AMQPValue::Timestamp(seconds) => UNIX_EPOCH.checked_add(Duration::from_secs(*seconds)),
        // A worker of 0.1.1 with `retry_in_place` has written a plain number.
        AMQPValue::LongLongInt(seconds) => {
            UNIX_EPOCH.checked_add(Duration::from_secs((*seconds).try_into().ok()?))
        }
        _ => None,
    }
}

/// Builds the message that replays a dead letter as a job.
pub(crate) fn replayed(job: &Replayed, durable: bool) -> Result<Outgoing> {
    Ok(Outgoing::job(&job.envelope, &job.envelope.queue, durable)?.replayed(&job.from))
}

/// Builds a copy of `message` for publishing to `queue`, without its [`ROUTING_HEADERS`].
pub(crate) fn put(queue: &str, message: &Message) -> Result<Outgoing> {
    if let Some(death) = &message.death
        && message.headers.is_empty()
    {
        // The dead letter comes from a backend without headers, so the headers are rebuilt.
        let outgoing = match Envelope::from_bytes(&message.body) {
            Ok(envelope) => Outgoing::job(&envelope, queue, true)?,
            Err(_) => Outgoing::raw(queue, properties_from_json(&message.properties), message.body.clone())?,
        };
        return Ok(outgoing.with_imported_death(death));
    }
    let mut headers = message.headers.clone();
    headers.retain(|name, _| !ROUTING_HEADERS.contains(&name.as_str()));
    let mut properties = properties_from_json(&message.properties);
    if !message.headers.is_empty() {
        properties = properties.with_headers(table(&headers));
    }
    Outgoing::raw(queue, properties, message.body.clone())
}

/// Calls `$each` for every exported property, with its AMQP 0-9-1 name, getter and setter.
macro_rules! properties {
    ($each:ident) => {
        $each!(text: "content-type" content_type with_content_type);
        $each!(text: "content-encoding" content_encoding with_content_encoding);
        $each!(number: "delivery-mode" delivery_mode with_delivery_mode);
        $each!(number: "priority" priority with_priority);
        $each!(text: "correlation-id" correlation_id with_correlation_id);
        $each!(text: "reply-to" reply_to with_reply_to);
        $each!(text: "expiration" expiration with_expiration);
        $each!(text: "message-id" message_id with_message_id);
        $each!(number: "timestamp" timestamp with_timestamp);
        $each!(text: "type" kind with_type);
        $each!(text: "app-id" app_id with_app_id);
    };
}

fn properties_to_json(properties: &BasicProperties) -> Map<String, Value> {
    let mut json = Map::new();
    macro_rules! write {
        (text: $name:literal $get:ident $set:ident) => {
            if let Some(value) = properties.$get() {
                json.insert($name.to_owned(), value.as_str().into());
            }
        };
        (number: $name:literal $get:ident $set:ident) => {
            if let Some(value) = properties.$get() {
                json.insert($name.to_owned(), (*value).into());
            }
        };
    }
    properties!(write);
    json
}

/// Converts JSON to properties, skipping unknown and invalid entries. `user-id` is skipped too, because the
/// broker refuses a publish that names another user.
fn properties_from_json(json: &Map<String, Value>) -> BasicProperties {
    let mut properties = BasicProperties::default();
    macro_rules! read {
        (text: $name:literal $get:ident $set:ident) => {
            let value = json.get($name).and_then(Value::as_str);
            if let Some(value) = value.and_then(|value| ShortString::try_new(value).ok()) {
                properties = properties.$set(value);
            }
        };
        (number: $name:literal $get:ident $set:ident) => {
            let value = json.get($name).and_then(Value::as_u64);
            if let Some(value) = value.and_then(|value| value.try_into().ok()) {
                properties = properties.$set(value);
            }
        };
    }
    properties!(read);
    properties
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_survives_a_round_trip() {
        let mut headers = FieldTable::default();
        headers.insert("x-attempts".into(), AMQPValue::LongUInt(3));
        headers.insert("tenant".into(), AMQPValue::LongString("acme".into()));
        let properties = BasicProperties::default()
            .with_type("mails.send".into())
            .with_priority(3)
            .with_timestamp(1_700_000_000)
            .with_message_id("an id".into())
            .with_headers(headers);
        let seen = from_amqp(&properties, b"\xff body".to_vec());
        assert_eq!(seen.properties["type"], "mails.send");
        let again = put("q", &seen).unwrap();
        assert_eq!((again.properties(), &*again.body), (properties, &b"\xff body"[..]));
        assert_eq!(from_amqp(&BasicProperties::default(), Vec::new()), Message::default());
    }

    #[test]
    fn routing_headers_are_not_republished() {
        let mut message = Message::new("x");
        message.headers = serde_json::json!({ "CC": ["other"], "BCC": ["another"], "kept": 1 })
            .as_object()
            .unwrap()
            .clone();
        let headers = put("q", &message).unwrap().properties().headers().clone().unwrap();
        assert_eq!(headers.inner().keys().map(ShortString::as_str).collect::<Vec<_>>(), ["kept"]);
    }

    #[test]
    fn the_cause_is_read_from_the_newest_x_death_entry() {
        let death = |reason: &str, queue: &str, at| {
            let mut death = FieldTable::default();
            death.insert("reason".into(), AMQPValue::LongString(reason.into()));
            death.insert("queue".into(), AMQPValue::LongString(queue.into()));
            death.insert("time".into(), AMQPValue::Timestamp(at));
            AMQPValue::FieldTable(death)
        };
        // An earlier retry left the entry of its hold queue.
        let deaths = vec![death("delivery_limit", "mails", 7), death("expired", "mails.deferred.1000", 3)];
        let mut headers = FieldTable::default();
        headers.insert("x-death".into(), AMQPValue::FieldArray(deaths.into()));
        let seen = from_amqp(&BasicProperties::default().with_headers(headers), Vec::new()).death.unwrap();
        assert_eq!((&*seen.queue, &*seen.cause), ("mails", "redelivered"));
        assert_eq!(seen.at, Some(UNIX_EPOCH + Duration::from_secs(7)));
    }
}
