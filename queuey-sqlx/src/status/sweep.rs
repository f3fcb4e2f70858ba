//! The work that no job triggers: deadlines, the cancellation of a group's members, and deleting old rows.

use std::time::Duration;

use queuey_core::status::GroupState;
use sqlx::Pool;
use tracing::warn;
use uuid::Uuid;

use super::{
    changes::{self, Request},
    group_row::GroupRow,
    groups::{self, DEFAULT_RETENTION},
    job_row::{Change, NEVER},
    jobs::{MAX_ROWS, members_after},
    sql::{self, TIMEOUT, Write},
};
use crate::{
    Database, Result,
    db::{Value::Text, transact, within},
    once::keys::job_id,
};

/// Applies due deadlines, continues interrupted cancellations, and deletes expired rows. Logs a failure unless the
/// previous sweep `has_failed`, and returns `true` after one.
pub(crate) async fn sweep<DB: Database>(pool: &Pool<DB>, has_failed: bool) -> bool {
    let sweeping = async {
        // A large deletion must not delay the deadlines.
        while check_groups(pool).await? | delete_jobs(pool).await? | delete_group(pool).await? {}
        Ok(())
    };
    let Err(error): Result<()> = sweeping.await else { return false };
    if !has_failed && !pool.is_closed() {
        warn!(%error, "cannot apply the deadlines of groups, or delete old statuses; retrying");
    }
    true
}

/// Cancels a group and its open members. Returns `false` if the group is unknown or has ended.
pub(crate) async fn cancel_group<DB: Database>(
    pool: &Pool<DB>,
    id: Uuid,
    retention: Duration,
) -> Result<bool> {
    if change_group(pool, id, retention, GroupRow::cancel).await? != Some(GroupState::Cancelled) {
        return Ok(false);
    }
    let open = members_after("and state in ('waiting', 'running', 'retrying')", MAX_ROWS);
    let (sql, group, mut after) = (format!("select id {open}"), id.to_string(), String::new());
    loop {
        let members = ids::<DB>(&sql::read(pool, &sql, &[Text(&group), Text(&after)]).await?)?;
        let Some(last) = members.last() else { break };
        after = last.to_string();
        let cancel = |id| Request { id, names: None, change: Change::Cancel { of_group: true } };
        changes::apply(pool, &Vec::from_iter(members.into_iter().map(cancel)), retention).await?;
    }
    change_group(pool, id, retention, |group| group.check_at = NEVER).await.map(|_| true)
}

/// Changes and advances a group. Returns its state after `change`, or `None` if it is unknown.
async fn change_group<DB: Database>(
    pool: &Pool<DB>,
    id: Uuid,
    retention: Duration,
    change: fn(&mut GroupRow),
) -> Result<Option<GroupState>> {
    let writing = transact!(Write::begin(pool), |connection| {
        let Some(mut locked) = groups::lock::<DB>(connection, &[id]).await?.pop() else { return Ok(None) };
        change(&mut locked.0);
        let state = locked.0.status.state;
        groups::advance::<DB>(connection, locked, retention).await.map(|()| Some(state))
    });
    within(TIMEOUT, writing).await
}

/// Returns `true` if more groups may be due.
async fn check_groups<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    let due = due_ids(pool, "queuey_groups", "check_at", MAX_ROWS).await?;
    for id in &due {
        if change_group(pool, *id, DEFAULT_RETENTION, |_| {}).await? == Some(GroupState::Cancelled) {
            cancel_group(pool, *id, DEFAULT_RETENTION).await?;
        }
    }
    Ok(due.len() == MAX_ROWS)
}

/// Deletes expired jobs that belong to no group. Returns `true` if more may be left.
async fn delete_jobs<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    let due = due_ids(pool, "queuey_jobs", "expires_at", MAX_ROWS).await?;
    if !due.is_empty() {
        delete(pool, &due, None).await?;
    }
    Ok(due.len() == MAX_ROWS)
}

/// Deletes members of an expired group, and the group with its last members. Returns `false` if none has expired.
async fn delete_group<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    let Some(group) = due_ids(pool, "queuey_groups", "expires_at", 1).await?.pop() else { return Ok(false) };
    let sql = format!("select id {}", members_after("", MAX_ROWS));
    let members = ids::<DB>(&sql::read(pool, &sql, &[Text(&group.to_string()), Text("")]).await?)?;
    delete(pool, &members, Some(group)).await.map(|()| true)
}

/// Deletes jobs with their cursors, unless a replay has reopened them or their `group` since the search.
async fn delete<DB: Database>(pool: &Pool<DB>, jobs: &[Uuid], group: Option<Uuid>) -> Result<()> {
    within(TIMEOUT, transact!(Write::begin(pool), |it| delete_in::<DB>(it, jobs, group).await)).await
}

async fn delete_in<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[Uuid],
    group: Option<Uuid>,
) -> Result<()> {
    let mut jobs = super::jobs::lock::<DB>(connection, ids).await?;
    let mut script = String::new();
    if let Some(id) = group {
        let locked = groups::lock::<DB>(connection, &[id]).await?;
        if locked.iter().all(|(group, now)| group.expires_at > *now) {
            return Ok(());
        }
        script
            .extend((ids.len() < MAX_ROWS).then(|| format!("delete from queuey_groups where id = '{id}';")));
    } else {
        jobs.retain(|(job, now)| job.expires_at <= *now);
    }
    let ids = Vec::from_iter(jobs.iter().map(|(job, _)| format!("'{}'", job.id)));
    for ids in ids.chunks(DB::MAX_IDS_PER_STATEMENT).map(|ids| ids.join(",")) {
        script.extend(
            ["queuey_jobs", "queuey_cursors"]
                .map(|table| format!("delete from {table} where id in ({ids});")),
        );
    }
    if !script.is_empty() {
        DB::script(connection, &script).await?;
    }
    Ok(())
}

async fn due_ids<DB: Database>(
    pool: &Pool<DB>,
    table: &str,
    column: &str,
    limit: usize,
) -> Result<Vec<Uuid>> {
    let sql = format!("select id from {table} where {column} <= NOW_MS order by {column} limit {limit}");
    ids::<DB>(&sql::read(pool, &sql, &[]).await?)
}

fn ids<DB: Database>(rows: &[DB::Row]) -> Result<Vec<Uuid>> {
    rows.iter().map(|row| job_id::<DB>(row, 0)).collect()
}
