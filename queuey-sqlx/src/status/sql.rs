//! Transactions and lists of values for the status tables.

use std::time::Duration;

use serde::de::{DeserializeOwned, IntoDeserializer, value::Error as ValueError};
use sqlx::{Pool, pool::PoolConnection};
use uuid::Uuid;

use super::jobs::MAX_ROWS;
use crate::{
    Database, Error, Result,
    db::{LockWait, Step, Value, list, migration::lacks_table, transact, within},
};

/// Time limit of one transaction. It exceeds the time for which a stopped process can keep a lock.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// A transaction that changes statuses. Dropping it closes its connection, which rolls it back.
pub(crate) struct Write<DB: Database> {
    connection: PoolConnection<DB>,
    is_open: bool,
}

impl<DB: Database> Write<DB> {
    pub(crate) async fn begin(pool: &Pool<DB>) -> Result<Self> {
        Self::begin_with(pool, LockWait::Full).await
    }

    pub(crate) async fn begin_with(pool: &Pool<DB>, wait: LockWait) -> Result<Self> {
        let mut write = Write { connection: pool.acquire().await?, is_open: true };
        let script =
            format!("{}; {}", DB::BEGIN_WRITE, DB::LOCK_WAITS.map_or("", |waits| waits[wait as usize]));
        let begun = DB::script(&mut *write.connection, &script).await;
        // A busy SQLite begins nothing. Closing could end a database that exists only in memory.
        write.is_open = begun.is_ok() || DB::LOCKS_ROWS;
        Ok(begun.map(|()| write)?)
    }

    pub(crate) fn connection(&mut self) -> &mut DB::Connection {
        &mut self.connection
    }

    /// Commits after `Ok`, and otherwise rolls back.
    pub(crate) async fn finish<T>(mut self, result: Result<T>) -> Result<T> {
        let script = format!("{}{}", if result.is_ok() { "commit" } else { "rollback" }, DB::AFTER_WRITE);
        let ended = DB::script(&mut *self.connection, &script).await;
        self.is_open = ended.is_err();
        let value = result.map_err(explain)?;
        Ok(ended.map(|()| value)?)
    }
}

impl<DB: Database> Drop for Write<DB> {
    fn drop(&mut self) {
        if self.is_open {
            self.connection.close_on_drop();
        }
    }
}

/// Runs a query on a connection of the pool.
pub(crate) async fn read<DB: Database>(
    pool: &Pool<DB>,
    sql: &str,
    values: &[Value<'_>],
) -> Result<Vec<DB::Row>> {
    let reading = transact!(Step::begin(pool), |connection| Ok(DB::fetch(connection, sql, values).await?));
    within(TIMEOUT, reading).await.map_err(explain)
}

/// Reads the rows of a table that have these ids, and locks them if `is_locking`.
pub(super) async fn select<DB: Database>(
    connection: &mut DB::Connection,
    (table, columns): (&str, &str),
    ids: &[Uuid],
    is_locking: bool,
) -> Result<Vec<DB::Row>> {
    let (mut ids, mut rows) = (ids.to_vec(), Vec::new());
    ids.sort_unstable();
    ids.dedup();
    for ids in ids.chunks(MAX_ROWS) {
        let (ids, mut values) = (Vec::from_iter(ids.iter().map(Uuid::to_string)), Vec::new());
        let joined = if DB::HAS_ARRAYS { format!("{{{}}}", ids.join(",")) } else { String::new() };
        let condition = if DB::HAS_ARRAYS {
            values.push(Value::Text(&joined));
            "= any(?::text[])".to_owned()
        } else {
            format!("in {}", list(&mut values, &ids))
        };
        let (hint, lock) = (DB::BY_PRIMARY_KEY, if DB::LOCKS_ROWS && is_locking { "for update" } else { "" });
        let sql = format!("select {columns} from {table} {hint} where id {condition} order by id {lock}");
        rows.extend(DB::fetch(connection, &sql, &values).await?);
    }
    Ok(rows)
}

/// Returns a script that runs a statement for all these ids. The statement ends with the name of their column.
pub(super) fn for_ids<DB: Database>(statement: &str, ids: &[Uuid]) -> String {
    let ids = Vec::from_iter(ids.iter().map(|id| format!("'{id}'")));
    ids.chunks(DB::MAX_IDS_PER_STATEMENT).map(|ids| format!("{statement} in ({});", ids.join(","))).collect()
}

/// Inserts rows with one statement, and returns the number of affected rows. Each row has one value for each column,
/// of the same type in all rows.
pub(super) async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    (table, columns): (&str, &[&str]),
    values: &[Value<'_>],
    (verb, on_conflict): (&str, &str),
) -> Result<u64> {
    let (names, count) = (columns.join(", "), values.len() / columns.len());
    let start = format!("{verb} into {table} ({names})");
    if !DB::HAS_ARRAYS || count == 1 {
        let rows = vec![format!("({})", vec!["?"; columns.len()].join(", ")); count].join(", ");
        let sql = format!("{start} values {rows} {on_conflict}");
        return Ok(DB::execute_as(connection, count.is_power_of_two(), &sql, values).await?);
    }
    // Most columns have the same value in all rows. Their array is empty, which `unnest` pads with nulls.
    let (first, column) =
        (&values[..columns.len()], |index| values.iter().skip(index).step_by(columns.len()));
    let arrays = Vec::from_iter(first.iter().enumerate().map(|(index, first)| {
        if index > 0 && column(index).all(|value| value == first) {
            "{}".to_owned()
        } else {
            array(column(index))
        }
    }));
    let place = |value: &Value<'_>| if let Value::Text(_) = value { "?::text[]" } else { "?::bigint[]" };
    let places = Vec::from_iter(first.iter().map(place)).join(", ");
    let chosen = Vec::from_iter(columns.iter().map(|column| format!("coalesce({column}, ?)"))).join(", ");
    let sql = format!("{start} select {chosen} from unnest({places}) as new ({names}) {on_conflict}");
    let values = Vec::from_iter(first.iter().copied().chain(arrays.iter().map(|array| Value::Text(array))));
    Ok(DB::execute(connection, &sql, &values).await?)
}

/// Returns the text of an array for PostgreSQL.
fn array<'a>(values: impl Iterator<Item = &'a Value<'a>>) -> String {
    use std::fmt::Write;
    let mut array = String::from("{");
    for value in values {
        match value {
            Value::Integer(integer) => _ = write!(array, "{integer},"),
            Value::Text(text) if !text.contains(['"', '\\']) => array.extend(["\"", text, "\","]),
            Value::Text(text) => {
                array.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\\\""), "\","])
            }
        }
    }
    array.pop();
    array + "}"
}

/// Reads a column with the name of a state.
pub(super) fn state<DB: Database, S: DeserializeOwned>(row: &DB::Row, column: usize) -> Result<S> {
    let name = DB::text(row, column)?.into_deserializer();
    Ok(S::deserialize(name).map_err(|error: ValueError| sqlx::Error::Decode(error.into()))?)
}

/// Converts a count or a time for a column.
pub(super) fn signed(number: u64) -> Value<'static> {
    Value::Integer(number.try_into().unwrap_or(i64::MAX))
}

/// Converts a missing table into the error that says what to run.
pub(crate) fn explain(error: Error) -> Error {
    match error {
        Error::Database(error) if lacks_table(&error) => Error::NoStatusTables,
        other => other,
    }
}
