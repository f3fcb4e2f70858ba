//! Searches the values of a payload. It reads raw JSON text, so that numbers are never rounded.

use std::str::FromStr;

use queuey_core::raw_json::{decode, members, parse_pointer, scalars};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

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
/// let filter = queuey::ops::Filter::new().search("items.sku=a-17".parse()?);
/// # Ok::<(), String>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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
    /// Returns `field=value` if the search is for the value `field:value`.
    pub(super) fn with_equals_sign(&self) -> Option<String> {
        let (field, value) = self.value.split_once(':')?;
        let is_field =
            self.path.is_none() && field.starts_with(char::is_alphabetic) && !value.starts_with("//");
        is_field.then(|| format!("{}={}", field.trim(), value.trim()))
    }

    pub(crate) fn matches(&self, payload: &RawValue) -> bool {
        match &self.path {
            None => scalars(payload).any(|found| found == self.value),
            Some(pointer) if pointer.starts_with('/') => has_value_at(payload, pointer, &self.value),
            Some(path) => has_value_below(payload, Some(path), &self.value, MAX_DEPTH),
        }
    }
}

/// Returns `true` if the value at a JSON pointer equals `value`. Strings are compared by their decoded content,
/// other values by their JSON text.
pub(crate) fn has_value_at(json: &RawValue, pointer: &str, value: &str) -> bool {
    let found = parse_pointer(pointer).iter().try_fold(json, |json, step| {
        Some(members(json.get())?.into_iter().rfind(|(name, _)| name == step)?.1)
    });
    (pointer.is_empty() || pointer.starts_with('/'))
        && found.is_some_and(|found| decode(found.get()) == value)
}

/// Returns `true` if `value` is at the end of `path`. A `path` of `None` has been followed to its end.
fn has_value_below(json: &RawValue, path: Option<&str>, value: &str, depth: usize) -> bool {
    let Some(depth) = depth.checked_sub(1) else { return false };
    let is_inside = |(name, member): (String, &RawValue)| match path.and_then(|path| path.strip_prefix(&name))
    {
        _ if json.get().starts_with('[') => has_value_below(member, path, value, depth),
        Some("") => has_value_below(member, None, value, depth),
        Some(rest) => {
            rest.strip_prefix('.').is_some_and(|rest| has_value_below(member, Some(rest), value, depth))
        }
        None => false,
    };
    path.is_none() && decode(json.get()) == value || members(json.get()).into_iter().flatten().any(is_inside)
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

    #[test]
    fn a_value_is_found_and_compared_to_its_last_digit() {
        let json = r#"{"to":"ada \"l\"","big":340282366920938463463374607431768211455,"a/b":{"~":[1.50,{"x":null}]},"é":true}"#;
        let json: &RawValue = serde_json::from_str(json).unwrap();
        for (pointer, value) in [
            ("/to", "ada \"l\""),
            ("/big", "340282366920938463463374607431768211455"),
            ("/a~1b/~0/0", "1.50"),
            ("/a~1b/~0/1/x", "null"),
            ("/é", "true"),
            ("/a~1b/~0/1", r#"{"x":null}"#),
        ] {
            assert!(has_value_at(json, pointer, value), "{pointer}");
        }
        for (pointer, value) in [
            ("/big", "340282366920938463463374607431768211456"),
            ("/big", "3.4028236692093846e38"),
            ("/a~1b/~0/0", "1.5"),
            ("/a~1b/~0/7", "1"),
            ("/to/0", "a"),
            ("/missing", ""),
            ("to", "ada"),
        ] {
            assert!(!has_value_at(json, pointer, value), "{pointer}");
        }
    }
}
