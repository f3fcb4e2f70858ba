//! Deserialization of payloads that an earlier release of the application has written.

use serde::de::DeserializeOwned;
use serde_ignored::Path;

/// Deserializes a payload. The `null` of a unit struct also counts as `{}`, so that the type can gain fields.
///
/// # Errors
///
/// Fails if the payload doesn't match `J`.
pub fn read_payload<J: DeserializeOwned>(text: &str) -> serde_json::Result<J> {
    let read = serde_json::from_str(text);
    if read.is_err()
        && text.trim() == "null"
        && let Ok(job) = serde_json::from_str("{}")
    {
        return Ok(job);
    }
    read
}

/// Deserializes like [`read_payload`]. Also returns the name of each field that `J` has ignored.
pub(crate) fn read_with_ignored<J: DeserializeOwned>(text: &str) -> serde_json::Result<(J, Vec<String>)> {
    let mut ignored = Vec::new();
    let mut note = note_ignored(&mut ignored);
    let read =
        serde_ignored::deserialize(&mut serde_json::Deserializer::from_str(text), &mut note as OnIgnored<'_>);
    drop(note);
    match read {
        Ok(job) => Ok((job, ignored)),
        Err(_) => Ok((read_payload(text)?, Vec::new())),
    }
}

/// The callback of `serde_ignored`. With a closure's own type, the readers of all fields would be compiled for each job type.
pub(super) type OnIgnored<'a> = &'a mut dyn FnMut(Path<'_>);

fn note_ignored(ignored: &mut Vec<String>) -> impl FnMut(Path<'_>) {
    |path| {
        if let Path::Map { key, .. } = path
            && !ignored.contains(&key)
            && ignored.len() < MAX_IGNORED_FIELDS
        {
            ignored.push(key);
        }
    }
}

/// Maximum number of ignored fields that are noted for one payload.
const MAX_IGNORED_FIELDS: usize = 16;

/// Returns `true` if `own`, the JSON of the decoded job, has the field less often than its `payload`. A type may
/// ignore a field that it writes itself, such as its tag.
pub(crate) fn is_dropped(field: &str, payload: &str, own: &str) -> bool {
    let key = format!("{}:", serde_json::Value::from(field));
    let count = |text: &str| text.replace(char::is_whitespace, "").matches(&key).count();
    count(own) < count(payload).max(1)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, PartialEq, Deserialize)]
    struct Report {
        #[serde(default)]
        day: u8,
    }

    #[test]
    fn null_counts_as_an_object_without_fields() {
        assert_eq!(read_payload::<Report>("null").unwrap(), Report::default());
        assert_eq!(read_with_ignored::<Report>(" null").unwrap().0, Report::default());
        assert!(read_payload::<u8>("null").unwrap_err().to_string().contains("null"));
    }

    #[test]
    fn each_ignored_field_is_named_once() {
        let read = read_with_ignored::<Vec<Report>>(r#"[{"day":1,"month":2},{"month":3,"year":null}]"#);
        assert_eq!(read.unwrap().1, ["month", "year"]);
    }

    #[test]
    fn a_field_that_the_type_writes_is_not_dropped() {
        assert!(!is_dropped("type", r#"{"type": "a"}"#, r#"{"type":"a"}"#));
        assert!(is_dropped("amount", r#"{"amount":5,"fee":{"amount":1}}"#, r#"{"fee":{"amount":1}}"#));
    }
}
