//! The message format of a job, and the changes to its counters on retry, deferral, redelivery and replay.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde_json::value::RawValue;
use uuid::Uuid;

use crate::{Error, Job, Result, TraceContext, clock, error::redact_values, job::payload::read_payload};

pub(crate) mod trace_context;
mod wire;
mod round_trip;
mod optional;
pub(crate) mod event;
mod order_key;
mod link;
pub(crate) mod tracked;
pub(crate) mod key_limit;
pub(crate) mod signals;
mod marks;
pub(crate) mod tags;
pub(crate) mod attempt_errors;
pub(crate) mod deferral;
mod breaker_wait;
pub(crate) mod import;

pub(crate) use link::{Asker, ChainStep};
pub(crate) use marks::Marks;
pub(crate) use round_trip::find_change;

/// Maximum size of a correlation id, which is sent as an AMQP 0-9-1 short string.
const MAX_CORRELATION_ID_BYTES: usize = 255;

/// The message that carries a job: its JSON payload, id, counters and metadata.
///
/// The payload stays raw JSON text, which preserves all digits and the order of keys. Envelope fields that
/// this version doesn't know are preserved too. Counters stop at their maximum.
///
/// ```
/// use queuey::Envelope;
///
/// let body = br#"{"job_id":"0190b2c0-0000-7000-8000-000000000000","job_type":"emails.send",
///     "queue":"myapp.emails","attempt":1,"enqueued_at_ms":1700000000000,"payload":{"to":"ada"},"shard":7}"#;
/// let envelope = Envelope::from_bytes(body)?;
/// assert_eq!(envelope.next_attempt().attempt, 2);
/// assert!(envelope.to_bytes().ends_with(br#""payload":{"to":"ada"},"shard":7}"#));
/// # Ok::<(), queuey::error_details::EnvelopeError>(())
/// ```
///
/// # JSON
///
/// The public fields have the same names in the JSON, except `trace`. Those after `enqueued_at_ms` are optional, except `payload`. The JSON
/// also has these fields:
///
/// | Field | Meaning |
/// |---|---|
/// | `order_key` | `key` and `shards`; the shard is the key's 32-bit FNV-1a, halves XORed, modulo `shards` |
/// | `metadata` | object with string values; queuey's own keys start with `queuey.`, such as `queuey.tag.{tag}` |
/// | `traceparent`, `tracestate` | W3C trace context, ignored if invalid |
/// | `expires_after_ms`, `run_lock` | expiry, and name of a schedule's lock |
/// | `exact_fields` | `true` if a worker must not drop a field of the payload |
/// | `chain`, `question`, `tracked` | the later jobs, the asker, or `true`; `job_type` then has a prefix such as `chain:`, and `tracked:` follows the other two |
///
/// queuey writes further fields for its own use, and `job_type` can then have the prefix `limited:` or `signals:`.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Envelope {
    /// Id of the job. It stays the same across attempts. Default: a new UUIDv7.
    pub job_id: Uuid,
    /// The job's name: [`Job::NAME`].
    pub job_type: String,
    /// The queue the job was enqueued to.
    pub queue: String,
    /// Number of the current or upcoming attempt, starting at 1.
    pub attempt: u32,
    /// Time of the enqueue, in milliseconds since the Unix epoch.
    pub enqueued_at_ms: u64,
    /// Number of times that the job has deferred itself.
    pub deferrals: u32,
    /// Priority of the message. Higher priorities are delivered first.
    pub priority: u8,
    /// Optional id that relates the job to other work. At most 255 bytes.
    pub correlation_id: Option<String>,
    /// Number of redeliveries since the last retry or deferral, for example after worker crashes.
    pub redeliveries: u32,
    /// Time at which the job was first due or last replayed, in milliseconds since the Unix epoch. `None` if
    /// the job was due when it was enqueued.
    pub due_at_ms: Option<u64>,
    /// Number of times that the job was replayed from the dead-letter queue.
    pub replays: u32,
    /// Time since which the job waits for a worker with a handler, in milliseconds since the Unix epoch.
    /// `None` if it has not waited for one.
    pub unhandled_since_ms: Option<u64>,
    /// Key-value pairs that the application sends with the payload.
    pub metadata: BTreeMap<String, String>,
    /// Trace context of the enqueue. It stays the same across attempts. `None` if the job has no trace.
    pub trace: Option<TraceContext>,
    /// The job itself, as JSON.
    pub payload: Box<RawValue>,
    /// `None` unless the job has an asker, or later jobs in a chain. The link's field is in `unknown`.
    pub(crate) link: Option<Link>,
    /// True if the job's status is stored. Its field is in `unknown`.
    is_tracked: bool,
    /// True if the job has a [`key_limit`](Self::key_limit). Its field is in `unknown`.
    is_limited: bool,
    /// True if the job's type has a signal. Its field is in `unknown`.
    takes_signals: bool,
    /// True if a job type has written the payload, so that a worker must not drop one of its fields.
    pub(crate) has_exact_fields: bool,
    /// Fields that this version doesn't know, in their original order.
    unknown: Vec<(String, Box<RawValue>)>,
}

/// Kind of link from a job to later jobs or to an asker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    Chain,
    Question,
}

/// The error returned for a message body that is not a valid envelope.
#[derive(thiserror::Error)]
#[error("malformed envelope")]
pub struct EnvelopeError(#[from] serde_json::Error);

/// Two envelopes are equal if they serialize to the same bytes.
impl PartialEq for Envelope {
    fn eq(&self, other: &Self) -> bool {
        self.job_id == other.job_id && self.to_bytes() == other.to_bytes()
    }
}

impl Eq for Envelope {}

impl fmt::Debug for EnvelopeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}\ncaused by: {}", redact_values(&self.0.to_string()))
    }
}

impl Envelope {
    /// Serializes a job into the envelope of its first attempt.
    ///
    /// # Errors
    ///
    /// [`Error::Serde`] if the job can't be serialized or fails the
    /// [JSON round-trip check](Job#json-round-trip-check). [`Error::InvalidOption`] if the job has a key and
    /// its queue has no shards.
    pub fn new<J: Job>(job: &J) -> Result<Self> {
        Marks::of(job).into_checked_envelope(round_trip::serialize(job))
    }

    /// Creates the envelope of a first attempt from a JSON payload. The payload is not checked.
    pub fn raw(job_type: impl Into<String>, queue: impl Into<String>, payload: Box<RawValue>) -> Self {
        Envelope {
            job_id: Uuid::now_v7(),
            job_type: job_type.into(),
            queue: queue.into(),
            attempt: 1,
            enqueued_at_ms: clock::now_ms(),
            deferrals: 0,
            priority: 0,
            correlation_id: None,
            redeliveries: 0,
            due_at_ms: None,
            replays: 0,
            unhandled_since_ms: None,
            metadata: BTreeMap::new(),
            trace: None,
            payload,
            link: None,
            is_tracked: false,
            is_limited: false,
            takes_signals: false,
            has_exact_fields: false,
            unknown: Vec::new(),
        }
    }

    /// Deserializes the payload into `J`, without checking `job_type`. A `null` also counts as `{}`.
    ///
    /// # Errors
    ///
    /// Fails if the payload doesn't match `J`.
    pub fn decode<J: Job>(&self) -> Result<J, serde_json::Error> {
        read_payload(self.payload.get())
    }

    /// Deserializes the payload if the job has the name or an alias of `J`.
    pub(crate) fn decode_if_named<J: Job>(&self) -> Option<J> {
        if !crate::job::is_name_of::<J>(&self.job_type) {
            return None;
        }
        self.decode().ok()
    }

    /// Returns the envelope for a retry: increments `attempt`, and resets priority and redeliveries to 0.
    #[must_use]
    pub fn next_attempt(&self) -> Self {
        Envelope {
            attempt: self.attempt.saturating_add(1),
            priority: 0,
            redeliveries: 0,
            unhandled_since_ms: None,
            ..self.clone()
        }
    }

    /// Returns the envelope for a deferral with the given priority: increments `deferrals`, resets
    /// `redeliveries` and keeps `attempt`.
    #[must_use]
    pub fn deferred(&self, priority: u8) -> Self {
        Envelope {
            deferrals: self.deferrals.saturating_add(1),
            priority,
            redeliveries: 0,
            unhandled_since_ms: None,
            ..self.clone()
        }
    }

    /// Returns the envelope of a job that has waited for a worker with a handler since `since_ms`. The
    /// numbers of attempts and deferrals stay the same.
    pub(crate) fn unhandled(&self, since_ms: u64, priority: u8) -> Self {
        Envelope { unhandled_since_ms: Some(since_ms), priority, redeliveries: 0, ..self.clone() }
    }

    /// Returns a copy with `redeliveries` incremented.
    #[must_use]
    pub fn redelivered(&self) -> Self {
        Envelope { redeliveries: self.redeliveries.saturating_add(1), ..self.clone() }
    }

    /// Returns the envelope for replaying a dead letter: increments `replays` and resets all other counters.
    ///
    /// The age restarts at zero, because otherwise `give_up_after` would prevent retries of an old job.
    ///
    /// The job gets the priority of its enqueue if a worker has recorded that, as it does with
    /// [`retry_keeps_priority`](crate::QueueConfig::retry_keeps_priority()). Otherwise it keeps its priority, or gets 0 if it
    /// was ever deferred.
    #[must_use]
    pub fn replayed(&self) -> Self {
        Envelope {
            attempt: 1,
            deferrals: 0,
            redeliveries: 0,
            priority: self.replay_priority(),
            ..self.replayed_as_it_is()
        }
    }

    /// Returns the envelope of [`replayed`](Self::replayed), but keeps attempt, deferrals and priority.
    #[must_use]
    #[doc(hidden)]
    pub fn replayed_as_it_is(&self) -> Self {
        Envelope {
            replays: self.replays.saturating_add(1),
            due_at_ms: Some(clock::now_ms()),
            redeliveries: 0,
            unhandled_since_ms: None,
            ..deferral::without_deferral(self)
        }
    }

    /// Returns the envelope of a delayed job that runs now instead. Its counters stay.
    #[must_use]
    #[doc(hidden)]
    pub fn due_now(&self) -> Self {
        Envelope { due_at_ms: self.due_at_ms.map(|due| due.min(clock::now_ms())), ..self.clone() }
    }

    /// Sets the id that relates the job to other work. Backends reject an id of more than 255 bytes.
    #[must_use]
    pub fn with_correlation_id(self, id: impl Into<String>) -> Self {
        Envelope { correlation_id: Some(id.into()), ..self }
    }

    /// Returns the time since `due_at_ms` if that is set, otherwise since `enqueued_at_ms`. Returns zero if
    /// the job is not due yet.
    pub fn age(&self) -> Duration {
        let since = self.due_at_ms.unwrap_or(self.enqueued_at_ms);
        Duration::from_millis(clock::now_ms().saturating_sub(since))
    }

    /// Serializes the envelope to a JSON message body. The keys have a fixed order.
    ///
    /// The body always has `deferrals` and `priority`, and omits the other optional fields that have their
    /// default. Unknown fields follow `payload` in their original order.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(256 + self.queue.len() + self.estimated_size());
        serde_json::to_writer(&mut body, self)
            .unwrap_or_else(|error| unreachable!("serializing an envelope can't fail: {error}"));
        body
    }

    /// Parses a message body.
    ///
    /// # Errors
    ///
    /// Fails if the body is not a JSON object, or if a field is missing, invalid or duplicated.
    pub fn from_bytes(body: &[u8]) -> Result<Self, EnvelopeError> {
        // One UTF-8 check of the body is faster than one per string. `from_slice` locates an invalid byte.
        Ok(str::from_utf8(body).map_or_else(|_| serde_json::from_slice(body), serde_json::from_str)?)
    }

    /// Estimates the message size in bytes from the payload, metadata, trace and unknown fields.
    pub(crate) fn estimated_size(&self) -> usize {
        let metadata: usize = self.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        let unknown: usize = self.unknown.iter().map(|(key, value)| key.len() + value.get().len()).sum();
        let trace = self
            .trace
            .as_ref()
            .map_or(0, |trace| trace.traceparent().len() + trace.tracestate().map_or(0, str::len));
        self.payload.get().len() + metadata + trace + unknown
    }

    /// Validates required fields and size limits.
    ///
    /// Backends call this before they enqueue a job. Jobs that are already on a queue are settled without it.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidOption`] for an attempt of 0, an empty job name or queue, and a correlation id of more
    /// than 255 bytes.
    pub fn check(&self) -> Result<()> {
        let id_bytes = self.correlation_id.as_ref().map_or(0, String::len);
        let why = if self.attempt == 0 {
            "its attempt is 0; the first is 1".to_owned()
        } else if self.job_type.is_empty() {
            "it has no job name, so no worker could find its handler".to_owned()
        } else if self.queue.is_empty() {
            "it names no queue".to_owned()
        } else if id_bytes > MAX_CORRELATION_ID_BYTES {
            format!("the correlation id has {id_bytes} bytes; {MAX_CORRELATION_ID_BYTES} is the maximum")
        } else {
            return Ok(());
        };
        Err(Error::InvalidOption { job_type: self.job_type.clone(), why })
    }
}

#[cfg(test)]
mod tests;
