//! Looks up JSON pointers (RFC 6901) in raw JSON text, so that numbers are never rounded.

use std::{borrow::Cow, collections::HashMap};

use serde::Deserialize;
use serde_json::value::RawValue;

/// An object key, borrowed from the JSON text unless it contains escapes.
#[derive(Deserialize, PartialEq, Eq, Hash)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

/// Returns the raw value at `pointer`, or `None` if there is none.
fn find<'a>(json: &'a RawValue, pointer: &str) -> Option<&'a RawValue> {
    if pointer.is_empty() {
        return Some(json);
    }
    pointer.strip_prefix('/')?.split('/').try_fold(json, |json, token| {
        let token = token.replace("~1", "/").replace("~0", "~");
        match json.get().as_bytes().first()? {
            b'{' => {
                let mut object: HashMap<Key<'a>, &'a RawValue> = serde_json::from_str(json.get()).ok()?;
                object.remove(&Key(token.into()))
            }
            b'[' => {
                let array: Vec<&'a RawValue> = serde_json::from_str(json.get()).ok()?;
                array.get(token.parse::<usize>().ok()?).copied()
            }
            _ => None,
        }
    })
}

/// Returns `true` if the value at `pointer` equals `value`. Strings are compared by their decoded content,
/// other values by their JSON text.
pub(crate) fn has_value_at(json: &RawValue, pointer: &str, value: &str) -> bool {
    let Some(found) = find(json, pointer) else { return false };
    match serde_json::from_str::<Cow<'_, str>>(found.get()) {
        Ok(text) => text == value,
        Err(_) => found.get() == value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
