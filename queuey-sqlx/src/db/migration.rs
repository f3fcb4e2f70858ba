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
use tracing::warn;

use crate::{
    Database, Error, Result,
    db::{Step, Table, lock_sqlite, now, transact},
};

/// Time after which a migration stops waiting for open transactions.
const MAX_LOCK_WAIT: Duration = Duration::from_secs(600);

/// Pause in which writers catch up after they have waited behind a migration.
const LOCK_PAUSE: Duration = Duration::from_secs(1);

/// Creates or updates the tables. Several processes may call this at once, and programs may keep running.
///
/// If the tables have the current version, the call changes nothing, and needs only the right to read them.
///
/// An update waits until no open transaction uses the tables, for up to ten minutes. Writers continue meanwhile.
///
/// Each try holds writers up for at most a second while it waits. On PostgreSQL, they also wait while an
/// index of `queuey_once` is built. If that table exceeds 256 MiB, a warning names the index for you to
/// create instead.
///
/// # Errors
///
/// [`Error::MigrationDenied`] if the database user may not change the tables. For tables of version 3, the call only
/// logs a warning then. [`Error::Database`] if the database is unreachable, the user may not create the tables, or
/// the wait ends.
pub async fn migrate<DB: Database>(pool: &Pool<DB>) -> Result<()> {
    match recorded_versions(pool).await {
        Ok(versions) if versions == [1, 2, 3, 4] && is_updated(pool, Table::Tags).await? => return Ok(()),
        Ok(versions) if versions.starts_with(&[1, 2, 3]) => {}
        // A table may be missing, or unreadable for this user.
        Ok(_) | Err(Error::Database(sqlx::Error::Database(_))) => migrate_to_version_3(pool).await?,
        Err(error) => return Err(error),
    }
    let updating = async {
        run_updates(pool, DB::STATUS_UPDATES).await?;
        run_script(pool, &DB::record_version(4)).await.map_err(explain)
    };
    match updating.await {
        Ok(()) if is_updated(pool, Table::Tags).await? => {}
        Ok(()) | Err(Error::MigrationDenied(_)) => {
            warn!(
                "{}; until then, jobs can't have a concurrency or be listed by tag, and scopes share statuses",
                Error::NoTagTable
            );
        }
        Err(error) => return Err(error),
    }
    Ok(())
}

async fn migrate_to_version_3<DB: Database>(pool: &Pool<DB>) -> Result<()> {
    run_script(pool, DB::SCHEMA).await?;
    run_updates(pool, DB::UPDATES).await?;
    // A restored schema has its tables, but no version.
    run_script(pool, &DB::record_version(2)).await?;
    // Even with `if not exists`, creating an index would wait for the table's writers.
    if has_status_tables(pool).await? {
        return run_script(pool, &DB::record_version(3)).await;
    }
    run_script(pool, DB::STATUS_TABLES).await.map_err(explain)
}

/// Runs each script whose table lacks its change.
async fn run_updates<DB: Database>(pool: &Pool<DB>, updates: &[(Table, &str)]) -> Result<()> {
    let deadline = Instant::now() + MAX_LOCK_WAIT;
    for (table, script) in updates {
        while !is_updated(pool, *table).await? {
            let Err(error) = run_update(pool, script).await else { break };
            // Another process may have been faster.
            if !is_updated(pool, *table).await? {
                if !is_lock_timeout(&error) || Instant::now() > deadline {
                    return Err(explain(error));
                }
                warn!("the migration waits for open transactions on the tables of queuey");
                sleep(LOCK_PAUSE).await;
            }
        }
    }
    Ok(())
}

/// Returns the known versions in `queuey_schema`, or none if the tables lack a part of version 3. A migration records a
/// version as its last step.
async fn recorded_versions<DB: Database>(pool: &Pool<DB>) -> Result<Vec<i64>> {
    if !has_status_tables(pool).await?
        || !is_updated(pool, Table::Outbox).await?
        || !is_updated(pool, Table::Once).await?
    {
        return Ok(Vec::new());
    }
    let mut sql = "select version from queuey_schema where version between 1 and 4".to_owned();
    if DB::ABORTS_ON_ERROR {
        // PostgreSQL also finds the tables of later schemas in the search path.
        sql += " and to_regclass(quote_ident(current_schema()) || '.queuey_schema') is not null";
    }
    let reading = transact!(Step::begin(pool), |connection| {
        let rows = DB::fetch(connection, &format!("{sql} order by version"), &[]).await?;
        rows.iter().map(|row| Ok(DB::integer(row, 0)?)).collect()
    });
    reading.await
}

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

async fn is_updated<DB: Database>(pool: &Pool<DB>, table: Table) -> Result<bool> {
    transact!(Step::begin(pool), |connection| is_migrated::<DB>(connection, table).await).await
}

async fn run_script<DB: Database>(pool: &Pool<DB>, script: &str) -> Result<()> {
    let Some(statement) = DB::BEGIN_MIGRATION else {
        return Ok(DB::script(&mut *pool.acquire().await?, script).await?);
    };
    let mut tx = pool.begin_with(statement).await?;
    DB::script(&mut *tx, script).await?;
    Ok(tx.commit().await?)
}

async fn run_update<DB: Database>(pool: &Pool<DB>, script: &str) -> Result<()> {
    let Some(limit) = DB::LIMIT_TABLE_WAITS else { return run_script(pool, script).await };
    let mut connection = pool.acquire().await?;
    // The limit would otherwise stay in the pool.
    connection.close_on_drop();
    DB::script(&mut *connection, limit).await?;
    Ok(DB::script(&mut *connection, script).await?)
}

fn is_denied(error: &sqlx::Error) -> bool {
    has_code(error, &["42501"]) || has_text(error, "command denied")
}

/// Converts a missing privilege on PostgreSQL or MySQL into the error that says what to run.
fn explain(error: Error) -> Error {
    match error {
        Error::Database(error) if is_denied(&error) => Error::MigrationDenied(error),
        other => other,
    }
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
