//! Formats the stored status of a job or a group for `queuey job` and `queuey jobs`.

use queuey_core::{
    AttemptError,
    outbox::{Blocker, LimitedKey},
    status::{Fraction, GroupStatus, Status, WaitStatus},
};
use serde_json::{Value, json};

use crate::{dead::format_details, output::format_count, time::format_epoch_ms};

/// Converts a job's status to its `--json` object. Includes the answer only if `payload` is set.
pub(crate) fn status_to_json(status: &Status, payload: bool) -> Value {
    let mut object = json!({
        "type": status.job_type, "queue": status.queue, "state": status.state, "progress": status.progress,
        "attempt": status.attempt, "runs": status.runs, "due": status.due_at_ms.and_then(format_epoch_ms),
        "updated_at": format_epoch_ms(status.updated_at_ms), "errors": errors_to_json(&status.errors),
        "tags": status.tags, "enqueued_at": status.enqueued_at_ms.and_then(format_epoch_ms),
        "started_at": status.started_at_ms.and_then(format_epoch_ms),
    });
    if let Some(reason) = &status.wait_reason {
        object["wait_reason"] = json!(reason);
    }
    if let Some(name) = &status.awaited_signal {
        object["awaited_signal"] = json!(name);
    }
    if payload {
        // Keep the answer as a string, because parsing it could round large numbers.
        object["answer"] = status.answer.as_ref().map(|answer| answer.get()).into();
    }
    object
}

/// Converts a wait to its `--json` object. Includes the value, as JSON text, only if `payload` is set.
pub(crate) fn wait_to_json(wait: &WaitStatus, payload: bool) -> Value {
    let mut object = json!({ "name": wait.name, "outcome": wait.outcome, "deadline": wait.deadline_ms.and_then(format_epoch_ms) });
    if payload {
        object["value"] = json!(wait.value);
    }
    object
}

/// Formats the waits of a job as lines that start with `wait.1.`, `wait.2.` and so on.
pub(crate) fn format_waits(waits: &[WaitStatus], payload: bool) -> String {
    let format = |(wait, number)| with_prefix(&format!("wait.{number}"), &wait_to_json(wait, payload));
    Vec::from_iter(waits.iter().zip(1_u32..).map(format)).join("\n")
}

pub(crate) fn errors_to_json(errors: &[AttemptError]) -> Value {
    let to_json = |error: &AttemptError| json!({ "attempt": error.attempt, "at": format_epoch_ms(error.at_ms), "message": error.message });
    errors.iter().map(to_json).collect()
}

pub(crate) fn key_to_json(key: &LimitedKey) -> Value {
    let blockers = key
        .blockers
        .iter()
        .map(|job| json!({ "id": job.id, "started_at": job.started_at_ms.and_then(format_epoch_ms) }));
    json!({
        "group": key.group, "key": key.key, "limit": key.limit, "running": key.running,
        "interrupted": key.interrupted, "waited_s": key.waited.map(|waited| waited.as_secs()), "blockers": Vec::from_iter(blockers),
        "paused_until": key.pause.as_ref().and_then(|pause| format_epoch_ms(pause.until_ms)),
        "pause_reason": key.pause.as_ref().map(|pause| &pause.reason),
    })
}

/// Formats the key of a held job as lines that start with `held_by.`.
pub(crate) fn format_key(key: &LimitedKey) -> String {
    let mut object = key_to_json(key);
    let describe = |job: &Blocker| {
        let message = match job.started_at_ms.and_then(format_epoch_ms) {
            _ if job.is_interrupted => "has lost its worker".to_owned(),
            Some(at) => format!("runs since {at}"),
            None => "is on its way to a worker".to_owned(),
        };
        json!({ "id": job.id, "message": message })
    };
    object["blockers"] = key.blockers.iter().map(describe).collect();
    with_prefix("held_by", &object)
}

pub(crate) fn group_to_json(group: &GroupStatus) -> Value {
    let mut object = json!({
        "id": group.id, "name": group.name, "state": group.state, "total": group.total, "ended": group.ended(),
        "created_at": format_epoch_ms(group.created_at_ms), "deadline": format_epoch_ms(group.deadline_ms),
    });
    for (state, count) in counts(group) {
        object[state] = count.into();
    }
    object
}

/// Formats a job's status as lines that start with `status.`.
pub(crate) fn format_status(status: &Status, payload: bool) -> String {
    let mut object = status_to_json(status, payload);
    object["progress"] = status.progress.map(format_bar).into();
    object["tags"] = (!status.tags.is_empty()).then(|| status.tags.join(", ")).into();
    with_prefix("status", &object)
}

/// Formats a group as lines that start with `group.`.
pub(crate) fn format_group(group: &GroupStatus) -> String {
    let members = counts(group).into_iter().filter(|(_, count)| *count > 0);
    let members = members.map(|(state, count)| format!("{} {state}", format_count(count)));
    let object = json!({
        "id": group.id, "name": group.name, "state": group.state, "progress": format_bar(group.completed()),
        "members": members.reduce(|list, next| format!("{list}, {next}")),
        "created_at": format_epoch_ms(group.created_at_ms), "deadline": format_epoch_ms(group.deadline_ms),
    });
    with_prefix("group", &object)
}

fn counts(group: &GroupStatus) -> [(&'static str, u64); 7] {
    [
        ("waiting", group.waiting),
        ("running", group.running),
        ("retrying", group.retrying),
        ("succeeded", group.succeeded),
        ("dead", group.dead),
        ("discarded", group.discarded),
        ("cancelled", group.cancelled),
    ]
}

fn with_prefix(prefix: &str, object: &Value) -> String {
    Vec::from_iter(format_details(object).lines().map(|line| format!("{prefix}.{line}"))).join("\n")
}

fn format_bar(progress: Fraction) -> String {
    let (done, total) = (format_count(progress.done), format_count(progress.total));
    format!("{} {done} of {total} ({}%)", progress.bar(), progress.percent())
}
