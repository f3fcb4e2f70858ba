//! Deserialization of payloads that another release of the application has written.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Serialize, de::DeserializeOwned};
use serde_ignored::Path;
use serde_json::Value;

use super::Job;
use crate::error::truncate_for_log;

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

/// Deserializes like [`read_payload`]. Also returns the name of a field whose value the job lacks, unless its type may drop that.
pub(crate) fn read_with_dropped<J: Job>(text: &str) -> serde_json::Result<(J, Option<String>)> {
    read_dropping(text, J::IGNORED_FIELDS)
}

/// Does the same for any type, which may drop the fields `may_drop`.
pub(super) fn read_dropping<T: Serialize + DeserializeOwned>(
    text: &str,
    may_drop: &[&str],
) -> serde_json::Result<(T, Option<String>)> {
    let (value, mut ignored) = read_with_ignored::<T>(text)?;
    ignored.retain(|field| !may_drop.contains(&field.as_str()));
    if ignored.is_empty() {
        return Ok((value, None));
    }
    let dropped = find_dropped(ignored, text, &serde_json::to_string(&value)?);
    Ok((value, dropped))
}

/// Describes a field that a job type lacks, with the key that lets the type drop it.
pub(crate) fn describe_dropped(job_type: &str, field: &str) -> String {
    let field = truncate_for_log(field);
    format!(
        "job `{job_type}` lacks the field {field:?} in this worker; if its jobs may run without that field, add `ignores = {field:?}` to `#[job(…)]`"
    )
}

fn read_with_ignored<J: DeserializeOwned>(text: &str) -> serde_json::Result<(J, BTreeSet<String>)> {
    let mut ignored = BTreeSet::new();
    let mut note = note_ignored(&mut ignored);
    let read =
        serde_ignored::deserialize(&mut serde_json::Deserializer::from_str(text), &mut note as OnIgnored<'_>);
    drop(note);
    match read {
        Ok(job) => Ok((job, ignored)),
        Err(_) => Ok((read_payload(text)?, BTreeSet::new())),
    }
}

/// The callback of `serde_ignored`. With a closure's own type, the readers of all fields would be compiled for each job type.
pub(super) type OnIgnored<'a> = &'a mut dyn FnMut(Path<'_>);

fn note_ignored(ignored: &mut BTreeSet<String>) -> impl FnMut(Path<'_>) {
    |path| {
        if let Path::Map { key, .. } = path {
            ignored.insert(key);
        }
    }
}

/// Returns the first of the `ignored` fields that has fewer values in `own`, the JSON of the decoded job, than in its
/// `payload`. A type may ignore a field that it writes itself, such as its tag.
fn find_dropped(ignored: BTreeSet<String>, payload: &str, own: &str) -> Option<String> {
    // A field that is nested too deeply for a count must not pass.
    let (Some(sent), Some(kept)) = (count_values(payload), count_values(own)) else {
        return ignored.into_iter().next();
    };
    ignored.into_iter().find(|field| kept.get(field) < sent.get(field))
}

/// Counts the values other than `null` that each field has, at any depth. Returns `None` if the text can't be parsed.
fn count_values(text: &str) -> Option<BTreeMap<String, usize>> {
    let mut counts = BTreeMap::new();
    let mut values = vec![serde_json::from_str(text).ok()?];
    while let Some(value) = values.pop() {
        match value {
            Value::Array(items) => values.extend(items),
            Value::Object(fields) => {
                for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_null()) {
                    *counts.entry(name).or_default() += 1;
                    values.push(value);
                }
            }
            _ => {}
        }
    }
    Some(counts)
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
    fn only_a_field_with_a_value_that_the_type_does_not_write_is_dropped() {
        for (payload, own, is_dropped) in [
            (r#"{"a": 5}"#, "{}", true),
            (r#"{"a": null}"#, "{}", false),
            (r#"[{"a":null},{"a":false}]"#, "[{},{}]", true),
            (r#"{"a": "tag"}"#, r#"{"a":"tag"}"#, false),
            (r#"{"a":5,"fee":{"a":1}}"#, r#"{"fee":{"a":1}}"#, true),
            (r#"{"a":5,"fee":{"a":null}}"#, r#"{"fee":{"a":null}}"#, true),
        ] {
            assert_eq!(
                find_dropped(["a".to_owned()].into(), payload, own).is_some(),
                is_dropped,
                "{payload}"
            );
        }
    }
}
