//! Several inserts in one statement of PostgreSQL. Each happens only if the one before it has written all its rows.

use crate::{
    Result,
    database::{connection::Value, transaction::Transaction},
};

pub(crate) struct Insert {
    /// The statement up to the place of its `where`.
    pub(crate) start: String,
    pub(crate) on_conflict: String,
    pub(crate) values: Vec<Value<'static>>,
    /// Greater than zero.
    pub(crate) rows: usize,
}

/// Runs inserts in their order, and returns the number of rows that they have written. No two may write the same row.
pub(crate) async fn run(tx: &mut Transaction<'_>, comment: &str, inserts: Vec<Insert>) -> Result<usize> {
    let mut steps = Vec::new();
    let mut counts = Vec::new();
    let mut values = Vec::new();
    let mut rows_before = None;
    for (step, insert) in inserts.into_iter().enumerate() {
        let test = counts.last().map(|count| format!("where {count} = ?")).unwrap_or_default();
        steps.push(format!("step_{step} as ({} {test} {} returning 1)", insert.start, insert.on_conflict));
        values.extend(insert.values);
        values.extend(rows_before.replace(Value::from(insert.rows as u64)));
        counts.push(format!("(select count(*) from step_{step})"));
    }
    let sql = format!("{comment}with {} select {}", steps.join(", "), counts.join(" + "));
    Ok(tx.query_one::<u64>(&sql, &values).await? as usize)
}
