//! The table `queuey_groups`.

use std::cmp::Reverse;

use queuey_core::{
    Envelope,
    status::{GroupState, GroupStatus, follow_up_column, follow_up_id},
};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{
        Transaction, Value,
        bulk::{Columns, Existing, Table, query_keys},
        columns,
        failure::Failure,
        record,
        records::{Field, Record, RowReader},
        values,
    },
    table::{
        tags::{IndexEntry, NewTags},
        time::{end_of_timed_ids, orders_by_time},
    },
};

const GROUPS: Table = Table { name: "queuey_groups", primary_key: &["id"], from_now: None };

/// Number of the newest groups with chosen ids that a list reads.
const MAX_UNTIMED_GROUPS: usize = 10_000;

/// A row of `queuey_groups`, without its scope and the envelopes of its follow-ups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct GroupRow {
    pub(crate) status: GroupStatus,
    /// The state of each [`FollowUp`].
    pub(crate) follow_ups: [FollowUpState; 3],
    /// Time at which a sweep applies the deadline, or cancels the members.
    pub(crate) check_at: i64,
    pub(crate) expires_at: i64,
    /// Time at which the row was read or created.
    pub(crate) now: i64,
}

/// A job that a group enqueues at most once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowUp {
    Success,
    Failure,
    End,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum FollowUpState {
    /// The group has no such job, or an earlier version has created the group.
    #[default]
    Unknown,
    /// The job waits for its cause.
    Stored,
    /// The job is enqueued, and may read the answers until it has finished.
    Enqueued,
    /// The cause has come, and nothing is left to wait for.
    Finished,
}

record! {
    struct Stored {
        id: Uuid,
        name: String,
        state: GroupState,
        total: u64,
        waiting: u64,
        running: u64,
        retrying: u64,
        succeeded: u64,
        dead: u64,
        discarded: u64,
        cancelled: u64,
        fired: i64,
        created_at: u64,
        deadline_at: u64,
        check_at: i64,
        expires_at: i64,
        now: i64 = "NOW_MS",
    }
}

impl FollowUp {
    pub(crate) const ALL: [Self; 3] = [Self::Success, Self::Failure, Self::End];

    /// Returns the column with the job's envelope.
    pub(crate) fn column(self) -> &'static str {
        match self {
            Self::Success => "on_success",
            Self::Failure => "on_failure",
            Self::End => "on_end",
        }
    }

    /// Returns the name of the method that adds the job to a group.
    pub(crate) fn method(self) -> &'static str {
        match self {
            Self::Success => "then",
            Self::Failure => "on_failure",
            Self::End => "finally",
        }
    }

    /// Returns the follow-up of `group` that has this id, if there is one.
    pub(crate) fn of(group: Uuid, job_id: Uuid) -> Option<Self> {
        let column = follow_up_column(group, job_id)?;
        Self::ALL.into_iter().find(|follow_up| follow_up.column() == column)
    }

    pub(crate) fn job_id(self, group: Uuid) -> Uuid {
        follow_up_id(group, self.column())
    }
}

/// The column `fired` has one bit for each follow-up whose cause has come, and above them one for each unfinished job.
impl FollowUpState {
    fn decode(fired: i64, follow_up: FollowUp) -> Self {
        match (fired >> follow_up as u8) & 0b1001 {
            0b0000 => FollowUpState::Unknown,
            0b1000 => FollowUpState::Stored,
            0b1001 => FollowUpState::Enqueued,
            _ => FollowUpState::Finished,
        }
    }

    fn encode(self, follow_up: FollowUp) -> i64 {
        let bits = match self {
            FollowUpState::Unknown => 0b0000,
            FollowUpState::Stored => 0b1000,
            FollowUpState::Enqueued => 0b1001,
            FollowUpState::Finished => 0b0001,
        };
        bits << follow_up as u8
    }
}

impl Field for GroupState {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        row.variant()
    }
}

impl Record for GroupRow {
    fn columns() -> &'static str {
        Stored::columns()
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        let stored = Stored::read(row)?;
        let mut status = GroupStatus::default();
        status.id = stored.id;
        status.name = stored.name;
        status.state = stored.state;
        status.total = stored.total;
        status.waiting = stored.waiting;
        status.running = stored.running;
        status.retrying = stored.retrying;
        status.succeeded = stored.succeeded;
        status.dead = stored.dead;
        status.discarded = stored.discarded;
        status.cancelled = stored.cancelled;
        status.created_at_ms = stored.created_at;
        status.deadline_ms = stored.deadline_at;
        let follow_ups = FollowUp::ALL.map(|follow_up| FollowUpState::decode(stored.fired, follow_up));
        status.has_open_follow_up = follow_ups.contains(&FollowUpState::Enqueued);
        Ok(GroupRow {
            status,
            follow_ups,
            check_at: stored.check_at,
            expires_at: stored.expires_at,
            now: stored.now,
        })
    }
}

/// Inserts a group with the envelope of each [`FollowUp`] that it has.
pub(crate) async fn insert(
    tx: &mut Transaction<'_>,
    group: &GroupRow,
    scope: &str,
    follow_ups: &[Option<String>; 3],
) -> Result<()> {
    let status = &group.status;
    let mut columns = columns! {
        id: status.id,
        name: &status.name,
        scope: scope,
        created_at: status.created_at_ms,
        deadline_at: status.deadline_ms,
    };
    for (follow_up, job) in FollowUp::ALL.iter().zip(follow_ups) {
        columns.push((follow_up.column(), job.as_deref().unwrap_or_default().into()));
    }
    columns.extend(changing_columns(group));
    match GROUPS.insert(tx, &[columns], Existing::Refuse).await {
        Err(error) if Failure::of(&error) == Failure::DuplicateKey => {
            return Err(Error::GroupExists(status.id));
        }
        inserted => inserted?,
    };
    let mut tags = NewTags::default();
    if !orders_by_time(status.id, group.now) {
        tags.add_entry(status.id, IndexEntry::UntimedGroup, group.now);
    }
    tags.insert(tx).await
}

pub(crate) async fn read(tx: &mut Transaction<'_>, id: Uuid) -> Result<Option<GroupRow>> {
    tx.query_optional("select COLUMNS from queuey_groups where id = ?", &values![id]).await
}

/// Returns the scope of a group, or `None` if the group is unknown.
pub(crate) async fn scope_of(tx: &mut Transaction<'_>, id: Uuid) -> Result<Option<String>> {
    if GROUPS.readable(tx, &[id]).await?.is_empty() {
        return Ok(None);
    }
    let lock = tx.read_lock().await?;
    tx.query_optional(&format!("select scope from queuey_groups where id = ? {lock}"), &values![id]).await
}

/// Returns the group's scope and a follow-up, if the group has it. The job is `None` if it is malformed.
pub(crate) async fn read_follow_up(
    tx: &mut Transaction<'_>,
    id: Uuid,
    follow_up: FollowUp,
) -> Result<Option<(String, Option<Envelope>)>> {
    let column = follow_up.column();
    let lock = tx.read_lock().await?;
    let sql = format!("select scope, {column} from queuey_groups where id = ? and {column} <> '' {lock}");
    tx.query_optional(&sql, &values![id]).await
}

pub(crate) async fn lock(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<GroupRow>> {
    let sql = format!(
        "select COLUMNS from queuey_groups {} where id IN_KEYS order by id {}",
        tx.dialect.by_primary_key(),
        tx.dialect.for_update()
    );
    query_keys(tx, &sql, ids).await
}

pub(crate) async fn update(tx: &mut Transaction<'_>, group: &GroupRow) -> Result<()> {
    let (names, mut values): (Vec<_>, Vec<_>) = changing_columns(group).into_iter().unzip();
    values.push(group.status.id.into());
    let sql = format!("update queuey_groups set {} = ? where id = ?", names.join(" = ?, "));
    tx.execute(&sql, &values).await.map(drop)
}

pub(crate) async fn delete(tx: &mut Transaction<'_>, id: Uuid) -> Result<()> {
    tx.execute("delete from queuey_groups where id = ?", &values![id]).await.map(drop)
}

/// Returns the groups that a sweep must visit.
pub(crate) async fn due_for_check(tx: &mut Transaction<'_>, limit: usize) -> Result<Vec<Uuid>> {
    let sql =
        format!("select id from queuey_groups where check_at <= NOW_MS order by check_at limit {limit}");
    tx.query(&sql, &[]).await
}

pub(crate) async fn first_expired(tx: &mut Transaction<'_>) -> Result<Option<GroupRow>> {
    let sql = "select COLUMNS from queuey_groups where expires_at <= NOW_MS order by expires_at limit 1";
    tx.query_optional(sql, &[]).await
}

/// Lists the newest groups of a scope, or of all scopes with `None`.
pub(crate) async fn newest(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    limit: u32,
) -> Result<Vec<GroupStatus>> {
    let in_scope =
        if scope.is_some() { format!("{} = ?", tx.dialect.exact("scope")) } else { "1 = 1".to_owned() };
    let values = Vec::from_iter(scope.map(Value::from));
    let end = end_of_timed_ids(tx.now().await?);
    let sql = format!(
        "select COLUMNS from queuey_groups where id < '{end}' and {in_scope} order by id desc limit {limit}"
    );
    let mut rows: Vec<GroupRow> = tx.query_uncached(&sql, &values).await?;
    let sql = format!(
        "select COLUMNS from queuey_groups join (select tagged, place from queuey_tags where tag = '{}' \
         order by place desc limit {MAX_UNTIMED_GROUPS}) untimed on id = tagged \
         where {in_scope} order by place desc limit {limit}",
        IndexEntry::UntimedGroup.tag()
    );
    rows.extend(tx.query_uncached(&sql, &values).await?);
    rows.sort_unstable_by_key(|row| Reverse((row.status.created_at_ms, row.status.id)));
    rows.dedup_by_key(|row| row.status.id);
    Ok(rows.into_iter().take(limit as usize).map(|row| row.status).collect())
}

fn changing_columns(group: &GroupRow) -> Columns<'static> {
    let status = &group.status;
    let fired = group.follow_ups.iter().zip(FollowUp::ALL).map(|(state, follow_up)| state.encode(follow_up));
    columns! {
        state: status.state.as_str(),
        total: status.total,
        waiting: status.waiting,
        running: status.running,
        retrying: status.retrying,
        succeeded: status.succeeded,
        dead: status.dead,
        discarded: status.discarded,
        cancelled: status.cancelled,
        fired: fired.sum::<i64>(),
        check_at: group.check_at,
        expires_at: group.expires_at,
    }
}
