//! A received message, and the headers that a worker reads.

use lapin::{BasicProperties, message::Delivery, types::AMQPValue};
use queuey_core::{Envelope, EnvelopeError};
use queuey_syntax::auxiliary::LEVEL_INFIX;

use super::counters::Counters;
use crate::topology::headers::{
    HEADER_AVAILABLE_AT_MS, HEADER_COUNTERS, HEADER_DELIVERY_COUNT, HEADER_EXCHANGE, HEADER_NONCE,
    HEADER_NOT_BEFORE_MS, HEADER_ROUTING_KEY,
};

/// A decoded delivery.
pub(crate) struct Received {
    /// Number by which the delivery is settled.
    pub(crate) tag: u64,
    pub(crate) headers: ReceivedHeaders,
    /// The job with its current counters, or a malformed message and its error.
    pub(crate) content: Result<Envelope, Box<(ForeignMessage, EnvelopeError)>>,
}

/// Properties and body of a received message that is not a valid envelope.
#[derive(Debug, Clone)]
pub(crate) struct ForeignMessage {
    pub(crate) properties: BasicProperties,
    pub(crate) body: Vec<u8>,
}

/// The headers that a worker reads. A missing or invalid header is `None` or zero.
#[derive(Debug, Default)]
pub(crate) struct ReceivedHeaders {
    /// True if the broker has delivered the message before, which includes a retry in place.
    pub(crate) redelivered: bool,
    pub(crate) delivery_count: Option<u32>,
    pub(crate) nonce: Option<i64>,
    pub(crate) available_at_ms: Option<u64>,
    pub(crate) not_before_ms: u64,
    pub(crate) counters: Option<Counters>,
    /// `None` unless the message comes from a delay level.
    pub(crate) level_exit: Option<LevelExit>,
}

/// The end of a message's way through the delay levels. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LevelExit {
    /// Priority of the message on the broker.
    pub(crate) priority: u8,
    pub(crate) due_ms: u64,
    /// Time at which the message left its last level, in whole seconds by the broker's clock.
    pub(crate) left_ms: u64,
}

impl From<Delivery> for Received {
    fn from(
        Delivery { delivery_tag, redelivered, properties, data, exchange, routing_key, .. }: Delivery,
    ) -> Self {
        let mut headers = ReceivedHeaders { redelivered, ..ReceivedHeaders::of(&properties) };
        let mut content = Envelope::from_bytes(&data).map_err(|error| {
            let mut table = properties.headers().clone().unwrap_or_default();
            // The default exchange leads to the queue itself.
            if !exchange.as_str().is_empty() {
                table.insert(HEADER_EXCHANGE.into(), AMQPValue::LongString(exchange.as_str().into()));
                table.insert(HEADER_ROUTING_KEY.into(), AMQPValue::LongString(routing_key.as_str().into()));
            }
            Box::new((ForeignMessage { properties: properties.with_headers(table), body: data }, error))
        });
        if let (Ok(envelope), Some(counters)) = (&mut content, &headers.counters) {
            counters.apply_to(envelope);
            headers.nonce = headers.nonce.map(|nonce| counters.derive_nonce(nonce));
            headers.available_at_ms = None;
        }
        Received { tag: delivery_tag, headers, content }
    }
}

impl ReceivedHeaders {
    /// Reads the headers of a message.
    pub(crate) fn of(properties: &BasicProperties) -> Self {
        let mut headers = ReceivedHeaders::default();
        let mut was_dropped = false;
        let mut left_levels_ms = None;
        for (name, value) in properties.headers().iter().flat_map(|table| table.inner()) {
            match (name.as_str(), value) {
                (HEADER_NONCE, AMQPValue::LongLongInt(nonce)) => headers.nonce = Some(*nonce),
                (HEADER_AVAILABLE_AT_MS, AMQPValue::LongLongInt(ms)) => {
                    headers.available_at_ms = (*ms).try_into().ok();
                }
                (HEADER_NOT_BEFORE_MS, AMQPValue::LongLongInt(ms)) => {
                    headers.not_before_ms = (*ms).try_into().unwrap_or(0);
                }
                (HEADER_COUNTERS, AMQPValue::LongString(text)) => {
                    headers.counters = Counters::parse(&text.to_string());
                }
                (HEADER_DELIVERY_COUNT, value) => headers.delivery_count = count(value),
                ("x-death", AMQPValue::FieldArray(deaths)) => {
                    was_dropped = deaths.as_slice().iter().any(is_drop_by_level);
                    left_levels_ms = deaths.as_slice().iter().filter_map(level_exit_ms).max();
                }
                _ => {}
            }
        }
        if let Some((due_ms, left_ms)) = headers.available_at_ms.zip(left_levels_ms) {
            let priority = properties.priority().unwrap_or(0);
            headers.level_exit = Some(LevelExit { priority, due_ms, left_ms });
        }
        if was_dropped {
            // The job must not start before the due time that its publisher has recorded.
            headers.not_before_ms = headers.not_before_ms.max(headers.available_at_ms.unwrap_or(0));
        }
        headers
    }
}

/// Returns `true` if a delay level has released a message early, because too many of its readers have crashed.
fn is_drop_by_level(death: &AMQPValue) -> bool {
    text_field(death, "reason") == Some("delivery_limit")
        && text_field(death, "queue").is_some_and(|queue| queue.contains(LEVEL_INFIX))
}

/// Returns the time of a death in a delay level, or `None` for a death in another queue.
fn level_exit_ms(death: &AMQPValue) -> Option<u64> {
    if !text_field(death, "queue")?.contains(LEVEL_INFIX) {
        return None;
    }
    let time = death.as_field_table()?.inner().get("time")?;
    Some(time.as_timestamp()?.saturating_mul(1_000))
}

fn text_field<'a>(table: &'a AMQPValue, name: &str) -> Option<&'a str> {
    let field = table.as_field_table()?.inner().get(name)?;
    str::from_utf8(field.as_long_string()?.as_bytes()).ok()
}

/// Converts an integer of any width, limited to the range of `u32`. `None` for other types.
pub(crate) fn count(value: &AMQPValue) -> Option<u32> {
    let count = match value {
        AMQPValue::ShortShortInt(n) => i64::from(*n),
        AMQPValue::ShortShortUInt(n) => i64::from(*n),
        AMQPValue::ShortInt(n) => i64::from(*n),
        AMQPValue::ShortUInt(n) => i64::from(*n),
        AMQPValue::LongInt(n) => i64::from(*n),
        AMQPValue::LongUInt(n) => i64::from(*n),
        AMQPValue::LongLongInt(n) => *n,
        _ => return None,
    };
    Some(u32::try_from(count.max(0)).unwrap_or(u32::MAX))
}
