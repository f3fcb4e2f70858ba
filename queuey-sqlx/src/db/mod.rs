//! The interface to a database. It keeps sqlx's many trait bounds out of all other signatures.
//!
//! Statements use `?` for parameters and `NOW_MS` for the time. All times come from the database's clock, so
//! the clocks of producers, relays and workers may differ.

use std::{future::pending, io, time::Duration};

use queuey_core::BoxFuture;
use sqlx::{Pool, Transaction, pool::PoolConnection};
use tokio::sync::Notify;

#[cfg(any(feature = "postgres", feature = "sqlite", feature = "mysql"))]
mod drivers;
pub(crate) mod migration;
pub(crate) use crate::database::text as json;
pub(crate) mod write;
pub(crate) mod batcher;

use crate::{Error, Result};

/// Time limit of one transaction of a worker. It exceeds the time for which a stopped process can keep a lock.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of rows in one statement. MariaDB turns a longer list of ids into a join.
pub(crate) const MAX_ROWS: usize = 512;

/// A supported database: sqlx's `Postgres`, `Sqlite` or `MySql`. This trait is sealed.
#[diagnostic::on_unimplemented(
    note = "enable the feature `postgres`, `sqlite` or `mysql` of queuey-sqlx, and use sqlx 0.9"
)]
pub trait Database: Dialect + Driver + crate::database::Database {}

/// A table whose columns depend on its version.
#[derive(Debug, Clone, Copy)]
pub enum Table {
    /// `queuey_outbox`.
    Outbox,
    /// `queuey_once`.
    Once,
    /// `queuey_jobs`.
    Jobs,
    /// `queuey_tags`, the last step of version 4. It counts as missing for a user who may not use it, or
    /// `queuey_limits`.
    Tags,
}

/// The time for which a transaction on statuses or keys waits for a locked row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockWait {
    /// The least that the database allows.
    Minimal,
    /// Longer than another batch takes.
    Brief,
    /// Longer than a stopped process can keep a lock.
    Full,
}

/// The SQL that differs between databases.
pub trait Dialect: sqlx::Database {
    /// Script that creates the tables of version 1.
    const SCHEMA: &str;
    /// Scripts that lead to version 2, each with the table that shows whether it has run.
    const UPDATES: &[(Table, &str)];
    /// Script that adds the tables of version 3.
    const STATUS_TABLES: &str;
    /// Scripts that lead to version 4, like [`UPDATES`](Self::UPDATES).
    const STATUS_UPDATES: &[(Table, &str)];
    /// Condition that is true if the user may use the tables of version 4, and otherwise false or an error.
    const HAS_TAGS: &str = "not exists (select 1 from queuey_tags, queuey_limits where 1 = 0)";
    /// Statements that set each [`LockWait`] for the rest of a transaction on those tables.
    const LOCK_WAITS: Option<[&str; 3]> = None;
    /// Start and end of an insert that skips existing rows, and counts only the others.
    const INSERT_NEW: (&str, &str) = ("insert", "on conflict do nothing");
    /// Script that begins a transaction on those tables. A stopped process must not keep its locks for long.
    const BEGIN_WRITE: &str;
    /// Script that follows the end of that transaction, with a leading semicolon.
    const AFTER_WRITE: &str = "";
    /// Hint that makes a locking search use the primary key.
    const BY_PRIMARY_KEY: &str = "";
    /// True if one parameter can hold a list, which gives all lengths the same statement.
    const HAS_ARRAYS: bool = false;
    /// Expression for the *label* of an outbox row: the name of its queue as it stands in the JSON, or an empty
    /// text. A column would be missing from the rows of earlier versions.
    const LABEL: &str;
    /// Start of an insert into the outbox whose commit notifies no relay. `None` if no commit does.
    const POLLED_INSERT: Option<&str> = None;
    /// Expression for the milliseconds since the Unix epoch. It is constant within a statement.
    const NOW_MS: &str;
    /// True if the database runs inside this process. Like the memory backend, it then follows tokio's paused clock.
    const IS_EMBEDDED: bool = false;
    /// Script that begins a transaction of the relay.
    const BEGIN: &str;
    /// Script that begins a [`Step`]. `None` if each statement commits by itself.
    const BEGIN_STEP: Option<&str> = None;
    /// Scripts that limit a session's waits for locks to a second, and that undo this.
    const LIMIT_LOCK_WAITS: Option<[&str; 2]> = None;
    /// Statement that begins the transaction of a migration. `None` if the migration has none.
    const BEGIN_MIGRATION: Option<&str> = None;
    /// Script that limits a session's waits for the lock of a table, behind which writers queue up.
    const LIMIT_TABLE_WAITS: Option<&str> = None;
    /// True if a failed statement aborts its transaction.
    const ABORTS_ON_ERROR: bool = false;
    /// True if an insert with [`replace_expired`](Self::replace_expired) counts a row only if it takes the key.
    const COUNTS_TAKEN_KEYS: bool = true;
    /// True if parameters are written as `$1`, `$2` and so on.
    const NUMBERS_PARAMETERS: bool = false;
    /// True if the database supports `for update` and `skip locked`.
    const LOCKS_ROWS: bool = true;
    /// The outbox table, for reading in the order of due times.
    const OUTBOX_BY_DUE: &str = "queuey_outbox";
    /// The outbox table, for locking rows by their ids. `None` unless a search keeps the locks of the rows that it
    /// reads past.
    const OUTBOX_BY_ID: Option<&str> = None;
    /// Maximum number of outbox rows that one statement changes.
    const MAX_IDS_PER_STATEMENT: usize = usize::MAX;
    /// Statement that deletes at most `?` expired keys. `None` if it would wait for locked keys.
    const DELETE_EXPIRED: Option<&str>;

    /// Returns the clause of an insert that replaces these columns of an expired key, and locks a live key. The
    /// last column must be `expires_at`.
    fn replace_expired(columns: &[&str]) -> String {
        let changes = Vec::from_iter(columns.iter().map(|column| format!("{column} = excluded.{column}")));
        format!(
            "on conflict (name) do update set {} where queuey_once.expires_at <= NOW_MS",
            changes.join(", ")
        )
    }

    /// Returns the condition of a statement that changes the outbox rows whose id passes a `test`, such as `in (1, 2)`.
    /// It may miss a row that another transaction is changing.
    fn outbox_ids(test: &str) -> String {
        format!("id {test}")
    }

    /// Returns the statement that records a version of the tables, and is safe to repeat.
    fn record_version(version: u8) -> String {
        format!("insert into queuey_schema values ({version}) on conflict do nothing")
    }

    /// Returns the clause of an insert that replaces these columns of the row with the same `key`, or keeps that row.
    fn replace_columns(key: &[&str], columns: &[&str]) -> String {
        let changes = Vec::from_iter(columns.iter().map(|column| format!("{column} = excluded.{column}")));
        match columns {
            [] => format!("on conflict ({}) do nothing", key.join(", ")),
            _ => format!("on conflict ({}) do update set {}", key.join(", "), changes.join(", ")),
        }
    }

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
    /// Runs a statement, and returns the number of affected rows. Unless it `is_common`, the statement takes no place
    /// in the connection's cache, which the application shares.
    fn execute_as<'a>(
        connection: &'a mut Self::Connection,
        is_common: bool,
        sql: &str,
        values: &[Value<'_>],
    ) -> Reply<'a, u64>;
    /// Runs a query like [`execute_as`](Self::execute_as), and returns its rows.
    fn fetch_as<'a>(
        connection: &'a mut Self::Connection,
        is_common: bool,
        sql: &str,
        values: &[Value<'_>],
    ) -> Reply<'a, Vec<Self::Row>>;

    /// Runs a common statement.
    fn execute<'a>(connection: &'a mut Self::Connection, sql: &str, values: &[Value<'_>]) -> Reply<'a, u64> {
        Self::execute_as(connection, true, sql, values)
    }

    /// Runs a common query.
    fn fetch<'a>(
        connection: &'a mut Self::Connection,
        sql: &str,
        values: &[Value<'_>],
    ) -> Reply<'a, Vec<Self::Row>> {
        Self::fetch_as(connection, true, sql, values)
    }

    /// Reads an integer column.
    fn integer(row: &Self::Row, column: usize) -> sqlx::Result<i64>;
    /// Reads a text column.
    fn text(row: &Self::Row, column: usize) -> sqlx::Result<&str>;
}

pub(crate) type Reply<'a, T> = BoxFuture<'a, sqlx::Result<T>>;

/// A parameter of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value<'a> {
    /// A 64-bit integer.
    Integer(i64),
    /// A string.
    Text(&'a str),
}

/// Appends texts to `values`, and returns their placeholders for an `in`. The last text is repeated up to a power
/// of two, because each length takes a place in the connection's cache of statements.
pub(crate) fn list<'a>(values: &mut Vec<Value<'a>>, texts: &'a [impl AsRef<str>]) -> String {
    let count = texts.len().next_power_of_two();
    let padding = std::iter::repeat(texts.last().map_or("", AsRef::as_ref));
    values.extend(texts.iter().map(AsRef::as_ref).chain(padding).take(count).map(Value::Text));
    format!("({})", vec!["?"; count].join(", "))
}

/// Returns a text that every database accepts. PostgreSQL refuses a zero byte.
pub(crate) fn storable(text: &str, max_characters: usize) -> String {
    text.chars()
        .take(max_characters)
        .map(|character| if character == '\0' { ' ' } else { character })
        .collect()
}

/// Begins a transaction of the relay. If the call is cancelled, the transaction is rolled back.
pub(crate) async fn begin<DB: Database>(pool: &Pool<DB>) -> sqlx::Result<Transaction<'static, DB>> {
    // After a cancelled begin on MySQL, sqlx 0.9 returns the connection to the pool with the transaction open.
    // The application's next writes would stay uncommitted, so a task completes the call.
    let pool = pool.clone();
    tokio::spawn(async move { pool.begin_with(DB::BEGIN).await }).await.map_err(io::Error::from)?
}

/// Returns the future of one transaction: `transact!(Step::begin(pool), |connection| body)`. It commits if the body
/// returns `Ok`. An async closure would keep the compiler from proving that the future is `Send`.
macro_rules! transact {
    ($begin:expr, |$connection:ident| $body:expr) => {
        async {
            let mut open = $begin.await?;
            let $connection = open.connection();
            let result: $crate::error::Result<_> = async { $body }.await;
            open.finish(result).await
        }
    };
}
pub(crate) use transact;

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
        // The futures of the pool have several kilobytes, which each caller would otherwise contain.
        match DB::BEGIN_STEP {
            Some(script) => Box::pin(pool.begin_with(script)).await.map(Step::Transaction),
            None => Box::pin(pool.acquire()).await.map(Step::Autocommit),
        }
    }

    /// Begins a transaction of the relay: see [`begin`].
    pub(crate) async fn of_relay(pool: &Pool<DB>) -> sqlx::Result<Self> {
        begin(pool).await.map(Step::Transaction)
    }

    pub(crate) fn connection(&mut self) -> &mut DB::Connection {
        match self {
            Step::Transaction(tx) => tx,
            Step::Autocommit(connection) => connection,
        }
    }

    /// Commits after `Ok`. Otherwise the drop rolls back.
    pub(crate) async fn finish<T>(self, result: Result<T>) -> Result<T> {
        if let (Step::Transaction(tx), Ok(_)) = (self, &result) {
            tx.commit().await?;
        }
        result
    }
}

/// Runs `work` with a time limit, because sqlx waits forever for a server that has vanished.
pub(crate) async fn within<T>(limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
    let timed_out = |_| sqlx::Error::Io(io::ErrorKind::TimedOut.into());
    tokio::time::timeout(limit, work).await.map_err(timed_out)?
}

/// Returns `true` if the database or the pool has not replied in time.
pub(crate) fn is_timeout(error: &Error) -> bool {
    matches!(error, Error::Database(sqlx::Error::Io(error)) if error.kind() == io::ErrorKind::TimedOut)
        || matches!(error, Error::Database(sqlx::Error::PoolTimedOut))
}

/// Takes the right to write on SQLite, where a transaction that has only read so far can't wait for it.
pub(crate) async fn lock_sqlite<DB: Database>(connection: &mut DB::Connection) -> Result<()> {
    if !DB::LOCKS_ROWS {
        DB::execute(connection, "delete from queuey_once where name = ''", &[]).await?;
    }
    Ok(())
}

/// Returns the time of the database, in milliseconds since the Unix epoch.
pub(crate) async fn now<DB: Database>(connection: &mut DB::Connection) -> Result<i64> {
    let row = DB::fetch(connection, "select NOW_MS", &[]).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    Ok(DB::integer(&row, 0)?)
}
