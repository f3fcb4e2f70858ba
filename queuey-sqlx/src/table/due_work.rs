//! Asks all tables of a sweep at once whether they have work.

use crate::{Result, database::Transaction};

/// The tables with the column from whose time on a sweep must visit a row. Jobs wait for the first [`AWAITED`] of them.
const DUE_TIMES: [(&str, &str); 6] = [
    ("queuey_limits", "check_at"),
    ("queuey_signals", "check_at"),
    ("queuey_groups", "check_at"),
    ("queuey_groups", "expires_at"),
    ("queuey_jobs", "expires_at"),
    ("queuey_tags", "check_at"),
];

const AWAITED: usize = 2;

/// Returns `true` if a step of a sweep would find a row.
pub(crate) async fn exists(tx: &mut Transaction<'_>) -> Result<bool> {
    exists_in(tx, &DUE_TIMES).await
}

/// Returns `true` if a key or a wait needs its check.
pub(crate) async fn is_awaited(tx: &mut Transaction<'_>) -> Result<bool> {
    exists_in(tx, &DUE_TIMES[..AWAITED]).await
}

async fn exists_in(tx: &mut Transaction<'_>, due_times: &[(&str, &str)]) -> Result<bool> {
    // The order makes the planner choose the index.
    let test = |(table, time): &(&str, &str)| {
        format!("(select 1 from {table} where {time} <= NOW_MS order by {time} limit 1) is not null")
    };
    let tests = Vec::from_iter(due_times.iter().map(test)).join(" or ");
    tx.exists(&format!("select 1 from (select 1) one where {tests}"), &[]).await
}
