//! The statements on the outbox rows of jobs with a concurrency.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
};

use queuey_core::{
    Envelope,
    operate::PARKED_SUFFIX,
    outbox::QueueRows,
    store::{UNIQUE_METADATA, sql_millis as millis},
};
use uuid::Uuid;

use super::{StoredJob, by_due_time, for_rows, one_of_rows, text_of, with_ids};
use crate::{
    Result,
    database::{
        Dialect, MAX_ROWS, Transaction,
        bulk::{Existing, Table, array},
        columns, record,
        records::{Record, RowReader},
        values,
    },
    table::{
        key_id::{HELD, KeyId, LineAddress, RANKS, Rank, SPAN},
        outbox::{
            due::{ADMITTED, Tries},
            selection::Selection,
        },
    },
};

const OUTBOX: Table = Table { name: "queuey_outbox", primary_key: &["id"], from_now: None };

/// Size of an envelope from which a release reads only its id and its name.
const MAX_READ_BYTES: usize = 32_000;

/// Maximum number of lines in one query, on a database without arrays.
const MAX_LINES_PER_QUERY: usize = 64;

/// Maximum number of the statements with which PostgreSQL changes the turns of a batch.
const MAX_UPDATES: usize = 2;

/// The column `due_at` of a row that is not set aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Turn {
    At(i64),
    /// The row waits for a place of its key.
    Held(LineAddress, Rank),
}

/// A job that a worker takes off the broker.
pub(crate) struct NewRow<'a> {
    pub(crate) turn: Turn,
    pub(crate) scope: &'a str,
    pub(crate) job: &'a Envelope,
}

/// A held row at the start of its line.
pub(crate) struct Head {
    pub(crate) line: LineAddress,
    pub(crate) rank: Rank,
    pub(crate) row: i64,
    pub(crate) scope: String,
    /// `None` if the row is malformed.
    pub(crate) job_id: Option<Uuid>,
    /// `None` for a large or malformed job.
    pub(crate) job: Option<Envelope>,
    /// The job's name as its message has it, with its prefixes.
    name: String,
}

record! {
    struct Unlocked {
        id: i64,
        tries: Tries,
        due_in_ms: Option<i64> = "due_at - NOW_MS",
    }
}

impl Turn {
    fn due_time(self) -> i64 {
        match self {
            Turn::At(due_at) => due_at,
            Turn::Held(line, rank) => line.due_time(rank),
        }
    }
}

impl Head {
    pub(crate) fn has_type(&self, job_type: &str) -> bool {
        self.name.strip_suffix(job_type).is_some_and(|prefixes| prefixes.ends_with(':'))
    }
}

/// Reads the columns of [`head_query`]. An envelope starts with its id and its name.
impl Record for Head {
    fn read(columns: &mut RowReader<'_>) -> Result<Self> {
        let row = columns.field()?;
        let due_at = columns.field()?;
        let scope = columns.field()?;
        let text = columns.text().unwrap_or_default();
        let job = Envelope::from_bytes(text.as_bytes()).ok();
        Ok(Head {
            line: LineAddress::of_due_time(due_at),
            rank: Rank::of_due_time(due_at),
            row,
            scope,
            job_id: job.as_ref().map(|job| job.job_id).or_else(|| text.split('"').nth(3)?.parse().ok()),
            job,
            name: text.split('"').nth(7).unwrap_or_default().to_owned(),
        })
    }
}

pub(crate) async fn insert(tx: &mut Transaction<'_>, rows: &[NewRow<'_>]) -> Result<()> {
    let rows = Vec::from_iter(rows.iter().map(|row| {
        columns! { due_at: row.turn.due_time(), scope: row.scope, envelope: text_of(row.job) }
    }));
    OUTBOX.insert(tx, &rows, Existing::Refuse).await.map(drop)
}

/// Reads up to the given number of the first rows of each line, in their order within each key. The keys must be locked.
pub(crate) async fn heads(
    tx: &mut Transaction<'_>,
    wanted: &BTreeMap<LineAddress, usize>,
) -> Result<Vec<Head>> {
    let starts = Vec::from_iter(wanted.keys().map(|line| line.due_time(Rank::FIRST)));
    let counts = Vec::from_iter(wanted.values().map(|count| *count as u64));
    let mut heads: Vec<Head> = Vec::new();
    if tx.dialect != Dialect::Postgres {
        let query = |(start, count)| format!("select * from ({}) head", head_query(tx.dialect, start, count));
        for queries in Vec::from_iter(starts.into_iter().zip(counts).map(query)).chunks(MAX_LINES_PER_QUERY) {
            heads.extend(tx.query_uncached(&queries.join(" union all "), &[]).await?);
        }
    } else if !wanted.is_empty() {
        let sql = format!(
            "select head.* from unnest(?::bigint[], ?::bigint[]) wanted (first, size), lateral ({}) head",
            head_query(tx.dialect, "first", "size")
        );
        heads = tx.query(&sql, &[array(starts), array(counts)]).await?;
    }
    heads.sort_unstable_by_key(|head| (head.rank, head.row));
    Ok(heads)
}

/// Returns `true` if a key holds this job. An envelope starts with its id.
pub(crate) async fn contains(tx: &mut Transaction<'_>, key: KeyId, job_id: Uuid) -> Result<bool> {
    let first = LineAddress { key, position: 0 }.due_time(Rank::FIRST);
    let sql = format!(
        "select 1 from {} where due_at >= ? and due_at < ? and substr(envelope, 1, 60) like ? limit 1",
        by_due_time(tx.dialect)
    );
    tx.exists(&sql, &values![first, first + SPAN, format!("%{job_id}%")]).await
}

/// Returns up to [`MAX_ROWS`] of the unique jobs that a key holds, each with its due time. They follow the due time and the row `after`.
pub(crate) async fn unique_jobs(
    tx: &mut Transaction<'_>,
    key: KeyId,
    after: Option<(i64, i64)>,
) -> Result<Vec<(i64, StoredJob)>> {
    let first = LineAddress { key, position: 0 }.due_time(Rank::FIRST);
    let (due_at, row) = after.unwrap_or((first, i64::MIN));
    let sql = format!(
        "select due_at, COLUMNS from {} where due_at >= ? and due_at < ? and (due_at, id) > (?, ?) \
         and envelope like '%\"{UNIQUE_METADATA}\":%' order by due_at, id limit {MAX_ROWS}",
        by_due_time(tx.dialect)
    );
    tx.query(&sql, &values![due_at, first + SPAN, due_at, row]).await
}

/// Gives rows new turns. A row is [admitted](Tries::Admitted) unless it becomes held.
pub(crate) async fn set_turns(tx: &mut Transaction<'_>, rows: &[(i64, Turn)]) -> Result<()> {
    let update = |due_at: &str| {
        format!(
            "update queuey_outbox set error = null, \
         tries = case when {due_at} < {HELD} then {ADMITTED} else 0 end, due_at = {due_at} where"
        )
    };
    let is_alike = |(_, one): &(i64, Turn), (_, other): &(i64, Turn)| one == other;
    // Looking up each row's time takes longer than a few statements.
    if tx.dialect == Dialect::Postgres && rows.chunk_by(is_alike).count() > MAX_UPDATES {
        let ids = array(rows.iter().map(|(id, _)| *id));
        let times = array(rows.iter().map(|(_, turn)| turn.due_time()));
        // A join could scan the table. A subquery parses its array only once.
        let statement = update("(select $2::bigint[])[array_position((select $1::bigint[]), id)]");
        let condition = with_ids(tx.dialect, "= any((select $1::bigint[])::bigint[])");
        return tx.execute(&format!("{statement} {condition}"), &[ids, times]).await.map(drop);
    }
    let mut script = String::new();
    for alike in rows.chunk_by(is_alike) {
        let (_, turn) = alike[0];
        let ids = Vec::from_iter(alike.iter().map(|(id, _)| *id));
        script += &for_rows(tx.dialect, &update(&turn.due_time().to_string()), &ids);
    }
    tx.script(&script).await
}

/// Locks those of the rows that are still due and not admitted, and returns their ids. Skips locked rows.
pub(crate) async fn lock_unadmitted(tx: &mut Transaction<'_>, ids: &[i64]) -> Result<BTreeSet<i64>> {
    let sql = format!(
        "select COLUMNS from queuey_outbox {} where id {} order by id {}",
        tx.dialect.by_primary_key(),
        one_of_rows(tx.dialect, ids),
        tx.dialect.skip_locked()
    );
    let mut rows: Vec<Unlocked> = tx.query_uncached(&sql, &[]).await?;
    rows.retain(|row| row.tries == Tries::Untried && row.due_in_ms.is_some_and(|ms| ms <= 0));
    Ok(rows.iter().map(|row| row.id).collect())
}

/// Returns the first of the oldest rows that has a job with a concurrency or a signal, if that is late and not parked.
pub(crate) async fn first_late_release(tx: &mut Transaction<'_>, scope: &str) -> Result<Option<i64>> {
    let sql = format!(
        "select id from (select id, scope, substr(envelope, 1, 200) head from {} where due_at <= NOW_MS - {} \
         order by due_at, id limit {MAX_ROWS}) oldest where {} = ? and (head like '%tracked:limited:%' or head like '%tracked:signals:%') \
         and head not like '%{PARKED_SUFFIX}\",%' order by id limit 1",
        by_due_time(tx.dialect),
        millis(QueueRows::LATE_AFTER),
        tx.dialect.exact("scope")
    );
    tx.query_optional(&sql, &values![scope]).await
}

/// Returns the keys that hold the most jobs, each with that number.
pub(crate) async fn count_by_key(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    limit: usize,
) -> Result<Vec<(KeyId, u64)>> {
    let mut values = Vec::new();
    let sql = format!(
        "select due_at - due_at % {SPAN}, count(*) from queuey_outbox where due_at >= {HELD}{} \
         group by 1 order by 2 desc limit {limit}",
        selection.conditions(tx.dialect, &mut values)
    );
    let counts: Vec<(i64, u64)> = tx.query(&sql, &values).await?;
    Ok(counts.into_iter().map(|(due_at, count)| (KeyId::of_due_time(due_at), count)).collect())
}

/// Counts the held rows of one key.
pub(crate) async fn count_of_key(tx: &mut Transaction<'_>, key: KeyId) -> Result<u64> {
    let sql = format!("select count(*) from queuey_outbox where due_at >= {key} and due_at < {key} + {SPAN}");
    tx.query_one(&sql, &[]).await
}

fn head_query(dialect: Dialect, start: impl Display, count: impl Display) -> String {
    format!(
        "select id, due_at, scope, case when octet_length(envelope) <= {MAX_READ_BYTES} then envelope \
         else substr(envelope, 1, 400) end job from {} where due_at >= {start} and due_at < {start} + {RANKS} \
         order by due_at, id limit {count}",
        by_due_time(dialect)
    )
}
