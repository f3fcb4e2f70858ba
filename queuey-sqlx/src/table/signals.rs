//! The table `queuey_signals`, which has a row for each job and each name of a wait.
//!
//! The id of a row derives from the [owner](OwnerId) in the job's status. A sender that finds no status writes one row for each
//! owner that the job may get. That is usually one, and more after a rename.

use queuey_core::{status::WaitOutcome, store::SetIdentity};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, MAX_ROWS, Transaction,
        bulk::{Columns, Existing, Table, for_keys, query_keys},
        columns, record,
        records::{Field, Json, Record, RowReader},
        text::to_ascii,
    },
    table::jobs::job_row::JobRow,
};

const SIGNALS: Table = Table { name: "queuey_signals", primary_key: &["id"], from_now: None };

/// All columns but one, whose update locks a row and changes nothing.
const ALL_BUT_JOB: &[&str] = &[
    "owners",
    "name",
    "outcome",
    "sent_value",
    "sent_at",
    "deadline",
    "outbox_row",
    "check_at",
    "by_operator",
];

/// The hash of a job's id, its scope, its queue set and its type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OwnerId(Uuid);

/// A wait of a job, or a signal that has preceded it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SignalRow {
    pub(crate) id: Uuid,
    pub(crate) job_id: Uuid,
    /// The statuses with which the row is kept and deleted.
    owners: Vec<OwnerId>,
    pub(crate) name: String,
    pub(crate) outcome: WaitOutcome,
    /// The JSON of the signal.
    pub(crate) value: Option<String>,
    /// True if an operator has typed the signal, so that no program has checked it.
    pub(crate) is_by_operator: bool,
    /// Zero without a signal.
    pub(crate) sent_at: i64,
    /// `None` until the job has waited.
    pub(crate) deadline: Option<i64>,
    /// The outbox row in which the job may be asleep.
    pub(crate) outbox_row: Option<i64>,
    /// Time at which a sweep visits the row.
    pub(crate) check_at: i64,
    /// Time at which the row was read.
    pub(crate) now: i64,
}

record! {
    struct Stored {
        id: Uuid,
        job_id: Uuid,
        owners: String,
        name: String,
        outcome: WaitOutcome,
        sent_value: Option<Json>,
        sent_at: i64,
        deadline: i64,
        outbox_row: i64,
        check_at: i64,
        by_operator: i64,
        now: i64 = "NOW_MS",
    }
}

impl OwnerId {
    pub(crate) fn new(job_id: Uuid, scope: &str, queue: &str, job_type: &str) -> Self {
        let set = SetIdentity::guess(queue).unwrap_or_default();
        OwnerId(Uuid::new_v5(&job_id, format!("{scope}\0{set}\0{job_type}").as_bytes()))
    }

    pub(crate) fn of(status: &JobRow) -> Self {
        let scope = status.scope.as_deref().unwrap_or_default();
        Self::new(status.id_of_job(), scope, &status.queue, &status.job_type)
    }

    pub(crate) fn row_id(self, name: &str) -> Uuid {
        Uuid::new_v5(&self.0, name.as_bytes())
    }
}

impl SignalRow {
    pub(crate) fn belongs_to(&self, status: &JobRow) -> bool {
        self.job_id == status.id_of_job() && self.owners.contains(&OwnerId::of(status))
    }

    /// Returns `true` if the job with this status reads this row.
    pub(crate) fn is_read_by(&self, status: &JobRow) -> bool {
        self.job_id == status.id_of_job() && self.id == OwnerId::of(status).row_id(&self.name)
    }

    fn to_columns(&self) -> Columns<'static> {
        columns! {
            id: self.id,
            job_id: self.job_id,
            owners: Vec::from_iter(self.owners.iter().map(|owner| owner.0.to_string())).join(" "),
            name: to_ascii(serde_json::Value::from(&*self.name).to_string()),
            outcome: self.outcome.as_str(),
            sent_value: self.value.clone().map(to_ascii).unwrap_or_default(),
            sent_at: self.sent_at,
            deadline: self.deadline.unwrap_or(0),
            outbox_row: self.outbox_row.unwrap_or(0),
            check_at: self.check_at,
            by_operator: i64::from(self.is_by_operator),
        }
    }
}

impl Field for WaitOutcome {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        row.variant()
    }
}

impl Record for SignalRow {
    fn columns() -> &'static str {
        Stored::columns()
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        let stored = Stored::read(row)?;
        Ok(SignalRow {
            id: stored.id,
            job_id: stored.job_id,
            owners: stored.owners.split(' ').filter_map(|id| id.parse().ok()).map(OwnerId).collect(),
            name: serde_json::from_str(&stored.name)?,
            outcome: stored.outcome,
            value: stored.sent_value.map(|Json(value)| value),
            is_by_operator: stored.by_operator != 0,
            sent_at: stored.sent_at,
            deadline: (stored.deadline > 0).then_some(stored.deadline),
            outbox_row: (stored.outbox_row > 0).then_some(stored.outbox_row),
            check_at: stored.check_at,
            now: stored.now,
        })
    }
}

/// Locks the row of a wait for each owner, and creates the missing ones. It makes no plain read, and locks no gap.
pub(crate) async fn lock_or_create(
    tx: &mut Transaction<'_>,
    job_id: Uuid,
    owners: &[OwnerId],
    name: &str,
) -> Result<Vec<SignalRow>> {
    let mut ids = Vec::from_iter(owners.iter().map(|owner| owner.row_id(name)));
    ids.sort_unstable();
    let mut locked = Vec::new();
    for id in ids {
        let blank =
            SignalRow { id, job_id, owners: owners.to_vec(), name: name.to_owned(), ..SignalRow::default() };
        let (blank, existing) = (blank.to_columns(), Existing::ReplaceExcept(ALL_BUT_JOB));
        if tx.dialect == Dialect::MySql {
            SIGNALS.insert(tx, &[blank], existing).await?;
            locked.extend(select(tx, &[id], tx.dialect.for_update()).await?);
        } else {
            locked.push(SIGNALS.insert_returning(tx, &blank, existing).await?);
        }
    }
    Ok(locked)
}

/// Locks those of the rows that no other transaction has locked.
pub(crate) async fn lock_unlocked(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<SignalRow>> {
    select(tx, ids, tx.dialect.skip_locked()).await
}

/// Reads the rows of all jobs with the ids of these statuses.
pub(crate) async fn read_of_jobs(tx: &mut Transaction<'_>, statuses: &[&JobRow]) -> Result<Vec<SignalRow>> {
    select_of_jobs(tx, statuses, "").await
}

/// Locks those rows, unless another transaction has locked them.
pub(crate) async fn lock_of_jobs(tx: &mut Transaction<'_>, statuses: &[&JobRow]) -> Result<Vec<SignalRow>> {
    select_of_jobs(tx, statuses, tx.dialect.skip_locked()).await
}

/// Writes locked rows.
pub(crate) async fn update(tx: &mut Transaction<'_>, rows: &[SignalRow]) -> Result<()> {
    let rows = Vec::from_iter(rows.iter().map(SignalRow::to_columns));
    SIGNALS.insert(tx, &rows, Existing::ReplaceExcept(&[])).await.map(drop)
}

/// Deletes locked rows.
pub(crate) async fn delete(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_signals where id IN_KEYS", ids)).await
}

/// Locks up to [`MAX_ROWS`] rows that a sweep must visit. Open transactions may have locked any number of earlier ones.
pub(crate) async fn lock_due_for_check(tx: &mut Transaction<'_>) -> Result<Vec<SignalRow>> {
    let sql = format!(
        "select COLUMNS from queuey_signals {} where check_at <= NOW_MS order by check_at limit {MAX_ROWS} {}",
        by_index(tx.dialect, "queuey_signals_check"),
        tx.dialect.skip_locked()
    );
    tx.query(&sql, &[]).await
}

async fn select(tx: &mut Transaction<'_>, ids: &[Uuid], lock: &str) -> Result<Vec<SignalRow>> {
    let hint = tx.dialect.by_primary_key();
    query_keys(
        tx,
        &format!("select COLUMNS from queuey_signals {hint} where id IN_KEYS order by id {lock}"),
        ids,
    )
    .await
}

async fn select_of_jobs(
    tx: &mut Transaction<'_>,
    statuses: &[&JobRow],
    lock: &str,
) -> Result<Vec<SignalRow>> {
    let ids = Vec::from_iter(statuses.iter().map(|status| status.id_of_job()));
    let hint = by_index(tx.dialect, "queuey_signals_job");
    query_keys(tx, &format!("select COLUMNS from queuey_signals {hint} where job_id IN_KEYS {lock}"), &ids)
        .await
}

fn by_index(dialect: Dialect, index: &str) -> String {
    if dialect == Dialect::MySql { format!("force index ({index})") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_ids_never_change() {
        let owner = OwnerId::new(Uuid::from_u128(7), "eu", "shop.work", "export");
        assert_eq!(owner.row_id("approval").to_string(), "1937018c-2303-5dea-aa93-68b187695d50");
    }
}
