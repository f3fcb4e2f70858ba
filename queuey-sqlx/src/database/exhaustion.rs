//! Tells a pool that the application has exhausted from an outage of the database.

use std::time::Duration;

use queuey_core::{BoxFuture, store::StorePool};
use tokio::time::sleep;

use crate::database::{Pool, driver::Ping};

/// Time without a connection after which the database is first tested.
const FIRST_TEST: Duration = Duration::from_secs(5);

/// Time from that test to the second one. A pool recovers from an outage sooner, and queuey's own statements end sooner.
const SECOND_TEST: Duration = Duration::from_secs(12);

/// Pause after a failed wait for a connection.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl StorePool for Pool {
    fn stays_exhausted(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            if !self.is_exhausted() {
                return false;
            }
            let testing = async {
                for pause in [FIRST_TEST, SECOND_TEST] {
                    sleep(pause).await;
                    if !self.is_exhausted() || !self.gets_answer_outside().await {
                        return false;
                    }
                }
                true
            };
            tokio::select! {
                biased;
                () = until_connected(self) => false,
                is_exhausted = testing => is_exhausted,
            }
        })
    }

    fn until_available(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _guard = self.mark_as_occupied();
            until_connected(self).await;
        })
    }
}

async fn until_connected(pool: &Pool) {
    while !pool.is_closed() && pool.acquire(true, Ping::AsUsual).await.is_err() {
        sleep(RETRY_PAUSE).await;
    }
}
