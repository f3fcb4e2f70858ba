//! A worker's watch over the held jobs. Only a relay publishes them, so a program without one would stall in silence.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    outbox::QueueRows,
    store::{Tracking, sql_millis as millis},
};
use tokio::{sync::Semaphore, time::sleep};
use tracing::warn;

use crate::{Database, status::Statuses};

const INTERVAL: Duration = Duration::from_secs(10);

const NO_RELAY: &str = "jobs with a `concurrency` wait in the outbox, and no relay publishes them: run a relay with \
    this worker's scope, or check the health of the one that runs";

/// The permit for the one task of a tracker.
#[derive(Clone)]
pub(super) struct Watch(Arc<Semaphore>);

impl Watch {
    pub(super) fn new() -> Self {
        Watch(Arc::new(Semaphore::new(1)))
    }

    /// Starts the task unless it runs. It ends when no job is held, or with its worker.
    pub(super) fn start<DB: Database>(&self, statuses: &Statuses<DB>, scope: &str, tracking: &Tracking) {
        let Ok(permit) = self.0.clone().try_acquire_owned() else { return };
        let (statuses, scope, health) = (statuses.clone(), scope.to_owned(), tracking.reporter());
        tokio::spawn(async move {
            loop {
                sleep(INTERVAL).await;
                if health.is_closed() || statuses.pool.is_closed() {
                    break;
                }
                // A relay of an earlier version refills no key. The jobs themselves report an outage.
                while statuses.check_keys().await.unwrap_or(false) {}
                let Ok(lag) = statuses.release_lag(&scope).await else { continue };
                if health.set((lag > Some(millis(QueueRows::LATE_AFTER))).then(|| NO_RELAY.to_owned())) {
                    warn!("{NO_RELAY}");
                }
                if lag.is_none() {
                    break;
                }
            }
            drop(permit);
        });
    }
}
