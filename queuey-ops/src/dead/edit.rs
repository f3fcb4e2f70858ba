//! Changes the payload or the order key of a dead letter's job, and records the former state in its envelope.
//!
//! The record is the envelope field `edits`. Workers keep it as an unknown field, and handlers don't see it.

use std::{collections::BTreeMap, fmt};

use queuey_core::{Envelope, backend::now_ms, raw_json::scalars};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::Letter;

/// Maximum number of edits in a job. The first edit always stays, because it has the original payload.
const MAX_EDITS: usize = 3;

const MAX_PAYLOAD_BYTES: usize = 64 * 1024;
const MAX_REASON_BYTES: usize = 1024;

/// The state of a dead letter before a replay changed its payload or order key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Edit {
    /// Time of the edit, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// The former payload as JSON text, up to 64 KiB.
    pub payload: String,
    /// `true` if `payload` is only the start of the former payload.
    pub truncated: bool,
    /// The former order key. `None` if the job had no key.
    pub order_key: Option<String>,
    /// Cause of the dead letter that was edited.
    pub cause: String,
    /// Reason of the dead letter that was edited, up to 1 KiB.
    pub reason: String,
}

/// A probable mistake in an edit. The text form quotes and escapes the text from the job.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum EditWarning {
    /// The job keeps this order key, although the edit removes its text from the payload.
    StaleOrderKey(String),
    /// Only the new payload has these top-level fields.
    AddedFields(Vec<String>),
    /// Only the former payload has these top-level fields.
    DroppedFields(Vec<String>),
}

impl fmt::Display for EditWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EditWarning::StaleOrderKey(key) => write!(
                f,
                "the job keeps the order key {key:?}, which the edit removes from the payload; set the new order key too"
            ),
            EditWarning::AddedFields(names) => {
                write!(f, "the edit adds the fields {names:?}; check their spelling")
            }
            EditWarning::DroppedFields(names) => {
                write!(f, "the edit drops the fields {names:?}; the job fails if it needs them")
            }
        }
    }
}

/// Returns the probable mistakes in replacing the payload `old` with `new`. `kept_key` is the job's order key,
/// or `None` if the job has none or gets another one.
pub fn check_edit(old: &RawValue, new: &RawValue, kept_key: Option<&str>) -> Vec<EditWarning> {
    let stale = kept_key.filter(|key| removes_key(old, new, key)).map(str::to_owned);
    let warnings = [
        stale.map(EditWarning::StaleOrderKey),
        fields_only_in(new, old).map(EditWarning::AddedFields),
        fields_only_in(old, new).map(EditWarning::DroppedFields),
    ];
    warnings.into_iter().flatten().collect()
}

/// Returns `true` if fewer values of `new` equal `key`. If no value of `old` does, counts those that contain it.
fn removes_key(old: &RawValue, new: &RawValue, key: &str) -> bool {
    let is_whole = scalars(old).any(|value| value == key);
    let count = |json| {
        scalars(json).filter(|value| if is_whole { value == key } else { value.contains(key) }).count()
    };
    count(new) < count(old)
}

/// Returns the sorted names of the fields that `other` lacks, or `None` if there are none.
fn fields_only_in(one: &RawValue, other: &RawValue) -> Option<Vec<String>> {
    let other = fields(other);
    let names = Vec::from_iter(fields(one).into_keys().filter(|name| !other.contains_key(name)));
    Some(names).filter(|names| !names.is_empty())
}

/// Returns the fields of an object. Other values have none.
fn fields(json: &RawValue) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(json.get()).unwrap_or_default()
}

impl Edit {
    /// Name of the envelope field with the edits. Code that hides payloads has to hide this field too.
    pub const FIELD: &str = "edits";

    /// Returns the first edit of a dead letter's job and its two latest, the oldest first. The list is empty
    /// if the job was never edited, or if another client has written an invalid field.
    pub fn all_of(letter: &Letter) -> Vec<Edit> {
        let body = letter.envelope.as_ref().map(Envelope::to_bytes).unwrap_or_default();
        let all: BTreeMap<String, &RawValue> = serde_json::from_slice(&body).unwrap_or_default();
        all.get(Self::FIELD).and_then(|edits| serde_json::from_str(edits.get()).ok()).unwrap_or_default()
    }

    /// Records the state of a dead letter, whose job is `job`.
    fn before(letter: &Letter, job: &Envelope) -> Self {
        Edit {
            at_ms: now_ms(),
            payload: truncate(job.payload.get(), MAX_PAYLOAD_BYTES),
            truncated: job.payload.get().len() > MAX_PAYLOAD_BYTES,
            order_key: job.order_key(),
            cause: letter.info.cause.clone(),
            reason: truncate(&letter.info.reason, MAX_REASON_BYTES),
        }
    }
}

fn truncate(text: &str, max_bytes: usize) -> String {
    text[..text.floor_char_boundary(max_bytes)].to_owned()
}

/// Changes the `job` that replays `letter`, and records the edit. Equal values are no edit.
///
/// # Errors
///
/// The reason why the dead letter must be skipped.
pub(crate) fn apply(
    letter: &Letter,
    mut job: Envelope,
    payload: Option<&RawValue>,
    order_key: Option<&str>,
) -> Result<Envelope, String> {
    let payload = payload.filter(|payload| payload.get() != job.payload.get());
    let order_key = order_key.filter(|key| job.order_key().as_deref() != Some(key));
    if payload.is_none() && order_key.is_none() {
        return Ok(job);
    } else if order_key.is_some() && job.order_key().is_none() {
        return Err("it has no order key to replace".to_owned());
    }
    let mut edits = Edit::all_of(letter);
    edits.push(Edit::before(letter, &job));
    if edits.len() > MAX_EDITS {
        edits.drain(1..=edits.len() - MAX_EDITS);
    }
    if let Some(payload) = payload {
        job.payload = payload.to_owned();
    }
    let body = write_fields(&job, &edits, order_key).map_err(|error| error.to_string())?;
    Envelope::from_bytes(&body).map_err(|error| error.to_string())
}

/// Returns the message body of `job` with `edits`, and with the new order key if there is one.
fn write_fields(job: &Envelope, edits: &[Edit], order_key: Option<&str>) -> serde_json::Result<Vec<u8>> {
    let mut all: BTreeMap<String, Box<RawValue>> = serde_json::from_slice(&job.to_bytes())?;
    all.insert(Edit::FIELD.to_owned(), to_raw_value(edits)?);
    if let Some((key, field)) = order_key.zip(all.get_mut("order_key")) {
        let mut parts = fields(field);
        let key = to_raw_value(key)?;
        parts.insert("key".to_owned(), &key);
        *field = to_raw_value(&parts)?;
    }
    serde_json::to_vec(&all)
}

#[cfg(test)]
mod tests {
    use queuey_core::operate::{Death, Message};

    use super::*;

    fn raw(json: &str) -> &RawValue {
        serde_json::from_str(json).unwrap()
    }

    fn keyed(payload: &str) -> Envelope {
        let start = r#"{"job_id":"0190b2c0-0000-7000-8000-000000000000","job_type":"chain:t","queue":"q","attempt":1"#;
        let end = r#""enqueued_at_ms":1,"chain":[],"order_key":{"key":"acem","shards":256}}"#;
        Envelope::from_bytes(format!(r#"{start},"payload":{payload},{end}"#).as_bytes()).unwrap()
    }

    fn dead(job: &Envelope, reason: &str) -> Letter {
        Letter::from_message(Message::new(job.to_bytes()).with_death(Death::new("q", "fatal", reason)))
    }

    #[test]
    fn a_stale_key_and_changed_field_names_cause_warnings() {
        let stale = || vec![EditWarning::StaleOrderKey("acem".to_owned())];
        let renamed =
            vec![EditWarning::AddedFields(vec!["m".into()]), EditWarning::DroppedFields(vec!["n".into()])];
        for (old, new, key, expected) in [
            (r#"{"c":"acem"}"#, r#"{"c":"acme"}"#, None, stale()),
            (r#"{"c":"acem"}"#, r#"{"c":"acem2"}"#, Some("acem"), stale()),
            (r#"{"c":"acem","n":"acem"}"#, r#"{"c":"acme","n":"acem"}"#, None, stale()),
            (r#"["a@acem"]"#, r#"["a@acme"]"#, None, stale()),
            (r#"{"c":"acem"}"#, r#"{"c":"acme"}"#, Some("acme"), vec![]),
            (r#"{"c":"acem","n":"acem!"}"#, r#"{"n":2,"c":"acem"}"#, None, vec![]),
            (r#"{"n":1}"#, r#"{"m":1}"#, None, renamed),
        ] {
            let kept_key = Some("acem").filter(|old| key.is_none_or(|new| new == *old));
            assert_eq!(check_edit(raw(old), raw(new), kept_key), expected, "{old} to {new}");
        }
    }

    #[test]
    fn a_job_keeps_its_first_and_latest_edits_within_limits() {
        let mut job = keyed(&format!("\"{}\"", "é".repeat(MAX_PAYLOAD_BYTES)));
        for number in ["1", "2", "3", "4", "4"] {
            job = apply(&dead(&job, &number.repeat(5_000)), job, Some(raw(number)), Some("foobar")).unwrap();
        }
        assert_eq!((job.payload.get(), job.shard().as_deref()), ("4", Some("q.s256.244")));
        assert!(String::from_utf8(job.to_bytes()).unwrap().contains("chain:t"));
        let [first, second, third] = &Edit::all_of(&dead(&job, ""))[..] else { panic!("{job:?}") };
        assert!(first.truncated && first.payload.len() == MAX_PAYLOAD_BYTES - 1);
        assert_eq!(
            (first.order_key.as_deref(), &first.reason),
            (Some("acem"), &"1".repeat(MAX_REASON_BYTES))
        );
        assert_eq!((&*second.payload, &*third.payload, third.truncated), ("2", "3", false));
        let keyless = Envelope::raw("t", "q", Box::default());
        assert!(apply(&dead(&keyless, ""), keyless, None, Some("key")).is_err());
    }
}
