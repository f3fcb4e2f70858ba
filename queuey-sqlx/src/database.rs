//! The interface to a database. It keeps sqlx's many trait bounds out of all other signatures.
//!
//! Statements use `?` for parameters and `NOW_MS` for the time. All times come from the database's clock, so
//! the clocks of producers, relays and workers may differ.

use std::{future::pending, io, time::Duration};

use queuey_core::BoxFuture;
use sqlx::{Pool, Transaction, pool::PoolConnection};
use tokio::sync::Notify;

use crate::error::Result;

/// Longest delay or lifetime: 100 years, which is safe to add to a time in SQL.
pub(crate) const MAX_DURATION: Duration = Duration::from_secs(100 * 365 * 86_400);

/// A supported database: sqlx's `Postgres`, `Sqlite` or `MySql`. This trait is sealed.
#[diagnostic::on_unimplemented(
    note = "enable the feature `postgres`, `sqlite` or `mysql` of queuey-sqlx, and use sqlx 0.9"
)]
pub trait Database: Dialect + Driver {}

/// Creates or updates the tables. Several processes may call this at once.
///
/// # Errors
///
/// Fails if the database is unreachable, or its user may not create tables.
pub async fn migrate<DB: Database>(pool: &Pool<DB>) -> Result<()> {
    let Some(statement) = DB::BEGIN_MIGRATION else {
        return Ok(DB::script(&mut *pool.acquire().await?, DB::SCHEMA).await?);
    };
    let mut tx = pool.begin_with(statement).await?;
    DB::script(&mut *tx, DB::SCHEMA).await?;
    Ok(tx.commit().await?)
}

/// The SQL that differs between databases.
pub trait Dialect: sqlx::Database {
    /// Script that creates the tables.
    const SCHEMA: &str;
    /// Expression for the milliseconds since the Unix epoch. It is constant within a statement.
    const NOW_MS: &str;
    /// Script that begins a transaction of the relay.
    const BEGIN: &str;
    /// Script that begins a [`Step`]. `None` if each statement commits by itself.
    const BEGIN_STEP: Option<&str> = None;
    /// Scripts that limit a session's waits for locks to a second, and that undo this.
    const LIMIT_LOCK_WAITS: Option<[&str; 2]> = None;
    /// Statement that begins the transaction of a migration. `None` if the migration has none.
    const BEGIN_MIGRATION: Option<&str> = None;
    /// True if a statement that finds no row locks the gap in its place.
    const LOCKS_GAPS: bool = false;
    /// True if an insert with [`REPLACE_EXPIRED`](Self::REPLACE_EXPIRED) counts a row only if it takes the key.
    const COUNTS_TAKEN_KEYS: bool = true;
    /// True if parameters are written as `$1`, `$2` and so on.
    const NUMBERS_PARAMETERS: bool = false;
    /// True if the database supports `for update` and `skip locked`.
    const LOCKS_ROWS: bool = true;
    /// The outbox table, for reading in the order of due times.
    const OUTBOX_BY_DUE: &str = "queuey_outbox";
    /// Maximum number of outbox rows that one statement changes.
    const MAX_IDS_PER_STATEMENT: usize = usize::MAX;
    /// Clause of an insert that replaces an expired key, and locks a live key.
    const REPLACE_EXPIRED: &str = "on conflict (name) do update \
        set token = excluded.token, job_id = excluded.job_id, expires_at = excluded.expires_at \
        where queuey_once.expires_at <= NOW_MS";
    /// Statement that deletes at most `?` expired keys. `None` if it would wait for locked keys.
    const DELETE_EXPIRED: Option<&str>;

    /// Notifies `wake` of each commit that adds outbox rows, until the connection fails. The default waits
    /// forever.
    fn listen<'a>(_pool: &'a Pool<Self>, _wake: &'a Notify) -> Reply<'a, ()> {
        Box::pin(pending())
    }
}

/// The calls into sqlx.
pub trait Driver: sqlx::Database {
    /// Runs statements without preparing them.
    fn script<'a>(connection: &'a mut Self::Connection, sql: &str) -> Reply<'a, ()>;
    /// Runs a statement, and returns the number of affected rows.
    fn execute<'a>(connection: &'a mut Self::Connection, sql: &str, values: &[Value<'_>]) -> Reply<'a, u64>;
    /// Runs a query, and returns its rows.
    fn fetch<'a>(
        connection: &'a mut Self::Connection,
        sql: &str,
        values: &[Value<'_>],
    ) -> Reply<'a, Vec<Self::Row>>;
    /// Reads an integer column.
    fn integer(row: &Self::Row, column: usize) -> sqlx::Result<i64>;
    /// Reads a text column.
    fn text(row: &Self::Row, column: usize) -> sqlx::Result<&str>;
}

pub(crate) type Reply<'a, T> = BoxFuture<'a, sqlx::Result<T>>;

/// A parameter of a statement.
#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    /// A 64-bit integer.
    Integer(i64),
    /// A string.
    Text(&'a str),
}

/// Returns a duration in milliseconds, capped at [`MAX_DURATION`]. A duration above zero is rounded up and
/// gets one more millisecond, because `NOW_MS` is rounded.
pub(crate) fn millis(duration: Duration) -> i64 {
    duration.min(MAX_DURATION).as_nanos().div_ceil(1_000_000) as i64 + i64::from(!duration.is_zero())
}

/// Begins a transaction of the relay. If the call is cancelled, the transaction is rolled back.
pub(crate) async fn begin<DB: Database>(pool: &Pool<DB>) -> sqlx::Result<Transaction<'static, DB>> {
    // After a cancelled begin on MySQL, sqlx 0.9 returns the connection to the pool with the transaction open.
    // The application's next writes would stay uncommitted, so a task completes the call.
    let pool = pool.clone();
    tokio::spawn(async move { pool.begin_with(DB::BEGIN).await }).await.map_err(io::Error::from)?
}

/// A connection for a few statements of a worker.
///
/// On PostgreSQL they share a transaction, or a pooler could send a statement and its values to different
/// sessions. Other databases can't limit the idle time of a transaction, so a vanished worker would keep its locks.
pub(crate) enum Step<DB: Database> {
    Transaction(Transaction<'static, DB>),
    Autocommit(PoolConnection<DB>),
}

impl<DB: Database> Step<DB> {
    pub(crate) async fn begin(pool: &Pool<DB>) -> sqlx::Result<Self> {
        match DB::BEGIN_STEP {
            Some(script) => pool.begin_with(script).await.map(Step::Transaction),
            None => pool.acquire().await.map(Step::Autocommit),
        }
    }

    pub(crate) fn connection(&mut self) -> &mut DB::Connection {
        match self {
            Step::Transaction(tx) => tx,
            Step::Autocommit(connection) => connection,
        }
    }

    pub(crate) async fn commit(self) -> sqlx::Result<()> {
        let Step::Transaction(tx) = self else { return Ok(()) };
        tx.commit().await
    }
}

/// Runs `work` with a time limit, because sqlx waits forever for a server that has vanished.
pub(crate) async fn within<T>(limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
    let timed_out = |_| sqlx::Error::Io(io::ErrorKind::TimedOut.into());
    tokio::time::timeout(limit, work).await.map_err(timed_out)?
}
