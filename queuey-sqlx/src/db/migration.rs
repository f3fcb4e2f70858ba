//! Creating and updating the tables, and finding out their version.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use sqlx::Pool;
use tokio::time::{Instant, sleep};

use crate::{
    Database, Error, Result,
    db::{Step, Table, lock_sqlite, now, transact},
};

/// Time after which a migration stops waiting for open transactions.
const MAX_LOCK_WAIT: Duration = Duration::from_secs(600);

/// Pause in which writers catch up after they have waited behind a migration.
const LOCK_PAUSE: Duration = Duration::from_secs(1);

/// Returns `true` if the last table of version 3 exists.
pub(crate) async fn has_status_tables<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    // PostgreSQL would log each failed statement.
    let sql = match DB::ABORTS_ON_ERROR {
        true => "select 1 where to_regclass('queuey_cursors') is null",
        false => "select 1 from queuey_cursors where 1 = 0",
    };
    match transact!(Step::begin(pool), |connection| Ok(DB::fetch(connection, sql, &[]).await?)).await {
        Err(Error::Database(error)) if lacks_table(&error) => Ok(false),
        missing => Ok(missing?.is_empty()),
    }
}

pub(crate) fn lacks_table(error: &sqlx::Error) -> bool {
    has_code(error, &["42P01", "42S02"]) || has_text(error, "no such table")
}

fn has_code(error: &sqlx::Error, codes: &[&str]) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|code| codes.contains(&&*code))
}

fn has_text(error: &sqlx::Error, text: &str) -> bool {
    error.as_database_error().is_some_and(|error| error.message().contains(text))
}

/// The version of a table in one database. Its clones stop asking once the table is migrated.
#[derive(Clone)]
pub(crate) struct Version(Table, Arc<AtomicBool>);

impl Version {
    pub(crate) fn new(table: Table) -> Self {
        Version(table, Arc::default())
    }

    pub(crate) async fn is_migrated<DB: Database>(&self, connection: &mut DB::Connection) -> Result<bool> {
        if !self.1.load(Relaxed) && is_migrated::<DB>(connection, self.0).await? {
            self.1.store(true, Relaxed);
        }
        Ok(self.1.load(Relaxed))
    }

    /// Asks like [`is_migrated`](Self::is_migrated) in a transaction that is going to write.
    pub(crate) async fn is_migrated_for_write<DB: Database>(
        &self,
        connection: &mut DB::Connection,
    ) -> Result<bool> {
        if !self.1.load(Relaxed) {
            lock_sqlite::<DB>(connection).await?;
        }
        self.is_migrated::<DB>(connection).await
    }
}

/// Returns `true` if a table has its latest columns. A failure of the check itself could abort the caller's
/// transaction on PostgreSQL, so the catalog is read there.
pub(crate) async fn is_migrated<DB: Database>(connection: &mut DB::Connection, table: Table) -> Result<bool> {
    let (table, column) = match table {
        Table::Outbox => ("queuey_outbox", "scope"),
        Table::Once => ("queuey_once", "key_mode"),
        Table::Jobs => ("queuey_jobs", "successor"),
        Table::Tags => return Ok(probe::<DB>(connection).await?.has_tags),
    };
    if DB::ABORTS_ON_ERROR {
        let sql = format!(
            "select 1 from pg_attribute where attrelid = to_regclass('{table}') and attname = '{column}'"
        );
        return Ok(!DB::fetch(connection, &sql, &[]).await?.is_empty());
    }
    match DB::fetch(connection, &format!("select {column} from {table} where 1 = 0"), &[]).await {
        Ok(_) => Ok(true),
        Err(error) if lacks_column(&error, column) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The facts that a new status needs from its database.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Probe {
    pub(crate) now: i64,
    /// True if the tables have version 4.
    pub(crate) has_tags: bool,
}

/// Reads the time and the version of the status tables. Tables of version 4 need one statement.
pub(crate) async fn probe<DB: Database>(connection: &mut DB::Connection) -> Result<Probe> {
    let sql = format!("select NOW_MS from (select 1) one where {}", DB::HAS_TAGS);
    match DB::fetch(connection, &sql, &[]).await.map(|mut rows| rows.pop()) {
        Ok(Some(row)) => Ok(Probe { now: DB::integer(&row, 0)?, has_tags: true }),
        Err(error) if !lacks_table(&error) && !is_denied(&error) => Err(error.into()),
        _ => Ok(Probe { now: now::<DB>(connection).await?, has_tags: false }),
    }
}

pub(crate) fn lacks_column(error: &sqlx::Error, column: &str) -> bool {
    // SQLite has the code 17 if another connection has changed any table since the statement was prepared.
    has_code(error, &["42703", "42S22", "1", "17"]) && has_text(error, column)
}

fn is_denied(error: &sqlx::Error) -> bool {
    has_code(error, &["42501"]) || has_text(error, "command denied")
}

pub(crate) fn is_unique_violation(error: &Error) -> bool {
    matches!(error, Error::Database(sqlx::Error::Database(error)) if error.is_unique_violation())
}

/// Returns `true` for a lock timeout or a deadlock.
pub(crate) fn is_lock_timeout(error: &Error) -> bool {
    let Error::Database(error) = error else { return false };
    // MariaDB has the last text for a row that `skip locked` meets in a transaction that may not wait.
    let texts =
        ["try restarting transaction", "database is locked", "\"Operation not permitted\" during COMMIT"];
    has_code(error, &["55P03", "40P01"]) || texts.iter().any(|text| has_text(error, text))
}

/// Returns `true` for an error that one row of a statement can cause: a lock, a constraint, a trigger or a value.
pub(crate) fn concerns_a_row(error: &Error) -> bool {
    let Error::Database(cause) = error else { return matches!(error, Error::Queue(_) | Error::NoTagTable) };
    let Some(refusal) = cause.as_database_error() else {
        return matches!(cause, sqlx::Error::Decode(_) | sqlx::Error::ColumnDecode { .. });
    };
    let is_of_class = |code: &str| code.len() == 5 && ["22", "23", "45", "54", "P0"].contains(&&code[..2]);
    // SQLite's code for a trigger that refuses a row.
    is_lock_timeout(error)
        || has_code(cause, &["1811"])
        || refusal.kind() != sqlx::error::ErrorKind::Other
        || refusal.code().is_some_and(|code| code.is_ascii() && is_of_class(&code))
}
