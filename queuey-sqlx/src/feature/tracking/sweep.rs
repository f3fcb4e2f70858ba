//! The work that no job triggers: deadlines, interrupted cancellations, expired places, and deleting old rows.

use std::{collections::BTreeMap, mem};

use queuey_core::{BoxFuture, status::GroupState};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{
        MAX_ROWS, Mode, TIMEOUT, Transaction,
        failure::{Failure, within},
        transact,
    },
    feature::{
        concurrency::upkeep::check_keys, signals, status::rules::OPEN_RETENTION_MS, tracking::Statuses,
    },
    table::{cursors, groups, groups::GroupRow, jobs, jobs::job_row::JobRow, tags},
};

pub(crate) const SWEEP_FAILED: &str =
    "cannot apply the deadlines of groups and waits, release held jobs, or delete old statuses";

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
                    signals::check_waits(&self.pool).await,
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
        if group.may_await_replay() {
            let changed_at = self.forget_errors_of_members(&group).await?;
            transact!(&self.pool, Mode::WRITE, |tx| keep_group(tx, &group, changed_at).await).await?;
        } else {
            transact!(&self.pool, Mode::WRITE, |tx| delete_members(tx, group.status.id).await).await?;
        }
        Ok(true)
    }

    /// Deletes the errors of an expired group's members. Returns the time of the last change of a member.
    async fn forget_errors_of_members(&self, group: &GroupRow) -> Result<i64> {
        let mut changed_at = 0;
        let mut after = None;
        loop {
            // Without statistics on the group, a plain read would sort all its members for each page.
            let reading =
                transact!(&self.pool, Mode::Scan, |tx| jobs::members(tx, group.status.id, after).await);
            let members = within(TIMEOUT, reading).await?;
            let Some(last) = members.last() else { return Ok(changed_at) };
            after = Some(last.id);
            changed_at = members.iter().map(|member| member.updated_at).fold(changed_at, i64::max);
            let failed = Vec::from_iter(members.iter().filter(|it| !it.errors.is_empty()).map(|it| it.id));
            if !failed.is_empty() {
                transact!(&self.pool, Mode::WRITE, |tx| forget_errors(tx, &failed, group.now).await).await?;
            }
        }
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

/// Deletes jobs, unless a replay has reopened them since the search. A job whose replay needs its cursor or its signals loses only its errors.
async fn delete_jobs(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    let mut rows = jobs::lock(tx, ids).await?;
    rows.retain(|row| row.expires_at <= row.now);
    let mut ends = Vec::from_iter(rows.iter().filter_map(|row| Some((row.id, row.end_of_replays()?))));
    let replayable = Vec::from_iter(rows.iter().filter(|row| row.end_of_replays().is_some()));
    let mut kept = cursors::saved_among(tx, &Vec::from_iter(replayable.iter().map(|row| row.id))).await?;
    kept.extend(signals::owners_among(tx, &replayable).await?);
    ends.retain(|(id, _)| kept.contains(id));
    rows.retain(|row| !kept.contains(&row.id));
    jobs::forget_errors(tx, &kept).await?;
    jobs::keep_until(tx, &ends).await?;
    signals::forget(tx, &Vec::from_iter(&rows)).await?;
    jobs::delete(tx, &ids_of(&rows)).await
}

/// Deletes the errors of the jobs that haven't changed since their group has `expired_at`.
async fn forget_errors(tx: &mut Transaction<'_>, ids: &[Uuid], expired_at: i64) -> Result<()> {
    let mut rows = jobs::lock(tx, ids).await?;
    rows.retain(|row| row.updated_at <= expired_at);
    jobs::forget_errors(tx, &ids_of(&rows)).await
}

/// Sets the last expiry of a group, unless that group has changed since the search.
async fn keep_group(tx: &mut Transaction<'_>, found: &GroupRow, changed_at: i64) -> Result<()> {
    let locked = groups::lock(tx, &[found.status.id]).await?.pop();
    let Some(mut group) = locked.filter(|group| group.expires_at == found.expires_at) else { return Ok(()) };
    group.keep_for_replays(changed_at);
    groups::update(tx, &group).await
}

/// Deletes some members, and their group with the last of them, unless a replay has reopened it since the search.
/// Returns `true` if more members may be left.
pub(super) async fn delete_members(tx: &mut Transaction<'_>, id: Uuid) -> Result<bool> {
    let ids = jobs::first_members(tx, id).await?;
    let mut members = jobs::lock(tx, &ids).await?;
    let group = groups::lock(tx, &[id]).await?.pop();
    let is_due = |group: &GroupRow| group.expires_at <= group.now && !group.may_await_replay();
    let Some(group) = group.filter(is_due) else { return Ok(false) };
    // A member that may still arrive, and must not run, outlasts its group.
    let is_cancelled = group.status.state == GroupState::Cancelled;
    let kept =
        Vec::from_iter(members.extract_if(.., |row| row.is_waived() || is_cancelled && row.is_unsettled()));
    jobs::forget_errors(tx, &ids_of(&kept)).await?;
    cursors::delete(tx, &ids_of(&kept)).await?;
    jobs::detach(tx, &ids_of(&kept), OPEN_RETENTION_MS).await?;
    signals::forget(tx, &Vec::from_iter(&members)).await?;
    jobs::delete(tx, &ids_of(&members)).await?;
    if ids.len() < MAX_ROWS {
        groups::delete(tx, id).await?;
    }
    Ok(ids.len() == MAX_ROWS)
}

fn ids_of(rows: &[JobRow]) -> Vec<Uuid> {
    rows.iter().map(|row| row.id).collect()
}
