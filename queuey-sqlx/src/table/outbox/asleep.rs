//! The statements on the outbox rows of the jobs that wait for a signal.
//!
//! Such a row never falls due by itself, so no relay reads or locks it. Its wait in `queuey_signals` has the deadline. Earlier
//! versions take the row for a delayed one.

use queuey_core::Envelope;
use uuid::Uuid;

use super::{ASLEEP, comment, for_rows, one_of_rows, text_of, with_ids};
use crate::{
    Result,
    database::{Dialect, Transaction, values},
};

/// Returns the id of the new row.
pub(crate) async fn insert(tx: &mut Transaction<'_>, scope: &str, job: &Envelope) -> Result<i64> {
    let sql = format!(
        "{}insert into queuey_outbox (due_at, scope, envelope) values ({ASLEEP}, ?, ?)",
        comment(true)
    );
    let values = values![scope, text_of(job)];
    if tx.dialect != Dialect::MySql {
        return tx.query_one(&format!("{sql} returning id"), &values).await;
    }
    tx.execute(&sql, &values).await?;
    tx.query_one("select cast(last_insert_id() as signed)", &[]).await
}

/// Makes those of the rows due that are asleep. On MySQL, it waits for a relay that has locked any other.
pub(crate) async fn wake(tx: &mut Transaction<'_>, rows: &[i64]) -> Result<()> {
    // The sum keeps the planner from the index of the due times, in which all these rows are equal.
    let statement = format!("update queuey_outbox set due_at = NOW_MS where due_at + 0 = {ASLEEP} and");
    tx.script(&for_rows(tx.dialect, &statement, rows)).await
}

/// Returns those of the rows that are asleep.
pub(crate) async fn among(tx: &mut Transaction<'_>, rows: &[i64]) -> Result<Vec<i64>> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let ids = with_ids(tx.dialect, &one_of_rows(tx.dialect, rows));
    tx.query_uncached(&format!("select id from queuey_outbox where due_at + 0 = {ASLEEP} and {ids}"), &[])
        .await
}

/// Deletes a row if this job is asleep in it. After a failover, a new row may have the id of a lost row.
pub(crate) async fn delete(tx: &mut Transaction<'_>, row: i64, job_id: Uuid) -> Result<()> {
    let statement =
        format!("delete from queuey_outbox where due_at + 0 = {ASLEEP} and envelope like '%{job_id}%' and");
    tx.script(&for_rows(tx.dialect, &statement, &[row])).await
}
