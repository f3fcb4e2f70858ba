//! A worker's claim on a running job.

use sqlx::Pool;
use tokio::{task::JoinHandle, time::timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{Instrument, warn};

use crate::{
    Database,
    counters::count_once,
    db::{Step, transact, within},
    once::keys::{Key, STORE_TIMEOUT},
};

/// Guard that renews a claim, and releases the claim on drop.
///
/// A separate task does both, so that the release also follows a panic in a layer and an aborted job.
pub(crate) struct Claim {
    stop: DropGuard,
    task: JoinHandle<()>,
}

impl Claim {
    /// Keeps a job's claim, which has one key for each name of its type.
    pub(crate) fn keep<DB: Database>(pool: Pool<DB>, keys: Vec<Key>, job_type: &'static str) -> Self {
        let stop = CancellationToken::new();
        let task = tokio::spawn(renew_and_release(pool, keys, job_type, stop.clone()).in_current_span());
        Claim { stop: stop.drop_guard(), task }
    }

    /// Releases the claim, and waits for the result. If the release fails, the lease expires.
    pub(crate) async fn release(self) {
        drop(self.stop);
        let _ = self.task.await;
    }
}

async fn renew_and_release<DB: Database>(
    pool: Pool<DB>,
    keys: Vec<Key>,
    job_type: &'static str,
    stop: CancellationToken,
) {
    while timeout(keys[0].lifetime / 3, stop.cancelled()).await.is_err() {
        let renew = transact!(Step::begin(&pool), |connection| {
            let mut is_held = true;
            for key in &keys {
                is_held &= key.renew::<DB>(connection).await?;
            }
            Ok(is_held)
        });
        match within(STORE_TIMEOUT, renew).await {
            Ok(true) => {}
            Ok(false) => {
                count_once(job_type, "lease_lost");
                warn!("the job's lease has expired, so a duplicate may run too: raise `Once::lease`");
                return;
            }
            Err(error) => warn!(%error, "cannot renew the job's lease; retrying"),
        }
    }
    let release = transact!(Step::begin(&pool), |connection| {
        for key in &keys {
            key.release::<DB>(connection).await?;
        }
        Ok(())
    });
    if let Err(error) = within(STORE_TIMEOUT, release).await {
        warn!(%error, "cannot release the job's claim; its next run may wait until the lease expires");
    }
}
