//! The wire form of a job with its counters, and the rules by which it changes from attempt to attempt.

use std::{collections::BTreeMap, fmt, time::Duration};

use serde_json::value::RawValue;
use uuid::Uuid;

use crate::{
    clock,
    error::{Error, Result, redact_values},
    job::Job,
    queue::QueueSet,
    trace_context::TraceContext,
};

mod wire;
mod round_trip;

use round_trip::RoundTripError;

/// The most bytes a correlation id may have: it travels as an AMQP 0-9-1 short string.
const MAX_CORRELATION_ID_BYTES: usize = 255;

/// A job as it travels: its payload, untouched, and the counters around it.
///
/// The payload is raw JSON text and is never re-parsed into a tree, so that every digit and the order of keys come
/// back as they were sent. Fields this version does not know are carried along.
///
/// ```
/// # extern crate queuey_core as queuey;
/// use queuey::Envelope;
///
/// let body = br#"{"job_id":"0190b2c0-0000-7000-8000-000000000000","job_type":"emails.send",
///     "queue":"myapp.emails","attempt":1,"enqueued_at_ms":1700000000000,"payload":{"to":"ada"},"shard":7}"#;
/// let envelope = Envelope::from_bytes(body)?;
/// assert_eq!(envelope.next_attempt().attempt, 2);
/// assert!(envelope.to_bytes().ends_with(br#""payload":{"to":"ada"},"shard":7}"#));
/// # Ok::<(), queuey::EnvelopeError>(())
/// ```
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Envelope {
    /// Unique per job, the same through all its attempts. UUIDv7 unless the producer gave another.
    pub job_id: Uuid,
    /// The job's name: [`Job::NAME`].
    pub job_type: String,
    /// The queue the job was enqueued to.
    pub queue: String,
    /// The run that comes next, or is under way; the first is 1.
    pub attempt: u32,
    /// When the job was enqueued, in milliseconds since the Unix epoch.
    pub enqueued_at_ms: u64,
    /// How often the job has deferred itself.
    pub deferrals: u32,
    /// The priority in its queue.
    pub priority: u8,
    /// What ties the job to other work, at most 255 bytes.
    pub correlation_id: Option<String>,
    /// How often the job was handed out and never settled, since its last attempt or deferral.
    pub redeliveries: u32,
    /// When a job that was enqueued with a delay was to run first, in milliseconds since the Unix epoch.
    pub due_at_ms: Option<u64>,
    /// How often the job was replayed as a dead letter.
    pub replays: u32,
    /// Time since which the job waits for a worker with a handler, in milliseconds since the Unix epoch. `None` if it
    /// has not waited for one.
    pub unhandled_since_ms: Option<u64>,
    /// Whatever the application wants to travel beside the payload.
    pub metadata: BTreeMap<String, String>,
    /// Where in a trace the job was enqueued, the same through all its attempts.
    pub trace: Option<TraceContext>,
    /// The job itself, as JSON.
    pub payload: Box<RawValue>,
    /// Fields of later versions, in the order they came.
    unknown: Vec<(String, Box<RawValue>)>,
}

/// Why a message body is no envelope.
#[derive(thiserror::Error)]
#[error("malformed envelope")]
pub struct EnvelopeError(#[from] serde_json::Error);

/// Envelopes are equal when their messages are, byte for byte.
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
    /// Wraps a job for its first attempt.
    ///
    /// # Errors
    ///
    /// [`Error::Serde`] when the job can't be written as JSON, or is known not to come back from it as it went: the first
    /// of each type, and each that shows something new, is read by its own type and written again.
    pub fn new<J: Job>(job: &J) -> Result<Self> {
        let refused =
            |RoundTripError { why, source }| Error::Serde { job_type: J::NAME.to_owned(), why, source };
        let payload = serde_json::value::to_raw_value(job).map_err(|error| {
            refused(RoundTripError { why: "it can't be written".to_owned(), source: Some(error) })
        })?;
        round_trip::check(job, &payload).map_err(refused)?;
        Ok(Self::raw(J::NAME, J::QUEUE.name(), payload))
    }

    /// Wraps a payload that is JSON already, for its first attempt.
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
            unknown: Vec::new(),
        }
    }

    /// The payload as a job.
    ///
    /// # Errors
    ///
    /// When the payload does not have the job's shape.
    pub fn decode<J: Job>(&self) -> Result<J, serde_json::Error> {
        serde_json::from_str(self.payload.get())
    }

    /// The envelope of the attempt after this one: at the back of the queue, with no redeliveries.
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

    /// The envelope of the same attempt, deferred, with the priority it comes back with.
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

    /// Returns the envelope of a job that has waited for a worker with a handler since `since_ms`. The numbers of
    /// attempts and deferrals stay the same.
    pub(crate) fn unhandled(&self, since_ms: u64, priority: u8) -> Self {
        Envelope { unhandled_since_ms: Some(since_ms), priority, redeliveries: 0, ..self.clone() }
    }

    /// The envelope of the same delivery, counted once more as handed out and never settled.
    #[must_use]
    pub fn redelivered(&self) -> Self {
        Envelope { redeliveries: self.redeliveries.saturating_add(1), ..self.clone() }
    }

    /// The envelope of a dead letter that is replayed: for its first attempt, with all counters but `replays` at 0.
    ///
    /// Its age counts from now, or a job that is replayed after a week would die of it. A priority that came with a deferral is
    /// left behind.
    #[must_use]
    pub fn replayed(&self) -> Self {
        Envelope {
            attempt: 1,
            deferrals: 0,
            redeliveries: 0,
            priority: if self.deferrals == 0 { self.priority } else { 0 },
            ..self.replayed_as_it_is()
        }
    }

    /// The same, with its attempt, its deferrals and its priority kept.
    #[must_use]
    pub fn replayed_as_it_is(&self) -> Self {
        Envelope {
            replays: self.replays.saturating_add(1),
            due_at_ms: Some(clock::now_ms()),
            redeliveries: 0,
            unhandled_since_ms: None,
            ..self.clone()
        }
    }

    /// Sets what ties the job to other work, at most 255 bytes.
    #[must_use]
    pub fn with_correlation_id(self, id: impl Into<String>) -> Self {
        Envelope { correlation_id: Some(id.into()), ..self }
    }

    /// How long ago the job was to run first: since `due_at_ms` where set, else since it was enqueued.
    pub fn age(&self) -> Duration {
        let since = self.due_at_ms.unwrap_or(self.enqueued_at_ms);
        Duration::from_millis(clock::now_ms().saturating_sub(since))
    }

    /// The message body: JSON with the keys in their fixed order.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(256 + self.payload.get().len());
        serde_json::to_writer(&mut body, self)
            .unwrap_or_else(|error| unreachable!("strings, numbers and JSON are always JSON: {error}"));
        body
    }

    /// Reads a message body.
    ///
    /// # Errors
    ///
    /// When a field is missing, has the wrong type or is there twice, or when anything else is not an envelope.
    pub fn from_bytes(body: &[u8]) -> Result<Self, EnvelopeError> {
        Ok(serde_json::from_slice(body)?)
    }

    /// About how many bytes it has as a message, without writing it out.
    pub(crate) fn estimated_size(&self) -> usize {
        let metadata: usize = self.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
        let unknown: usize = self.unknown.iter().map(|(key, value)| key.len() + value.get().len()).sum();
        let trace = self
            .trace
            .as_ref()
            .map_or(0, |trace| trace.traceparent().len() + trace.tracestate().map_or(0, str::len));
        self.payload.get().len() + metadata + trace + unknown
    }

    /// Checks what no job can do without, and what a message has no room for. Every backend does, before it takes an
    /// envelope in; what is there already is settled as it is.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidOption`] for an attempt of 0, an empty job name or queue, and a correlation id of more than 255 bytes.
    pub fn check(&self) -> Result<()> {
        let id_bytes = self.correlation_id.as_ref().map_or(0, String::len);
        let why = if self.attempt == 0 {
            "its attempt is 0; the first is 1".to_owned()
        } else if self.job_type.is_empty() {
            "it has no job name, so no worker could find its handler".to_owned()
        } else if self.queue.is_empty() {
            "it names no queue".to_owned()
        } else if id_bytes > MAX_CORRELATION_ID_BYTES {
            format!("the correlation id has {id_bytes} bytes; {MAX_CORRELATION_ID_BYTES} are the most")
        } else {
            return Ok(());
        };
        Err(Error::InvalidOption { job_type: self.job_type.clone(), why })
    }
}

#[cfg(test)]
mod tests;
