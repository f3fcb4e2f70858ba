//! A worker's watch over the held jobs. Only a relay publishes them, so a program without one would stall in silence.

use std::time::Duration;

use queuey_core::store::ProblemReporter;
use tokio::time::sleep;
use tracing::warn;

use crate::{
    database::{Mode, Pool, transact},
    feature::concurrency::upkeep::check_keys,
    table::outbox::held,
};

const INTERVAL: Duration = Duration::from_secs(2);

const NO_RELAY: &str = "jobs with a `concurrency` wait in the outbox, and no relay publishes them: run a relay with \
    this worker's scope, or check the health of the one that runs";

/// Runs until the worker is gone.
pub(super) async fn watch(pool: Pool, scope: String, health: ProblemReporter) {
    loop {
        sleep(INTERVAL).await;
        if health.is_closed() || pool.is_closed() {
            return;
        }
        // A relay checks the keys less often, and an earlier version never. The jobs themselves report an outage.
        while check_keys(&pool).await.unwrap_or(false) {}
        if let Ok(is_late) =
            transact!(&pool, Mode::Scan, |tx| held::has_late_releases(tx, &scope).await).await
            && health.set(is_late.then(|| NO_RELAY.to_owned()))
        {
            warn!("{NO_RELAY}");
        }
    }
}
