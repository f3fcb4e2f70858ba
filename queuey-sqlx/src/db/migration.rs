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
    db::{Step, Table, transact},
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
/// [`Error::MigrationDenied`] if the database user may not change the tables. [`Error::Database`] if the database is
/// unreachable, the user may not create the tables, or the wait ends.
pub async fn migrate<DB: Database>(pool: &Pool<DB>) -> Result<()> {
    match is_current(pool).await {
        Ok(true) => return Ok(()),
        // A table may be missing, or unreadable for this user.
        Ok(false) | Err(Error::Database(sqlx::Error::Database(_))) => {}
        Err(error) => return Err(error),
    }
    run_script(pool, DB::SCHEMA).await?;
    let deadline = Instant::now() + MAX_LOCK_WAIT;
    for (table, script) in DB::UPDATES {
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
    // A restored schema has its tables, but no version.
    run_script(pool, &DB::record_version(2)).await?;
    // Even with `if not exists`, creating an index would wait for the table's writers.
    if has_status_tables(pool).await? {
        return run_script(pool, &DB::record_version(3)).await;
    }
    run_script(pool, DB::STATUS_TABLES).await.map_err(explain)
}

/// Returns `true` if a migration has nothing to do. A concurrent migration records version 3 as its last step.
async fn is_current<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    if !has_status_tables(pool).await? {
        return Ok(false);
    }
    let mut sql = "select version from queuey_schema where version in (1, 2, 3)".to_owned();
    if DB::ABORTS_ON_ERROR {
        // PostgreSQL also finds the tables of later schemas in the search path.
        sql += " and to_regclass(quote_ident(current_schema()) || '.queuey_schema') is not null";
    }
    let is_complete =
        transact!(Step::begin(pool), |connection| Ok(DB::fetch(connection, &sql, &[]).await?.len() == 3));
    Ok(is_complete.await? && is_updated(pool, Table::Outbox).await? && is_updated(pool, Table::Once).await?)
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
}

/// Returns `true` if a table has the columns of version 2. A failure of the check itself could abort the caller's
/// transaction on PostgreSQL, so the catalog is read there.
pub(crate) async fn is_migrated<DB: Database>(connection: &mut DB::Connection, table: Table) -> Result<bool> {
    let (table, column) = match table {
        Table::Outbox => ("queuey_outbox", "scope"),
        Table::Once => ("queuey_once", "key_mode"),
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

pub(crate) fn lacks_column(error: &sqlx::Error, column: &str) -> bool {
    has_code(error, &["42703", "42S22", "1"]) && has_text(error, column)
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

/// Converts a missing privilege on PostgreSQL or MySQL into the error that says what to run.
fn explain(error: Error) -> Error {
    let is_denied = |error: &_| has_code(error, &["42501"]) || has_text(error, "command denied");
    match error {
        Error::Database(error) if is_denied(&error) => Error::MigrationDenied(error),
        other => other,
    }
}

/// Returns `true` for a lock timeout or a deadlock.
pub(crate) fn is_lock_timeout(error: &Error) -> bool {
    let Error::Database(error) = error else { return false };
    let texts = ["try restarting transaction", "database is locked"];
    has_code(error, &["55P03", "40P01"]) || texts.iter().any(|text| has_text(error, text))
}
