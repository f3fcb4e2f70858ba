//! Takes connections from a pool so that the process needs few, and continues if the server allows no further one.
//!
//! A pool of sqlx opens a connection whenever none is idle. If the server refuses it, the pool repeats that connect without a
//! word, and ignores the connections that become idle meanwhile.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::database::{
    demand::Demand,
    dialect::Dialect,
    driver::{AnyPool, Pooled},
    failure::TIMEOUT,
    server_limit::{ServerLimit, is_at_limit},
};

/// Longest wait for an open connection before the pool may open another. Also the time after which a connect counts as slow.
const PATIENCE: Duration = Duration::from_millis(250);

/// Longest wait for a turn at a full pool before the server is tested. It is half the time limit of a statement.
const TURN_PATIENCE: Duration = Duration::from_secs(5);

/// Interval of checking for an idle connection, which sqlx doesn't announce.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Shortest time between two tests of the server.
const TEST_INTERVAL: Duration = Duration::from_secs(1);

/// The same time if the cause of a wait is known or likely: the limit is reached, or the pool was full.
const RARE_TEST_INTERVAL: Duration = Duration::from_secs(10);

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
    pub(super) limit: Arc<ServerLimit>,
    tested_at: Mutex<Option<Instant>>,
    is_server_up: Arc<AtomicBool>,
    demand: Mutex<Demand>,
    /// Reference count of the connections in upkeep. Each holds a clone until it is back in the pool.
    upkeep: Arc<()>,
    /// Reference count of the workers that have found all connections held by the application.
    pub(super) held: Arc<()>,
}

impl Supply {
    pub(super) fn new(connections: Arc<dyn AnyPool>, limit: Arc<ServerLimit>) -> Arc<Self> {
        Arc::new(Supply {
            connections,
            limit,
            tested_at: Mutex::default(),
            is_server_up: Arc::default(),
            demand: Mutex::default(),
            upkeep: Arc::default(),
            held: Arc::default(),
        })
    }

    pub(super) async fn acquire(&self, need: Need) -> sqlx::Result<Box<dyn Pooled>> {
        let guard = || (need == Need::Upkeep).then(|| self.upkeep.clone());
        self.acquire_with(need, || self.connections.acquire(guard())).await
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
        tokio::spawn(async move { supply.test_server(TEST_INTERVAL).await });
    }

    /// Returns `true` if the server has answered the latest test, if only with its limit.
    pub(super) fn is_server_up(&self) -> bool {
        self.is_server_up.load(Relaxed)
    }

    async fn reuse_or_open<T, F: Future<Output = sqlx::Result<T>>>(
        &self,
        need: Need,
        acquire: impl Fn() -> F,
    ) -> sqlx::Result<T> {
        loop {
            if self.limit.is_reached() || need == Need::Upkeep && !self.connections.is_exhausted() {
                let _ = timeout(PATIENCE, self.until_idle_or_empty()).await;
            }
            let was_full = self.connections.usage().open >= self.connections.max_connections();
            let result = tokio::select! {
                biased;
                result = acquire() => result,
                () = self.until_refused_and_idle(was_full) => continue,
            };
            // The driver of MySQL returns a refusal at once.
            let is_refused = result.as_ref().is_err_and(|error| self.limit.note(error));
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
                self.test_server(TEST_INTERVAL).await;
            } else if Instant::now() >= turn_ends_at {
                self.test_server(RARE_TEST_INTERVAL).await;
            }
            if self.limit.is_reached() && timeout(PATIENCE, self.until_idle_or_empty()).await.is_ok() {
                return;
            }
        }
    }

    /// Learns the server's answer to a connect, unless a test is more recent than `interval`.
    ///
    /// A refusal counts only if the caller still waits. Otherwise its own connect was merely slow, and took the last place.
    async fn test_server(&self, interval: Duration) {
        if !self.begin_test(interval) {
            return;
        }
        let connecting = self.connections.connect_once();
        let is_server_up = self.is_server_up.clone();
        // The task ends the handshake in any case, because MySQL blocks a host that breaks off many.
        let testing = tokio::spawn(async move {
            let answer = timeout(TIMEOUT, connecting).await;
            let is_up = answer.as_ref().is_ok_and(|answer| answer.as_ref().err().is_none_or(is_at_limit));
            is_server_up.store(is_up, Relaxed);
            answer
        });
        if let Ok(Ok(Err(error))) = testing.await {
            self.limit.note(&error);
        }
    }

    fn begin_test(&self, interval: Duration) -> bool {
        let interval = if self.limit.is_reached() { RARE_TEST_INTERVAL } else { interval };
        let mut tested_at = self.tested_at.lock();
        let is_due = tested_at.is_none_or(|at| at.elapsed() >= interval);
        if is_due {
            *tested_at = Some(Instant::now());
        }
        is_due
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
