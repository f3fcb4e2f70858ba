//! Scans, texts, JSON objects and exit codes that the `dead` commands share.

use std::time::SystemTime;

use queuey_ops::{DeadLetterInfo, DeadLetters, Scan};
use serde_json::{Value, json};

use crate::{Exit, output::format_count, time::format_time};

/// Calls `visit` for each match of `scan`, and ends the scan. Returns the number of unread dead letters.
pub(super) async fn for_each_match<E: From<queuey_core::Error>>(
    scan: impl Future<Output = queuey_core::Result<Scan>>,
    mut visit: impl FnMut(DeadLetterInfo) -> Result<(), E>,
) -> Result<u64, E> {
    let mut scan = scan.await?;
    while let Some(info) = scan.next().await? {
        visit(info)?;
    }
    let unseen = scan.unseen();
    scan.end().await;
    Ok(unseen)
}

/// Says that a scan left `unseen` dead letters unread.
pub(super) fn describe_unseen(unseen: u64) -> String {
    format!("{} were not scanned: the scan reached its time or size limit", format_count(unseen))
}

/// Returns the exit code after a scan. Prints a message if a limit left dead letters unread.
pub(super) fn finish_scan(letters: &DeadLetters, unseen: u64) -> Exit {
    if unseen == 0 || letters.progress().is_stopped() {
        return interrupted_or(letters, Exit::Done);
    }
    message!("{}", describe_unseen(unseen));
    Exit::PartlyDone
}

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
