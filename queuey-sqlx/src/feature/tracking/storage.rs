//! The batches of a tracker.

use std::{sync::Arc, time::Duration};

use queuey_core::BoxFuture;
use tokio::{sync::Mutex, time::Instant};
use tracing::warn;

use crate::{
    Result,
    database::{
        Transaction,
        batcher::{Batcher, Storage, Written},
    },
    feature::{
        concurrency::LockedLimits,
        status::{
            change::Change,
            request::{StatusRequest, Target},
        },
        tracking::{
            Statuses,
            changes::{Terms, Verdicts, apply_changes},
            shortcut::apply_plain,
            sweep::SWEEP_FAILED,
        },
    },
    table::{clock::DatabaseClock, cursors::RunId, jobs, key_id::KeyId},
};

/// Interval at which a busy tracker deletes old rows, for programs without a relay.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

struct StatusStorage {
    statuses: Statuses,
    clock: DatabaseClock,
    /// End of the last sweep. A running sweep holds the lock.
    swept_at: Arc<Mutex<Option<Instant>>>,
}

impl Statuses {
    pub(crate) fn batcher(&self) -> Arc<Batcher<StatusRequest>> {
        Batcher::new(
            &self.pool,
            StatusStorage {
                statuses: self.clone(),
                clock: DatabaseClock::default(),
                swept_at: Arc::default(),
            },
        )
    }
}

impl Storage<StatusRequest> for StatusStorage {
    fn write<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        requests: &'a [StatusRequest],
    ) -> BoxFuture<'a, Result<Verdicts>> {
        apply_changes(tx, requests, self.statuses.terms())
    }

    fn shortcut<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        requests: &'a [StatusRequest],
    ) -> BoxFuture<'a, Result<Vec<Written<StatusRequest>>>> {
        Box::pin(apply_plain(tx, requests, self.statuses.retention, &self.clock))
    }

    fn rescue<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        renewals: &'a [StatusRequest],
    ) -> BoxFuture<'a, Result<Verdicts>> {
        Box::pin(renew_without_waiting(tx, renewals, self.statuses.terms()))
    }

    fn tick(&self) {
        let Ok(mut swept_at) = self.swept_at.clone().try_lock_owned() else { return };
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            let statuses = self.statuses.for_upkeep();
            tokio::spawn(async move {
                if let Err(error) = statuses.sweep().await
                    && !statuses.pool.is_closed()
                {
                    warn!(error, "{SWEEP_FAILED}; retrying");
                }
                *swept_at = Some(Instant::now());
            });
        }
    }
}

/// Renews the leases of runs. A run whose status is locked keeps at least the place in its key.
async fn renew_without_waiting(
    tx: &mut Transaction<'_>,
    renewals: &[StatusRequest],
    terms: Terms,
) -> Result<Verdicts> {
    let ids = Vec::from_iter(renewals.iter().map(|renewal| renewal.id));
    let unlocked = jobs::lock_unlocked(tx, &ids).await?;
    let (own, skipped): (Vec<_>, Vec<_>) =
        renewals.iter().cloned().partition(|renewal| unlocked.contains(&renewal.id));
    let keys = renewals.iter().filter_map(key_of_run).collect();
    let mut limits = LockedLimits::lock(tx, &[], keys).await?;
    for renewal in &skipped {
        if let Change::Renew { by, lease } = renewal.change
            && let Some(key) = key_of_run(renewal).and_then(|id| limits.rows.get_mut(&id))
        {
            key.renew(RunId { row: renewal.id, number: by.run }, lease, false);
        }
    }
    limits.finish(tx).await?;
    let mut verdicts = apply_changes(tx, &own, terms).await?.into_iter();
    Ok(renewals
        .iter()
        .map(|renewal| if unlocked.contains(&renewal.id) { verdicts.next()? } else { None })
        .collect())
}

fn key_of_run(renewal: &StatusRequest) -> Option<KeyId> {
    if let Target::RunOf(job) = &renewal.target { job.start_key() } else { None }
}
