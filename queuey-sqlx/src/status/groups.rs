//! The statements on `queuey_groups`.

use std::time::Duration;

use queuey_core::{
    outbox::OutboxRow,
    status::GroupStatus,
    store::{now_ms, sql_millis as millis},
};
use sqlx::Pool;
use tracing::error;
use uuid::Uuid;

use super::{
    group_row::{FollowUp, GroupRow},
    jobs,
    sql::{self, signed},
};
use crate::{
    Database, Result,
    db::{
        Value,
        Value::{Integer, Text},
    },
    once::keys::job_id,
    outbox::rows::{self, envelope, unsigned},
};

/// Default time for which an ended job or group keeps its row.
pub(crate) const DEFAULT_RETENTION: Duration = Duration::from_secs(7 * 86_400);

/// The columns that change, as [`changing`] and [`read_row`] order them.
const CHANGING: &str = "state, total, waiting, running, retrying, succeeded, dead, discarded, cancelled, fired, \
    check_at, expires_at";

/// Inserts a group with the envelopes of its follow-ups, and enqueues those that are due already.
pub(crate) async fn create<DB: Database>(
    connection: &mut DB::Connection,
    mut group: GroupRow,
    scope: &str,
    follow_ups: &[String; 3],
) -> Result<()> {
    let due = group.advance(group.status.created_at_ms.try_into().unwrap_or(0), millis(DEFAULT_RETENTION));
    let (id, status) = (group.status.id.to_string(), &group.status);
    let fixed = ["id", "name", "scope", "created_at", "deadline_at"];
    let columns =
        [&fixed[..], &FollowUp::ALL.map(FollowUp::column), &Vec::from_iter(CHANGING.split(", "))].concat();
    let mut values = vec![Text(&id), Text(&status.name), Text(scope)];
    values.extend([status.created_at_ms, status.deadline_ms].map(signed));
    values.extend(follow_ups.iter().map(|job| Text(job)).chain(changing(&group)));
    sql::insert::<DB>(connection, ("queuey_groups", &columns), &values, "").await?;
    enqueue::<DB>(connection, &id, &due).await
}

/// Locks the rows of up to [`MAX_ROWS`](jobs::MAX_ROWS) groups, and returns each with the time.
pub(crate) async fn lock<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[Uuid],
) -> Result<Vec<(GroupRow, i64)>> {
    let rows = sql::lock::<DB>(connection, ("queuey_groups", &columns()), ids).await?;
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

/// Lists the newest groups of a scope, or of all scopes with `None`.
pub(crate) async fn newest<DB: Database>(
    pool: &Pool<DB>,
    scope: Option<&str>,
    limit: u32,
) -> Result<Vec<GroupStatus>> {
    let condition = scope.map_or("", |_| "where scope = ?");
    let sql = format!("select {} from queuey_groups {condition} order by id desc limit {limit}", columns());
    sql::read(pool, &sql, &Vec::from_iter(scope.map(Text))).await?.iter().map(read_status::<DB>).collect()
}

async fn enqueue<DB: Database>(connection: &mut DB::Connection, group: &str, due: &[FollowUp]) -> Result<()> {
    for column in due.iter().map(|follow_up| follow_up.column()) {
        let sql = format!("select {column}, scope from queuey_groups where id = ? and {column} <> ''");
        let Some(row) = DB::fetch(connection, &sql, &[Text(group)]).await?.pop() else { continue };
        let Some(mut job) = envelope::<DB>(&row, 0) else {
            error!(group, column, "the follow-up of a group is malformed, and is not enqueued");
            continue;
        };
        let scope = DB::text(&row, 1)?.to_owned();
        // The job's age, and so its expiry, excludes the time of the members.
        job.due_at_ms = Some(now_ms());
        let outbox_row = OutboxRow::from_envelope(&job, Duration::ZERO, usize::MAX)?;
        rows::insert::<DB>(connection, &[outbox_row], &scope).await?;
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
