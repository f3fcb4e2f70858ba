//! SQLite on the paused clock.
//!
//! SQLite runs its statements on a thread of its own, so the runtime looks idle meanwhile, and would skip to its next
//! timer. A blocking task prevents that for as long as a statement runs. All processes of a scenario share one
//! connection, because a wait for SQLite's lock takes real time.

use std::{cell::RefCell, sync::mpsc, time::Duration};

use sqlx::{SqlitePool, sqlite::SqlitePoolOptions};
use tokio::task::spawn_blocking;

use crate::{database::IDLE_TRANSACTIONS, driver::wait};

/// Time by which the paused clock starts ahead. SQLite follows that clock only while it is ahead of the real one.
const HEAD_START_MS: u64 = 100_000;

/// Real time after which the clock continues, in case the product waits for a timer while it has the connection.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Real time within which a run can't have used up its head start.
pub(crate) const MAX_REAL_TIME: Duration = Duration::from_millis(HEAD_START_MS);

thread_local! {
    /// The pool of the scenario on this thread.
    static POOL: RefCell<Option<SqlitePool>> = const { RefCell::new(None) };

    /// Sender whose drop ends the blocking task. `None` while the clock may advance.
    static BRAKE: RefCell<Option<mpsc::Sender<()>>> = const { RefCell::new(None) };
}

/// An empty database in memory. It must be dropped before its runtime.
pub(crate) struct Sqlite(pub(crate) SqlitePool);

impl Sqlite {
    pub(crate) async fn open() -> Self {
        wait(HEAD_START_MS).await;
        let options = SqlitePoolOptions::new().max_connections(1).test_before_acquire(false);
        let pool = options.idle_timeout(None).max_lifetime(None).connect_lazy("sqlite::memory:").unwrap();
        POOL.set(Some(pool.clone()));
        Sqlite(pool)
    }
}

impl Drop for Sqlite {
    fn drop(&mut self) {
        POOL.set(None);
        BRAKE.set(None);
    }
}

/// Stops the clock if a statement runs, and otherwise lets it advance. The runtime must call this before it parks.
pub(crate) fn stop_clock_during_statements() {
    let is_in_use = POOL.with_borrow(|pool| pool.iter().any(|pool| pool.size() as usize > pool.num_idle()));
    if !is_in_use || IDLE_TRANSACTIONS.get() > 0 {
        return BRAKE.set(None);
    }
    BRAKE.with_borrow_mut(|brake| {
        brake.get_or_insert_with(|| {
            let (sender, dropped) = mpsc::channel();
            spawn_blocking(move || dropped.recv_timeout(STATEMENT_TIMEOUT));
            sender
        });
    });
}
