//! The statements on `queuey_groups`.

use std::{cmp::Reverse, time::Duration};

use queuey_core::{
    outbox::OutboxRow,
    status::{GroupState, GroupStatus},
    store::{now_ms, remove_tags, sql_millis as millis},
};
use sqlx::Pool;
use tracing::error;
use uuid::Uuid;

use super::{
    DEFAULT_RETENTION, Statuses,
    group_row::{FollowUp, GroupRow},
    identity::{end_of_timed_ids, orders_by_time},
    jobs,
    sql::{self, Write, signed},
    tags::{NewTags, UNTIMED_GROUP},
};
use crate::{
    Database, Error, Result,
    db::{
        Step, TIMEOUT, Value,
        Value::{Integer, Text},
        migration::{Probe, is_unique_violation, probe},
        transact, within, write,
    },
    once::keys::job_id,
    outbox::rows::{self, envelope, unsigned},
};

/// Metadata entry of a stored follow-up with its delay in milliseconds. A fixed time is in the envelope instead.
pub(crate) const DELAY_METADATA: &str = "queuey.follow-up-delay";

/// Number of the newest groups with chosen ids that a list reads.
const MAX_UNTIMED_GROUPS: usize = 10_000;

/// The columns that change, as [`changing`] and [`read_row`] order them.
const CHANGING: &str = "state, total, waiting, running, retrying, succeeded, dead, discarded, cancelled, fired, \
    check_at, expires_at";

/// Inserts a group with the envelopes of its follow-ups, and enqueues those that are due already.
pub(crate) async fn create<DB: Database>(
    connection: &mut DB::Connection,
    mut group: GroupRow,
    (scope, Probe { now, has_tags }): (&str, Probe),
    follow_ups: &[String; 3],
) -> Result<()> {
    for follow_up in FollowUp::ALL {
        group.set_unfinished(follow_up, !follow_ups[follow_up as usize].is_empty());
    }
    let due = group.advance(now, millis(DEFAULT_RETENTION));
    let (id, status) = (group.status.id.to_string(), &group.status);
    let fixed = ["id", "name", "scope", "created_at", "deadline_at"];
    let columns =
        [&fixed[..], &FollowUp::ALL.map(FollowUp::column), &Vec::from_iter(CHANGING.split(", "))].concat();
    let mut values = vec![Text(&id), Text(&status.name), Text(scope)];
    values.extend([status.created_at_ms, status.deadline_ms].map(signed));
    values.extend(follow_ups.iter().map(|job| Text(job)).chain(changing(&group)));
    write::insert::<DB>(connection, ("queuey_groups", &columns), &values, ("insert", "")).await.map_err(
        |error| {
            if is_unique_violation(&error) { Error::GroupExists(status.id) } else { error }
        },
    )?;
    if has_tags && !orders_by_time(status.id, now) {
        let mut tags = NewTags::default();
        tags.add(status.id, UNTIMED_GROUP, now);
        tags.insert::<DB>(connection).await?;
    }
    enqueue::<DB>(connection, &id, &due).await
}

/// Locks the rows of groups, and returns each with the time.
pub(crate) async fn lock<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[Uuid],
) -> Result<Vec<(GroupRow, i64)>> {
    let rows = sql::select::<DB>(connection, ("queuey_groups", &columns()), ids, true).await?;
    rows.iter().map(read_row::<DB>).collect()
}

/// Advances a locked group, writes its row, and moves its due follow-ups to the outbox.
pub(crate) async fn advance<DB: Database>(
    connection: &mut DB::Connection,
    (mut group, now): (GroupRow, i64),
    retention: Duration,
) -> Result<()> {
    let (due, id) = (group.advance(now, millis(retention)), group.status.id.to_string());
    let sql = format!("update queuey_groups set {} = ? where id = ?", CHANGING.replace(",", " = ?,"));
    DB::execute(connection, &sql, &[changing(&group), vec![Text(&id)]].concat()).await?;
    enqueue::<DB>(connection, &id, &due).await
}

pub(crate) async fn status<DB: Database>(pool: &Pool<DB>, id: Uuid) -> Result<Option<GroupStatus>> {
    let sql = format!("select {} from queuey_groups where id = ?", columns());
    let rows = sql::read(pool, &sql, &[Text(&id.to_string())]).await?;
    rows.first().map(read_status::<DB>).transpose()
}

/// Returns `true` if the transaction sees the group.
pub(crate) async fn exists<DB: Database>(connection: &mut DB::Connection, id: Uuid) -> Result<bool> {
    Ok(!sql::select::<DB>(connection, ("queuey_groups", "id"), &[id], false).await?.is_empty())
}

impl<DB: Database> Statuses<DB> {
    /// Changes and advances a group. Returns its state after `change`, or `None` if it is unknown.
    pub(crate) async fn change_group(
        &self,
        id: Uuid,
        change: impl FnOnce(&mut GroupRow) + Send,
    ) -> Result<Option<GroupState>> {
        let writing = transact!(Write::begin(&self.pool), |connection| {
            let Some(mut locked) = lock::<DB>(connection, &[id]).await?.pop() else { return Ok(None) };
            change(&mut locked.0);
            let state = locked.0.status.state;
            advance::<DB>(connection, locked, self.retention).await.map(|()| Some(state))
        });
        within(TIMEOUT, writing).await
    }

    /// Lists the newest groups of the scope, or of all scopes without one.
    pub(crate) async fn newest_groups(&self, limit: u32) -> Result<Vec<GroupStatus>> {
        let (scope, values) =
            (self.scope.as_ref().map_or("", |_| "and scope = ?"), self.scope.as_deref().map(Text));
        let reading = transact!(Step::of_relay(&self.pool), |connection| {
            let (Probe { now, has_tags }, mut groups) = (probe::<DB>(connection).await?, Vec::new());
            let timed = format!("where id < '{}' {scope} order by id desc", end_of_timed_ids(now));
            let untimed = format!(
                "join (select tagged, place from queuey_tags where tag = '{UNTIMED_GROUP}' order by place desc \
                 limit {MAX_UNTIMED_GROUPS}) untimed on id = tagged where 1 = 1 {scope} order by place desc"
            );
            for source in &[timed, untimed][..=usize::from(has_tags)] {
                let sql = format!("select {} from queuey_groups {source} limit {limit}", columns());
                for row in &DB::fetch_as(connection, false, &sql, values.as_slice()).await? {
                    groups.push(read_status::<DB>(row)?);
                }
            }
            Ok(groups)
        });
        let mut groups = within(TIMEOUT, reading).await.map_err(sql::explain)?;
        groups.sort_unstable_by_key(|group| Reverse((group.created_at_ms, group.id)));
        groups.dedup_by_key(|group| group.id);
        groups.truncate(limit as usize);
        Ok(groups)
    }
}

async fn enqueue<DB: Database>(connection: &mut DB::Connection, group: &str, due: &[FollowUp]) -> Result<()> {
    for follow_up in due {
        let column = follow_up.column();
        let sql = format!("select {column}, scope from queuey_groups where id = ? and {column} <> ''");
        let Some(row) = DB::fetch(connection, &sql, &[Text(group)]).await?.pop() else { continue };
        let Some(mut job) = envelope::<DB>(&row, 0) else {
            error!(group, column, "the follow-up of a group is malformed, and is not enqueued");
            continue;
        };
        let scope = DB::text(&row, 1)?.to_owned();
        // The job's age, and so its expiry, excludes the time of the members.
        let (now, delay) = (now_ms(), job.metadata.remove(DELAY_METADATA).and_then(|ms| ms.parse().ok()));
        let delay = delay.unwrap_or(job.due_at_ms.unwrap_or(0).saturating_sub(now));
        job.due_at_ms = Some(now.saturating_add(delay));
        if *follow_up != FollowUp::Success {
            // The cancellation of a tag is a cause of these jobs.
            remove_tags(&mut job);
        }
        let outbox_row = OutboxRow::from_envelope(&job, Duration::from_millis(delay), usize::MAX)?;
        rows::insert::<DB>(connection, &[outbox_row], &scope, false).await?;
        jobs::record_enqueued::<DB>(connection, &[&job], None).await?;
    }
    Ok(())
}

fn changing(GroupRow { status, fired, check_at, expires_at }: &GroupRow) -> Vec<Value<'static>> {
    let GroupStatus { total, waiting, running, retrying, succeeded, dead, discarded, cancelled, .. } =
        *status;
    let counts = [total, waiting, running, retrying, succeeded, dead, discarded, cancelled].map(signed);
    [&[Text(status.state.as_str())][..], &counts, &[*fired, *check_at, *expires_at].map(Integer)].concat()
}

fn columns() -> String {
    format!("{CHANGING}, id, name, created_at, deadline_at, NOW_MS")
}

fn read_row<DB: Database>(row: &DB::Row) -> Result<(GroupRow, i64)> {
    let (fired, check_at, expires_at) = (DB::integer(row, 9)?, DB::integer(row, 10)?, DB::integer(row, 11)?);
    Ok((GroupRow { status: read_status::<DB>(row)?, fired, check_at, expires_at }, DB::integer(row, 16)?))
}

fn read_status<DB: Database>(row: &DB::Row) -> Result<GroupStatus> {
    let mut status = GroupStatus::default();
    let GroupStatus { total, waiting, running, retrying, succeeded, dead, discarded, cancelled, .. } =
        &mut status;
    for (column, count) in
        (1..).zip([total, waiting, running, retrying, succeeded, dead, discarded, cancelled])
    {
        *count = unsigned::<DB>(row, column)?;
    }
    (status.state, status.id) = (sql::state::<DB, _>(row, 0)?, job_id::<DB>(row, 12)?);
    status.name = DB::text(row, 13)?.to_owned();
    (status.created_at_ms, status.deadline_ms) = (unsigned::<DB>(row, 14)?, unsigned::<DB>(row, 15)?);
    Ok(status)
}
