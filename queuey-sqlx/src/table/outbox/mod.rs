//! The table `queuey_outbox`.
//!
//! Rows are changed only by their ids, never by a range, because a row with a lower id can commit later.

use std::iter;

use queuey_core::{Envelope, outbox::OutboxRow, store::GROUP_KEY};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, MAX_ROWS, Transaction, Value,
        bulk::{Existing, Table, cut, join},
        columns, record, series,
        series::Insert,
        values,
    },
    table::{key_id::HELD, outbox::selection::Selection},
};

pub(crate) mod selection;
pub(crate) mod due;
pub(crate) mod held;
pub(crate) mod asleep;
pub(crate) mod dead_rows;
pub(crate) mod survey;
pub(crate) mod skipping;

/// Maximum number of rows in one insert. Databases limit the number of parameters.
const MAX_INSERTED_ROWS: usize = 1_000;

/// Size of an insert from which its rows can [be large](are_large).
const LARGE_INSERT_BYTES: usize = 512 << 10;

/// Mean size that the rows of such an insert must also reach.
const LARGE_ROW_BYTES: usize = 4 << 10;

/// The due time of a row that is [`asleep`]: the start of the year 9999.
const ASLEEP: i64 = 253_370_764_800_000;

const DELAYED: Table = Table { name: "queuey_outbox", primary_key: &["id"], from_now: Some("due_at") };

record! {
    pub(crate) struct StoredJob {
        row: i64 = "id",
        /// `None` if the row is malformed.
        job: Option<Envelope> = "envelope",
    }
}

impl StoredJob {
    pub(crate) fn has_job(&self, id: Uuid) -> bool {
        self.job.as_ref().is_some_and(|job| job.job_id == id)
    }
}

/// Inserts rows. If a relay polls for the rows, their commit notifies none.
pub(crate) async fn insert(
    tx: &mut Transaction<'_>,
    rows: &[OutboxRow],
    scope: &str,
    is_polled: bool,
) -> Result<()> {
    for rows in cut(rows, MAX_INSERTED_ROWS, |row| row.envelope.len()) {
        // Arrays give all numbers of rows one prepared statement.
        if tx.dialect == Dialect::Postgres && rows.len() > 1 && !are_large(rows) {
            series::run(tx, comment(is_polled), Vec::from_iter(insert_of(rows, scope))).await?;
        } else {
            insert_tuples(tx, rows, scope, is_polled).await?;
        }
    }
    Ok(())
}

/// Returns `true` if PostgreSQL would take longer to parse an array of the rows than to prepare a statement for their number.
fn are_large(rows: &[OutboxRow]) -> bool {
    let bytes: usize = rows.iter().map(|row| row.envelope.len()).sum();
    bytes >= LARGE_INSERT_BYTES.max(rows.len() * LARGE_ROW_BYTES)
}

/// Returns the time if the rows can be part of a [`series`].
pub(crate) async fn time_for_series(tx: &mut Transaction<'_>, rows: &[OutboxRow]) -> Result<Option<i64>> {
    if tx.dialect != Dialect::Postgres || cut(rows, MAX_INSERTED_ROWS, |row| row.envelope.len()).len() != 1 {
        return Ok(None);
    }
    tx.now().await.map(Some)
}

pub(crate) fn insert_of(rows: &[OutboxRow], scope: &str) -> Option<Insert> {
    let mut rows =
        Vec::from_iter(rows.iter().map(|row| columns! { due_at: row.delay_ms, envelope: &row.envelope }));
    if !scope.is_empty() {
        rows.iter_mut().for_each(|row| row.extend(columns! { scope: scope }));
    }
    DELAYED.insert_of(&rows, Existing::Refuse)
}

/// Returns the start of a statement, which the trigger of the table reads.
pub(crate) fn comment(is_polled: bool) -> &'static str {
    if is_polled { "/* polled */ " } else { "" }
}

async fn insert_tuples(
    tx: &mut Transaction<'_>,
    rows: &[OutboxRow],
    scope: &str,
    is_polled: bool,
) -> Result<()> {
    let (sql, values) = insert_of_tuples(rows, scope);
    tx.execute_as(rows.len().is_power_of_two(), &format!("{}{sql}", comment(is_polled)), &values)
        .await
        .map(drop)
}

fn insert_of_tuples<'a>(rows: &'a [OutboxRow], scope: &'a str) -> (String, Vec<Value<'a>>) {
    let (columns, tuple) = match scope {
        "" => ("due_at, envelope", "(NOW_MS + ?, ?)"),
        _ => ("due_at, envelope, scope", "(NOW_MS + ?, ?, ?)"),
    };
    let mut values = Vec::new();
    for row in rows {
        values.extend(values![row.delay_ms, &row.envelope]);
        if !scope.is_empty() {
            values.push(scope.into());
        }
    }
    let tuples = join(iter::repeat_n(tuple, rows.len()));
    (format!("insert into queuey_outbox ({columns}) values {tuples}"), values)
}

/// Wakes the relays at the commit, if the database can.
pub(crate) async fn notify_relays(tx: &mut Transaction<'_>) -> Result<()> {
    let sql = match tx.dialect {
        Dialect::Postgres if tx.is_own() => "notify queuey_outbox",
        // This fires the trigger of an enqueue. An application drops that to use `prepare transaction`, which refuses a `notify`.
        Dialect::Postgres => "insert into queuey_outbox (envelope) select '' where false",
        Dialect::MySql | Dialect::Sqlite => "",
    };
    tx.script(sql).await
}

/// Locks a row. Returns `None` if the row is missing or locked.
pub(crate) async fn try_lock(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    row: i64,
) -> Result<Option<StoredJob>> {
    let mut values = values![row].to_vec();
    let conditions = selection.conditions(tx.dialect, &mut values);
    let lock = tx.dialect.skip_locked();
    tx.query_optional(&format!("select COLUMNS from queuey_outbox where id = ?{conditions} {lock}"), &values)
        .await
}

/// Locks those of some rows that exist and are unlocked, and returns them.
pub(crate) async fn try_lock_all(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    rows: &[i64],
) -> Result<Vec<StoredJob>> {
    let mut locked = Vec::new();
    for rows in rows.chunks(MAX_ROWS) {
        let mut values = Vec::new();
        let conditions = selection.conditions(tx.dialect, &mut values);
        let ids = with_ids(tx.dialect, &one_of_rows(tx.dialect, rows));
        let sql =
            format!("select COLUMNS from queuey_outbox where {ids}{conditions} {}", tx.dialect.skip_locked());
        locked.extend(tx.query_uncached(&sql, &values).await?);
    }
    Ok(locked)
}

/// Returns all selected rows.
pub(crate) async fn read_all(tx: &mut Transaction<'_>, selection: &Selection) -> Result<Vec<StoredJob>> {
    let mut values = Vec::new();
    let conditions = selection.conditions(tx.dialect, &mut values);
    tx.query(&format!("select COLUMNS from queuey_outbox where true{conditions}"), &values).await
}

/// Returns the rows that are due between two times, and that mention an id.
pub(crate) async fn find_due_between(
    tx: &mut Transaction<'_>,
    from: i64,
    to: i64,
    id: Uuid,
) -> Result<Vec<StoredJob>> {
    let sql = "select COLUMNS from queuey_outbox where due_at >= ? and due_at <= ? and envelope like ?";
    tx.query(sql, &values![from, to, format!("%{id}%")]).await
}

/// Returns up to [`MAX_ROWS`] rows that follow the row `after`, mention a group, and have been enqueued with a long delay.
pub(crate) async fn find_delayed_of_group(
    tx: &mut Transaction<'_>,
    group: Uuid,
    delay_ms: i64,
    after: i64,
) -> Result<Vec<StoredJob>> {
    let sql = format!(
        "select COLUMNS from queuey_outbox where id > ? and due_at > NOW_MS + {delay_ms} \
         and due_at < {ASLEEP} and tries >= 0 and envelope like ? order by id limit {MAX_ROWS}"
    );
    tx.query(&sql, &values![after, format!(r#"%"{GROUP_KEY}":"{group}"%"#)]).await
}

/// Replaces the job of a locked row. A held row becomes due, so that a relay holds it in its new line.
pub(crate) async fn replace_job(tx: &mut Transaction<'_>, row: i64, job: &Envelope) -> Result<()> {
    let sql = format!(
        "update queuey_outbox set envelope = ?, error = null, \
         due_at = case when due_at >= {HELD} then NOW_MS else due_at end where id = ?"
    );
    tx.execute(&sql, &values![text_of(job), row]).await.map(drop)
}

/// Makes a locked row due with this job. Returns `false` unless the row was delayed.
pub(crate) async fn hasten(tx: &mut Transaction<'_>, row: i64, job: &Envelope) -> Result<bool> {
    let sql = format!(
        "update queuey_outbox set envelope = ?, due_at = NOW_MS where id = ? and due_at > NOW_MS and due_at < {ASLEEP}"
    );
    Ok(tx.execute(&sql, &values![text_of(job), row]).await? > 0)
}

/// Makes a row due again. Returns `false` unless the row was set aside.
pub(crate) async fn put_back(tx: &mut Transaction<'_>, row: i64) -> Result<bool> {
    let sql =
        "update queuey_outbox set due_at = NOW_MS, tries = 0, error = null where id = ? and due_at is null";
    Ok(tx.execute(sql, &values![row]).await? > 0)
}

/// Deletes rows. It may miss one that another transaction is changing.
pub(crate) async fn delete(tx: &mut Transaction<'_>, rows: &[i64]) -> Result<()> {
    tx.script(&for_rows(tx.dialect, "delete from queuey_outbox where", rows)).await
}

/// Deletes a row even if another transaction is changing it.
pub(crate) async fn delete_unlocked(tx: &mut Transaction<'_>, row: i64) -> Result<()> {
    tx.execute("delete from queuey_outbox where id = ?", &values![row]).await.map(drop)
}

/// Deletes a row if it still has this job. After a failover, a new row may have the id of a lost row.
pub(crate) async fn delete_if_job(tx: &mut Transaction<'_>, row: i64, job_id: Uuid) -> Result<()> {
    let statement = format!("delete from queuey_outbox where envelope like '%{job_id}%' and");
    tx.script(&for_rows(tx.dialect, &statement, &[row])).await
}

fn text_of(job: &Envelope) -> String {
    String::from_utf8_lossy(&job.to_bytes()).into_owned()
}

/// Returns a script that runs a statement for these rows. The statement ends before its last condition.
fn for_rows(dialect: Dialect, statement: &str, rows: &[i64]) -> String {
    let for_part = |rows| format!("{statement} {};", with_ids(dialect, &one_of_rows(dialect, rows)));
    rows.chunks(dialect.max_changed_rows()).map(for_part).collect()
}

/// Returns the test for these ids. PostgreSQL would ignore the order of [`with_ids`] for a list of one id.
fn one_of_rows(dialect: Dialect, rows: &[i64]) -> String {
    match dialect {
        Dialect::Postgres => format!("= any('{{{}}}'::bigint[])", join(rows)),
        _ => format!("in ({})", join(rows)),
    }
}

/// Returns the condition of a statement that changes the rows whose id passes a `test`, such as `in (1, 2)`. It may miss a row
/// that another transaction is changing.
fn with_ids(dialect: Dialect, test: &str) -> String {
    if dialect != Dialect::Postgres {
        return format!("id {test}");
    }
    // If the statistics say that the table is empty, the planner may read the whole index of due times for each id.
    // An order makes it choose the primary key. The second test tells partitions apart, and suits no index.
    format!("ctid = any(array(select ctid from queuey_outbox where id {test} order by id)) and id + 0 {test}")
}

/// Returns the table for reading in the order of due times. On MySQL, a table scan would wait for the rows of other relays
/// and of open transactions.
fn by_due_time(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::MySql => "queuey_outbox force index (queuey_outbox_due)",
        _ => "queuey_outbox",
    }
}
