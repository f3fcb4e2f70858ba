//! `queuey dead show`.

use jiff::Timestamp;
use queuey_core::{AttemptError, Envelope};
use queuey_ops::{Edit, Letter};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{arguments::QueueArg, report::info_to_json};
use crate::{Context, Exit, Failure, Result, output::sanitize_line};

pub(super) async fn run(queue: &QueueArg, id: Uuid, payload: bool, context: &Context) -> Result<Exit> {
    let letters = context.dead_letters(&queue.name).await?;
    let found = context.with_progress(letters.progress(), letters.get(id)).await;
    if letters.progress().is_stopped() {
        return Err(Failure::interrupted());
    }
    let Some(letter) = found? else {
        return Err(Failure::new(
            Exit::Failed,
            format!("queue `{}` has no dead letter {id}", letters.queue()),
        ));
    };
    let object = letter_to_json(&letter, payload);
    context.output.report(&format_details(&object), &object)?;
    Ok(Exit::Done)
}

/// Converts a dead letter to its `--json` object. Includes the payload only if `payload` is set.
pub(crate) fn letter_to_json(letter: &Letter, payload: bool) -> Value {
    let mut details = info_to_json(&letter.info);
    details["properties"] = letter.message.properties.clone().into();
    details["headers"] = letter.message.headers.clone().into();
    if let Some(job) = &letter.envelope {
        details["job"] = json!({
            "attempt": job.attempt, "deferrals": job.deferrals, "redeliveries": job.redeliveries, "priority": job.priority,
            "correlation_id": job.correlation_id, "metadata": job.metadata,
            "traceparent": job.trace.as_ref().map(|trace| trace.traceparent()),
        });
        let errors = job.attempt_errors();
        if !errors.is_empty() {
            let to_json = |error: &AttemptError| json!({ "attempt": error.attempt, "at": timestamp(error.at_ms), "message": error.message });
            details["earlier_errors"] = errors.iter().map(to_json).collect();
        }
        if let Some(key) = job.order_key() {
            details["job"]["order_key"] = key.into();
        }
        if let Some(cause) = job.metadata.get(queuey_core::events::CAUSE_KEY) {
            details["job"]["caused_by"] = cause.as_str().into();
        }
        let edits = Edit::all_of(letter);
        if !edits.is_empty() {
            details["before_edit"] = edits.iter().map(|edit| edit_to_json(edit, payload)).collect();
        }
        match job.rest_of_chain() {
            Ok(rest) if rest.is_empty() => {}
            Ok(rest) => details["chain"] = rest.iter().map(|job| later_job_to_json(job, payload)).collect(),
            Err(_) => details["chain"] = "malformed".into(),
        }
    }
    if payload {
        // Keep the payload as a string, because parsing it could round large numbers.
        let body = || String::from_utf8_lossy(&letter.message.body).into_owned();
        let text = letter.envelope.as_ref().map_or_else(body, |job| job.payload.get().to_owned());
        details["payload"] = text.into();
    }
    details
}

fn timestamp(epoch_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(epoch_ms).ok()?).ok()
}

/// Converts the state of a job before an edit. Includes the payload only if `payload` is set.
fn edit_to_json(edit: &Edit, payload: bool) -> Value {
    let mut object = json!({
        "at": timestamp(edit.at_ms), "cause": edit.cause, "reason": edit.reason, "order_key": edit.order_key,
    });
    if payload {
        (object["payload"], object["truncated"]) = (edit.payload.as_str().into(), edit.truncated.into());
    }
    object
}

/// Converts a job from the rest of a chain. Includes the payload only if `payload` is set.
fn later_job_to_json(job: &Envelope, payload: bool) -> Value {
    let mut object = json!({ "id": job.job_id, "type": job.job_type, "queue": job.queue });
    if payload {
        object["payload"] = job.payload.get().into();
    }
    object
}

/// Fields that are printed first, in this order.
const LEADING_FIELDS: [&str; 8] =
    ["id", "type", "queue", "cause", "reason", "attempts", "dead_at", "enqueued_at"];

/// Formats each non-null field as a `name: value` line.
pub(crate) fn format_details(details: &Value) -> String {
    let mut lines = Vec::new();
    let first = LEADING_FIELDS.iter().filter_map(|name| Some((*name, details.get(*name)?)));
    let others = details.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value));
    for (name, value) in first.chain(others.filter(|(name, _)| !LEADING_FIELDS.contains(name))) {
        match value {
            Value::Null => {}
            Value::Array(edits) if name == "before_edit" => {
                for (edit, number) in edits.iter().zip(1..) {
                    lines.extend(format_details(edit).lines().map(|line| format!("{name}.{number}.{line}")));
                }
            }
            Value::Array(items) => lines.extend(items.iter().zip(1..).map(|(item, number)| {
                let fields = ["type", "id", "queue", "payload", "at", "message"];
                let fields = fields.iter().filter_map(|field| item.get(field)).map(format_value);
                let attempt = item.get("attempt").map(|attempt| format!("attempt {attempt}"));
                format!(
                    "{name}.{number}: {}",
                    attempt.into_iter().chain(fields).collect::<Vec<_>>().join(" ")
                )
            })),
            Value::Object(inner) => {
                let is_known = |value: &Value| !value.is_null() && value != &json!({});
                let known = inner.iter().filter(|(_, value)| is_known(value));
                lines.extend(known.map(|(key, value)| format!("{name}.{key}: {}", format_value(value))));
            }
            _ => lines.push(format!("{name}: {}", format_value(value))),
        }
    }
    lines.join("\n")
}

fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => sanitize_line(text),
        // Print a typed header value, such as `{"$u32": 1}`, without its type.
        Value::Object(tagged) if tagged.len() == 1 && tagged.keys().all(|key| key.starts_with('$')) => {
            tagged.values().map(format_value).collect()
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use queuey_core::{events::CAUSE_KEY, operate::Message};

    use super::*;

    #[test]
    fn the_cause_of_a_job_has_its_own_label_only_if_there_is_one() {
        let show =
            |job: &Envelope| letter_to_json(&Letter::from_message(Message::new(job.to_bytes())), false);
        let mut job = Envelope::raw("t", "q", Box::default());
        assert_eq!(show(&job)["job"].get("caused_by"), None);
        job.metadata.insert(CAUSE_KEY.to_owned(), "parent".to_owned());
        job.correlation_id = Some("request".to_owned());
        let text = format_details(&show(&job));
        assert!(
            text.contains("job.caused_by: parent") && text.contains("job.correlation_id: request"),
            "{text}"
        );
    }
}
