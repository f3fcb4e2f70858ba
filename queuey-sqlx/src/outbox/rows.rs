//! The table `queuey_outbox`.
//!
//! Rows are changed only by their ids, never by a range, because a row with a lower id can commit later.

use std::time::Duration;

use queuey_core::{Envelope, outbox::OutboxRow, store::sql_millis as millis};
use uuid::Uuid;

use crate::{
    Database, Error, Result,
    db::{
        Value,
        Value::{Integer, Text},
        list,
        migration::lacks_column,
        storable,
    },
};

/// Length to which the error of a row is cut.
const MAX_ERROR_CHARACTERS: usize = 2_000;

/// Maximum number of rows in one insert. Databases limit the number of parameters.
const MAX_INSERTED_ROWS: usize = 1_000;

/// Size from which an insert takes no further row. MySQL limits the size of a statement.
pub(super) const MAX_INSERTED_BYTES: usize = 1 << 20;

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
    /// Time for which the oldest due row has been due. Zero if no row is due.
    pub lag: Duration,
    /// Number of rows that are set aside.
    pub set_aside: u64,
}

/// A row that is due.
#[derive(Debug)]
pub(crate) struct DueRow {
    pub(crate) id: i64,
    /// Number of permanent failures so far, or [`ADMITTED`](super::held::ADMITTED).
    pub(crate) tries: i64,
    pub(crate) due_at: i64,
    /// See [`Dialect::LABEL`](crate::db::Dialect::LABEL).
    pub(crate) label: String,
}

/// Selects rows by their scope and their [label](crate::db::Dialect::LABEL).
#[derive(Debug, Default, Clone)]
pub(crate) struct Selection {
    /// `None` for any scope, and for a table without that column.
    pub(crate) scope: Option<String>,
    /// `None` for any label.
    pub(crate) only: Option<Vec<String>>,
    /// True if the labels of all events count as part of `only`.
    pub(crate) has_events: bool,
    pub(crate) except: Vec<String>,
}

impl Selection {
    /// Selects the rows of a scope, or all rows with `None`.
    pub(crate) fn of_scope(scope: Option<&str>, is_migrated: bool) -> Result<Self> {
        if !is_migrated && scope.is_some_and(|scope| !scope.is_empty()) {
            return Err(Error::NotMigrated { feature: "a scope" });
        }
        Ok(Selection { scope: scope.filter(|_| is_migrated).map(str::to_owned), ..Selection::default() })
    }

    /// Returns the part of this selection that has one of `labels`.
    pub(crate) fn within(&self, mut labels: Vec<String>) -> Self {
        let is_event = |label: &String| self.has_events && label.starts_with(EVENT_LABEL);
        labels.retain(|label| is_event(label) || self.only.as_ref().is_none_or(|own| own.contains(label)));
        Selection { scope: self.scope.clone(), only: Some(labels), ..Selection::default() }
    }

    /// Appends the selection's values, and returns its conditions, each after an `and`.
    pub(crate) fn conditions<'a, DB: Database>(&'a self, values: &mut Vec<Value<'a>>) -> String {
        let mut sql = String::new();
        if let Some(scope) = &self.scope {
            values.push(Text(scope));
            sql += " and scope = ?";
        }
        if let Some(only) = &self.only {
            let events = self.has_events.then(|| format!(" or {} like '{EVENT_LABEL}%'", DB::LABEL));
            sql += &format!(" and ({} in {}{})", DB::LABEL, list(values, only), events.unwrap_or_default());
        }
        if !self.except.is_empty() {
            sql += &format!(" and {} not in {}", DB::LABEL, list(values, &self.except));
        }
        sql
    }
}

/// The label of the events without an order. Those with an order have their exchange behind it.
pub(crate) const EVENT_LABEL: &str = "exchange:";

/// Returns the label of the rows of a queue.
pub(crate) fn label(queue: &str) -> String {
    serde_json::Value::from(queue).to_string().split('"').nth(1).unwrap_or_default().to_owned()
}

/// Inserts rows. Without a scope, the statement also works on tables of version 1. If a relay polls for the rows,
/// their commit notifies none.
pub(crate) async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    mut rows: &[OutboxRow],
    scope: &str,
    is_polled: bool,
) -> Result<()> {
    let start = DB::POLLED_INSERT.filter(|_| is_polled).unwrap_or_default();
    let scope = (!scope.is_empty()).then_some(Text(scope));
    let (column, place) = if scope.is_some() { (", scope", ", ?") } else { ("", "") };
    while !rows.is_empty() {
        let mut bytes = 0;
        let fits = |row: &&OutboxRow| {
            let before = bytes;
            bytes += row.envelope.len();
            before < MAX_INSERTED_BYTES
        };
        let count = rows.iter().take(MAX_INSERTED_ROWS).take_while(fits).count();
        let places = vec![format!("(NOW_MS + ?, ?{place})"); count].join(", ");
        let sql = format!("{start}insert into queuey_outbox (due_at, envelope{column}) values {places}");
        let values = rows[..count].iter().map(|row| [Integer(row.delay_ms), Text(&row.envelope)]);
        let values = Vec::from_iter(values.flat_map(|values| values.into_iter().chain(scope)));
        DB::execute_as(connection, count.is_power_of_two(), &sql, &values).await.map_err(|error| {
            match lacks_column(&error, "scope") {
                true => Error::NotMigrated { feature: "a scope" },
                false => error.into(),
            }
        })?;
        rows = &rows[count..];
    }
    Ok(())
}

/// A due row with its job, which is `None` if the row is malformed.
pub(crate) type Taken = (DueRow, Option<Envelope>);

/// The end of the due rows at which a batch begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum End {
    #[default]
    Oldest,
    Newest,
}

/// Reads due rows, the oldest first, and locks them if the database can. Also returns `true` if further rows may be due.
pub(crate) async fn take_due<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
    (end, limit): (End, usize),
) -> Result<(Vec<Taken>, bool)> {
    let (direction, beyond, start) =
        if end == End::Oldest { ("", '>', i64::MIN) } else { ("desc", '<', i64::MAX) };
    let (mut values, lock) = (Vec::new(), if DB::LOCKS_ROWS { "for update skip locked" } else { "" });
    let (table, conditions) = (DB::OUTBOX_BY_DUE, selection.conditions::<DB>(&mut values));
    let columns = "id, tries, due_at, envelope";
    let (due, order) = (
        format!("{table} where due_at <= NOW_MS{conditions}"),
        format!("order by due_at {direction}, id {direction} limit {limit}"),
    );
    let Some(by_id) = DB::OUTBOX_BY_ID else {
        let rows =
            DB::fetch(connection, &format!("select {columns} from {due} {order} {lock}"), &values).await?;
        return Ok((read_taken::<DB>(&rows)?, rows.len() == limit));
    };
    let (mut last_due, mut last_id) = (start, 0);
    loop {
        let sql = format!(
            "select id, due_at from {due} and (due_at {beyond} ? or (due_at = ? and id {beyond} ?)) {order}"
        );
        let after = [&values[..], &[last_due, last_due, last_id].map(Integer)].concat();
        let page = DB::fetch(connection, &sql, &after).await?;
        let Some(last) = page.last() else { return Ok((Vec::new(), false)) };
        (last_id, last_due) = (DB::integer(last, 0)?, DB::integer(last, 1)?);
        let mut ids =
            page.iter().map(|row| DB::integer(row, 0).map(Integer)).collect::<Result<Vec<_>, _>>()?;
        ids.resize(ids.len().next_power_of_two(), Integer(last_id));
        let places = vec!["?"; ids.len()].join(", ");
        let sql = format!("select {columns} from {by_id} where id in ({places}) and due_at <= NOW_MS {lock}");
        let rows = read_taken::<DB>(&DB::fetch(connection, &sql, &ids).await?)?;
        if !rows.is_empty() || page.len() < limit {
            return Ok((rows, page.len() == limit));
        }
    }
}

fn read_taken<DB: Database>(rows: &[DB::Row]) -> Result<Vec<Taken>> {
    let read = |row| {
        let (id, tries, due_at) = (DB::integer(row, 0)?, DB::integer(row, 1)?, DB::integer(row, 2)?);
        let after_name = DB::text(row, 3).unwrap_or_default().split_once(r#""queue":""#);
        let label = after_name.and_then(|(_, rest)| rest.split('"').next()).unwrap_or_default().to_owned();
        Ok((DueRow { id, tries, due_at, label }, envelope::<DB>(row, 3)))
    };
    let mut taken = rows.iter().map(read).collect::<Result<Vec<Taken>>>()?;
    taken.sort_unstable_by_key(|(row, _)| (row.due_at, row.id));
    Ok(taken)
}

/// Returns the ids of the oldest rows that are due up to `due_at` or now, including the rows of other relays.
pub(crate) async fn oldest<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
    due_at: Option<i64>,
    limit: usize,
) -> Result<Vec<i64>> {
    let (mut values, time) = (Vec::from_iter(due_at.map(Integer)), due_at.map_or("NOW_MS", |_| "?"));
    let (table, conditions) = (DB::OUTBOX_BY_DUE, selection.conditions::<DB>(&mut values));
    let sql =
        format!("select id from {table} where due_at <= {time}{conditions} order by due_at, id limit ?");
    values.push(Integer(limit as i64));
    DB::fetch(connection, &sql, &values).await?.iter().map(|row| Ok(DB::integer(row, 0)?)).collect()
}

/// Returns the [condition](crate::db::Dialect::outbox_ids) for one row.
fn row_with<DB: Database>(id: i64) -> String {
    DB::outbox_ids(&format!("= {id}"))
}

/// Deletes rows. It may miss one that another transaction is changing.
pub(crate) async fn delete<DB: Database>(connection: &mut DB::Connection, ids: &[i64]) -> Result<()> {
    if !ids.is_empty() {
        let ids: Vec<_> = ids.iter().map(i64::to_string).collect();
        let for_ids = |ids: &[String]| {
            format!("delete from queuey_outbox where {};", DB::outbox_ids(&format!("in ({})", ids.join(","))))
        };
        let script: String = ids.chunks(DB::MAX_IDS_PER_STATEMENT).map(for_ids).collect();
        DB::script(connection, &script).await?;
    }
    Ok(())
}

/// Deletes rows if they still have these jobs. After a failover, a new row may have the id of a lost row.
pub(crate) async fn delete_jobs<DB: Database>(
    connection: &mut DB::Connection,
    rows: &[(i64, Uuid)],
) -> Result<()> {
    for (id, job_id) in rows {
        let sql =
            format!("delete from queuey_outbox where {} and envelope like '%{job_id}%'", row_with::<DB>(*id));
        DB::script(connection, &sql).await?;
    }
    Ok(())
}

/// Makes a row due at a time of the database. An admitted row then needs a place again.
pub(crate) async fn postpone<DB: Database>(
    connection: &mut DB::Connection,
    id: i64,
    due_at: i64,
) -> Result<()> {
    let sql = format!(
        "update queuey_outbox set due_at = {due_at}, tries = case when tries < 0 then 0 else tries end where {}",
        row_with::<DB>(id)
    );
    Ok(DB::script(connection, &sql).await?)
}

/// The consequence of a failed publish for its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Penalty {
    /// The row keeps its place and its tries.
    None,
    /// The row uses up a try, and keeps its place.
    Try,
    /// The row uses up a try, and is due after this pause.
    Pause(Duration),
    SetAside,
}

pub(crate) async fn record_failure<DB: Database>(
    connection: &mut DB::Connection,
    id: i64,
    error: &str,
    penalty: Penalty,
) -> Result<()> {
    let tries = ", tries = case when tries < 0 then 1 else tries + 1 end";
    let changes = match penalty {
        Penalty::None => String::new(),
        Penalty::Try => tries.to_owned(),
        Penalty::Pause(pause) => format!("{tries}, due_at = NOW_MS + {}", millis(pause)),
        Penalty::SetAside => format!("{tries}, due_at = null"),
    };
    let sql = format!("update queuey_outbox set error = ?{changes} where {}", row_with::<DB>(id));
    DB::execute_as(connection, false, &sql, &[Text(&storable(error, MAX_ERROR_CHARACTERS))]).await?;
    Ok(())
}

pub(crate) async fn list_set_aside<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
    limit: u32,
) -> Result<Vec<SetAside>> {
    let mut values = Vec::new();
    let sql = format!(
        "select id, envelope, coalesce(error, '') from queuey_outbox where due_at is null{} \
         order by due_at, id limit ?",
        selection.conditions::<DB>(&mut values)
    );
    values.push(Integer(limit.into()));
    let rows = DB::fetch(connection, &sql, &values).await?;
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
    let sql =
        "update queuey_outbox set due_at = NOW_MS, tries = 0, error = null where id = ? and due_at is null";
    Ok(DB::execute(connection, sql, &[Integer(id)]).await? > 0)
}

pub(crate) async fn stats<DB: Database>(
    connection: &mut DB::Connection,
    selection: &Selection,
) -> Result<OutboxStats> {
    let mut values = Vec::new();
    let (first, second) = (selection.conditions::<DB>(&mut values), selection.conditions::<DB>(&mut values));
    // With `min`, a PostgreSQL plan that was cached for an empty table reads the whole backlog.
    let sql = format!(
        "select coalesce(NOW_MS - \
        (select due_at from queuey_outbox where due_at <= NOW_MS{first} order by due_at limit 1), 0), \
        (select count(*) from queuey_outbox where due_at is null{second})"
    );
    let row = DB::fetch(connection, &sql, &values).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    Ok(OutboxStats {
        lag: Duration::from_millis(unsigned::<DB>(&row, 0)?),
        set_aside: unsigned::<DB>(&row, 1)?,
    })
}

/// Reads an integer column. A negative value becomes zero.
pub(crate) fn unsigned<DB: Database>(row: &DB::Row, column: usize) -> Result<u64> {
    Ok(u64::try_from(DB::integer(row, column)?).unwrap_or(0))
}

pub(crate) fn envelope<DB: Database>(row: &DB::Row, column: usize) -> Option<Envelope> {
    Envelope::from_bytes(DB::text(row, column).ok()?.as_bytes()).ok()
}
