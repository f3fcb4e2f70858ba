//! Formats payloads and lists their fields. Works on the JSON text, so that numbers keep every digit.

use std::collections::BTreeMap;

use queuey_core::raw_json::{decode, pointer, tokens};
use serde_json::value::RawValue;

/// Text in place of a hidden value.
pub(crate) const PLACEHOLDER: &str = "[hidden]";

/// Maximum indentation, which bounds the growth of a deeply nested payload.
const MAX_INDENT: usize = 8;

/// Limits on the fields that are offered as filters.
const MAX_FIELD_DEPTH: usize = 3;
const MAX_FIELD_BYTES: usize = 80;
pub(crate) const MAX_FIELDS: usize = 24;

/// Removes the white space between the tokens of valid JSON.
pub(crate) fn compact(json: &str) -> String {
    tokens(json).collect()
}

/// Formats valid JSON with one value on each line.
pub(crate) fn indent(json: &str) -> String {
    let (mut text, mut depth, mut previous) = (String::new(), 0_usize, "");
    for token in tokens(json) {
        let (opened, closes) = (matches!(previous, "{" | "["), matches!(token, "}" | "]"));
        depth = (depth + usize::from(opened)).saturating_sub(usize::from(closes));
        if opened != closes || previous == "," {
            text.extend(["\n", &"  ".repeat(depth.min(MAX_INDENT))]);
        }
        text.push_str(if token == ":" { ": " } else { token });
        previous = token;
    }
    text
}

/// Returns the JSON pointers and values of a payload's short scalar fields, except the hidden fields.
pub(crate) fn fields(payload: &RawValue) -> Vec<(String, String)> {
    let mut found = Vec::new();
    collect_fields(payload.get(), "", &mut found);
    found.retain(|(_, value)| value != PLACEHOLDER);
    found
}

fn collect_fields(json: &str, parent: &str, found: &mut Vec<(String, String)>) {
    if !json.starts_with('{') || parent.matches('/').count() == MAX_FIELD_DEPTH {
        return;
    }
    let object: BTreeMap<String, &RawValue> = serde_json::from_str(json).unwrap_or_default();
    // A filter is split at its first `=`.
    for (key, value) in
        object.into_iter().filter(|(key, _)| key.len() <= MAX_FIELD_BYTES && !key.contains('='))
    {
        let (pointer, value) = (format!("{parent}{}", pointer(&[key])), value.get());
        if value.starts_with(['{', '[']) {
            collect_fields(value, &pointer, found);
        } else if value.len() <= MAX_FIELD_BYTES && found.len() < MAX_FIELDS {
            found.push((pointer, decode(value).into_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatting_keeps_strings_and_every_digit() {
        let json = r#"{"a/b":{"n":123456789012345678901.0},"e":[],"s":"\" {,: \\"}"#;
        assert_eq!(compact(&indent(json)), json);
        assert_eq!(indent(r#"{"a":[],"b":1}"#), "{\n  \"a\": [],\n  \"b\": 1\n}");
        let expected = [("/a~1b/n", "123456789012345678901.0"), ("/s", r#"" {,: \"#)];
        assert_eq!(
            fields(serde_json::from_str(json).unwrap()),
            expected.map(|(at, value)| (at.to_owned(), value.to_owned()))
        );
    }
}
