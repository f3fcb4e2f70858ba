//! Asks all tables of a sweep at once whether they have work.

use crate::{Result, database::Transaction};

/// The tables with the column from whose time on a sweep must visit a row.
const DUE_TIMES: [(&str, &str); 5] = [
    ("queuey_groups", "check_at"),
    ("queuey_groups", "expires_at"),
    ("queuey_jobs", "expires_at"),
    ("queuey_limits", "check_at"),
    ("queuey_tags", "check_at"),
];

/// Returns `true` if a step of a sweep would find a row.
pub(crate) async fn exists(tx: &mut Transaction<'_>) -> Result<bool> {
    // The order makes the planner choose the index.
    let test = |(table, time)| {
        format!("(select 1 from {table} where {time} <= NOW_MS order by {time} limit 1) is not null")
    };
    let tests = DUE_TIMES.map(test).join(" or ");
    tx.exists(&format!("select 1 from (select 1) one where {tests}"), &[]).await
}
