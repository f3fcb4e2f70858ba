//! A worker's watch over the held and the sleeping jobs. Only a relay publishes them, so a program without one would stall in silence.

use std::time::Duration;

use queuey_core::store::ProblemReporter;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::{
    database::{Mode, Pool, transact},
    feature::{concurrency::upkeep::check_keys, signals::check_waits},
    table::{due_work, outbox::held},
};

const INTERVAL: Duration = Duration::from_secs(2);

/// Pause after a search that has found no late row. Beside a backup, it reads all deleted rows.
const SEARCH_PAUSE: Duration = Duration::from_secs(10);

/// Number of further checks that must find the same late row. The rows of a long transaction are late at its commit.
const MIN_CHECKS: u64 = 2;

const NO_RELAY: &str = "jobs with a `concurrency` or a `signal` wait in the outbox, and no relay publishes them: run a relay with \
    this worker's scope, or check the health of the one that runs";

/// Runs until the worker is gone.
pub(super) async fn watch(pool: Pool, scope: String, health: ProblemReporter) {
    let mut stuck = None;
    let mut checks = 0;
    let mut next_search = Instant::now();
    loop {
        sleep(INTERVAL).await;
        if health.is_closed() || pool.is_closed() {
            return;
        }
        // A relay checks less often, and an earlier version never. The jobs themselves report an outage.
        if transact!(&pool, Mode::Check, |tx| due_work::is_awaited(tx).await).await.unwrap_or(false) {
            while check_keys(&pool).await.unwrap_or(false) | check_waits(&pool).await.unwrap_or(false) {}
        }
        let began = Instant::now();
        if began < next_search {
            continue;
        }
        let reading = transact!(&pool, Mode::Check, |tx| held::first_late_release(tx, &scope).await);
        let Ok(late) = reading.await else { continue };
        // A late row is checked again soon.
        if late.is_none() {
            next_search = began + SEARCH_PAUSE;
        }
        checks = if late.is_some() && late == stuck { checks + 1 } else { 0 };
        stuck = late;
        if health.set((checks >= MIN_CHECKS).then(|| NO_RELAY.to_owned())) {
            warn!("{NO_RELAY}");
        }
    }
}
