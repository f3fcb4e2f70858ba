//! Takes connections from a pool so that the process needs few, and continues if the server allows no further one.
//!
//! A pool of sqlx opens a connection whenever none is idle. If the server refuses it, the pool repeats that connect without a
//! word, and ignores the connections that become idle meanwhile.

use std::{
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::database::{
    demand::Demand,
    dialect::Dialect,
    driver::{AnyPool, Ping, Pooled},
    watcher::{RARE_TEST_INTERVAL, TEST_INTERVAL, Watcher},
};

/// Longest wait for an open connection before the pool may open another. Also the time after which a connect counts as slow.
const PATIENCE: Duration = Duration::from_millis(250);

/// Longest wait for a turn at a full pool before the server is tested. It is half the time limit of a statement.
const TURN_PATIENCE: Duration = Duration::from_secs(5);

/// Interval of checking for an idle connection, which sqlx doesn't announce.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Shortest time between two closings of the idle connections. The application may still be reading from a standby.
const CLOSING_INTERVAL: Duration = Duration::from_secs(5);

/// Time after which the connection [beside](Supply::beside) a pool is closed if no caller has needed it.
const BESIDE_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The supply of each pool that this crate uses.
static SUPPLIES: Mutex<Vec<Weak<Supply>>> = Mutex::new(Vec::new());

/// The work that needs a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// A job or the application waits, so the pool may grow at once.
    Urgent,
    /// Periodic work, which first waits for an open connection.
    Upkeep,
}

/// A pool, and all that this process has learned about its connections.
pub(super) struct Supply {
    pub(super) connections: Arc<dyn AnyPool>,
    pub(super) watcher: Arc<Watcher>,
    /// Time at which the idle connections were last closed.
    closed_at: Mutex<Option<Instant>>,
    demand: Mutex<Demand>,
    /// Reference count of the connections in upkeep. Each holds a clone until it is back in the pool.
    upkeep: Arc<()>,
    /// Reference count of the workers that have found all connections occupied by the application.
    pub(super) occupied: Arc<()>,
    beside: OnceLock<Arc<Supply>>,
}

impl Supply {
    /// Returns the one supply of a pool, however many layers and relays are built on that pool.
    pub(super) fn of(pool: Arc<dyn AnyPool>) -> Arc<Self> {
        let mut supplies = SUPPLIES.lock();
        supplies.retain(|supply| supply.strong_count() > 0);
        let mut known = supplies.iter().filter_map(Weak::upgrade);
        if let Some(supply) = known.find(|supply| supply.connections.identity() == pool.identity()) {
            return supply;
        }
        let supply = Self::new(pool, Arc::default());
        supplies.push(Arc::downgrade(&supply));
        supply
    }

    /// Returns the supply of a further pool with one connection.
    pub(super) fn outside(&self) -> Arc<Self> {
        Self::new(self.connections.outside(None), self.watcher.clone())
    }

    /// Returns the same such supply to each caller. It keeps its connection while that is in use.
    pub(super) fn beside(&self) -> Arc<Self> {
        let open = || Self::new(self.connections.outside(Some(BESIDE_IDLE_TIMEOUT)), self.watcher.clone());
        self.beside.get_or_init(open).clone()
    }

    fn new(connections: Arc<dyn AnyPool>, watcher: Arc<Watcher>) -> Arc<Self> {
        Arc::new(Supply {
            connections,
            watcher,
            closed_at: Mutex::default(),
            demand: Mutex::default(),
            upkeep: Arc::default(),
            occupied: Arc::default(),
            beside: OnceLock::new(),
        })
    }

    pub(super) async fn acquire(&self, need: Need, ping: Ping) -> sqlx::Result<Box<dyn Pooled>> {
        let guard = || (need == Need::Upkeep).then(|| self.upkeep.clone());
        self.acquire_with(need, || self.connections.acquire(ping, guard())).await
    }

    /// Takes a connection with `acquire`, which must be safe to cancel.
    pub(super) async fn acquire_with<T, F: Future<Output = sqlx::Result<T>>>(
        &self,
        need: Need,
        acquire: impl Fn() -> F,
    ) -> sqlx::Result<T> {
        if self.connections.dialect() == Dialect::Sqlite {
            return acquire().await;
        }
        let time_limit = self.connections.acquire_timeout().saturating_add(PATIENCE);
        let acquiring = timeout(time_limit, self.reuse_or_open(need, acquire));
        let connection = acquiring.await.map_err(|_| sqlx::Error::PoolTimedOut)??;
        self.close_unneeded();
        Ok(connection)
    }

    /// Learns whether the server's limit has caused the failure of a connection outside the pool.
    pub(super) fn test_limit(self: &Arc<Self>) {
        let supply = self.clone();
        tokio::spawn(async move { supply.watcher.test_limit(&*supply.connections, TEST_INTERVAL).await });
    }

    /// Closes the idle connections, unless that has just happened.
    pub(super) fn close_idle(&self) {
        let mut closed_at = self.closed_at.lock();
        if closed_at.is_none_or(|at| at.elapsed() >= CLOSING_INTERVAL) {
            *closed_at = Some(Instant::now());
            self.connections.take_idle(u32::MAX).into_iter().for_each(Pooled::close);
        }
    }

    async fn reuse_or_open<T, F: Future<Output = sqlx::Result<T>>>(
        &self,
        need: Need,
        acquire: impl Fn() -> F,
    ) -> sqlx::Result<T> {
        loop {
            if self.watcher.limit.is_reached() || need == Need::Upkeep && !self.connections.is_exhausted() {
                let _ = timeout(PATIENCE, self.until_idle_or_empty()).await;
            }
            let was_full = self.connections.usage().open >= self.connections.max_connections();
            let result = tokio::select! {
                biased;
                result = acquire() => result,
                () = self.until_refused_and_idle(was_full) => continue,
            };
            // The driver of MySQL returns a refusal at once.
            let is_refused = result.as_ref().is_err_and(|error| self.watcher.limit.note(error));
            if !is_refused || self.connections.usage().open == 0 {
                return result;
            }
        }
    }

    /// Resolves if a pending connect is futile, and an idle connection can take its place.
    ///
    /// A caller that has found the pool full waits for its turn, and a pool that fits the server's limit would fail the test.
    /// That caller tests late, because it must connect if its turn follows a closed connection or a connect that has given up.
    async fn until_refused_and_idle(&self, was_full: bool) {
        let turn_ends_at = Instant::now() + TURN_PATIENCE.min(self.connections.acquire_timeout() / 2);
        loop {
            sleep(PATIENCE).await;
            if !was_full {
                self.watcher.test_limit(&*self.connections, TEST_INTERVAL).await;
            } else if Instant::now() >= turn_ends_at {
                self.watcher.test_limit(&*self.connections, RARE_TEST_INTERVAL).await;
            }
            if self.watcher.limit.is_reached() && timeout(PATIENCE, self.until_idle_or_empty()).await.is_ok()
            {
                return;
            }
        }
    }

    async fn until_idle_or_empty(&self) {
        loop {
            let usage = self.connections.usage();
            if usage.idle > 0 || usage.open == 0 {
                return;
            }
            sleep(IDLE_POLL_INTERVAL).await;
        }
    }

    fn close_unneeded(&self) {
        let in_upkeep = u32::try_from(Arc::strong_count(&self.upkeep) - 1).unwrap_or(u32::MAX);
        let unneeded = self.demand.lock().sample(self.connections.usage(), in_upkeep, Instant::now());
        self.connections.take_idle(unneeded).into_iter().for_each(Pooled::close);
    }
}
