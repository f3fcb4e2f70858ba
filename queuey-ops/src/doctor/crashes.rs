//! Names the jobs that may be killing their workers. No I/O.

use queuey_core::{backend::shell_word, control::RunNote};

use super::finding::{Finding, Severity, advised};
use crate::time::describe_time;

/// Maximum number of named jobs for each control log.
const MAX_NAMED: usize = 5;

/// Judges the suspects of one control log.
pub(super) fn judge(suspects: &[RunNote], now_ms: u64) -> Vec<Finding> {
    let doubt = match suspects.len() {
        1 => String::new(),
        count => {
            format!("{count} jobs have shared the latest crashes, and further crashes tell them apart. ")
        }
    };
    let describe = |RunNote { id, job_type, queue, redeliveries, at_ms, .. }: &RunNote| {
        // The dashboard reads backticks as markup.
        let [job_type, queue] = [job_type, queue].map(|name| name.replace('`', "'"));
        let facts = format!(
            "job {id} of the type `{job_type}` on `{queue}` may be killing its workers: it was redelivered {redeliveries} times, \
             workers have vanished before its end, and a worker last took it {}",
            describe_time(*at_ms, now_ms)
        );
        let advice = format!(
            "{doubt}`queuey cancel {id} --queue {}` discards the job, and so ends its crashes; to keep it, park it as the runbook says",
            shell_word(&queue)
        );
        advised(Severity::Warning, "crashes", &facts, advice)
    };
    suspects.iter().take(MAX_NAMED).map(describe).collect()
}
