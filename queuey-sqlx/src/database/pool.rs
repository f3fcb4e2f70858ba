//! The application's pool, from which this crate removes the connections that a failover has made useless.

use std::{io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::Backend;

use crate::{
    Error, Result,
    database::{
        dialect::{Dialect, LockWait},
        driver::{Commits, Database, Ping, Pooled},
        failure::{Failure, TIMEOUT, within},
        supply::{Need, Supply},
    },
};

/// Size of a pool from which the batches of a layer may keep two connections busy.
const MIN_CONNECTIONS_OF_LARGE_POOL: u32 = 8;

/// A pool of any database. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Pool {
    supply: Arc<Supply>,
    need: Need,
    reuse: Reuse,
}

/// The fate of a connection after its transaction.
#[derive(Clone)]
enum Reuse {
    Return,
    Keep(Arc<Mutex<Option<Box<dyn Pooled>>>>),
    Close,
}

impl Pool {
    pub(crate) fn new<DB: Database>(pool: sqlx::Pool<DB>) -> Self {
        Pool { supply: Supply::of(Arc::new(pool)), need: Need::Urgent, reuse: Reuse::Return }
    }

    /// Returns a handle for periodic work, which waits a moment for an open connection before the pool opens another.
    pub(crate) fn for_upkeep(&self) -> Self {
        Pool { need: Need::Upkeep, ..self.clone() }
    }

    /// Shows in the health of a backend and of its workers when the server refuses connections.
    pub(crate) fn report_limit_to<B: Backend + ?Sized>(&self, backend: &Arc<B>) {
        self.supply.watcher.limit.report_to(backend);
    }

    /// Begins a transaction of the application on `pool`, which this handle wraps. Only SQLite has immediate transactions.
    pub(crate) async fn begin_on<DB: Database>(
        &self,
        pool: &sqlx::Pool<DB>,
        is_immediate: bool,
    ) -> sqlx::Result<sqlx::Transaction<'static, DB>> {
        let connection = self.supply.acquire_with(self.need, || Box::pin(pool.acquire())).await?;
        let statement = (is_immediate && self.dialect() == Dialect::Sqlite).then_some("begin immediate");
        sqlx::Transaction::begin(connection, statement.map(sqlx::SqlStr::from_static)).await
    }

    /// Returns a number that only the handles of this pool have.
    pub(crate) fn identity(&self) -> usize {
        self.supply.connections.identity()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.supply.connections.is_closed()
    }

    /// Returns `true` if all connections are in use or being opened.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.supply.connections.is_exhausted()
    }

    /// Returns `true` if the pool is exhausted although the database answers. In an outage, pending connects fill the pool.
    pub(crate) fn is_exhausted_by_use(&self) -> bool {
        self.is_exhausted() && (self.dialect() == Dialect::Sqlite || self.supply.watcher.is_server_up())
    }

    /// Returns `true` if the database answers on a connection outside the pool.
    pub(super) async fn gets_answer_outside(&self) -> bool {
        self.supply.watcher.gets_answer(&*self.supply.connections).await
    }

    /// Records that the application holds all connections, until the guard is dropped.
    pub(super) fn mark_as_occupied(&self) -> Arc<()> {
        self.supply.occupied.clone()
    }

    pub(super) fn is_occupied(&self) -> bool {
        Arc::strong_count(&self.supply.occupied) > 1
    }

    /// Returns `false` for a database that is locked as a whole.
    pub(crate) fn locks_rows(&self) -> bool {
        self.dialect().locks_rows()
    }

    /// Returns `true` if the database can [announce](Self::listen) commits.
    pub(crate) fn has_notifications(&self) -> bool {
        self.dialect() == Dialect::Postgres
    }

    /// Returns `true` if the database can count the deleted rows that it keeps for old snapshots.
    pub(crate) fn counts_dead_rows(&self) -> bool {
        self.dialect() == Dialect::Postgres
    }

    /// Tells `commits` of each commit that adds outbox rows, until the connection fails.
    pub(crate) async fn listen(&self, commits: Commits<'_>) -> Result<()> {
        self.supply.connections.listen(commits).await.inspect_err(|_| self.supply.test_limit())
    }

    /// Runs a transaction within [`TIMEOUT`]. With a full `wait`, and on a database that is locked as a whole, repeats it
    /// after a lock timeout or a deadlock.
    pub(crate) async fn repeat_while_locked<T, F: Future<Output = Result<T>>>(
        &self,
        wait: LockWait,
        transaction: impl Fn() -> F,
    ) -> Result<T> {
        let may_repeat = wait == LockWait::Full || !self.locks_rows();
        let writing = async {
            loop {
                match transaction().await {
                    Err(error) if may_repeat && Failure::of(&error) == Failure::Locked => {}
                    result => return result,
                }
            }
        };
        within(TIMEOUT, writing).await.inspect_err(|error| self.recover_from(error))
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.supply.connections.dialect()
    }

    pub(super) fn is_large(&self) -> bool {
        self.locks_rows() && self.supply.connections.max_connections() >= MIN_CONNECTIONS_OF_LARGE_POOL
    }

    /// Returns `true` if a kept connection makes no other task wait.
    pub(super) fn can_spare_one(&self) -> bool {
        self.is_large()
            && !self.is_exhausted()
            && !self.is_closed()
            && !self.supply.watcher.limit.is_reached()
    }

    /// Returns a handle that keeps the connection of a large pool between transactions, until it is dropped. The pool would
    /// ping that connection, and let the application's tasks go first.
    pub(super) fn keeping(&self) -> Self {
        if self.is_large() {
            Pool { reuse: Reuse::Keep(Arc::default()), ..self.clone() }
        } else {
            self.clone()
        }
    }

    /// Returns a handle that opens a connection outside the pool for each transaction, unless the pool is closed.
    pub(super) fn outside(&self) -> Self {
        if self.is_closed() {
            return self.clone();
        }
        Pool { supply: self.supply.outside(), reuse: Reuse::Close, ..self.clone() }
    }

    /// Returns a handle on the one connection outside the pool that [blind](super::blind) transactions share for their reads. A
    /// second connection of the pool could be waited for by all who hold one.
    pub(crate) fn beside(&self) -> Self {
        Pool { supply: self.supply.beside(), need: Need::Urgent, reuse: Reuse::Return }
    }

    /// Waits for a connection. A caller that `is_patient` keeps its turn at an exhausted pool for as long as the pool allows.
    pub(super) async fn acquire(&self, is_patient: bool, ping: Ping) -> Result<Box<dyn Pooled>> {
        if let Reuse::Keep(kept) = &self.reuse
            && let Some(connection) = kept.lock().take()
            && !self.is_closed()
        {
            return Ok(connection);
        }
        let limit =
            if is_patient && self.supply.connections.is_exhausted() { Duration::MAX } else { TIMEOUT };
        self.acquire_within(limit, ping).await
    }

    pub(super) async fn acquire_within(&self, limit: Duration, ping: Ping) -> Result<Box<dyn Pooled>> {
        let error = match within(limit, async { Ok(self.supply.acquire(self.need, ping).await?) }).await {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        self.recover_from(&error);
        match self.supply.watcher.limit.problem() {
            Some(problem) if Failure::of(&error) == Failure::Timeout => {
                Err(sqlx::Error::Io(io::Error::new(io::ErrorKind::TimedOut, problem)).into())
            }
            _ => Err(error),
        }
    }

    /// Takes a connection whose transaction has ended.
    pub(super) fn release(&self, connection: Box<dyn Pooled>) {
        match &self.reuse {
            Reuse::Return => drop(connection),
            Reuse::Keep(kept) => *kept.lock() = Some(connection),
            Reuse::Close => connection.close(),
        }
    }

    /// Removes the idle connections that probably share the fault of a failed one. Each would otherwise fail in its turn.
    pub(super) fn recover_from(&self, error: &Error) {
        match Failure::of(error) {
            // Only those that answer a ping return.
            Failure::Timeout => drop(self.supply.connections.take_idle(u32::MAX)),
            Failure::ReadOnly => self.supply.close_idle(),
            _ => {}
        }
    }
}
