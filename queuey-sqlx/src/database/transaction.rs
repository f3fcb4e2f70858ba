//! The one transaction type, through which every statement runs.

use std::time::Duration;

use queuey_core::BoxFuture;
use tokio::{sync::Notify, time::timeout};

use crate::{
    Error, Result,
    database::{
        advice::explain,
        connection::{Connection, Rows, Statement, Value},
        dialect::{Dialect, IDLE_SCAN_SECONDS, LockWait, Mode, check_on_postgres, with_literals},
        driver::Database,
        own_link::OwnLink,
        pool::Pool,
        records::{Record, read_all},
    },
};

/// Interval of the statements that keep the server from ending a scan.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(IDLE_SCAN_SECONDS / 5);

/// A transaction of the application, or one that this crate has begun.
///
/// In the latter, each statement has a time limit. Its connection is closed after a timeout, after a read-only error, and
/// if it is dropped before its [end](Self::finish).
pub(crate) struct Transaction<'a> {
    link: Link<'a>,
    pub(crate) dialect: Dialect,
    /// False on SQLite until the transaction has the right to write.
    may_write: bool,
    /// True if the transaction is [blind](super::blind). `None` until a probe.
    pub(super) blindness: Option<bool>,
}

enum Link<'a> {
    Application(&'a mut dyn Connection),
    Own(OwnLink<'a>),
}

/// Returns the future of one transaction: `transact!(pool, Mode::Read, |tx| body)`. It commits if the body returns `Ok`. An
/// async closure would keep the compiler from proving that the future is `Send`.
macro_rules! transact {
    ($pool:expr, $mode:expr, |$tx:ident| $body:expr) => {
        async {
            let mut transaction = $crate::database::Transaction::begin($pool, $mode).await?;
            let $tx = &mut transaction;
            let result: $crate::Result<_> = async { $body }.await;
            transaction.finish(result).await
        }
    };
}
pub(crate) use transact;

impl<'a> Transaction<'a> {
    /// Joins a transaction that the application has begun, and is going to end.
    pub(crate) fn join<DB: Database>(connection: &'a mut dyn Connection) -> Self {
        Self::new(Link::Application(connection), DB::QUEUEY_DIALECT)
    }

    pub(crate) async fn begin_savepoint(&mut self) -> Result<()> {
        self.script("savepoint queuey").await
    }

    /// Keeps the changes since the savepoint after `Ok`, and otherwise undoes them. Returns the first error.
    pub(crate) async fn end_savepoint<T>(&mut self, result: Result<T>) -> Result<T> {
        let undo = if result.is_ok() { "" } else { "rollback to savepoint queuey; " };
        let ended = self.script(&format!("{undo}release savepoint queuey")).await;
        result.and_then(|value| ended.map(|()| value))
    }

    pub(crate) async fn begin(pool: &'a Pool, mode: Mode) -> Result<Self> {
        Ok(Self::new(Link::Own(OwnLink::begin(pool, mode).await?), pool.dialect()))
    }

    /// Commits an own transaction after `Ok`, and otherwise rolls it back. Returns the first error.
    pub(crate) async fn finish<T>(self, result: Result<T>) -> Result<T> {
        let Link::Own(own) = self.link else { return result };
        let ended = own.end(result.is_ok()).await;
        result.and_then(|value| ended.map(|()| value))
    }

    /// Replaces the time limit, for statements whose duration grows with a table.
    pub(crate) fn set_time_limit(&mut self, time_limit: Duration) {
        if let Link::Own(own) = &mut self.link {
            own.time_limit = time_limit;
        }
    }

    /// Changes the time for which a write waits for a locked row.
    pub(crate) async fn set_wait(&mut self, wait: LockWait) -> Result<()> {
        self.script(&self.dialect.set_wait(wait)).await
    }

    /// Changes the wait of a write that has begun with the minimal one. Any other transaction keeps its wait.
    pub(crate) async fn set_wait_of_retry(&mut self, wait: LockWait) -> Result<()> {
        let is_retry = matches!(&self.link, Link::Own(own) if own.mode == Mode::Write(LockWait::Minimal));
        if is_retry { self.set_wait(wait).await } else { Ok(()) }
    }

    /// Awaits work outside the database, and meanwhile keeps the locks of a scan. The next statement reports a lost connection.
    pub(crate) async fn keep_alive_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let done = Notify::new();
        let working = async {
            let output = work.await;
            done.notify_one();
            output
        };
        let pinging = async {
            while timeout(KEEP_ALIVE_INTERVAL, done.notified()).await.is_err() {
                let _ = self.query_uncached::<()>("select 1", &[]).await;
            }
        };
        tokio::join!(working, pinging).0
    }

    /// Takes the right to write on SQLite, where a transaction that has only read so far can't wait for it.
    pub(crate) async fn prepare_to_write(&mut self) -> Result<()> {
        if !self.may_write {
            self.execute("delete from queuey_once where name = ''", &[]).await?;
            self.may_write = true;
        }
        Ok(())
    }

    /// Returns `true` on SQLite if the connection fails instead of waiting for another writer.
    pub(crate) async fn lacks_busy_timeout(&mut self) -> bool {
        self.dialect == Dialect::Sqlite
            && matches!(self.query_one("pragma busy_timeout", &[]).await, Ok(0_i64))
    }

    /// Runs any number of statements without parameters. An own transaction may [defer](super::own_link) them, and their error.
    pub(crate) fn script<'f>(&'f mut self, sql: &'f str) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            if sql.is_empty() {
                return Ok(());
            }
            let sql = self.dialect.translate(sql);
            match &mut self.link {
                Link::Own(own) => own.script(&sql).await,
                Link::Application(connection) => {
                    connection.script(self.dialect.script_as_guest(&sql)).await.map_err(explain)
                }
            }
        })
    }

    /// Runs a statement whose values can be [literals](with_literals), so that it may be deferred like a script.
    pub(crate) async fn script_with(&mut self, sql: &str, values: &[Value<'_>]) -> Result<()> {
        if self.defers() {
            return self.script(&with_literals(sql, values)).await;
        }
        self.execute(sql, values).await.map(drop)
    }

    /// Returns `true` if scripts wait for the next round trip, and a [commit](Self::commit_with) can take queries along.
    pub(crate) fn defers(&self) -> bool {
        matches!(&self.link, Link::Own(own) if own.defers())
    }

    /// Returns `false` for a transaction of the application.
    pub(crate) fn is_own(&self) -> bool {
        matches!(self.link, Link::Own(_))
    }

    /// Returns `true` if the first round trip was repeated after a lost connection. The first try may have committed.
    pub(crate) fn has_repeated(&self) -> bool {
        matches!(&self.link, Link::Own(own) if own.has_repeated)
    }

    /// Returns `true` if a query without parameters saves a round trip.
    pub(super) fn has_unsent(&self) -> bool {
        matches!(&self.link, Link::Own(own) if own.has_unsent())
    }

    /// Runs queries without parameters, and commits an own transaction in the same round trip. Returns the rows of all.
    pub(crate) async fn commit_with<R: Record>(&mut self, sql: &str) -> Result<Vec<R>> {
        let sql = sql.replace("COLUMNS", R::columns());
        let Link::Own(own) = &mut self.link else { return Err(Error::NoTransaction) };
        read_all(&*own.fetch_script(&self.dialect.translate(&sql), true).await?)
    }

    /// Runs a statement, and returns the number of affected rows.
    pub(crate) async fn execute(&mut self, sql: &str, values: &[Value<'_>]) -> Result<u64> {
        self.execute_as(true, sql, values).await
    }

    /// Runs a statement that may be too rare for the connection's cache.
    pub(crate) fn execute_as<'f>(
        &'f mut self,
        is_cached: bool,
        sql: &'f str,
        values: &'f [Value<'_>],
    ) -> BoxFuture<'f, Result<u64>> {
        Box::pin(async move {
            let sql = self.statement(sql);
            self.call(values, |connection, values| {
                connection.execute(Statement { sql: sql.clone(), values, is_cached })
            })
            .await
        })
    }

    /// Runs a query, in which `COLUMNS` stands for the columns of the record.
    pub(crate) async fn query<R: Record>(&mut self, sql: &str, values: &[Value<'_>]) -> Result<Vec<R>> {
        self.query_as(true, sql, values).await
    }

    /// Runs a query whose values can be [literals](with_literals), so that the deferred scripts may travel with it.
    pub(crate) async fn query_with_unsent<R: Record>(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Vec<R>> {
        if self.has_unsent() {
            return self.query_uncached(&with_literals(sql, values), &[]).await;
        }
        self.query(sql, values).await
    }

    /// Runs a query whose text is unlikely to occur again.
    pub(crate) async fn query_uncached<R: Record>(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Vec<R>> {
        self.query_as(false, sql, values).await
    }

    /// Runs a query that has at most one row.
    pub(crate) async fn query_optional<R: Record>(
        &mut self,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Option<R>> {
        Ok(self.query(sql, values).await?.pop())
    }

    /// Runs a query that has exactly one row.
    pub(crate) async fn query_one<R: Record>(&mut self, sql: &str, values: &[Value<'_>]) -> Result<R> {
        Ok(self.query_optional(sql, values).await?.ok_or(sqlx::Error::RowNotFound)?)
    }

    /// Returns `true` if a query has a row.
    pub(crate) async fn exists(&mut self, sql: &str, values: &[Value<'_>]) -> Result<bool> {
        Ok(self.query_optional::<()>(sql, values).await?.is_some())
    }

    /// Returns the time of the database, in milliseconds since the Unix epoch.
    pub(crate) async fn now(&mut self) -> Result<i64> {
        self.query_one("select NOW_MS", &[]).await
    }

    fn new(link: Link<'a>, dialect: Dialect) -> Self {
        Transaction { link, dialect, may_write: dialect.locks_rows(), blindness: None }
    }

    async fn query_as<R: Record>(
        &mut self,
        is_cached: bool,
        sql: &str,
        values: &[Value<'_>],
    ) -> Result<Vec<R>> {
        let sql = sql.replace("COLUMNS", R::columns());
        read_all(&*self.fetch(is_cached, &sql, values).await?)
    }

    /// Runs a query. Its future is boxed, as are the others with many callers, because the compiler would copy its code to each.
    fn fetch<'f>(
        &'f mut self,
        is_cached: bool,
        sql: &'f str,
        values: &'f [Value<'_>],
    ) -> BoxFuture<'f, Result<Box<dyn Rows>>> {
        Box::pin(async move {
            if let Link::Own(own) = &mut self.link
                && own.mode == Mode::Check
                && self.dialect == Dialect::Postgres
            {
                return own
                    .fetch_script(&self.dialect.translate(&check_on_postgres(sql, values)), false)
                    .await;
            }
            let sql = self.statement(sql);
            match &mut self.link {
                Link::Own(own) if own.has_unsent() && values.is_empty() => {
                    own.fetch_script(&sql, false).await
                }
                _ => {
                    self.call(values, |connection, values| {
                        connection.query(Statement { sql: sql.clone(), values, is_cached })
                    })
                    .await
                }
            }
        })
    }

    /// Returns the text that the server gets for one statement.
    fn statement(&self, sql: &str) -> String {
        let sql = self.dialect.translate(sql);
        if self.is_own() { sql } else { self.dialect.as_guest(sql) }
    }

    async fn call<T>(
        &mut self,
        values: &[Value<'_>],
        send: impl for<'c> Fn(&'c mut dyn Connection, &'c [Value<'c>]) -> BoxFuture<'c, Result<T>> + Send + Sync,
    ) -> Result<T> {
        match &mut self.link {
            Link::Application(connection) => send(*connection, values).await.map_err(explain),
            Link::Own(own) => {
                own.flush().await?;
                own.call(values, |pooled, values| send(pooled.connection(), values)).await
            }
        }
    }
}
