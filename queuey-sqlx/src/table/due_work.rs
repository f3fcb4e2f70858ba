//! Asks all tables of a sweep at once whether they have work.

use crate::{
    Result,
    database::Transaction,
    table::{jobs, tags},
};

/// The tables with the column from whose time on a sweep must visit a row.
const OF_STATUSES: [(&str, &str); 3] =
    [("queuey_groups", "check_at"), ("queuey_groups", "expires_at"), ("queuey_jobs", "expires_at")];
const OF_TAGS: [(&str, &str); 2] = [("queuey_limits", "check_at"), ("queuey_tags", "check_at")];

/// Returns `true` if a step of a sweep would find a row. Returns `false` without the tables of statuses.
pub(crate) async fn exists(tx: &mut Transaction<'_>) -> Result<bool> {
    if !jobs::is_usable(tx).await? {
        return Ok(false);
    }
    let mut columns = OF_STATUSES.to_vec();
    if tags::is_usable(tx).await? {
        columns.extend(OF_TAGS);
    }
    // The order makes the planner choose the index.
    let test = |(table, time)| {
        format!("(select 1 from {table} where {time} <= NOW_MS order by {time} limit 1) is not null")
    };
    let tests = Vec::from_iter(columns.into_iter().map(test)).join(" or ");
    tx.exists(&format!("select 1 from (select 1) one where {tests}"), &[]).await
}
