//! Tests the server of a pool on one connection outside it. That tells an outage from a limit, and both from an occupied pool.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    Error, Result,
    database::{
        driver::AnyPool,
        failure::{TIMEOUT, within},
        server_limit::{ServerLimit, is_at_limit},
    },
};

/// Shortest time between two tests for the server's limit.
pub(super) const TEST_INTERVAL: Duration = Duration::from_secs(1);

/// The same time if the cause of a wait is known or likely: the limit is reached, or the pool was full.
pub(super) const RARE_TEST_INTERVAL: Duration = Duration::from_secs(10);

/// All that a process has learned about the server of one pool.
#[derive(Default)]
pub(super) struct Watcher {
    pub(super) limit: Arc<ServerLimit>,
    /// The lock of the running test.
    turn: Arc<tokio::sync::Mutex<()>>,
    tested_at: Mutex<Option<Instant>>,
    is_server_up: Arc<AtomicBool>,
}

impl Watcher {
    /// Returns `true` if the server has answered the latest test, if only with its limit.
    pub(super) fn is_server_up(&self) -> bool {
        self.is_server_up.load(Relaxed)
    }

    /// Returns `true` if the server accepts a further connection, and answers a query.
    pub(super) async fn gets_answer(&self, pool: &dyn AnyPool) -> bool {
        within(TIMEOUT, self.test(pool)).await.is_ok()
    }

    /// Learns whether the server is at its limit, unless a test for that is more recent than `interval`.
    ///
    /// A refusal counts only if the caller still waits. Otherwise its own connect was merely slow, and took the last place.
    pub(super) async fn test_limit(&self, pool: &dyn AnyPool, interval: Duration) {
        if self.is_due(interval)
            && let Err(Error::Database(error)) = self.test(pool).await
        {
            self.limit.note(&error);
        }
    }

    fn is_due(&self, interval: Duration) -> bool {
        let interval = if self.limit.is_reached() { RARE_TEST_INTERVAL } else { interval };
        let mut tested_at = self.tested_at.lock();
        let is_due = tested_at.is_none_or(|at| at.elapsed() >= interval);
        if is_due {
            *tested_at = Some(Instant::now());
        }
        is_due
    }

    async fn test(&self, pool: &dyn AnyPool) -> Result<()> {
        let turn = self.turn.clone().lock_owned().await;
        let connecting = pool.connect_once();
        let is_server_up = self.is_server_up.clone();
        // The task ends the handshake in any case, because MySQL blocks a host that breaks off many.
        let testing = tokio::spawn(async move {
            let answer = within(TIMEOUT, connecting).await;
            let is_refused = matches!(&answer, Err(Error::Database(error)) if is_at_limit(error));
            is_server_up.store(answer.is_ok() || is_refused, Relaxed);
            drop(turn);
            answer
        });
        testing.await.map_err(|_| sqlx::Error::WorkerCrashed)?
    }
}
