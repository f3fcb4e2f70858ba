//! Transactions and queries on the status tables.

use serde::de::{DeserializeOwned, IntoDeserializer, value::Error as ValueError};
use sqlx::Pool;
use uuid::Uuid;

use crate::{
    Database, Error, Result,
    db::{
        LockWait, Step, TIMEOUT, Value,
        migration::lacks_table,
        transact, within,
        write::{self, select_by_key},
    },
};

/// A [transaction](write::Write) whose errors are [explained](explain).
pub(crate) struct Write<DB: Database>(write::Write<'static, DB>);

impl<DB: Database> Write<DB> {
    pub(crate) async fn begin(pool: &Pool<DB>) -> Result<Self> {
        write::Write::begin(pool, LockWait::Full, None).await.map(Write)
    }

    pub(crate) fn connection(&mut self) -> &mut DB::Connection {
        self.0.connection()
    }

    pub(crate) async fn finish<T>(self, result: Result<T>) -> Result<T> {
        self.0.finish(result).await.map_err(explain)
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
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids.dedup();
    let end = if DB::LOCKS_ROWS && is_locking { "order by id for update" } else { "order by id" };
    select_by_key::<DB>(
        connection,
        (table, "id", columns),
        &Vec::from_iter(ids.iter().map(Uuid::to_string)),
        end,
    )
    .await
}

/// Returns a script that runs a statement for all these ids. The statement ends with the name of their column.
pub(super) fn for_ids<DB: Database>(statement: &str, ids: &[Uuid]) -> String {
    let ids = Vec::from_iter(ids.iter().map(|id| format!("'{id}'")));
    ids.chunks(DB::MAX_IDS_PER_STATEMENT).map(|ids| format!("{statement} in ({});", ids.join(","))).collect()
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
