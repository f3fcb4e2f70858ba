//! The table `queuey_outbox`.
//!
//! Rows are changed only by their ids, never by a range, because a row with a lower id can commit later.

use std::time::Duration;

use queuey_core::Envelope;
use uuid::Uuid;

use crate::{
    database::{
        Database,
        Value::{Integer, Text},
        millis,
    },
    error::Result,
};

/// Maximum number of rows in one insert. Databases limit the number of parameters.
const MAX_INSERTED_ROWS: usize = 1_000;

/// Size from which an insert takes no further row. MySQL limits the size of a statement.
const MAX_INSERTED_BYTES: usize = 1 << 20;

/// An outbox row that the relay has stopped publishing after ten permanent failures.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SetAside {
    /// Id of the row, for [`Relay::put_back`](crate::Relay::put_back).
    pub row: i64,
    /// The job. `None` if the row is malformed.
    pub envelope: Option<Envelope>,
    /// The last error.
    pub error: String,
}

/// The state of the outbox table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboxStats {
    /// Time for which the oldest due row has waited for its next try. Zero if no row is due.
    pub lag: Duration,
    /// Number of rows that are set aside.
    pub set_aside: u64,
}

/// A row that is due.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DueRow {
    pub(crate) id: i64,
    /// Number of permanent failures so far.
    pub(crate) tries: i64,
}

pub(crate) async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    envelopes: &[Envelope],
    delay: Duration,
) -> Result<()> {
    let (mut bodies, mut bytes) = (Vec::new(), 0);
    for (position, envelope) in envelopes.iter().enumerate() {
        let body = String::from_utf8_lossy(&envelope.to_bytes()).into_owned();
        bytes += body.len();
        bodies.push(body);
        if bodies.len() == MAX_INSERTED_ROWS || bytes >= MAX_INSERTED_BYTES || position + 1 == envelopes.len()
        {
            let rows = vec!["(NOW_MS + ?, ?)"; bodies.len()].join(", ");
            let sql = format!("insert into queuey_outbox (due_at, envelope) values {rows}");
            let values = Vec::from_iter(bodies.iter().flat_map(|body| [Integer(millis(delay)), Text(body)]));
            DB::execute(connection, &sql, &values).await?;
            (bodies, bytes) = (Vec::new(), 0);
        }
    }
    Ok(())
}

/// Reads the oldest due rows, and locks them if the database can. A malformed row has the envelope `None`.
pub(crate) async fn take_due<DB: Database>(
    connection: &mut DB::Connection,
    limit: usize,
) -> Result<Vec<(DueRow, Option<Envelope>)>> {
    let (table, lock) = (DB::OUTBOX_BY_DUE, if DB::LOCKS_ROWS { "for update skip locked" } else { "" });
    let sql = format!(
        "select id, tries, envelope from {table} where due_at <= NOW_MS \
         order by due_at, id limit {limit} {lock}"
    );
    let rows = DB::fetch(connection, &sql, &[]).await?;
    let read =
        |row| Ok((DueRow { id: DB::integer(row, 0)?, tries: DB::integer(row, 1)? }, envelope::<DB>(row, 2)));
    rows.iter().map(read).collect()
}

pub(crate) async fn delete<DB: Database>(connection: &mut DB::Connection, ids: &[i64]) -> Result<()> {
    change::<DB>(connection, "delete from queuey_outbox", ids).await
}

/// Deletes rows if they still have these jobs. After a failover, a new row may have the id of a lost row.
pub(crate) async fn delete_jobs<DB: Database>(
    connection: &mut DB::Connection,
    rows: &[(i64, Uuid)],
) -> Result<()> {
    for (id, job_id) in rows {
        let sql = "delete from queuey_outbox where id = ? and envelope like ?";
        DB::execute(connection, sql, &[Integer(*id), Text(&format!("%{job_id}%"))]).await?;
    }
    Ok(())
}

/// Makes rows due after `pause`, without counting a try.
pub(crate) async fn postpone<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[i64],
    pause: Duration,
) -> Result<()> {
    let update = format!("update queuey_outbox set due_at = NOW_MS + {}", millis(pause));
    change::<DB>(connection, &update, ids).await
}

/// Counts a permanent failure. The row is due after `pause`, or is set aside if `pause` is `None`.
pub(crate) async fn record_failure<DB: Database>(
    connection: &mut DB::Connection,
    id: i64,
    error: &str,
    pause: Option<Duration>,
) -> Result<()> {
    let sql = "update queuey_outbox \
        set tries = tries + 1, error = ?, due_at = NOW_MS + nullif(?, -1) where id = ?";
    // PostgreSQL refuses text with a zero byte.
    let error = error.replace('\0', " ");
    DB::execute(connection, sql, &[Text(&error), Integer(pause.map_or(-1, millis)), Integer(id)]).await?;
    Ok(())
}

pub(crate) async fn list_set_aside<DB: Database>(
    connection: &mut DB::Connection,
    limit: u32,
) -> Result<Vec<SetAside>> {
    let sql = "select id, envelope, coalesce(error, '') from queuey_outbox \
        where due_at is null order by due_at, id limit ?";
    let rows = DB::fetch(connection, sql, &[Integer(limit.into())]).await?;
    let read = |row| {
        Ok(SetAside {
            row: DB::integer(row, 0)?,
            envelope: envelope::<DB>(row, 1),
            error: DB::text(row, 2)?.to_owned(),
        })
    };
    rows.iter().map(read).collect()
}

/// Makes a row due again. Returns `false` unless the row was set aside.
pub(crate) async fn put_back<DB: Database>(connection: &mut DB::Connection, id: i64) -> Result<bool> {
    let sql = "update queuey_outbox set due_at = NOW_MS, tries = 0 where id = ? and due_at is null";
    Ok(DB::execute(connection, sql, &[Integer(id)]).await? > 0)
}

pub(crate) async fn stats<DB: Database>(connection: &mut DB::Connection) -> Result<OutboxStats> {
    // With `min`, a PostgreSQL plan that was cached for an empty table reads the whole backlog.
    let sql = "select coalesce(NOW_MS - \
        (select due_at from queuey_outbox where due_at is not null order by due_at limit 1), 0), \
        (select count(*) from queuey_outbox where due_at is null)";
    let row = DB::fetch(connection, sql, &[]).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    let read = |column| DB::integer(&row, column).map(|value| u64::try_from(value).unwrap_or(0));
    Ok(OutboxStats { lag: Duration::from_millis(read(0)?), set_aside: read(1)? })
}

/// Applies an update or a delete to the rows with these ids.
async fn change<DB: Database>(connection: &mut DB::Connection, statement: &str, ids: &[i64]) -> Result<()> {
    if !ids.is_empty() {
        let ids: Vec<_> = ids.iter().map(i64::to_string).collect();
        let for_ids = |ids: &[String]| format!("{statement} where id in ({});", ids.join(","));
        let script: String = ids.chunks(DB::MAX_IDS_PER_STATEMENT).map(for_ids).collect();
        DB::script(connection, &script).await?;
    }
    Ok(())
}

fn envelope<DB: Database>(row: &DB::Row, column: usize) -> Option<Envelope> {
    Envelope::from_bytes(DB::text(row, column).ok()?.as_bytes()).ok()
}
