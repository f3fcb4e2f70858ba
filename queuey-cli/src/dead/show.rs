//! `queuey dead show`.

use queuey_ops::Letter;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{arguments::Queue, report::object};
use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::{Output, one_line},
    progress::watch,
};

pub(super) async fn run(
    queue: &Queue,
    id: Uuid,
    payload: bool,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let letters = access.dead_letters(&queue.name).await?;
    let found = watch(output, letters.progress(), letters.get(id)).await;
    if letters.progress().is_stopped() {
        return Err(Failure::interrupted());
    }
    let Some(letter) = found? else {
        return Err(Failure::new(
            Exit::Failed,
            format!("queue `{}` has no dead letter {id}", letters.queue()),
        ));
    };
    let object = whole(&letter, payload);
    output.report(&text(&object), &object)?;
    Ok(Exit::Done)
}

/// All that is known of it; the payload only where it was asked for.
fn whole(letter: &Letter, payload: bool) -> Value {
    let mut whole = object(&letter.info);
    whole["properties"] = letter.message.properties.clone().into();
    whole["headers"] = letter.message.headers.clone().into();
    if let Some(job) = &letter.envelope {
        whole["job"] = json!({
            "attempt": job.attempt, "deferrals": job.deferrals, "redeliveries": job.redeliveries, "priority": job.priority,
            "correlation_id": job.correlation_id, "metadata": job.metadata,
            "traceparent": job.trace.as_ref().map(|trace| trace.traceparent()),
        });
    }
    if payload {
        // As text, so that no digit changes.
        let body = || String::from_utf8_lossy(&letter.message.body).into_owned();
        let text = letter.envelope.as_ref().map_or_else(body, |job| job.payload.get().to_owned());
        whole["payload"] = text.into();
    }
    whole
}

/// What a person looks for first, in this order.
const FIRST: [&str; 8] = ["id", "type", "queue", "cause", "reason", "attempts", "dead_at", "enqueued_at"];

/// One line for each thing that is known.
fn text(whole: &Value) -> String {
    let mut lines = Vec::new();
    let first = FIRST.iter().filter_map(|name| Some((*name, whole.get(*name)?)));
    let others = whole.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value));
    for (name, value) in first.chain(others.filter(|(name, _)| !FIRST.contains(name))) {
        match value {
            Value::Null => {}
            Value::Object(inner) => {
                let is_known = |value: &Value| !value.is_null() && value != &json!({});
                let known = inner.iter().filter(|(_, value)| is_known(value));
                lines.extend(known.map(|(key, value)| format!("{name}.{key}: {}", plain(value))));
            }
            _ => lines.push(format!("{name}: {}", plain(value))),
        }
    }
    lines.join("\n")
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => one_line(text),
        // A number with its type is a number to people.
        Value::Object(tagged) if tagged.len() == 1 && tagged.keys().all(|key| key.starts_with('$')) => {
            tagged.values().map(plain).collect()
        }
        other => other.to_string(),
    }
}
