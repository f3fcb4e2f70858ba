//! The rows of `queuey stats --types`.

use queuey_core::{backend::now_ms, control::WorkerReport};
use queuey_ops::QueueActivity;
use serde_json::{Value, json};

use crate::output::sanitize_line;

pub(crate) const COLUMNS: [&str; 9] =
    ["queue", "type", "running", "runs", "failed_percent", "run_ms", "wait_ms", "slot_percent", "last_error"];

/// Returns one row for each job type of a queue, and says which figures are missing. `silent` is the number of consumers
/// without a report.
pub(crate) fn rows(queue: &str, reports: &[WorkerReport], silent: u64) -> Vec<Value> {
    let activity = QueueActivity::of(queue, reports, now_ms());
    let idle = || {
        activity.sum.types.is_empty().then(|| format!("`{queue}` has run no job in the last five minutes"))
    };
    if let Some(text) = activity.describe_gap(queue, silent).or_else(idle) {
        message!("{}", sanitize_line(&text));
    }
    let row = |figures| {
        let mut row = json!(figures);
        row["queue"] = queue.into();
        row["missing_workers"] = (activity.older_workers + silent).into();
        row
    };
    activity.types().into_iter().map(row).collect()
}
