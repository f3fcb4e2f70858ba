//! The connection of a transaction that this crate has begun.
//!
//! On PostgreSQL, the scripts of a read, a scan or a write wait for the next round trip. So `begin` travels with the first query that
//! has no parameters, and the last scripts travel with `commit`.
//!
//! If the pool has not pinged the connection, the first round trip tests it, and is repeated if the connection was closed. That round
//! trip may have committed, so a script with its `commit` must be safe to repeat. A check or a scan is also repeated after half its time limit,
//! because all new jobs wait while the relay is on a silent connection.

use std::{io, mem, time::Duration};

use queuey_core::BoxFuture;
use tokio::runtime::Handle;
use tracing::info;

use crate::{
    Result,
    database::{
        advice::explain_missing_table,
        connection::{Rows, Value},
        dialect::{Dialect, Mode},
        driver::{Ping, Pooled, Standing},
        failure::{Failure, TIMEOUT, within},
        pool::Pool,
    },
};

pub(super) struct OwnLink<'a> {
    pool: &'a Pool,
    /// `None` once the connection is released or given up.
    connection: Option<Box<dyn Pooled>>,
    pub(super) mode: Mode,
    pub(super) time_limit: Duration,
    /// The statements that go ahead of the next one.
    unsent: String,
    has_committed: bool,
    /// True if the first round trip was sent a second time.
    pub(super) has_repeated: bool,
}

/// A function that sends a statement with its values.
pub(super) trait Sender<T>:
    for<'c> Fn(&'c mut dyn Pooled, &'c [Value<'c>]) -> BoxFuture<'c, Result<T>> + Send + Sync
{
}

impl<T, F> Sender<T> for F where
    F: for<'c> Fn(&'c mut dyn Pooled, &'c [Value<'c>]) -> BoxFuture<'c, Result<T>> + Send + Sync
{
}

impl<'a> OwnLink<'a> {
    pub(super) async fn begin(pool: &'a Pool, mode: Mode) -> Result<Self> {
        let connection = acquire(pool, mode, Ping::IfRequired).await?;
        let time_limit = if mode == Mode::Migration { Duration::MAX } else { TIMEOUT };
        let mut link = OwnLink {
            pool,
            connection: Some(connection),
            mode,
            time_limit,
            unsent: String::new(),
            has_committed: false,
            has_repeated: false,
        };
        link.script(&pool.dialect().begin(mode)).await?;
        Ok(link)
    }

    /// Ends the transaction, and releases its connection unless that is in doubt.
    pub(super) async fn end(mut self, commits: bool) -> Result<()> {
        let mut ended = Ok(());
        if !self.has_committed {
            ended = self.send_end(if commits { "commit" } else { "rollback" }).await;
        }
        let is_clean = match &ended {
            Ok(()) => true,
            Err(error) => {
                self.defers()
                    && Failure::of(error).concerns_a_row()
                    && self.send_end("rollback").await.is_ok()
            }
        };
        if is_clean && let Some(connection) = self.connection.take() {
            self.pool.release(connection);
        }
        ended
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(super) async fn script(&mut self, sql: &str) -> Result<()> {
        self.unsent += sql;
        if self.defers() {
            self.unsent.push(';');
            return Ok(());
        }
        self.flush().await
    }

    /// Runs queries without parameters after the unsent statements, which must have no rows.
    pub(super) async fn fetch_script(&mut self, sql: &str, commits: bool) -> Result<Box<dyn Rows>> {
        let sql = mem::take(&mut self.unsent) + sql + if commits { "; commit" } else { "" };
        let rows = self.call(&[], |pooled, _| pooled.fetch_script(sql.clone())).await?;
        self.has_committed = commits;
        Ok(rows)
    }

    pub(super) async fn flush(&mut self) -> Result<()> {
        let sql = mem::take(&mut self.unsent);
        if sql.is_empty() {
            return Ok(());
        }
        self.call(&[], |pooled, _| pooled.connection().script(sql.clone())).await
    }

    /// Makes one round trip, and replaces an untested connection that turns out to be lost.
    pub(super) async fn call<T>(&mut self, values: &[Value<'_>], send: impl Sender<T>) -> Result<T> {
        let standing = self.connection.as_mut().map(|pooled| pooled.replace_standing(Standing::Sound));
        if standing != Some(Standing::Untested) {
            return self.call_once(self.time_limit, values, &send).await;
        }
        // A silent connection would use up a long time limit.
        if self.time_limit > TIMEOUT {
            self.replace_if_lost().await?;
            return self.call_once(self.time_limit, values, &send).await;
        }
        // A write waits for its whole limit, because its commit may only be slow.
        let is_impatient = matches!(self.mode, Mode::Check | Mode::Scan);
        let limit = if is_impatient { self.time_limit / 2 } else { self.time_limit };
        let error = match self.call_once(limit, values, &send).await {
            Ok(reply) => return Ok(reply),
            Err(error) => error,
        };
        if is_impatient && self.connection.is_none() && Failure::of(&error) == Failure::Timeout {
            self.connection = Some(Box::pin(self.pool.acquire_within(limit, Ping::AsUsual)).await?);
        } else if !self.replace_if_lost().await? {
            return Err(error);
        }
        info!(%error, "a connection to the database was lost; repeating its statement on another");
        self.has_repeated = true;
        self.call_once(self.time_limit, values, &send).await
    }

    /// Returns `true` if the connection has failed a ping, and another has taken its place.
    async fn replace_if_lost(&mut self) -> Result<bool> {
        let Some(pooled) = &mut self.connection else { return Ok(false) };
        if pooled.answers_ping().await {
            return Ok(false);
        }
        self.give_up();
        self.connection = Some(Box::pin(acquire(self.pool, self.mode, Ping::AsUsual)).await?);
        Ok(true)
    }

    /// Makes one round trip within `limit`.
    async fn call_once<T>(
        &mut self,
        limit: Duration,
        values: &[Value<'_>],
        send: &impl Sender<T>,
    ) -> Result<T> {
        let Some(pooled) = &mut self.connection else {
            return Err(
                sqlx::Error::Io(io::Error::other("the connection has not replied, and is closed")).into()
            );
        };
        let reply = send(&mut **pooled, values);
        let result = within(limit, async { reply.await.map_err(explain_missing_table) }).await;
        if let Err(error) = &result {
            pooled.replace_standing(Standing::Doubtful);
            if matches!(Failure::of(error), Failure::Timeout | Failure::ReadOnly) {
                self.give_up();
                self.pool.recover_from(error);
            }
        }
        result
    }

    pub(super) fn defers(&self) -> bool {
        self.pool.dialect() == Dialect::Postgres
            && matches!(self.mode, Mode::Read | Mode::Scan | Mode::Write(_))
    }

    async fn send_end(&mut self, verb: &str) -> Result<()> {
        self.unsent += &self.pool.dialect().end(self.mode, verb);
        self.flush().await
    }

    /// Ends the transaction without waiting for the database.
    fn give_up(&mut self) {
        let Some(mut pooled) = self.connection.take() else { return };
        match Handle::try_current() {
            // Closing could end a database that exists only in memory. The rollback fails if nothing has begun.
            Ok(runtime) if self.pool.dialect() == Dialect::Sqlite => {
                runtime.spawn(async move { pooled.connection().script("rollback".to_owned()).await });
            }
            _ => pooled.close(),
        }
    }
}

impl Drop for OwnLink<'_> {
    fn drop(&mut self) {
        self.give_up();
    }
}

async fn acquire(pool: &Pool, mode: Mode, ping: Ping) -> Result<Box<dyn Pooled>> {
    match mode {
        // A program may start before its database does.
        Mode::Migration => pool.acquire_within(Duration::MAX, ping).await,
        _ => pool.acquire(mode == Mode::Scan, ping).await,
    }
}
