//! Encodes jobs and dead letters as AMQP messages, and reads their headers.
//!
//! All properties and headers have a size limit. They must fit into one frame.

use std::{sync::Arc, time::UNIX_EPOCH};

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable, LongString, ShortString},
};
use queuey_core::{Envelope, Result, backend::now_ms};
use uuid::Uuid;

mod counters;
mod foreign;
mod events;
mod received;

pub(crate) use events::read_foreign;
pub(crate) use received::{ForeignMessage, LevelExit, Received, ReceivedHeaders, count};

use crate::{
    amqp::{
        message::{Message, Purpose, short_name},
        sendable::short_text,
    },
    topology::DeadRoute,
    topology::headers::{
        HEADER_ATTEMPT, HEADER_ATTEMPTS, HEADER_AVAILABLE_AT_MS, HEADER_DEAD_AT, HEADER_DEATH_CAUSE,
        HEADER_DEATH_DETAIL, HEADER_DEATH_REASON, HEADER_DEFERRALS, HEADER_NONCE, HEADER_NOT_BEFORE_MS,
        HEADER_ORIGINAL_MESSAGE_ID, HEADER_ORIGINAL_QUEUE, HEADER_REPLAYED_AT, HEADER_REPLAYED_FROM,
        HEADER_TRACEPARENT, HEADER_TRACESTATE,
    },
};
use foreign::kept_properties;

/// Length at which the value of a text header is truncated.
const MAX_HEADER_BYTES: usize = 8 * 1024;

/// Priority of all dead letters. Quorum queues deliver higher priorities first, but a replay expects dead
/// letters in the order of their failure. The envelope keeps the job's own priority.
const DEAD_LETTER_PRIORITY: u8 = 0;

/// AMQP delivery mode of a message that survives a broker restart.
const PERSISTENT: u8 = 2;
/// AMQP delivery mode of a message for a non-durable queue.
const TRANSIENT: u8 = 1;

impl Message {
    /// Encodes a job for `queue`, with a new random nonce.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidQueue`](queuey_core::Error::InvalidQueue) for a name that is too long.
    pub(crate) fn job(envelope: &Envelope, queue: &str, durable: bool) -> Result<Self> {
        Self::new(envelope, queue, durable, Some(fastrand::i64(..)))
    }

    /// Encodes a job. Omits the nonce header if `nonce` is `None`.
    fn new(envelope: &Envelope, queue: &str, durable: bool, nonce: Option<i64>) -> Result<Self> {
        Ok(Message {
            exchange: ShortString::default(),
            key: short_name(queue)?,
            id: envelope.job_id,
            attempt: envelope.attempt,
            purpose: Purpose::Queue,
            build_properties: Arc::new(job_properties(envelope, durable, nonce)),
            body: envelope.to_bytes().into(),
        })
    }

    /// Routes a job with a key to its shard, without a priority. Returns any other job unchanged.
    pub(crate) fn routed_to_shard(self, envelope: &Envelope) -> Result<Self> {
        let Some(shard) = envelope.shard() else { return Ok(self) };
        Ok(self.routed_to(&short_name(&shard)?).with_priority(0))
    }

    /// Sets the attempt number that log lines show. Headers and body are unchanged.
    pub(crate) fn with_attempt(mut self, attempt: u32) -> Self {
        self.attempt = attempt;
        self
    }

    /// Replaces the nonce, so that a copy can share the nonce of its original.
    pub(crate) fn with_nonce(self, nonce: i64) -> Self {
        self.with_header(HEADER_NONCE, AMQPValue::LongLongInt(nonce))
    }

    /// Returns a copy that is routed to `hold_queue` and has its due time in a header.
    pub(crate) fn for_hold_queue(&self, hold_queue: &ShortString, available_at_ms: u64) -> Self {
        self.clone().routed_to(hold_queue).available_at(available_at_ms)
    }

    /// Returns a copy that is routed to the exchange of a delay level and has its due time in a header.
    pub(crate) fn for_delay_levels(
        &self,
        exchange: ShortString,
        key: ShortString,
        available_at_ms: u64,
    ) -> Self {
        Message { exchange, key, ..self.clone() }.available_at(available_at_ms)
    }

    /// Sets the time before which no worker runs the job, in milliseconds since the Unix epoch.
    pub(crate) fn not_before(self, ms: u64) -> Self {
        self.with_header(HEADER_NOT_BEFORE_MS, AMQPValue::LongLongInt(i64::try_from(ms).unwrap_or(i64::MAX)))
    }

    /// Returns the time that [`Self::not_before`] has set, or `None` if the message has none.
    pub(crate) fn not_before_ms(&self) -> Option<u64> {
        Some(ReceivedHeaders::of(&self.properties()).not_before_ms).filter(|ms| *ms > 0)
    }

    /// Sets the header with the job's due time, in milliseconds since the Unix epoch.
    fn available_at(self, ms: u64) -> Self {
        let header = AMQPValue::LongLongInt(i64::try_from(ms).unwrap_or(i64::MAX));
        self.with_header(HEADER_AVAILABLE_AT_MS, header)
    }

    /// Encodes a dead letter: the envelope of the last attempt, with the failure in headers. It has no nonce,
    /// because an operator may move it back to its queue unchanged.
    pub(crate) fn dead_letter(envelope: &Envelope, death: &Death<'_>) -> Result<Self> {
        let message = Message::new(envelope, death.queue, true, None)?.with_priority(DEAD_LETTER_PRIORITY);
        let attempts = AMQPValue::LongUInt(envelope.attempt);
        Ok(message.routed_along(death.route)?.with_death(death).with_header(HEADER_ATTEMPTS, attempts))
    }

    /// Builds the dead letter for a message that is not a valid envelope. The body is unchanged.
    pub(crate) fn malformed(foreign: ForeignMessage, death: &Death<'_>) -> Result<Self> {
        let id = ShortString::from(Uuid::now_v7().to_string());
        let properties = kept_properties(&foreign.properties)
            .with_message_id(id)
            .with_delivery_mode(PERSISTENT)
            .with_priority(DEAD_LETTER_PRIORITY);
        let mut message = Message::raw("", properties, foreign.body)?;
        message.id = Uuid::nil();
        message = message.routed_along(death.route)?.with_death(death);
        if let Some(former_id) = foreign.properties.message_id() {
            message = message.with_header(HEADER_ORIGINAL_MESSAGE_ID, text(former_id.as_str()));
        }
        Ok(message)
    }

    /// Adds the headers that mark a job as replayed from the dead-letter queue `from`.
    pub(crate) fn replayed(self, from: &str) -> Self {
        self.with_header(HEADER_REPLAYED_AT, AMQPValue::Timestamp(now_ms() / 1_000))
            .with_header(HEADER_REPLAYED_FROM, text(from))
    }

    /// Adds the failure headers of an imported dead letter.
    pub(crate) fn with_imported_death(self, death: &queuey_core::operate::Death) -> Self {
        let mut message = self
            .with_header(HEADER_DEATH_REASON, text(&death.reason))
            .with_header(HEADER_DEATH_CAUSE, text(&death.cause))
            .with_header(HEADER_ORIGINAL_QUEUE, text(&death.queue));
        if let Some(attempts) = death.attempts {
            message = message.with_header(HEADER_ATTEMPTS, AMQPValue::LongUInt(attempts));
        }
        if let Some(at) = death.at {
            let seconds = at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
            message = message.with_header(HEADER_DEAD_AT, AMQPValue::Timestamp(seconds));
        }
        message
    }

    fn routed_along(self, route: &DeadRoute) -> Result<Self> {
        let purpose = if route.exchange.is_empty() { Purpose::Queue } else { Purpose::Event };
        Ok(Message { exchange: short_name(&route.exchange)?, key: short_name(&route.key)?, purpose, ..self })
    }

    fn routed_to(mut self, queue: &ShortString) -> Self {
        self.key = queue.clone();
        self
    }

    /// Adds the dead-letter headers: reason, cause, original queue, time and optional detail.
    fn with_death(self, death: &Death<'_>) -> Self {
        let message = self
            .with_header(HEADER_DEATH_REASON, text(death.reason))
            .with_header(HEADER_DEATH_CAUSE, text(death.cause))
            .with_header(HEADER_ORIGINAL_QUEUE, text(death.queue))
            .with_header(HEADER_DEAD_AT, AMQPValue::Timestamp(now_ms() / 1_000));
        match death.detail {
            Some(detail) => message.with_header(HEADER_DEATH_DETAIL, text(detail)),
            None => message,
        }
    }
}

/// Returns the function that builds the properties of a job.
fn job_properties(
    envelope: &Envelope,
    durable: bool,
    nonce: Option<i64>,
) -> impl Fn() -> BasicProperties + use<> {
    let Envelope { job_id, attempt, deferrals, priority, enqueued_at_ms, .. } = *envelope;
    let job_type = short_text(&envelope.job_type);
    let trace = envelope.trace.clone();
    let correlation_id = envelope.correlation_id.as_deref().map(short_text);
    move || {
        let mut headers = FieldTable::default();
        headers.insert(HEADER_ATTEMPT.into(), AMQPValue::LongUInt(attempt));
        headers.insert(HEADER_DEFERRALS.into(), AMQPValue::LongUInt(deferrals));
        if let Some(nonce) = nonce {
            headers.insert(HEADER_NONCE.into(), AMQPValue::LongLongInt(nonce));
        }
        if let Some(trace) = &trace {
            headers.insert(HEADER_TRACEPARENT.into(), text(trace.traceparent()));
            if let Some(state) = trace.tracestate() {
                headers.insert(HEADER_TRACESTATE.into(), text(state));
            }
        }
        let properties = BasicProperties::default()
            .with_content_type("application/json".into())
            .with_delivery_mode(if durable { PERSISTENT } else { TRANSIENT })
            .with_message_id(job_id.to_string().into())
            .with_type(job_type.clone())
            .with_priority(priority)
            .with_timestamp(enqueued_at_ms / 1_000)
            .with_headers(headers);
        match &correlation_id {
            Some(id) => properties.with_correlation_id(id.clone()),
            None => properties,
        }
    }
}

/// Logs a warning about a message, with id, type and attempt if it is a job. The fields are explicit because
/// the current span may be disabled, or belong to another job whose handler enqueues this one.
macro_rules! warn_about_message {
    ($message:expr, $queue:expr, $($rest:tt)+) => {{
        let message: &$crate::amqp::message::Message = $message;
        let queue: &str = $queue;
        if message.is_foreign() {
            tracing::warn!(queue, $($rest)+);
        } else {
            let properties = message.properties();
            let job_type = properties.kind().as_ref().map(|kind| kind.as_str());
            tracing::warn!(job_id = %message.id, job_type, queue, attempt = message.attempt, $($rest)+);
        }
    }};
}

pub(crate) use warn_about_message;

/// Origin, destination and failure details of a dead letter.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Death<'a> {
    /// The work queue of the message.
    pub(crate) queue: &'a str,
    pub(crate) route: &'a DeadRoute,
    pub(crate) cause: &'a str,
    pub(crate) reason: &'a str,
    pub(crate) detail: Option<&'a str>,
}

/// Truncates the text of a header to `MAX_HEADER_BYTES`.
pub(crate) fn truncate_header(value: &str) -> &str {
    truncate(value, MAX_HEADER_BYTES)
}

/// Returns a header value, truncated to `MAX_HEADER_BYTES`.
fn text(value: &str) -> AMQPValue {
    AMQPValue::LongString(LongString::from(truncate_header(value)))
}

/// Truncates `value` to at most `max` bytes, at a character boundary.
pub(crate) fn truncate(value: &str, max: usize) -> &str {
    &value[..value.floor_char_boundary(max)]
}

#[cfg(test)]
mod tests;
