//! The connection of a transaction that this crate has begun.
//!
//! On PostgreSQL, the scripts of a read or a write wait for the next round trip. So `begin` travels with the first query that
//! has no parameters, and the last scripts travel with `commit`.

use std::{io, mem, time::Duration};

use queuey_core::BoxFuture;
use tokio::runtime::Handle;

use crate::{
    Result,
    database::{
        advice::explain_missing_table,
        connection::{Rows, Value},
        dialect::{Dialect, Mode},
        driver::Pooled,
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
}

impl<'a> OwnLink<'a> {
    pub(super) async fn begin(pool: &'a Pool, mode: Mode) -> Result<Self> {
        let connection = match mode {
            // A program may start before its database does.
            Mode::Migration => pool.acquire_within(Duration::MAX).await?,
            _ => pool.acquire(mode == Mode::Scan).await?,
        };
        let time_limit = if mode == Mode::Migration { Duration::MAX } else { TIMEOUT };
        let mut link = OwnLink {
            pool,
            connection: Some(connection),
            mode,
            time_limit,
            unsent: String::new(),
            has_committed: false,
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
        let rows = self.call(&[], |pooled, _| pooled.fetch_script(sql)).await?;
        self.has_committed = commits;
        Ok(rows)
    }

    pub(super) async fn flush(&mut self) -> Result<()> {
        let sql = mem::take(&mut self.unsent);
        if sql.is_empty() {
            return Ok(());
        }
        self.call(&[], |pooled, _| pooled.connection().script(sql)).await
    }

    /// Makes one round trip within the time limit.
    pub(super) async fn call<T>(
        &mut self,
        values: &[Value<'_>],
        send: impl for<'c> FnOnce(&'c mut dyn Pooled, &'c [Value<'c>]) -> BoxFuture<'c, Result<T>>,
    ) -> Result<T> {
        let Some(pooled) = &mut self.connection else {
            return Err(
                sqlx::Error::Io(io::Error::other("the connection has not replied, and is closed")).into()
            );
        };
        let reply = send(&mut **pooled, values);
        let result = within(self.time_limit, async { reply.await.map_err(explain_missing_table) }).await;
        if let Err(error) = &result
            && matches!(Failure::of(error), Failure::Timeout | Failure::ReadOnly)
        {
            self.give_up();
            self.pool.recover_from(error);
        }
        result
    }

    fn defers(&self) -> bool {
        self.pool.dialect() == Dialect::Postgres && matches!(self.mode, Mode::Read | Mode::Write(_))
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
