//! A virtual host as lines of JSON, with a note on each job that a release has left there or in its database.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use lapin::{BasicProperties, message::Delivery};
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use uuid::Uuid;

use super::application::{Plan, unix_ms};

/// Age of the data when a test opens it. All leases have ended by then, and the delays have some seconds left.
pub(crate) const AGE: Duration = Duration::from_secs(52);

const CANCEL_MAGIC: &[u8] = b"qyc1";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Line {
    /// The first line.
    FrozenAtMs(u64),
    Job(Note),
    /// An entry of the management API's definitions, like the next two.
    Exchange(Value),
    Queue(Value),
    Binding(Value),
    Message(Message),
}

/// The facts about a job or a group, which the frozen release has printed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The first word names the type.
    pub(crate) name: String,
    pub(crate) plan: Plan,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<Uuid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) due_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) queue: String,
    pub(crate) exchange: String,
    pub(crate) routing_key: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) redelivered: bool,
    /// The properties and headers, with their AMQP types.
    properties: Value,
    body: Body,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Body {
    /// The exact bytes of the body.
    Json(Box<RawValue>),
    Base64(String),
}

/// A snapshot whose times are moved, as if it were frozen [`AGE`] ago.
pub(crate) struct Snapshot {
    lines: Vec<Line>,
    pub(crate) shift: Shift,
}

/// The move of all times of a snapshot and its tables.
#[derive(Clone, Copy)]
pub(crate) struct Shift {
    frozen_at_ms: u64,
    /// Whole seconds keep the schedules on their grid.
    seconds: u64,
}

impl Snapshot {
    pub(crate) fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap();
        let Some(Line::FrozenAtMs(frozen_at_ms)) = parse(&text).next() else {
            panic!("{path:?} doesn't begin with its time")
        };
        let seconds =
            unix_ms(SystemTime::now() - AGE).checked_sub(frozen_at_ms).expect("the data is old enough")
                / 1_000;
        let shift = Shift { frozen_at_ms, seconds };
        Snapshot { lines: parse(&shift.apply_to_text(&text)).collect(), shift }
    }

    pub(crate) fn notes(&self) -> Vec<Note> {
        let note = |line: &Line| if let Line::Job(note) = line { Some(note.clone()) } else { None };
        self.lines.iter().filter_map(note).collect()
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.lines
            .iter()
            .filter_map(|line| if let Line::Message(message) = line { Some(message) } else { None })
    }

    /// Returns the name and the time to live in milliseconds of each delay queue.
    pub(crate) fn delay_queues(&self) -> impl Iterator<Item = (&str, u64)> {
        self.lines.iter().filter_map(|line| {
            let Line::Queue(queue) = line else { return None };
            queue["name"].as_str().zip(queue["arguments"]["x-message-ttl"].as_u64())
        })
    }
}

pub(crate) fn parse(text: &str) -> impl Iterator<Item = Line> {
    text.lines().map(|line| serde_json::from_str(line).unwrap())
}

impl Shift {
    /// Returns the moved time of the freeze.
    pub(crate) fn frozen_at_ms(self) -> u64 {
        self.frozen_at_ms + self.seconds * 1_000
    }

    /// Moves each number that is a time.
    pub(crate) fn apply_to_text(self, text: &str) -> String {
        let is_separator = |character: char| !character.is_ascii_alphanumeric();
        let move_word = |piece: &str| {
            let word = piece.trim_end_matches(is_separator);
            let moved = word.parse().ok().and_then(|number| self.apply(number));
            moved.map_or_else(|| piece.to_owned(), |moved| format!("{moved}{}", &piece[word.len()..]))
        };
        text.split_inclusive(is_separator).map(move_word).collect()
    }

    /// Moves the times in a message of the cancel log, whose records each have an id and a big-endian number.
    fn apply_to_cancellations(self, body: &mut [u8]) {
        if !body.starts_with(CANCEL_MAGIC) {
            return;
        }
        for record in body[CANCEL_MAGIC.len()..].as_chunks_mut::<24>().0 {
            let number = record.last_chunk_mut().unwrap();
            if let Some(moved) = self.apply(u64::from_be_bytes(*number)) {
                *number = moved.to_be_bytes();
            }
        }
    }

    /// Returns `None` unless the number is a Unix time: in seconds near the freeze, or in milliseconds within three years of it.
    fn apply(self, number: u64) -> Option<u64> {
        if number.abs_diff(self.frozen_at_ms / 1_000) < 3_600 {
            return Some(number + self.seconds);
        }
        (number.abs_diff(self.frozen_at_ms) < 3 * 365 * 86_400_000).then(|| number + self.seconds * 1_000)
    }
}

impl Message {
    pub(crate) fn new(queue: &str, delivery: &Delivery) -> Self {
        let mut properties = serde_json::to_value(&delivery.properties).unwrap();
        properties.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        if let Some(headers) = properties.get_mut("headers").and_then(Value::as_object_mut) {
            // The broker adds these headers to a delivery.
            headers.retain(|name, _| {
                !["x-stream-offset", "x-delivery-count", "x-acquired-count"].contains(&&**name)
            });
        }
        convert_strings(&mut properties, |bytes| {
            String::from_utf8(serde_json::from_value(bytes).unwrap()).unwrap().into()
        });
        let json = serde_json::from_slice::<Box<RawValue>>(&delivery.data).ok();
        let json = json.filter(|json| json.get().as_bytes() == delivery.data && !json.get().contains('\n'));
        Message {
            queue: queue.to_owned(),
            exchange: delivery.exchange.to_string(),
            routing_key: delivery.routing_key.to_string(),
            redelivered: delivery.redelivered,
            properties,
            body: json.map_or_else(|| Body::Base64(BASE64_STANDARD.encode(&delivery.data)), Body::Json),
        }
    }

    pub(crate) fn properties(&self) -> BasicProperties {
        let mut properties = self.properties.clone();
        convert_strings(&mut properties, |text| text.as_str().unwrap().as_bytes().into());
        serde_json::from_value(properties).unwrap()
    }

    pub(crate) fn body(&self, shift: Shift) -> Vec<u8> {
        match &self.body {
            Body::Json(json) => json.get().into(),
            Body::Base64(text) => {
                let mut bytes = BASE64_STANDARD.decode(text).unwrap();
                shift.apply_to_cancellations(&mut bytes);
                bytes
            }
        }
    }
}

/// Converts each long string of the headers, which lapin serializes as a list of bytes.
fn convert_strings(value: &mut Value, convert: fn(Value) -> Value) {
    if let Some(string) = value.get_mut("LongString") {
        *string = convert(string.take());
    } else if let Value::Object(fields) = value {
        fields.values_mut().for_each(|field| convert_strings(field, convert));
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| convert_strings(item, convert));
    }
}
