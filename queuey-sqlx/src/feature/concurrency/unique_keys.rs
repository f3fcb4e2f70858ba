//! Lets the unique keys of held jobs outlast the pause of their concurrency key.

use std::time::Duration;

use queuey_core::Envelope;

use crate::{
    Result,
    database::{MAX_ROWS, Mode, Pool, Transaction, transact},
    feature::{concurrency::LockedLimits, job_key::JobKey},
    table::{
        key_id::KeyId,
        once::{unique_keys, unique_keys::KeyChange},
        outbox::held,
        time::duration_of,
    },
};

impl LockedLimits {
    /// Extends the unique keys of jobs that the transaction holds, each with its concurrency key.
    pub(super) async fn keep_unique_keys(
        &self,
        tx: &mut Transaction<'_>,
        jobs: &[(KeyId, &Envelope)],
    ) -> Result<()> {
        let change = |(id, job): &(KeyId, &Envelope)| {
            let key = self.rows.get(id).filter(|key| key.is_paused())?;
            JobKey::change_at_pause(job, duration_of(key.paused_until - key.now))
        };
        keep(tx, jobs.iter().filter_map(change).collect()).await
    }
}

/// Extends the unique keys of the jobs that a key has held before its pause.
pub(crate) async fn keep_keys_of_held(pool: &Pool, id: KeyId, pause: Duration) -> Result<()> {
    let mut after = None;
    loop {
        let page = transact!(pool, Mode::Scan, |tx| held::unique_jobs(tx, id, after).await).await?;
        let changes = page.iter().filter_map(|(_, row)| JobKey::change_at_pause(row.job.as_ref()?, pause));
        let changes = Vec::from_iter(changes);
        if !changes.is_empty() {
            transact!(pool, Mode::WRITE, |tx| keep(tx, changes).await).await?;
        }
        let Some((due_at, last)) = page.get(MAX_ROWS - 1) else { return Ok(()) };
        after = Some((*due_at, last.row));
    }
}

async fn keep(tx: &mut Transaction<'_>, changes: Vec<KeyChange>) -> Result<()> {
    if changes.is_empty() {
        return Ok(());
    }
    Box::pin(unique_keys::change_unless_locked(tx, changes)).await.map(drop)
}
