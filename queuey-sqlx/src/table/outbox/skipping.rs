//! Skips time for the delayed rows, in tests of applications.

use std::time::Duration;

use crate::{
    Result,
    database::{Transaction, values},
    table::{
        outbox::{ASLEEP, selection::Selection},
        time::duration_of,
    },
};

/// Returns the time until the next row is due, or [`Duration::MAX`] if none will be.
pub(crate) async fn time_until_due(tx: &mut Transaction<'_>, selection: &Selection) -> Result<Duration> {
    let mut values = Vec::new();
    let conditions = selection.conditions(tx.dialect, &mut values);
    let sql = format!("select min(due_at) - NOW_MS from queuey_outbox where due_at < {ASLEEP}{conditions}");
    Ok(tx.query_one::<Option<i64>>(&sql, &values).await?.map_or(Duration::MAX, duration_of))
}

/// Makes the rows of a selection and the debounced keys of its scope due earlier.
pub(crate) async fn advance(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    scope: &str,
    by: Duration,
) -> Result<()> {
    let mut values = values![by].to_vec();
    let conditions = selection.conditions(tx.dialect, &mut values);
    tx.execute(
        &format!("update queuey_outbox set due_at = due_at - ? where due_at < {ASLEEP}{conditions}"),
        &values,
    )
    .await?;
    let sql = format!(
        "update queuey_once set due_at = due_at - ?, latest_at = latest_at - ? where {} = ? and due_at > NOW_MS",
        tx.dialect.exact("scope")
    );
    tx.execute(&sql, &values![by, by, scope]).await.map(drop)
}
