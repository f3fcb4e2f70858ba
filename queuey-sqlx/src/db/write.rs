//! The transactions and statements that write many rows.

use parking_lot::Mutex;
use sqlx::{Pool, pool::PoolConnection};

use super::{LockWait, TIMEOUT, Value, list, migration::is_lock_timeout, within};
use crate::{Database, Result};

const FROM_NOW: &str = "NOW_MS + ";

/// Size of a pool from which the batches of a layer may keep two connections busy.
const MIN_CONNECTIONS_OF_LARGE_POOL: u32 = 8;

pub(super) fn is_large<DB: Database>(pool: &Pool<DB>) -> bool {
    DB::LOCKS_ROWS && pool.options().get_max_connections() >= MIN_CONNECTIONS_OF_LARGE_POOL
}

/// The connections between two batches. The pool would ping each twice, and let the application's tasks go first.
#[derive_where::derive_where(Default)]
pub(crate) struct Kept<DB: Database>(Mutex<Vec<PoolConnection<DB>>>);

impl<DB: Database> Kept<DB> {
    /// Returns the connections to their pool.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// A transaction that changes statuses or keys. Dropping it closes its connection, which rolls it back.
pub(crate) struct Write<'a, DB: Database> {
    /// `None` after a commit has kept it.
    connection: Option<PoolConnection<DB>>,
    kept: Option<&'a Kept<DB>>,
    is_open: bool,
}

impl<'a, DB: Database> Write<'a, DB> {
    /// Begins a transaction. A batch of a lane, which has a brief `wait`, takes and leaves its connection in `kept`.
    pub(crate) async fn begin(pool: &Pool<DB>, wait: LockWait, kept: Option<&'a Kept<DB>>) -> Result<Self> {
        let kept = kept.filter(|_| wait == LockWait::Brief && is_large(pool) && !pool.is_closed());
        let ready = kept.and_then(|kept| kept.0.lock().pop());
        let connection = if let Some(ready) = ready { ready } else { Box::pin(pool.acquire()).await? };
        let mut write = Write { connection: Some(connection), kept, is_open: true };
        let script =
            format!("{}; {}", DB::BEGIN_WRITE, DB::LOCK_WAITS.map_or("", |waits| waits[wait as usize]));
        let begun = DB::script(write.connection(), &script).await;
        // A busy SQLite begins nothing. Closing could end a database that exists only in memory.
        write.is_open = begun.is_ok() || DB::LOCKS_ROWS;
        Ok(begun.map(|()| write)?)
    }

    pub(crate) fn connection(&mut self) -> &mut DB::Connection {
        self.connection.as_mut().expect("only the end of a transaction takes its connection")
    }

    /// Commits after `Ok`, and otherwise rolls back.
    pub(crate) async fn finish<T>(mut self, result: Result<T>) -> Result<T> {
        let script = format!("{}{}", if result.is_ok() { "commit" } else { "rollback" }, DB::AFTER_WRITE);
        let ended = DB::script(self.connection(), &script).await;
        self.is_open = ended.is_err();
        if let Some(kept) = self.kept.filter(|_| !self.is_open) {
            kept.0.lock().extend(self.connection.take());
        }
        let value = result?;
        Ok(ended.map(|()| value)?)
    }
}

impl<DB: Database> Drop for Write<'_, DB> {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.as_mut().filter(|_| self.is_open) {
            connection.close_on_drop();
        }
    }
}

/// Runs a transaction within [`TIMEOUT`]. With a full `wait`, and on a database that is locked as a whole, repeats it
/// after a lock timeout or a deadlock.
pub(crate) async fn repeat_while_locked<DB: Database, T, F: Future<Output = Result<T>>>(
    wait: LockWait,
    transaction: impl Fn() -> F,
) -> Result<T> {
    let writing = async {
        loop {
            match transaction().await {
                Err(error) if is_lock_timeout(&error) && (wait == LockWait::Full || !DB::LOCKS_ROWS) => {}
                result => return result,
            }
        }
    };
    within(TIMEOUT, writing).await
}

/// Reads the rows of a table whose primary `key` is one of these sorted texts. The query ends with `end`.
pub(crate) async fn select_by_key<DB: Database>(
    connection: &mut DB::Connection,
    (table, key, columns): (&str, &str, &str),
    texts: &[impl AsRef<str> + Sync],
    end: &str,
) -> Result<Vec<DB::Row>> {
    let mut rows = Vec::new();
    for texts in texts.chunks(super::MAX_ROWS) {
        let (mut values, joined);
        let condition = if DB::HAS_ARRAYS {
            joined = array(texts.iter().map(|text| Value::Text(text.as_ref())));
            values = vec![Value::Text(&joined)];
            "= any(?::text[])".to_owned()
        } else {
            values = Vec::new();
            format!("in {}", list(&mut values, texts))
        };
        let sql =
            format!("select {columns} from {table} {} where {key} {condition} {end}", DB::BY_PRIMARY_KEY);
        rows.extend(DB::fetch(connection, &sql, &values).await?);
    }
    Ok(rows)
}

/// Inserts rows with one statement, and returns the number of affected rows. Each row has one value for each column,
/// of the same type in all rows. The values of a column `NOW_MS + name` count from now.
pub(crate) async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    (table, columns): (&str, &[&str]),
    values: &[Value<'_>],
    (verb, on_conflict): (&str, &str),
) -> Result<u64> {
    let names = Vec::from_iter(columns.iter().map(|column| column.trim_start_matches(FROM_NOW))).join(", ");
    let count = values.len() / columns.len();
    // Returns the expressions of all columns.
    let each = |value: fn(&str) -> String| {
        let of = |column: &&str| {
            column.strip_prefix(FROM_NOW).map_or_else(|| value(column), |it| FROM_NOW.to_owned() + &value(it))
        };
        Vec::from_iter(columns.iter().map(of)).join(", ")
    };
    let start = format!("{verb} into {table} ({names})");
    if !DB::HAS_ARRAYS || count == 1 {
        let rows = vec![format!("({})", each(|_| "?".to_owned())); count].join(", ");
        let sql = format!("{start} values {rows} {on_conflict}");
        return Ok(DB::execute_as(connection, count.is_power_of_two(), &sql, values).await?);
    }
    // Most columns have the same value in all rows. Their array is empty, which `unnest` pads with nulls.
    let (first, column) =
        (&values[..columns.len()], |index| values.iter().skip(index).step_by(columns.len()).copied());
    let arrays = Vec::from_iter(first.iter().enumerate().map(|(index, first)| {
        if index > 0 && column(index).all(|value| value == *first) {
            "{}".to_owned()
        } else {
            array(column(index))
        }
    }));
    let place = |value: &Value<'_>| if let Value::Text(_) = value { "?::text[]" } else { "?::bigint[]" };
    let places = Vec::from_iter(first.iter().map(place)).join(", ");
    let chosen = each(|column| format!("coalesce({column}, ?)"));
    let sql = format!("{start} select {chosen} from unnest({places}) as new ({names}) {on_conflict}");
    let values = Vec::from_iter(first.iter().copied().chain(arrays.iter().map(|array| Value::Text(array))));
    Ok(DB::execute(connection, &sql, &values).await?)
}

/// Returns the text of an array for PostgreSQL.
pub(crate) fn array<'a>(values: impl Iterator<Item = Value<'a>>) -> String {
    use std::fmt::Write;
    let mut array = String::from("{");
    for value in values {
        match value {
            Value::Integer(integer) => _ = write!(array, "{integer},"),
            Value::Text(text) if !text.contains(['"', '\\']) => array.extend(["\"", text, "\","]),
            Value::Text(text) => {
                array.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\\\""), "\","]);
            }
        }
    }
    array.pop();
    array + "}"
}
