//! Creates and updates the tables.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::{
    Error, Result,
    database::{
        dialect::{Dialect, Mode},
        driver::Database,
        failure::Failure,
        pool::Pool,
        schema::Schema,
        transaction::transact,
        version::{SchemaCache, Version},
    },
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
pub async fn migrate<DB: Database>(pool: &sqlx::Pool<DB>) -> Result<()> {
    migrate_tables(&Pool::new(pool.clone())).await
}

async fn migrate_tables(pool: &Pool) -> Result<()> {
    let scripts = Scripts::of(pool.dialect());
    match recorded_versions(pool).await {
        Ok(versions) if versions == [1, 2, 3, 4] && has(pool, Version::V4).await? => return Ok(()),
        Ok(versions) if versions.starts_with(&[1, 2, 3]) => {}
        // A table may be missing, or unreadable for this user.
        Ok(_) | Err(Error::Database(sqlx::Error::Database(_))) => {
            migrate_to_version_3(pool, &scripts).await?
        }
        Err(error) => return Err(error),
    }
    let updating = async {
        run_updates(pool, &scripts.v4).await?;
        record_version(pool, 4).await.map_err(explain_denial)
    };
    match updating.await {
        Ok(()) if has(pool, Version::V4).await? => {}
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

/// The scripts of one database. An update comes with the version that shows whether it has run.
struct Scripts {
    v1: &'static str,
    v2: Vec<(Version, &'static str)>,
    v3: &'static str,
    v4: Vec<(Version, &'static str)>,
}

impl Scripts {
    fn of(dialect: Dialect) -> Self {
        match dialect {
            Dialect::Postgres => Scripts {
                v1: concat!(
                    include_str!("schema/postgres_restored.sql"),
                    include_str!("schema/postgres.sql")
                ),
                v2: vec![
                    (Version::V2Outbox, include_str!("schema/postgres_2_outbox.sql")),
                    (Version::V2, Schema::postgres_v2()),
                ],
                v3: Schema::postgres_v3(),
                v4: vec![(Version::V4, Schema::postgres_v4())],
            },
            Dialect::MySql => Scripts {
                v1: Schema::mysql(),
                v2: vec![
                    (Version::V2Outbox, include_str!("schema/mysql_2_outbox.sql")),
                    (Version::V2, include_str!("schema/mysql_2_once.sql")),
                ],
                v3: Schema::mysql_v3(),
                v4: vec![
                    (Version::V4Jobs, include_str!("schema/mysql_4_jobs.sql")),
                    (Version::V4, include_str!("schema/mysql_4_tags.sql")),
                ],
            },
            Dialect::Sqlite => Scripts {
                v1: Schema::sqlite(),
                v2: vec![(Version::V2, Schema::sqlite_v2())],
                v3: Schema::sqlite_v3(),
                v4: vec![(Version::V4, Schema::sqlite_v4())],
            },
        }
    }
}

async fn migrate_to_version_3(pool: &Pool, scripts: &Scripts) -> Result<()> {
    run_script(pool, scripts.v1).await?;
    run_updates(pool, &scripts.v2).await?;
    // A restored schema has its tables, but no version.
    record_version(pool, 2).await?;
    // Even with `if not exists`, creating an index would wait for the table's writers.
    if has(pool, Version::V3).await? {
        return record_version(pool, 3).await;
    }
    run_script(pool, scripts.v3).await.map_err(explain_denial)
}

/// Runs each script whose version is missing.
async fn run_updates(pool: &Pool, updates: &[(Version, &str)]) -> Result<()> {
    let deadline = Instant::now() + MAX_LOCK_WAIT;
    // Writers queue up behind a statement that waits for a table.
    let limit = if pool.dialect() == Dialect::MySql { "set lock_wait_timeout = 1; " } else { "" };
    for (version, script) in updates {
        while !has(pool, *version).await? {
            let Err(error) = run_script(pool, &format!("{limit}{script}")).await else { break };
            // Another process may have been faster.
            if !has(pool, *version).await? {
                if Failure::of(&error) != Failure::Locked || Instant::now() > deadline {
                    return Err(explain_denial(error));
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
async fn recorded_versions(pool: &Pool) -> Result<Vec<i64>> {
    for version in [Version::V3, Version::V2Outbox, Version::V2] {
        if !has(pool, version).await? {
            return Ok(Vec::new());
        }
    }
    let mut sql = "select version from queuey_schema where version between 1 and 4".to_owned();
    if pool.dialect() == Dialect::Postgres {
        // PostgreSQL also finds the tables of later schemas in the search path.
        sql += " and to_regclass(quote_ident(current_schema()) || '.queuey_schema') is not null";
    }
    sql += " order by version";
    transact!(pool, Mode::Read, |tx| tx.query(&sql, &[]).await).await
}

async fn record_version(pool: &Pool, version: u8) -> Result<()> {
    let sql = match pool.dialect() {
        Dialect::MySql => format!("insert ignore into queuey_schema values ({version})"),
        _ => format!("insert into queuey_schema values ({version}) on conflict do nothing"),
    };
    run_script(pool, &sql).await
}

/// Asks the database, and not the cache, because a new table can hide one that was found before.
async fn has(pool: &Pool, version: Version) -> Result<bool> {
    let mut pool = pool.clone();
    pool.schema = SchemaCache::default();
    // On SQLite, the transaction of a migration would wait for all writers.
    let mode = if pool.locks_rows() { Mode::Migration } else { Mode::Read };
    transact!(&pool, mode, |tx| tx.has(version).await).await
}

async fn run_script(pool: &Pool, script: &str) -> Result<()> {
    transact!(pool, Mode::Migration, |tx| tx.script(script).await).await
}

/// Converts a missing privilege into the error that says what to run.
fn explain_denial(error: Error) -> Error {
    match (Failure::of(&error), error) {
        (Failure::Denied, Error::Database(error)) => Error::MigrationDenied(error),
        (_, other) => other,
    }
}
