//! The adapter for sqlx. It keeps the database's type and sqlx's many trait bounds out of all other signatures.

use std::{cell::Cell, future::pending, mem, ptr, sync::Arc, time::Duration};

use queuey_core::BoxFuture;
use sqlx::{ConnectOptions, pool::PoolConnection};
use tokio::{runtime::Handle, time::timeout};

use crate::{
    Result,
    database::{
        connection::{Connection, Rows, Statement},
        demand::Usage,
        dialect::Dialect,
    },
};

#[cfg(any(feature = "postgres", feature = "sqlite", feature = "mysql"))]
mod connections;
#[cfg(feature = "postgres")]
mod listener;
#[cfg(feature = "diesel-async")]
mod diesel_adapter;
#[cfg(feature = "sea-orm")]
mod sea_orm_adapter;
mod tls_address;
mod own_pool;

pub(crate) use own_pool::{DEFAULT_POOL_SIZE, open_pool};
pub use tls_address::with_demanded_tls;

/// Time within which a connection must answer a ping.
const PING_TIMEOUT: Duration = Duration::from_secs(5);

tokio::task_local! {
    /// Is set while this crate takes or releases a connection that it tests by itself. A hook of [`open_pool`] then sends no ping,
    /// and notes that here.
    static SKIPPED_PING: Cell<bool>;
}

/// The test of an idle connection when it is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ping {
    /// The pool pings the connection as it does for the application.
    AsUsual,
    /// A pool of [`open_pool`] leaves the test to the first statement.
    IfRequired,
}

/// The knowledge of a connection's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The connection was idle, and has not been pinged since.
    Untested,
    Sound,
    /// The last statement has failed.
    Doubtful,
}

/// A supported database: sqlx's `Postgres`, `Sqlite` or `MySql`. This trait is sealed.
#[diagnostic::on_unimplemented(
    note = "enable the feature `postgres`, `sqlite` or `mysql` of queuey-sqlx, and use sqlx 0.9"
)]
pub trait Database: sealed::Dialect + Driver {}

mod sealed {
    /// A database type of sqlx with its dialect.
    pub trait Dialect {
        /// The kind of the database.
        const QUEUEY_DIALECT: super::Dialect;
    }
}

/// The receiver of a database's notifications.
pub(crate) type Commits<'a> = &'a (dyn Fn(Heard) + Sync);

/// A reason to search for due rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "postgres"), allow(dead_code, reason = "only PostgreSQL has notifications"))]
pub enum Heard {
    /// The listener has started, and has missed the earlier commits.
    Start,
    /// A transaction has added rows.
    Commit,
}

/// The calls that depend on the database's type.
pub trait Driver: sqlx::Database {
    /// Returns a connection without its type.
    fn erase_connection(connection: &mut Self::Connection) -> &mut dyn Connection;

    /// Runs statements without parameters in one round trip, and returns the rows of all.
    fn fetch_script(connection: &mut Self::Connection, sql: String) -> BoxFuture<'_, Result<Box<dyn Rows>>>;

    /// Tells `commits` of each commit that adds outbox rows, until the connection fails. The default waits forever.
    fn listen_for_commits<'a>(
        _pool: &'a sqlx::Pool<Self>,
        _commits: Commits<'a>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(pending())
    }
}

/// A pool of sqlx without its type.
pub(super) trait AnyPool: Send + Sync {
    /// Returns a number that the clones of this pool share, and that no other pool has while they exist.
    fn identity(&self) -> usize;

    fn dialect(&self) -> Dialect;

    fn max_connections(&self) -> u32;

    fn is_closed(&self) -> bool;

    /// Returns `true` if all connections are in use or being opened.
    fn is_exhausted(&self) -> bool;

    fn usage(&self) -> Usage;

    fn acquire_timeout(&self) -> Duration;

    /// Takes a connection, which holds `guard` until it is back in the pool.
    fn acquire(&self, ping: Ping, guard: Option<Arc<()>>) -> BoxFuture<'_, sqlx::Result<Box<dyn Pooled>>>;

    /// Takes up to `limit` idle connections without testing them.
    fn take_idle(&self, limit: u32) -> Vec<Box<dyn Pooled>>;

    /// Makes one attempt to connect outside the pool, and queries and closes that connection.
    fn connect_once(&self) -> BoxFuture<'static, Result<()>>;

    /// Returns a further pool of one connection, with the same hooks.
    fn outside(&self, idle_timeout: Option<Duration>) -> Arc<dyn AnyPool>;

    fn listen<'a>(&'a self, commits: Commits<'a>) -> BoxFuture<'a, Result<()>>;
}

/// A connection of a pool. After a drop, it returns to the pool if it answers a ping, and is otherwise closed.
pub(super) trait Pooled: Send {
    fn connection(&mut self) -> &mut dyn Connection;

    fn fetch_script(&mut self, sql: String) -> BoxFuture<'_, Result<Box<dyn Rows>>>;

    /// Records what is known of the connection, and returns what was known before.
    fn replace_standing(&mut self, standing: Standing) -> Standing;

    fn answers_ping(&mut self) -> BoxFuture<'_, bool>;

    fn close(self: Box<Self>);
}

impl<DB: Database> Connection for sqlx::Transaction<'_, DB> {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>> {
        DB::erase_connection(self).script(sql)
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>> {
        DB::erase_connection(self).execute(statement)
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>> {
        DB::erase_connection(self).query(statement)
    }
}

impl<DB: Database> AnyPool for sqlx::Pool<DB> {
    fn identity(&self) -> usize {
        ptr::from_ref(self.options()).addr()
    }

    fn dialect(&self) -> Dialect {
        DB::QUEUEY_DIALECT
    }

    fn max_connections(&self) -> u32 {
        self.options().get_max_connections()
    }

    fn is_closed(&self) -> bool {
        sqlx::Pool::is_closed(self)
    }

    fn is_exhausted(&self) -> bool {
        self.num_idle() == 0 && self.size() >= self.max_connections()
    }

    fn usage(&self) -> Usage {
        Usage {
            open: self.size(),
            idle: self.num_idle().try_into().unwrap_or(u32::MAX),
            min_connections: self.options().get_min_connections(),
            idle_timeout: self.options().get_idle_timeout(),
        }
    }

    fn acquire_timeout(&self) -> Duration {
        self.options().get_acquire_timeout()
    }

    fn acquire(&self, ping: Ping, guard: Option<Arc<()>>) -> BoxFuture<'_, sqlx::Result<Box<dyn Pooled>>> {
        Box::pin(async move {
            let acquiring = sqlx::Pool::acquire(self);
            if ping == Ping::AsUsual {
                return Ok(Acquired::boxed(acquiring.await?, Standing::Sound, guard));
            }
            let noting = async {
                let connection = acquiring.await?;
                let standing =
                    if SKIPPED_PING.with(Cell::get) { Standing::Untested } else { Standing::Sound };
                Ok(Acquired::boxed(connection, standing, guard))
            };
            SKIPPED_PING.scope(Cell::new(false), noting).await
        })
    }

    fn take_idle(&self, limit: u32) -> Vec<Box<dyn Pooled>> {
        (0..limit)
            .map_while(|_| self.try_acquire())
            .map(|connection| Acquired::boxed(connection, Standing::Untested, None))
            .collect()
    }

    fn connect_once(&self) -> BoxFuture<'static, Result<()>> {
        let options = self.connect_options();
        Box::pin(async move {
            let mut connection = options.connect().await?;
            // A pooler accepts a connect without its database.
            DB::fetch_script(&mut connection, "select 1".to_owned()).await?;
            Ok(sqlx::Connection::close(connection).await?)
        })
    }

    fn outside(&self, idle_timeout: Option<Duration>) -> Arc<dyn AnyPool> {
        let options = self
            .options()
            .clone()
            .min_connections(0)
            .max_connections(1)
            .idle_timeout(idle_timeout)
            .max_lifetime(None);
        Arc::new(options.connect_lazy_with((*self.connect_options()).clone()))
    }

    fn listen<'a>(&'a self, commits: Commits<'a>) -> BoxFuture<'a, Result<()>> {
        DB::listen_for_commits(self, commits)
    }
}

struct Acquired<DB: Database> {
    connection: PoolConnection<DB>,
    standing: Standing,
    is_closing: bool,
    guard: Option<Arc<()>>,
}

impl<DB: Database> Acquired<DB> {
    fn boxed(connection: PoolConnection<DB>, standing: Standing, guard: Option<Arc<()>>) -> Box<dyn Pooled> {
        Box::new(Acquired { connection, standing, is_closing: false, guard })
    }
}

impl<DB: Database> Pooled for Acquired<DB> {
    fn connection(&mut self) -> &mut dyn Connection {
        DB::erase_connection(&mut self.connection)
    }

    fn fetch_script(&mut self, sql: String) -> BoxFuture<'_, Result<Box<dyn Rows>>> {
        DB::fetch_script(&mut self.connection, sql)
    }

    fn replace_standing(&mut self, standing: Standing) -> Standing {
        mem::replace(&mut self.standing, standing)
    }

    fn answers_ping(&mut self) -> BoxFuture<'_, bool> {
        let pinging = timeout(PING_TIMEOUT, sqlx::Connection::ping(&mut *self.connection));
        Box::pin(async { matches!(pinging.await, Ok(Ok(()))) })
    }

    fn close(mut self: Box<Self>) {
        self.is_closing = true;
    }
}

impl<DB: Database> Drop for Acquired<DB> {
    fn drop(&mut self) {
        if self.is_closing {
            self.connection.close_on_drop();
        } else if DB::QUEUEY_DIALECT != Dialect::Sqlite
            && let Ok(runtime) = Handle::try_current()
        {
            // The ping of sqlx has no time limit, so a silent connection would keep its place in the pool.
            let returning = timeout(PING_TIMEOUT, self.connection.return_to_pool());
            let guard = self.guard.take();
            let is_sound = self.standing == Standing::Sound;
            runtime.spawn(async move {
                // The hook closes a dead connection without the warning that sqlx would log.
                let _ = if is_sound {
                    SKIPPED_PING.scope(Cell::new(false), returning).await
                } else {
                    returning.await
                };
                drop(guard);
            });
        }
    }
}
