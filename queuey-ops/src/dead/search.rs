//! Searches the values of a payload. It reads raw JSON text, so that numbers are never rounded.

use std::{borrow::Cow, collections::HashMap, str::FromStr};

use serde_json::value::RawValue;

use crate::dead::json_pointer::has_value_at;

/// Maximum nesting that a search with a path follows.
const MAX_DEPTH: usize = 64;

/// A value to find in payloads, for [`Filter::search`](crate::Filter::search).
///
/// | text | matches a payload with |
/// |---|---|
/// | `acme` | this value anywhere |
/// | `order.id=3` | this value in the field `id` of `order`, or in the field `order.id` |
/// | `/order/id=3` | this value at a JSON pointer, as [`Filter::payload`](crate::Filter::payload) does |
///
/// A path with dots covers each element of an array on its way. The whole value must be equal, including its
/// case. Double quotes protect a value that has `=`, or white space at its ends.
///
/// ```
/// let filter = queuey_ops::Filter::new().search("items.sku=a-17".parse()?);
/// # Ok::<(), String>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Search {
    /// A JSON pointer, or field names with dots. `None` searches all values.
    path: Option<String>,
    value: String,
}

impl FromStr for Search {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (path, value) = match text.split_once('=') {
            Some((path, value)) if !text.starts_with('"') => (Some(path.trim()), value.trim()),
            _ => (None, text),
        };
        if value.is_empty() || path == Some("") {
            return Err(
                r#"write a value or `field=value`, such as `acme`, `order.id=3` or `note=""`"#.to_owned()
            );
        }
        let value = value.strip_prefix('"').and_then(|value| value.strip_suffix('"')).unwrap_or(value);
        Ok(Search { path: path.map(str::to_owned), value: value.to_owned() })
    }
}

impl Search {
    pub(crate) fn matches(&self, payload: &RawValue) -> bool {
        match &self.path {
            None => scalars(payload).any(|found| found == self.value),
            Some(pointer) if pointer.starts_with('/') => has_value_at(payload, pointer, &self.value),
            Some(path) => has_value_below(payload, Some(path), &self.value, MAX_DEPTH),
        }
    }
}

/// Returns `true` if `value` is at the end of `path`. A `path` of `None` has been followed to its end.
fn has_value_below(json: &RawValue, path: Option<&str>, value: &str, depth: usize) -> bool {
    let Some(depth) = depth.checked_sub(1) else { return false };
    let Some(path) = path else {
        return has_value_at(json, "", value)
            || elements(json).iter().any(|element| has_value_below(element, None, value, depth));
    };
    let is_in_field = |(name, field): (&String, &&RawValue)| match path.strip_prefix(name.as_str()) {
        Some("") => has_value_below(field, None, value, depth),
        Some(rest) => {
            rest.strip_prefix('.').is_some_and(|rest| has_value_below(field, Some(rest), value, depth))
        }
        None => false,
    };
    fields(json).iter().any(is_in_field)
        || elements(json).iter().any(|element| has_value_below(element, Some(path), value, depth))
}

/// Returns the fields of an object. Other values have none.
pub(crate) fn fields(json: &RawValue) -> HashMap<String, &RawValue> {
    let object = Some(json.get()).filter(|text| text.starts_with('{'));
    object.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the elements of an array. Other values have none.
fn elements(json: &RawValue) -> Vec<&RawValue> {
    let array = Some(json.get()).filter(|text| text.starts_with('['));
    array.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Yields the decoded strings and the text of the numbers and literals at any depth, without field names.
pub(crate) fn scalars(json: &RawValue) -> impl Iterator<Item = Cow<'_, str>> {
    let is_separator = |character: char| "{}[],: \t\r\n".contains(character);
    let mut rest = json.get();
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_start_matches(is_separator);
            let length = match rest.bytes().next()? {
                b'"' => string_length(rest)?,
                _ => rest.find(is_separator).unwrap_or(rest.len()),
            };
            let token;
            (token, rest) = rest.split_at(length);
            if !rest.trim_start().starts_with(':') {
                return Some(decode(token));
            }
        }
    })
}

/// Returns the length in bytes of the JSON string at the start of `text`, including its quotes.
fn string_length(text: &str) -> Option<usize> {
    let mut is_escaped = true;
    let is_end = |byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    };
    text.bytes().position(is_end).map(|last| last + 1)
}

fn decode(token: &str) -> Cow<'_, str> {
    match token.strip_prefix('"').and_then(|text| text.strip_suffix('"')) {
        Some(text) if text.contains('\\') => serde_json::from_str(token).map_or(text.into(), Cow::Owned),
        text => text.unwrap_or(token).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_finds_whole_values_in_nested_fields_and_arrays() {
        let json = r#"{"order": {"id": 3, "items": [{"sku": "a"}, {"sku": "b", "n": 1.50}]}, "a.b": {"c": true},
            "tags": ["acme", ["x=y"]], "path\\" : "c:\\", "said": "\"hi\", \u00e9", "note": ""}"#;
        let finds = |text: &str| text.parse::<Search>().unwrap().matches(serde_json::from_str(json).unwrap());
        for text in [
            "order.id=3",
            " order.id = \"3\" ",
            "/order/id=3",
            "order.items.sku=b",
            "a.b.c=true",
            "tags=acme",
            "tags=x=y",
            "acme",
            "1.50",
            "\"x=y\"",
            "c:\\",
            "said=\"hi\", é",
            "note=\"\"",
        ] {
            assert!(finds(text), "{text}");
        }
        for text in ["acm", "Acme", "order", "1.5", "id=3", "order=3", "orderid=3", "/tags=acme", "path\\"] {
            assert!(!finds(text), "{text}");
        }
        for text in ["", " ", "=3", "order.id="] {
            assert!(text.parse::<Search>().is_err(), "{text}");
        }
    }

    #[test]
    fn deep_nesting_overflows_no_stack() {
        let json = RawValue::from_string(format!("{}7{}", "[".repeat(50_000), "]".repeat(50_000))).unwrap();
        assert_eq!(["7", "a=7"].map(|text| text.parse::<Search>().unwrap().matches(&json)), [true, false]);
    }
}
