//! Adapts properties to what lapin can send. No I/O.
//!
//! The broker passes on a NUL in a short string, but lapin refuses to publish one. A job or a dead letter must not fail
//! for that.

use lapin::{
    BasicProperties,
    protocol::basic::gen_properties,
    types::{AMQPValue, FieldTable, MAX_FIELD_NESTING, MAX_SHORT_STRING_LENGTH, ShortString},
};

type Getter = fn(&BasicProperties) -> &Option<ShortString>;
type Setter = fn(BasicProperties, ShortString) -> BasicProperties;

/// The properties with free text.
const TEXTS: [(Getter, Setter); 8] = [
    (BasicProperties::content_type, BasicProperties::with_content_type),
    (BasicProperties::content_encoding, BasicProperties::with_content_encoding),
    (BasicProperties::correlation_id, BasicProperties::with_correlation_id),
    (BasicProperties::reply_to, BasicProperties::with_reply_to),
    (BasicProperties::message_id, BasicProperties::with_message_id),
    (BasicProperties::kind, BasicProperties::with_type),
    (BasicProperties::app_id, BasicProperties::with_app_id),
    (BasicProperties::cluster_id, BasicProperties::with_cluster_id),
];

/// Cuts a text to the size of a short string, and replaces each NUL with a question mark.
pub(crate) fn short_text(text: &str) -> ShortString {
    text[..text.floor_char_boundary(MAX_SHORT_STRING_LENGTH)].replace('\0', "?").into()
}

/// Returns `true` if the properties fit into one frame. lapin ends its whole connection at a larger frame.
pub(super) fn fits_frame(properties: &BasicProperties, frame_max: usize) -> bool {
    /// Size of a frame with a content header, up to its flags.
    const FRAMING: usize = 20;
    /// Upper bounds for all other properties, and for a header besides its name and its text.
    const MAX_OTHER_BYTES: usize = 3_000;
    const MAX_ENTRY_BYTES: usize = 10;
    let mut bound = FRAMING + MAX_OTHER_BYTES;
    for (name, value) in properties.headers().iter().flatten() {
        let size = match value {
            AMQPValue::LongString(text) => text.len(),
            AMQPValue::FieldTable(_) | AMQPValue::FieldArray(_) | AMQPValue::ByteArray(_) => frame_max,
            _ => 0,
        };
        bound = bound.saturating_add(name.as_str().len() + MAX_ENTRY_BYTES + size);
    }
    // The bound spares almost every message a second serialization.
    bound <= frame_max
        || gen_properties(properties)(Vec::new().into())
            .is_ok_and(|written| FRAMING + written.write.len() <= frame_max)
}

/// Adapts properties that another program may have written.
pub(super) fn sendable(mut properties: BasicProperties) -> BasicProperties {
    for (get, set) in TEXTS {
        if let Some(text) = get(&properties) {
            let text = short_text(text.as_str());
            properties = set(properties, text);
        }
    }
    match properties.headers().as_ref().map(|headers| sendable_table(headers, 0)) {
        Some(headers) => properties.with_headers(headers),
        None => properties,
    }
}

fn sendable_table(table: &FieldTable, depth: usize) -> FieldTable {
    let mut copy = FieldTable::default();
    for (name, value) in table {
        copy.insert(short_text(name.as_str()), sendable_value(value, depth + 1));
    }
    copy
}

/// Copies a value inside `depth` tables or arrays.
fn sendable_value(value: &AMQPValue, depth: usize) -> AMQPValue {
    match value {
        AMQPValue::FieldTable(_) | AMQPValue::FieldArray(_) if depth >= MAX_FIELD_NESTING => AMQPValue::Void,
        AMQPValue::FieldTable(table) => AMQPValue::FieldTable(sendable_table(table, depth)),
        AMQPValue::FieldArray(array) => {
            let items = array.as_slice().iter().map(|item| sendable_value(item, depth + 1));
            AMQPValue::FieldArray(Vec::from_iter(items).into())
        }
        AMQPValue::ShortString(text) => AMQPValue::LongString(text.as_str().into()),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn can_send(properties: &BasicProperties) -> bool {
        gen_properties(properties)(Vec::new().into()).is_ok()
    }

    fn with_header(name: &str, value: AMQPValue) -> BasicProperties {
        let mut headers = FieldTable::default();
        headers.insert(name.into(), value);
        BasicProperties::default().with_headers(headers)
    }

    #[test]
    fn properties_fit_up_to_the_last_byte_of_a_frame() {
        // The frame has 20 bytes around the flags, the table's size, the name, the type and the text's size.
        let fits =
            |size| fits_frame(&with_header("a", AMQPValue::LongString("x".repeat(size).into())), 8_192);
        assert_eq!([0, 8_159, 8_160].map(fits), [true, true, false]);
    }

    #[test]
    fn lapin_sends_all_properties_that_it_would_refuse() {
        let nested = (0..100).fold(AMQPValue::Void, |inner, _| AMQPValue::FieldArray(vec![inner].into()));
        let headers = [
            with_header("a\0", AMQPValue::Void),
            with_header("a", AMQPValue::ShortString("b".into())),
            with_header("a", nested),
        ];
        let texts = TEXTS.map(|(_, set)| set(BasicProperties::default(), "a\0".into()));
        for properties in headers.into_iter().chain(texts) {
            assert!(!can_send(&properties), "{properties:?}");
            assert!(can_send(&sendable(properties)));
        }
    }
}
