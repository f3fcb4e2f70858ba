//! Where in a job something is, and where two texts of one job tell different things.

use std::{collections::BTreeMap, fmt};

use serde_json::value::RawValue;

/// More nesting than this and serde_json reads no further.
pub(super) const MAX_DEPTH: usize = 127;

/// How much of a place is shown.
const MAX_SHOWN: usize = 100;

/// Floats this close are one: a type may keep them in another unit, or with fewer digits.
const CLOSE: f64 = 1e-6;

/// A place in a job, as `items[3].price`; empty for all of it. Put together from the inside.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct At(String);

impl At {
    /// The same place, seen from the object that has it in this field.
    pub(super) fn in_field(self, name: &str) -> Self {
        let dot = if self.0.is_empty() || self.0.starts_with('[') { "" } else { "." };
        At(format!("{name}{dot}{}", self.0))
    }

    /// The same place, seen from the array that has it at this index.
    pub(super) fn in_item(self, index: usize) -> Self {
        let dot = if self.0.is_empty() || self.0.starts_with('[') { "" } else { "." };
        At(format!("[{index}]{dot}{}", self.0))
    }

    /// The innermost place of a text that has the byte at `offset`.
    pub(super) fn offset(text: &str, offset: usize) -> Self {
        // Children are slices of the text, so their addresses tell where they stand.
        let has_it = |child: &RawValue| {
            let start = child.get().as_ptr().addr() - text.as_ptr().addr();
            offset.checked_sub(start).filter(|inner| *inner < child.get().len())
        };
        match Node::of(text) {
            Node::Object(fields) => fields
                .iter()
                .find_map(|(name, child)| Some(Self::offset(child.get(), has_it(child)?).in_field(name))),
            Node::Array(items) => items
                .iter()
                .enumerate()
                .find_map(|(index, child)| Some(Self::offset(child.get(), has_it(child)?).in_item(index))),
            Node::Leaf => None,
        }
        .unwrap_or_default()
    }
}

impl fmt::Display for At {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start: String = self.0.chars().take(MAX_SHOWN).collect();
        match self.0.len() - start.len() {
            0 if start.is_empty() => f.write_str("it"),
            0 => write!(f, "`{}`", start.escape_debug()),
            _ => write!(f, "`{}…`", start.escape_debug()),
        }
    }
}

/// One level of a text; what is below stays text.
enum Node<'a> {
    Object(BTreeMap<String, &'a RawValue>),
    Array(Vec<&'a RawValue>),
    Leaf,
}

impl<'a> Node<'a> {
    fn of(text: &'a str) -> Self {
        let node = match text.as_bytes().first() {
            Some(b'{') => serde_json::from_str(text).map(Node::Object),
            Some(b'[') => serde_json::from_str(text).map(Node::Array),
            _ => Ok(Node::Leaf),
        };
        node.unwrap_or(Node::Leaf)
    }
}

/// The first place where `back` tells something else than `written`.
///
/// What may change at will does not count: the order of keys and of arrays, for both may come from a hash; how often
/// something stands in an array; the last digits of a float; case, white space and punctuation of a text, which types like
/// to tidy.
pub(super) fn difference(written: &str, back: &str) -> Option<At> {
    below(written, back, 0)
}

fn below(written: &str, back: &str, depth: usize) -> Option<At> {
    if written == back || depth > MAX_DEPTH {
        return None;
    }
    match (Node::of(written), Node::of(back)) {
        (Node::Object(written), Node::Object(back)) => {
            let changed = written.iter().find_map(|(name, value)| match back.get(name) {
                Some(other) => Some(below(value.get(), other.get(), depth + 1)?.in_field(name)),
                None => Some(At::default().in_field(name)),
            });
            let added = || back.keys().find(|name| !written.contains_key(*name));
            changed.or_else(|| Some(At::default().in_field(added()?)))
        }
        (Node::Array(items), Node::Array(others)) => {
            let changed = items.iter().zip(&others).enumerate().find_map(|(index, (item, other))| {
                Some(below(item.get(), other.get(), depth + 1)?.in_item(index))
            });
            let changed = changed.or_else(|| (items.len() != others.len()).then(At::default))?;
            (unordered(written, depth) != unordered(back, depth)).then_some(changed)
        }
        (Node::Leaf, Node::Leaf) if is_same_leaf(written, back) => None,
        _ => Some(At::default()),
    }
}

/// The text with all that has no order in one order.
fn unordered(text: &str, depth: usize) -> String {
    if depth > MAX_DEPTH {
        return text.to_owned();
    }
    match Node::of(text) {
        Node::Object(fields) => {
            let field = |(name, value): (&String, &&RawValue)| {
                format!("{name:?}:{},", unordered(value.get(), depth + 1))
            };
            format!("{{{}}}", fields.iter().map(field).collect::<String>())
        }
        Node::Array(items) => {
            let mut items: Vec<String> = items.iter().map(|item| unordered(item.get(), depth + 1)).collect();
            items.sort_unstable();
            items.dedup();
            format!("[{}]", items.join(","))
        }
        Node::Leaf => match (float(text), tidy(text)) {
            (Some(float), _) => format!("{float:.5e}"),
            (None, Some(words)) => format!("{words:?}"),
            (None, None) => text.to_owned(),
        },
    }
}

fn float(text: &str) -> Option<f64> {
    text.contains(['.', 'e', 'E']).then(|| text.parse().ok()).flatten()
}

/// The letters and digits of a text; all of it, where it has none.
fn tidy(text: &str) -> Option<String> {
    let text: String = serde_json::from_str(text).ok()?;
    let words: String = text.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect();
    Some(if words.is_empty() { text.split_whitespace().collect() } else { words })
}

fn is_same_leaf(written: &str, back: &str) -> bool {
    match (float(written), float(back)) {
        (Some(one), Some(other)) => (one - other).abs() <= CLOSE * one.abs().max(other.abs()),
        (None, None) => tidy(written).is_some_and(|text| Some(text) == tidy(back)),
        _ => false,
    }
}
