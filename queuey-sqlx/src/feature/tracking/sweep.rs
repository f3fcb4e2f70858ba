//! The work that no job triggers: deadlines, interrupted cancellations, expired places, and deleting old rows.

use std::{collections::BTreeMap, mem};

use queuey_core::{BoxFuture, status::GroupState};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{MAX_ROWS, Mode, Transaction, failure::Failure, transact},
    feature::{concurrency::upkeep::check_keys, status::rules::OPEN_RETENTION_MS, tracking::Statuses},
    table::{groups, jobs, jobs::job_row::JobRow, tags},
};

pub(crate) const SWEEP_FAILED: &str =
    "cannot apply the deadlines of groups, release held jobs, or delete old statuses";

impl Statuses {
    /// Does all that is due. A faulty row stops only its own step. Returns the first failure.
    pub(crate) fn sweep<'a>(&'a self) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let mut faulty_groups = BTreeMap::new();
            let mut failure = None;
            let mut has_more = true;
            // Each step does a part, so that a large deletion doesn't delay the deadlines.
            while mem::take(&mut has_more) {
                let steps = [
                    self.check_groups(&mut faulty_groups).await,
                    check_keys(&self.pool).await,
                    self.delete_expired_jobs().await,
                    self.delete_expired_group().await,
                    self.delete_orphaned_tags().await,
                ];
                for step in steps {
                    match step {
                        Ok(is_unfinished) => has_more |= is_unfinished,
                        Err(error) => failure = failure.or(Some(error)),
                    }
                }
            }
            if let Some((id, error)) = faulty_groups.pop_first() {
                return Err(format!("group {id}: {error}"));
            }
            failure.map_or(Ok(()), |error| Err(error.to_string()))
        })
    }

    /// Returns `true` if more groups may be due. Leaves out the `faulty` groups, and adds to them.
    async fn check_groups(&self, faulty: &mut BTreeMap<Uuid, Error>) -> Result<bool> {
        let limit = MAX_ROWS + faulty.len();
        let mut due = transact!(&self.pool, Mode::Check, |tx| groups::due_for_check(tx, limit).await).await?;
        let has_more = due.len() == limit;
        due.retain(|id| !faulty.contains_key(id));
        for id in due {
            let checked = match self.change_group(id, |_| {}).await {
                Ok(Some(GroupState::Cancelled)) => self.cancel_members(id).await,
                changed => changed.map(drop),
            };
            match checked {
                Err(error) if Failure::of(&error).concerns_a_row() => _ = faulty.insert(id, error),
                checked => checked?,
            }
        }
        Ok(has_more)
    }

    /// Deletes jobs that belong to no group. Returns `true` if more may be left.
    async fn delete_expired_jobs(&self) -> Result<bool> {
        let found = transact!(&self.pool, Mode::Check, |tx| jobs::expired(tx).await).await?;
        if !found.is_empty() {
            transact!(&self.pool, Mode::WRITE, |tx| delete_jobs(tx, &found).await).await?;
        }
        Ok(found.len() == MAX_ROWS)
    }

    /// Returns `false` if no group has expired.
    async fn delete_expired_group(&self) -> Result<bool> {
        let found = transact!(&self.pool, Mode::Check, |tx| groups::first_expired(tx).await).await?;
        let Some(group) = found else { return Ok(false) };
        transact!(&self.pool, Mode::WRITE, |tx| delete_members(tx, group).await).await?;
        Ok(true)
    }

    /// Returns `true` if more may be due.
    async fn delete_orphaned_tags(&self) -> Result<bool> {
        let due = transact!(&self.pool, Mode::Check, |tx| tags::due_for_check(tx).await).await?;
        if !due.is_empty() {
            transact!(&self.pool, Mode::WRITE, |tx| tags::delete_orphans(tx, &due).await).await?;
        }
        Ok(due.len() == MAX_ROWS)
    }
}

/// Deletes jobs, unless a replay has reopened them since the search.
async fn delete_jobs(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    let mut rows = jobs::lock(tx, ids).await?;
    rows.retain(|row| row.expires_at <= row.now);
    jobs::delete(tx, &ids_of(&rows)).await
}

/// Deletes some members, and their group with the last of them, unless a replay has reopened it since the search.
async fn delete_members(tx: &mut Transaction<'_>, id: Uuid) -> Result<()> {
    let ids = jobs::first_members(tx, id).await?;
    let mut members = jobs::lock(tx, &ids).await?;
    let group = groups::lock(tx, &[id]).await?.pop();
    let Some(group) = group.filter(|group| group.expires_at <= group.now) else { return Ok(()) };
    // A member that may still arrive, and must not run, outlasts its group.
    let is_cancelled = group.status.state == GroupState::Cancelled;
    let kept =
        Vec::from_iter(members.extract_if(.., |row| row.is_waived() || is_cancelled && row.is_unsettled()));
    jobs::detach(tx, &ids_of(&kept), OPEN_RETENTION_MS).await?;
    jobs::delete(tx, &ids_of(&members)).await?;
    if ids.len() < MAX_ROWS {
        groups::delete(tx, id).await?;
    }
    Ok(())
}

fn ids_of(rows: &[JobRow]) -> Vec<Uuid> {
    rows.iter().map(|row| row.id).collect()
}
