//! Lossless conversion between AMQP values and JSON, for export and import.
//!
//! Values with a matching JSON type are written directly. Other values become an object whose only key names
//! the type, such as `{"$u8": 1}`. A table that looks like such an object is wrapped in `$table`.

use lapin::types::{AMQPValue, DecimalValue, FieldTable, ShortString};
use serde_json::{Map, Value, json};

/// JSON key that wraps a table which would otherwise look like a typed value, such as `{"$u8": 1}`.
const TABLE_TAG: &str = "$table";

/// Converts an AMQP table to a JSON object.
pub(super) fn object(table: &FieldTable) -> Map<String, Value> {
    table.inner().iter().map(|(name, value)| (name.to_string(), to_json(value))).collect()
}

/// Converts a JSON object to an AMQP table. Skips invalid entries, which a hand-edited export may have.
pub(super) fn table(object: &Map<String, Value>) -> FieldTable {
    let mut table = FieldTable::default();
    for (name, value) in object {
        if let (Ok(name), Some(value)) = (ShortString::try_new(name.as_str()), from_json(value)) {
            table.insert(name, value);
        }
    }
    table
}

fn to_json(value: &AMQPValue) -> Value {
    match value {
        AMQPValue::Void => Value::Null,
        AMQPValue::Boolean(is) => (*is).into(),
        AMQPValue::LongLongInt(number) => (*number).into(),
        AMQPValue::LongString(text) => match std::str::from_utf8(text.as_bytes()) {
            Ok(text) => text.into(),
            Err(_) => json!({ "$string": text.as_bytes() }),
        },
        AMQPValue::FieldArray(values) => values.as_slice().iter().map(to_json).collect(),
        AMQPValue::FieldTable(table) => {
            let object = object(table);
            let may_mislead = object.len() == 1 && object.keys().all(|key| key.starts_with('$'));
            if may_mislead { json!({ TABLE_TAG: object }) } else { object.into() }
        }
        AMQPValue::ShortShortInt(number) => json!({ "$i8": number }),
        AMQPValue::ShortShortUInt(number) => json!({ "$u8": number }),
        AMQPValue::ShortInt(number) => json!({ "$i16": number }),
        AMQPValue::ShortUInt(number) => json!({ "$u16": number }),
        AMQPValue::LongInt(number) => json!({ "$i32": number }),
        AMQPValue::LongUInt(number) => json!({ "$u32": number }),
        AMQPValue::Timestamp(seconds) => json!({ "$timestamp": seconds }),
        // Stored as bits, because JSON can't represent NaN or infinity.
        AMQPValue::Float(number) => json!({ "$f32": number.to_bits() }),
        AMQPValue::Double(number) => json!({ "$f64": number.to_bits() }),
        AMQPValue::DecimalValue(decimal) => json!({ "$decimal": [decimal.scale, decimal.value] }),
        AMQPValue::ByteArray(bytes) => json!({ "$bytes": bytes.as_slice() }),
        AMQPValue::ShortString(text) => json!({ "$short": text.as_str() }),
    }
}

/// Converts JSON to an AMQP value. `None` if a type tag is unknown or its value is invalid.
fn from_json(value: &Value) -> Option<AMQPValue> {
    Some(match value {
        Value::Null => AMQPValue::Void,
        Value::Bool(is) => AMQPValue::Boolean(*is),
        Value::Number(number) => match number.as_i64() {
            Some(number) => AMQPValue::LongLongInt(number),
            None => AMQPValue::Double(number.as_f64()?),
        },
        Value::String(text) => AMQPValue::LongString(text.as_str().into()),
        Value::Array(values) => {
            AMQPValue::FieldArray(values.iter().map(from_json).collect::<Option<Vec<_>>>()?.into())
        }
        Value::Object(object) => match object.iter().next() {
            Some((kind, value)) if object.len() == 1 && kind.starts_with('$') => {
                from_tagged_json(kind, value)?
            }
            _ => AMQPValue::FieldTable(table(object)),
        },
    })
}

/// Converts a typed value such as `{"$u8": 1}`, whose key is `kind`. `None` if key or value is invalid.
fn from_tagged_json(kind: &str, value: &Value) -> Option<AMQPValue> {
    let signed = || value.as_i64();
    let unsigned = || value.as_u64();
    let bytes = || {
        let byte = |byte: &Value| byte.as_u64().and_then(|byte| u8::try_from(byte).ok());
        value.as_array()?.iter().map(byte).collect::<Option<Vec<u8>>>()
    };
    Some(match kind {
        "$i8" => AMQPValue::ShortShortInt(signed()?.try_into().ok()?),
        "$u8" => AMQPValue::ShortShortUInt(unsigned()?.try_into().ok()?),
        "$i16" => AMQPValue::ShortInt(signed()?.try_into().ok()?),
        "$u16" => AMQPValue::ShortUInt(unsigned()?.try_into().ok()?),
        "$i32" => AMQPValue::LongInt(signed()?.try_into().ok()?),
        "$u32" => AMQPValue::LongUInt(unsigned()?.try_into().ok()?),
        "$timestamp" => AMQPValue::Timestamp(unsigned()?),
        "$f32" => AMQPValue::Float(f32::from_bits(unsigned()?.try_into().ok()?)),
        "$f64" => AMQPValue::Double(f64::from_bits(unsigned()?)),
        "$decimal" => AMQPValue::DecimalValue(DecimalValue {
            scale: value.get(0)?.as_u64()?.try_into().ok()?,
            value: value.get(1)?.as_u64()?.try_into().ok()?,
        }),
        "$string" => AMQPValue::LongString(bytes()?.into()),
        "$bytes" => AMQPValue::ByteArray(bytes()?.into()),
        "$short" => AMQPValue::ShortString(ShortString::try_new(value.as_str()?).ok()?),
        TABLE_TAG => AMQPValue::FieldTable(table(value.as_object()?)),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_value() -> impl Strategy<Value = AMQPValue> {
        let leaf = prop_oneof![
            Just(AMQPValue::Void),
            any::<bool>().prop_map(AMQPValue::Boolean),
            any::<i8>().prop_map(AMQPValue::ShortShortInt),
            any::<u8>().prop_map(AMQPValue::ShortShortUInt),
            any::<i16>().prop_map(AMQPValue::ShortInt),
            any::<u16>().prop_map(AMQPValue::ShortUInt),
            any::<i32>().prop_map(AMQPValue::LongInt),
            any::<u32>().prop_map(AMQPValue::LongUInt),
            any::<i64>().prop_map(AMQPValue::LongLongInt),
            any::<u64>().prop_map(AMQPValue::Timestamp),
            prop::num::f32::NORMAL.prop_map(AMQPValue::Float),
            prop::num::f64::NORMAL.prop_map(AMQPValue::Double),
            (any::<u8>(), any::<u32>())
                .prop_map(|(scale, value)| AMQPValue::DecimalValue(DecimalValue { scale, value })),
            prop::collection::vec(any::<u8>(), 0..9).prop_map(|bytes| AMQPValue::LongString(bytes.into())),
            prop::collection::vec(any::<u8>(), 0..9).prop_map(|bytes| AMQPValue::ByteArray(bytes.into())),
            ".{0,9}".prop_map(|text| AMQPValue::LongString(text.into())),
        ];
        leaf.prop_recursive(3, 20, 4, |inner| {
            let names = prop_oneof!["[a-z]{1,5}", Just("$i8".to_owned()), Just("$table".to_owned())];
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4)
                    .prop_map(|values| AMQPValue::FieldArray(values.into())),
                prop::collection::btree_map(names.prop_map(ShortString::from), inner, 0..4)
                    .prop_map(|table| AMQPValue::FieldTable(table.into())),
            ]
        })
    }

    proptest! {
        #[test]
        fn every_value_survives_a_round_trip(value in any_value()) {
            let text = serde_json::to_string(&to_json(&value)).unwrap();
            prop_assert_eq!(from_json(&serde_json::from_str(&text).unwrap()), Some(value));
        }
    }

    #[test]
    fn invalid_entries_are_skipped() {
        let object = json!({ "a": {"$u8": 300}, "b": {"$what": 1}, "c": 1.5, "d": "x" });
        let read = table(object.as_object().unwrap());
        let names: Vec<&str> = read.inner().keys().map(ShortString::as_str).collect();
        assert_eq!(names, ["c", "d"]);
    }
}
