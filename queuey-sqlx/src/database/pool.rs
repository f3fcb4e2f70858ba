//! The application's pool, from which this crate removes the connections that a failover has made useless.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    Error, Result,
    database::{
        dialect::{Dialect, LockWait},
        driver::{AnyPool, Commits, Database, Pooled},
        failure::{Failure, TIMEOUT, within},
        version::SchemaCache,
    },
};

/// Size of a pool from which the batches of a layer may keep two connections busy.
const MIN_CONNECTIONS_OF_LARGE_POOL: u32 = 8;

/// Shortest time between two closings of the idle connections. The application may still be reading from a standby.
const CLOSING_INTERVAL: Duration = Duration::from_secs(5);

/// A pool of any database. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Pool {
    connections: Arc<dyn AnyPool>,
    reuse: Reuse,
    pub(crate) schema: SchemaCache,
    /// Time at which the idle connections were last closed.
    closed_at: Arc<Mutex<Option<Instant>>>,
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
        Pool {
            connections: Arc::new(pool),
            reuse: Reuse::Return,
            schema: SchemaCache::default(),
            closed_at: Arc::default(),
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.connections.is_closed()
    }

    /// Returns `true` if all connections are in use.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.connections.is_exhausted()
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
        self.connections.listen(commits).await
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
        self.connections.dialect()
    }

    pub(super) fn is_large(&self) -> bool {
        self.locks_rows() && self.connections.max_connections() >= MIN_CONNECTIONS_OF_LARGE_POOL
    }

    /// Returns `true` if a kept connection makes no other task wait.
    pub(super) fn can_spare_one(&self) -> bool {
        self.is_large() && !self.is_exhausted() && !self.is_closed()
    }

    /// Returns a handle that keeps the connection of a large pool between transactions, until it is dropped. The pool would
    /// ping that connection twice, and let the application's tasks go first.
    pub(super) fn keeping(&self) -> Self {
        if self.is_large() {
            Pool { reuse: Reuse::Keep(Arc::default()), ..self.clone() }
        } else {
            self.clone()
        }
    }

    /// Returns a handle that opens a connection outside the pool for each transaction, unless the pool is closed.
    pub(super) fn spare(&self) -> Self {
        if self.is_closed() {
            return self.clone();
        }
        Pool {
            connections: self.connections.spare(),
            reuse: Reuse::Close,
            closed_at: Arc::default(),
            ..self.clone()
        }
    }

    /// Waits for a connection. A caller that `is_patient` keeps its turn at an exhausted pool for as long as the pool allows.
    pub(super) async fn acquire(&self, is_patient: bool) -> Result<Box<dyn Pooled>> {
        if let Reuse::Keep(kept) = &self.reuse
            && let Some(connection) = kept.lock().take()
            && !self.is_closed()
        {
            return Ok(connection);
        }
        let limit = if is_patient && self.connections.is_exhausted() { Duration::MAX } else { TIMEOUT };
        self.acquire_within(limit).await
    }

    pub(super) async fn acquire_within(&self, limit: Duration) -> Result<Box<dyn Pooled>> {
        within(limit, self.connections.acquire()).await.inspect_err(|error| self.recover_from(error))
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
            Failure::Timeout => drop(self.connections.take_idle()),
            Failure::ReadOnly => self.close_idle(),
            _ => {}
        }
    }

    fn close_idle(&self) {
        let mut closed_at = self.closed_at.lock();
        if closed_at.is_none_or(|at| at.elapsed() >= CLOSING_INTERVAL) {
            *closed_at = Some(Instant::now());
            self.connections.take_idle().into_iter().for_each(Pooled::close);
        }
    }
}
