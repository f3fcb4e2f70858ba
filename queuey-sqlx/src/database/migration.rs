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
        search_path, state_index,
        transaction::{Transaction, transact},
        version::Version,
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
/// On PostgreSQL, the call updates the tables that the search path leads to, in their schema. If there are none, it creates
/// them in the current schema. It logs a warning for a set that is split between schemas.
///
/// An update waits until no open transaction uses the tables, for up to ten minutes. Writers continue meanwhile.
///
/// Each try holds writers up for at most a second while it waits. On PostgreSQL, they also wait while an
/// index of `queuey_once` is built. If that table exceeds 256 MiB, a warning names the index for you to
/// create instead.
///
/// A set is split if the outbox is in one schema, and the tables of version 3 or 4 are in another. Any other mixture is
/// an error, such as `queuey_outbox` and `queuey_once` in different schemas.
///
/// # Errors
///
/// [`Error::MigrationDenied`] if the tables are missing or outdated and the database user may not change them, and
/// [`Error::NotMigrated`] if that user may not read them. [`Error::Database`] if the database is unreachable or the wait
/// ends. [`Error::MixedSchemas`] if the search path leads to tables of several schemas that form no set.
pub async fn migrate<DB: Database>(pool: &sqlx::Pool<DB>) -> Result<()> {
    migrate_tables(&Pool::new(pool.clone()).for_upkeep()).await
}

/// Adds an index of the tracked jobs that have not succeeded, unless it exists. Call it from one process, after [`migrate`].
///
/// With the index, a list by state is complete however many jobs have succeeded, and the dashboard counts the states.
/// Programs of every version work with and without it. Only on SQLite do writers wait while it is built. The
/// time limits of the session don't apply.
///
/// On PostgreSQL, the build drops the invalid index of an interrupted one. It lifts the time limits of its session,
/// which needs a connection without a pooler.
///
/// # Errors
///
/// [`Error::Database`] if the database is unreachable, the tables are missing, or the user may not change them.
pub async fn add_state_index<DB: Database>(pool: &sqlx::Pool<DB>) -> Result<()> {
    let pool = Pool::new(pool.clone());
    let script = match pool.dialect() {
        Dialect::Postgres => return state_index::build_concurrently(&pool).await,
        Dialect::MySql => format!("set lock_wait_timeout = 1; {}", Schema::mysql_state_index()),
        Dialect::Sqlite => Schema::sqlite_state_index().to_owned(),
    };
    let deadline = Instant::now() + MAX_LOCK_WAIT;
    while !transact!(&pool, Mode::Read, |tx| state_index::exists(tx).await).await? {
        match transact!(&pool, Mode::Migration, |tx| tx.script(&script).await).await {
            Err(error) if Failure::of(&error) == Failure::Locked && Instant::now() < deadline => {
                sleep(LOCK_PAUSE).await;
            }
            result => return result,
        }
    }
    Ok(())
}

async fn migrate_tables(pool: &Pool) -> Result<()> {
    let migration = Migration::prepare(pool).await?;
    if !migration.has_version_3().await? {
        migration.update_to_version_3().await?;
    }
    migration.restore_records(&[1, 2, 3]).await?;
    migration.run_updates(&migration.scripts.v4).await?;
    migration.restore_records(&[4]).await?;
    migration.run_updates(&[(Version::V5, migration.scripts.v5)]).await?;
    migration.restore_records(&[5]).await?;
    migration.run_updates(&migration.scripts.v6).await?;
    migration.restore_records(&[6]).await?;
    migration.run_updates(&migration.scripts.v7).await?;
    migration.restore_records(&[7]).await
}

/// Fails unless the tables have the newest version.
pub(crate) async fn require_newest(tx: &mut Transaction<'_>) -> Result<()> {
    // The probe of version 6 also checks the privileges and the schema.
    let is_newest = Version::V6.is_present(tx).await? && Version::V7.is_present(tx).await?;
    if is_newest { Ok(()) } else { Err(Error::NotMigrated) }
}

/// The migration of one set of tables.
struct Migration<'a> {
    pool: &'a Pool,
    scripts: Scripts,
    /// The search path of all statements. `None` keeps the session's path.
    path: Option<String>,
}

impl<'a> Migration<'a> {
    /// Chooses the set of tables, and warns if it is split.
    async fn prepare(pool: &'a Pool) -> Result<Self> {
        let path = transact!(pool, reading_mode(pool), |tx| {
            let path = search_path::for_migration(tx).await?;
            if let Some(split) = search_path::describe_split(tx).await? {
                warn!("{split}");
            }
            Ok(path)
        })
        .await?;
        Ok(Migration { pool, scripts: Scripts::of(pool.dialect()), path })
    }

    /// Returns `true` if the tables have the columns of versions 1 to 3.
    async fn has_version_3(&self) -> Result<bool> {
        for version in [Version::V3, Version::V2Outbox, Version::V2] {
            match self.has(version).await {
                Ok(true) => {}
                // A table may be missing, or unreadable for this user.
                Ok(false) | Err(Error::Database(sqlx::Error::Database(_))) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    async fn update_to_version_3(&self) -> Result<()> {
        self.run_script(self.scripts.v1).await.map_err(explain_denial)?;
        self.run_updates(&self.scripts.v2).await?;
        // Even with `if not exists`, creating an index would wait for the table's writers.
        if self.has(Version::V3).await? {
            return Ok(());
        }
        self.run_script(self.scripts.v3).await.map_err(explain_denial)
    }

    /// Runs each script whose version is missing.
    async fn run_updates(&self, updates: &[(Version, &str)]) -> Result<()> {
        let deadline = Instant::now() + MAX_LOCK_WAIT;
        // Writers queue up behind a statement that waits for a table.
        let limit = if self.pool.dialect() == Dialect::MySql { "set lock_wait_timeout = 1; " } else { "" };
        for (version, script) in updates {
            while !self.has(*version).await? {
                let result = self.run_script(&format!("{limit}{script}")).await;
                // Another process may have been faster.
                if !self.has(*version).await? {
                    let Err(error) = result else { return Err(Error::NotMigrated) };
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

    /// Adds the versions that `queuey_schema` lacks, as after a dump without data. A missing privilege is no error, because
    /// only earlier releases and the first script depend on these rows.
    async fn restore_records(&self, versions: &[i64]) -> Result<()> {
        match self.record_missing(versions).await {
            Err(error) if Failure::of(&error) == Failure::Denied => Ok(()),
            result => result,
        }
    }

    async fn record_missing(&self, versions: &[i64]) -> Result<()> {
        let recorded = match self.recorded_versions().await {
            Err(error) if Failure::of(&error) == Failure::MissingTable => {
                self.run_script(self.scripts.v1).await?;
                Vec::new()
            }
            result => result?,
        };
        for version in versions.iter().filter(|version| !recorded.contains(version)) {
            let sql = match self.pool.dialect() {
                Dialect::MySql => format!("insert ignore into queuey_schema values ({version})"),
                _ => format!("insert into queuey_schema values ({version}) on conflict do nothing"),
            };
            self.run_script(&sql).await?;
        }
        Ok(())
    }

    async fn recorded_versions(&self) -> Result<Vec<i64>> {
        transact!(self.pool, reading_mode(self.pool), |tx| {
            search_path::set_local(tx, self.path.as_deref()).await?;
            tx.query("select version from queuey_schema", &[]).await
        })
        .await
    }

    async fn has(&self, version: Version) -> Result<bool> {
        transact!(self.pool, reading_mode(self.pool), |tx| {
            search_path::set_local(tx, self.path.as_deref()).await?;
            version.is_present(tx).await
        })
        .await
    }

    async fn run_script(&self, script: &str) -> Result<()> {
        transact!(self.pool, Mode::Migration, |tx| {
            search_path::set_local(tx, self.path.as_deref()).await?;
            tx.script(script).await
        })
        .await
    }
}

fn reading_mode(pool: &Pool) -> Mode {
    // On SQLite, the transaction of a migration would wait for all writers.
    if pool.locks_rows() { Mode::Migration } else { Mode::Read }
}

/// Returns a statement of PostgreSQL that gives up quickly, because writers queue up behind a waiting lock.
macro_rules! in_short_try {
    ($file:literal) => {
        concat!("set local lock_timeout = '200ms';\n", include_str!($file))
    };
}

/// The scripts of one database. An update comes with the version that shows whether it has run.
struct Scripts {
    v1: &'static str,
    v2: Vec<(Version, &'static str)>,
    v3: &'static str,
    v4: Vec<(Version, &'static str)>,
    v5: &'static str,
    v6: Vec<(Version, &'static str)>,
    v7: Vec<(Version, &'static str)>,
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
                v5: Schema::postgres_v5(),
                v6: vec![(Version::V6, Schema::postgres_v6())],
                v7: vec![
                    (Version::V7Jobs, in_short_try!("schema/postgres_7_jobs.sql")),
                    (Version::V7Once, in_short_try!("schema/postgres_7_once.sql")),
                    (Version::V7, in_short_try!("schema/postgres_7_signals.sql")),
                ],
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
                v5: Schema::mysql_v5(),
                v6: vec![
                    (Version::V6Limits, include_str!("schema/mysql_6_limits.sql")),
                    (Version::V6, include_str!("schema/mysql_6_signals.sql")),
                ],
                v7: vec![
                    (Version::V7Jobs, include_str!("schema/mysql_7_jobs.sql")),
                    (Version::V7Once, include_str!("schema/mysql_7_once.sql")),
                    (Version::V7, include_str!("schema/mysql_7_signals.sql")),
                ],
            },
            Dialect::Sqlite => Scripts {
                v1: Schema::sqlite(),
                v2: vec![(Version::V2, Schema::sqlite_v2())],
                v3: Schema::sqlite_v3(),
                v4: vec![(Version::V4, Schema::sqlite_v4())],
                v5: Schema::sqlite_v5(),
                v6: vec![(Version::V6, Schema::sqlite_v6())],
                v7: vec![
                    (Version::V7Jobs, include_str!("schema/sqlite_7_jobs.sql")),
                    (Version::V7Once, include_str!("schema/sqlite_7_once.sql")),
                    (Version::V7, include_str!("schema/sqlite_7_signals.sql")),
                ],
            },
        }
    }
}

/// Converts a missing privilege, or the refusal of a standby, into the error that says what to run.
fn explain_denial(error: Error) -> Error {
    match (Failure::of(&error), error) {
        (Failure::Denied | Failure::ReadOnly, Error::Database(error)) => Error::MigrationDenied(error),
        (_, other) => other,
    }
}
