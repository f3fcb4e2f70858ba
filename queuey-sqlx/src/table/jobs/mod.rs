//! The table `queuey_jobs`, which has the status of each tracked job.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::{
    Result,
    database::{
        MAX_ROWS, Transaction,
        bulk::{Existing, Table, for_keys, query_keys},
        record,
        records::Record,
        series::Insert,
        values,
    },
    table::{
        cursors,
        jobs::job_row::{JobRow, Replays, Success, parse_list},
        key_id::KeyId,
        tags,
    },
};

pub(crate) mod job_row;
pub(crate) mod plain;
pub(crate) mod view;
pub(crate) mod search;

const JOBS: Table = Table { name: "queuey_jobs", primary_key: &["id"], from_now: None };

/// The columns that never change.
const FIXED: &[&str] = &["group_id", "job_type", "queue", "job_id", "tags", "enqueued_at"];

/// Condition for the jobs that have yet to end.
const IS_OPEN: &str = "state in ('waiting', 'running', 'retrying')";

record! {
    pub(crate) struct OpenJob {
        id: Uuid,
        limit: Option<KeyId> = "limit_id",
    }
}

record! {
    pub(crate) struct MemberAnswer {
        id: Uuid,
        job_type: String,
        /// JSON.
        answer: String,
    }
}

record! {
    pub(crate) struct MemberAge {
        id: Uuid,
        updated_at: i64,
        errors: String,
    }
}

/// Inserts rows, and returns the number of affected rows.
pub(crate) async fn insert(tx: &mut Transaction<'_>, rows: &[JobRow], existing: Existing) -> Result<u64> {
    let rows = Vec::from_iter(rows.iter().map(JobRow::to_columns));
    JOBS.insert(tx, &rows, existing).await
}

/// Returns the insert of rows. It skips those that exist.
pub(crate) fn insert_of(rows: &[JobRow]) -> Option<Insert> {
    JOBS.insert_of(&Vec::from_iter(rows.iter().map(JobRow::to_columns)), Existing::Skip)
}

/// Writes locked rows.
pub(crate) async fn update(tx: &mut Transaction<'_>, rows: &[JobRow]) -> Result<()> {
    insert(tx, rows, Existing::ReplaceExcept(FIXED)).await.map(drop)
}

/// Reads rows. An enqueue must know that they exist.
pub(crate) async fn read(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    let lock = tx.read_lock().await?;
    select(tx, "COLUMNS", ids, lock).await
}

/// Reads rows except the malformed ones, which concern only their own jobs.
pub(crate) async fn read_well_formed(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    Ok(select_any::<Result<JobRow>>(tx, "COLUMNS", ids).await?.into_iter().flatten().collect())
}

/// Reads rows on MySQL, with the changes of open transactions. The call must have no transaction itself.
pub(crate) async fn read_uncommitted(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    // The level lasts for one statement.
    tx.script("set transaction isolation level read uncommitted").await?;
    read_well_formed(tx, ids).await
}

/// Reads an existing row on MySQL with a shared lock, unless another transaction has written it.
pub(crate) async fn read_unless_locked(tx: &mut Transaction<'_>, id: Uuid) -> Result<Vec<JobRow>> {
    select(tx, "COLUMNS", &[id], "lock in share mode skip locked").await
}

pub(crate) async fn read_success(tx: &mut Transaction<'_>, id: Uuid) -> Result<Success> {
    Ok(select(tx, "COLUMNS", &[id], "").await?.pop().unwrap_or_default())
}

/// Reads the tags of rows that were found through a tag.
pub(crate) async fn read_tags(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<BTreeMap<Uuid, Vec<String>>> {
    let rows = select(tx, "id, tags", ids, "").await?;
    Ok(rows.into_iter().map(|(id, tags)| (id, parse_list(tags))).collect())
}

pub(crate) async fn lock(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    select(tx, "COLUMNS", ids, tx.dialect.for_update()).await
}

/// Locks rows in a transaction that has locked unique keys. The application may have a row, and want such a key.
pub(crate) async fn lock_after_keys(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    let lock =
        if tx.dialect.ends_deadlocks_at_once() { "for update nowait" } else { tx.dialect.for_update() };
    select(tx, "COLUMNS", ids, lock).await
}

/// Locks those of the rows that no other transaction has locked, and returns their ids.
pub(crate) async fn lock_unlocked(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<Uuid>> {
    select(tx, "id", ids, tx.dialect.skip_locked()).await
}

/// Returns those of the jobs that have yet to end.
pub(crate) async fn read_open(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<OpenJob>> {
    select_open(tx, ids, "").await
}

/// Returns the ids of those of the jobs that have yet to end, and may take signals.
pub(crate) async fn open_with_signals(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<Uuid>> {
    let hint = tx.dialect.by_primary_key();
    let sql =
        format!("select id from queuey_jobs {hint} where id IN_KEYS and {IS_OPEN} and takes_signals <> 0");
    query_keys(tx, &sql, ids).await
}

/// Locks those of the jobs that have yet to end, and that no other transaction has locked.
pub(crate) async fn lock_open(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<OpenJob>> {
    select_open(tx, ids, tx.dialect.skip_locked()).await
}

/// Deletes locked rows with their cursors and tags.
pub(crate) async fn delete(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_jobs where id IN_KEYS", ids)).await?;
    cursors::delete(tx, ids).await?;
    tags::delete(tx, ids).await
}

/// Deletes those of the rows that exist. On MySQL, deleting a missing row would lock its neighbours.
pub(crate) async fn delete_existing(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    let existing = select_any(tx, "id", ids).await?;
    delete(tx, &existing).await
}

/// Takes members out of their group, and keeps them from running for `retention_ms` after their due time.
pub(crate) async fn detach(tx: &mut Transaction<'_>, ids: &[Uuid], retention_ms: i64) -> Result<()> {
    let sql = format!(
        "update queuey_jobs set group_id = '', cancelling = 1, \
         expires_at = case when due_at > NOW_MS then due_at else NOW_MS end + {retention_ms} where id IN_KEYS"
    );
    tx.script(&for_keys(tx.dialect, &sql, ids)).await
}

/// Deletes the errors of locked rows. They tell the imports of a dead job apart, so any start then reopens its row.
pub(crate) async fn forget_errors(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    let sql = format!(
        "update queuey_jobs set errors = '', replays = case when state = 'dead' then {} else replays end where id IN_KEYS",
        Replays::Provisional.encode()
    );
    tx.script(&for_keys(tx.dialect, &sql, ids)).await
}

/// Sets the expiry of each locked row.
pub(crate) async fn keep_until(tx: &mut Transaction<'_>, ends: &[(Uuid, i64)]) -> Result<()> {
    let update =
        |(id, end): &(Uuid, i64)| format!("update queuey_jobs set expires_at = {end} where id = '{id}';");
    tx.script(&String::from_iter(ends.iter().map(update))).await
}

/// Returns up to [`MAX_ROWS`] rows whose retention is over.
pub(crate) async fn expired(tx: &mut Transaction<'_>) -> Result<Vec<Uuid>> {
    let sql =
        format!("select id from queuey_jobs where expires_at <= NOW_MS order by expires_at limit {MAX_ROWS}");
    tx.query(&sql, &[]).await
}

/// Returns up to [`MAX_ROWS`] members of a group.
pub(crate) async fn first_members(tx: &mut Transaction<'_>, group: Uuid) -> Result<Vec<Uuid>> {
    tx.query(&members_query("id", "", MAX_ROWS), &values![group, ""]).await
}

/// Returns up to [`MAX_ROWS`] members whose ids follow `after`.
pub(crate) async fn members(
    tx: &mut Transaction<'_>,
    group: Uuid,
    after: Option<Uuid>,
) -> Result<Vec<MemberAge>> {
    tx.query(&members_query("COLUMNS", "", MAX_ROWS), &values![group, after]).await
}

/// Returns up to [`MAX_ROWS`] members that have yet to end, and whose ids follow `after`.
pub(crate) async fn open_members(
    tx: &mut Transaction<'_>,
    group: Uuid,
    after: Option<Uuid>,
) -> Result<Vec<JobRow>> {
    let sql = members_query("COLUMNS", &format!("and {IS_OPEN}"), MAX_ROWS);
    tx.query(&sql, &values![group, after]).await
}

/// Returns the answers of members whose ids follow `after`.
pub(crate) async fn answers(
    tx: &mut Transaction<'_>,
    group: Uuid,
    after: Option<Uuid>,
    limit: usize,
) -> Result<Vec<MemberAnswer>> {
    tx.query(&members_query("COLUMNS", "and answer <> ''", limit), &values![group, after]).await
}

fn members_query(columns: &str, condition: &str, limit: usize) -> String {
    format!(
        "select {columns} from queuey_jobs where group_id > '' and group_id = ? and id > ? {condition} \
         order by group_id, id limit {limit}"
    )
}

async fn select_open(tx: &mut Transaction<'_>, ids: &[Uuid], lock: &str) -> Result<Vec<OpenJob>> {
    let hint = tx.dialect.by_primary_key();
    let sql =
        format!("select COLUMNS from queuey_jobs {hint} where id IN_KEYS and {IS_OPEN} order by id {lock}");
    query_keys(tx, &sql, ids).await
}

/// Reads rows that may be missing, also for an enqueue.
async fn select_any<R: Record>(tx: &mut Transaction<'_>, columns: &str, ids: &[Uuid]) -> Result<Vec<R>> {
    let ids = JOBS.readable(tx, ids).await?;
    let lock = tx.read_lock().await?;
    select(tx, columns, &ids, lock).await
}

async fn select<R: Record>(
    tx: &mut Transaction<'_>,
    columns: &str,
    ids: &[Uuid],
    lock: &str,
) -> Result<Vec<R>> {
    let hint = tx.dialect.by_primary_key();
    query_keys(
        tx,
        &format!("select {columns} from queuey_jobs {hint} where id IN_KEYS order by id {lock}"),
        ids,
    )
    .await
}
