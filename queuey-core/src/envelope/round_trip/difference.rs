//! Where in a job something is, and where two texts of one job tell different things.

use std::{collections::BTreeMap, fmt};

use serde_json::value::RawValue;

/// More nesting than this and serde_json reads no further.
pub(super) const MAX_DEPTH: usize = 127;

/// How much of a place is shown.
const MAX_PATH_CHARS: usize = 100;

/// Floats this close are one: a type may keep them in another unit, or with fewer digits.
const FLOAT_TOLERANCE: f64 = 1e-6;

/// A place in a job, as `items[3].price`; empty for all of it. Put together from the inside.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct JsonPath(String);

impl JsonPath {
    /// The same place, seen from the object that has it in this field.
    pub(super) fn prepend_field(self, name: &str) -> Self {
        let dot = if self.0.is_empty() || self.0.starts_with('[') { "" } else { "." };
        JsonPath(format!("{name}{dot}{}", self.0))
    }

    /// The same place, seen from the array that has it at this index.
    pub(super) fn prepend_index(self, index: usize) -> Self {
        let dot = if self.0.is_empty() || self.0.starts_with('[') { "" } else { "." };
        JsonPath(format!("[{index}]{dot}{}", self.0))
    }

    /// The innermost place of a text that has the byte at `offset`.
    pub(super) fn at_offset(text: &str, offset: usize) -> Self {
        // Children are slices of the text, so their addresses tell where they stand.
        let offset_in = |child: &RawValue| {
            let start = child.get().as_ptr().addr() - text.as_ptr().addr();
            offset.checked_sub(start).filter(|inner| *inner < child.get().len())
        };
        match JsonNode::parse(text) {
            JsonNode::Object(fields) => fields.iter().find_map(|(name, child)| {
                Some(Self::at_offset(child.get(), offset_in(child)?).prepend_field(name))
            }),
            JsonNode::Array(items) => items.iter().enumerate().find_map(|(index, child)| {
                Some(Self::at_offset(child.get(), offset_in(child)?).prepend_index(index))
            }),
            JsonNode::Leaf => None,
        }
        .unwrap_or_default()
    }
}

impl fmt::Display for JsonPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start: String = self.0.chars().take(MAX_PATH_CHARS).collect();
        match self.0.len() - start.len() {
            0 if start.is_empty() => f.write_str("it"),
            0 => write!(f, "`{}`", start.escape_debug()),
            _ => write!(f, "`{}…`", start.escape_debug()),
        }
    }
}

/// One level of a text; what is below stays text.
enum JsonNode<'a> {
    Object(BTreeMap<String, &'a RawValue>),
    Array(Vec<&'a RawValue>),
    Leaf,
}

impl<'a> JsonNode<'a> {
    fn parse(text: &'a str) -> Self {
        let node = match text.as_bytes().first() {
            Some(b'{') => serde_json::from_str(text).map(JsonNode::Object),
            Some(b'[') => serde_json::from_str(text).map(JsonNode::Array),
            _ => Ok(JsonNode::Leaf),
        };
        node.unwrap_or(JsonNode::Leaf)
    }
}

/// The first place where `back` tells something else than `written`.
///
/// What may change at will does not count: the order of keys and of arrays, for both may come from a hash; how often
/// something stands in an array; the last digits of a float; case, white space and punctuation of a text, which types like
/// to tidy.
pub(super) fn first_difference(written: &str, reencoded: &str) -> Option<JsonPath> {
    difference_at_depth(written, reencoded, 0)
}

fn difference_at_depth(written: &str, reencoded: &str, depth: usize) -> Option<JsonPath> {
    if written == reencoded || depth > MAX_DEPTH {
        return None;
    }
    match (JsonNode::parse(written), JsonNode::parse(reencoded)) {
        (JsonNode::Object(written), JsonNode::Object(reencoded)) => {
            let changed = written.iter().find_map(|(name, value)| match reencoded.get(name) {
                Some(other) => {
                    Some(difference_at_depth(value.get(), other.get(), depth + 1)?.prepend_field(name))
                }
                None => Some(JsonPath::default().prepend_field(name)),
            });
            let added = || reencoded.keys().find(|name| !written.contains_key(*name));
            changed.or_else(|| Some(JsonPath::default().prepend_field(added()?)))
        }
        (JsonNode::Array(items), JsonNode::Array(others)) => {
            let changed = items.iter().zip(&others).enumerate().find_map(|(index, (item, other))| {
                Some(difference_at_depth(item.get(), other.get(), depth + 1)?.prepend_index(index))
            });
            let changed = changed.or_else(|| (items.len() != others.len()).then(JsonPath::default))?;
            (canonicalize(written, depth) != canonicalize(reencoded, depth)).then_some(changed)
        }
        (JsonNode::Leaf, JsonNode::Leaf) if is_same_leaf(written, reencoded) => None,
        _ => Some(JsonPath::default()),
    }
}

/// The text with all that has no order in one order.
fn canonicalize(text: &str, depth: usize) -> String {
    if depth > MAX_DEPTH {
        return text.to_owned();
    }
    match JsonNode::parse(text) {
        JsonNode::Object(fields) => {
            let field = |(name, value): (&String, &&RawValue)| {
                format!("{name:?}:{},", canonicalize(value.get(), depth + 1))
            };
            format!("{{{}}}", fields.iter().map(field).collect::<String>())
        }
        JsonNode::Array(items) => {
            let mut items: Vec<String> =
                items.iter().map(|item| canonicalize(item.get(), depth + 1)).collect();
            items.sort_unstable();
            items.dedup();
            format!("[{}]", items.join(","))
        }
        JsonNode::Leaf => match (parse_float(text), normalize_string(text)) {
            (Some(float), _) => format!("{float:.5e}"),
            (None, Some(words)) => format!("{words:?}"),
            (None, None) => text.to_owned(),
        },
    }
}

fn parse_float(text: &str) -> Option<f64> {
    text.contains(['.', 'e', 'E']).then(|| text.parse().ok()).flatten()
}

/// The letters and digits of a text; all of it, where it has none.
fn normalize_string(text: &str) -> Option<String> {
    let text: String = serde_json::from_str(text).ok()?;
    let words: String = text.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect();
    Some(if words.is_empty() { text.split_whitespace().collect() } else { words })
}

fn is_same_leaf(written: &str, reencoded: &str) -> bool {
    match (parse_float(written), parse_float(reencoded)) {
        (Some(one), Some(other)) => (one - other).abs() <= FLOAT_TOLERANCE * one.abs().max(other.abs()),
        (None, None) => {
            normalize_string(written).is_some_and(|text| Some(text) == normalize_string(reencoded))
        }
        _ => false,
    }
}
