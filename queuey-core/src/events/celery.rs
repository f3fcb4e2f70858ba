//! Reads tasks in Celery's message protocol 2.

use std::{collections::BTreeMap, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use serde_json::{Value, value::RawValue};
use uuid::Uuid;

use super::{
    CAUSE_KEY, Message, body,
    decoding::{Decoded, Failure, Program},
};
use crate::{Envelope, error::truncate_for_log, job::arguments::Arguments};

/// Positional arguments, named arguments, and the tasks that follow.
type TaskBody = (Vec<Box<RawValue>>, BTreeMap<String, Box<RawValue>>, Option<BTreeMap<String, Value>>);

pub(super) fn decode(message: &Message, program: &dyn Program) -> Result<Decoded, Failure> {
    let Some(task) = message.header("task") else {
        return Err(
            "it has no header `task`, so it is no Celery task of protocol 2; set `task_protocol = 2`"
                .to_owned()
                .into(),
        );
    };
    if let Some(kind) = message.content_type.as_deref().filter(|kind| !kind.contains("json")) {
        let format = if kind.contains("python-serialize") { "pickle" } else { kind };
        return Err(format!(
            "it is serialized with {:?}; send the task with `serializer=\"json\"`",
            truncate_for_log(format)
        )
        .into());
    }
    let (mut positional, mut named, following): TaskBody =
        serde_json::from_str(&body::text(message)?).map_err(|error| describe_bad_body(&error))?;
    let is_set = |value: &Value| !value.is_null() && value.as_array().is_none_or(|tasks| !tasks.is_empty());
    let has = |part: &&str| following.as_ref().and_then(|parts| parts.get(*part)).is_some_and(is_set);
    if let Some(part) = ["chain", "chord", "callbacks", "errbacks"].into_iter().find(has) {
        return Err(format!("it has the field `{part}`, and queuey can't run or notify the tasks that follow; send it as a single task").into());
    }
    positional.iter_mut().chain(named.values_mut()).for_each(unwrap_python_types);
    let readers = program.readers(task).ok_or(Failure::Unhandled)?;
    Ok((readers.arguments)(Arguments { positional: &positional, named: &named })?)
}

/// Leaves out the text of an error about a value, because that text quotes the value.
fn describe_bad_body(error: &serde_json::Error) -> String {
    if error.is_data() {
        return "its body is not the JSON `[args, kwargs, embed]` of protocol 2".to_owned();
    }
    format!("its body is not valid JSON: {error}; JSON has no number for Python's `inf` and `nan`")
}

/// Replaces the objects in which Celery wraps UUIDs, times, decimals and bytes by their texts. Bytes become base64.
fn unwrap_python_types(argument: &mut Box<RawValue>) {
    fn text_of(value: &Value) -> Option<Value> {
        let wrapper = value.as_object().filter(|fields| fields.len() == 2)?;
        let kind = wrapper.get("__type__")?;
        let inner = wrapper.get("__value__")?;
        let inner = if kind == "uuid" { inner.get("hex").unwrap_or(inner) } else { inner };
        Some(match (kind.as_str(), inner.as_str()) {
            (Some("bytes"), Some(text)) => BASE64_STANDARD.encode(text).into(),
            (Some("uuid"), Some(hex)) => {
                hex.parse().map_or_else(|_| inner.clone(), |id: Uuid| id.to_string().into())
            }
            _ => inner.clone(),
        })
    }
    fn unwrap(value: &mut Value) {
        match (text_of(value), value) {
            (Some(text), value) => *value = text,
            (None, Value::Array(items)) => items.iter_mut().for_each(unwrap),
            (None, Value::Object(fields)) => fields.values_mut().for_each(unwrap),
            (None, _) => {}
        }
    }
    if argument.get().contains("\"__type__\"")
        && let Ok(mut value) = serde_json::from_str(argument.get())
    {
        unwrap(&mut value);
        if let Ok(unwrapped) = serde_json::value::to_raw_value(&value) {
            *argument = unwrapped;
        }
    }
}

/// Gives a job the times `eta` and `expires`, and the cause, of its task. Returns its delay.
pub(super) fn apply_headers(message: &Message, job: &mut Envelope) -> Result<Duration, String> {
    if let Some(parent) = message.header("parent_id").filter(|id| id.len() <= 255) {
        job.metadata.insert(CAUSE_KEY.to_owned(), parent.to_owned());
    }
    let now = job.enqueued_at_ms;
    let due = read_time(message, "eta")?.filter(|eta| *eta > now);
    job.due_at_ms = due;
    if let Some(expires) = read_time(message, "expires")? {
        let limit = expires.saturating_sub(due.unwrap_or(now));
        job.set_expires_after(Duration::from_millis(limit));
        if limit == 0 {
            job.due_at_ms = Some(now.min(expires).saturating_sub(1));
            return Ok(Duration::ZERO);
        }
    }
    Ok(Duration::from_millis(due.map_or(0, |due| due - now)))
}

/// Returns a header in milliseconds since the Unix epoch, rounded up. A time without an offset is in UTC.
fn read_time(message: &Message, header: &str) -> Result<Option<u64>, String> {
    let Some(value) = message.headers.get(header).filter(|value| !value.is_null()) else { return Ok(None) };
    let in_utc = |text: &str| TimeZone::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let time = value.as_str().and_then(|text| text.parse::<Timestamp>().ok().or_else(|| in_utc(text)));
    let time = time.ok_or_else(|| format!("its header `{header}` is no time in ISO 8601"))?;
    Ok(Some(u128::try_from(time.as_nanosecond()).unwrap_or(0).div_ceil(1_000_000) as u64))
}
