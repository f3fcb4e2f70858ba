//! Texts, JSON objects and exit codes that the `dead` commands share.

use std::time::SystemTime;

use queuey_ops::{DeadLetterInfo, DeadLetters};
use serde_json::{Value, json};

use crate::{exit::Exit, output::format_count, time::format_time};

/// Formats a count as a sentence that ends in `what`, such as `1 dead letter is left`.
pub(super) fn describe_remaining(number: u64, what: &str) -> String {
    let subject = if number == 1 { "dead letter is" } else { "dead letters are" };
    format!("{} {subject} {what}", format_count(number))
}

/// Returns [`Exit::Interrupted`] if the operation was stopped, and `otherwise` if not.
pub(super) fn interrupted_or(letters: &DeadLetters, otherwise: Exit) -> Exit {
    if letters.progress().is_stopped() { Exit::Interrupted } else { otherwise }
}

/// Converts the summary of a dead letter to its `--json` object.
pub(super) fn info_to_json(info: &DeadLetterInfo) -> Value {
    let time = |time: Option<SystemTime>| time.and_then(format_time);
    json!({
        "id": info.id,
        "type": info.job_type,
        "queue": info.queue,
        "cause": info.cause,
        "attempts": info.attempts,
        "replays": info.replays,
        "enqueued_at": time(info.enqueued_at),
        "dead_at": time(info.dead_at),
        "size": info.size,
        "reason": info.reason,
    })
}

/// Formats a count as `30,000`, or as `at least 30,000` if the scan left dead letters unread.
pub(super) fn format_lower_bound(number: u64, unseen: u64) -> String {
    if unseen > 0 { format!("at least {}", format_count(number)) } else { format_count(number) }
}
