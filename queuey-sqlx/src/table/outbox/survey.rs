//! Counts and lists the outbox rows for health and for operators.

use std::{
    collections::BTreeMap,
    time::{Duration, UNIX_EPOCH},
};

use queuey_core::{
    Envelope,
    outbox::{QueueRows, RowFilter, RowState, StoredRow},
    store::sql_millis as millis,
};

use super::{ASLEEP, by_due_time};
use crate::{
    Result,
    database::{Dialect, Transaction, Value, bulk::join, record, values},
    table::{
        key_id::HELD,
        outbox::selection::{Selection, label, label_expression},
        time::{duration_of, signed},
    },
};

/// Time limit of a statement that may read a whole table.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of queues in a survey. Each malformed row could name another queue.
const MAX_QUEUES: usize = 10_000;

/// Number of rows that one statement of a survey reads. Without WAL, a reader blocks the writers of SQLite.
const SURVEYED_ROWS: i64 = 20_000;

record! {
    struct Listed {
        id: i64,
        due_at: Option<i64>,
        tries: u64,
        envelope: Option<Envelope>,
        error: Option<String>,
        scope: String,
    }
}

record! {
    /// The rows of one queue. The parameters are now, the time before which a row is late, [`ASLEEP`] and [`HELD`].
    struct Counts {
        all: u64 = "count(*)",
        waiting: u64 = "count(case when due_at <= ? then 1 end)",
        late: u64 = "count(case when due_at <= ? then 1 end)",
        undue: u64 = "count(case when due_at >= ? then 1 end)",
        held: u64 = "count(case when due_at >= ? then 1 end)",
        set_aside: u64 = "count(*) - count(due_at)",
        first_due_at: Option<i64> = "min(due_at)",
        error: Option<String> = "max(substr(error, 1, 500))",
    }
}

pub(crate) async fn error_of_set_aside(
    tx: &mut Transaction<'_>,
    selection: &Selection,
) -> Result<Option<String>> {
    let mut values = Vec::new();
    let conditions = selection.conditions(tx.dialect, &mut values);
    let sql = format!("select error from queuey_outbox where due_at is null{conditions} limit 1");
    tx.query_optional(&sql, &values).await
}

pub(crate) async fn list_rows(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    filter: &RowFilter,
    limit: u32,
) -> Result<Vec<StoredRow>> {
    let mut selection = Selection::of_scope(scope);
    selection.only = filter.queue.as_deref().map(|queue| vec![label(queue)]);
    let now = tx.now().await?;
    let mut values = values![filter.after.unwrap_or(i64::MIN)].to_vec();
    let mut conditions = selection.conditions(tx.dialect, &mut values);
    match filter.state {
        Some(RowState::Waiting) => conditions += &format!(" and due_at <= {now}"),
        Some(RowState::Delayed) => conditions += &format!(" and due_at > {now} and due_at < {ASLEEP}"),
        Some(RowState::Asleep) => conditions += &format!(" and due_at >= {ASLEEP} and due_at < {HELD}"),
        Some(RowState::Held) => conditions += &format!(" and due_at >= {HELD}"),
        Some(_) => conditions += " and due_at is null",
        None => {}
    }
    if let Some(id) = filter.job_id {
        values.push(format!(r#"%"job_id":"{id}"%"#).into());
        conditions += " and envelope like ?";
    }
    if !filter.rows.is_empty() {
        conditions += &format!(" and id in ({})", join(&filter.rows));
    }
    let sql = format!("select COLUMNS from queuey_outbox where id > ?{conditions} order by id limit {limit}");
    Ok(tx.query_uncached(&sql, &values).await?.into_iter().map(|row| stored_row(row, now)).collect())
}

/// The rows that a count reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    All,
    /// All but those that wait for a signal.
    Awake,
    /// Of those, all but the delayed ones.
    Undelayed,
}

/// Counts the rows by their scope and their queue. Reads no row outside the `extent`.
pub(crate) async fn count_by_queue(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    extent: Extent,
) -> Result<Vec<QueueRows>> {
    let now = tx.now().await?;
    let end = if extent == Extent::Undelayed { now } else { ASLEEP - 1 };
    let table = by_due_time(tx.dialect);
    let mut queues = Tally::default();
    let mut after = i64::MIN;
    while after < end {
        let sql = format!(
            "select due_at from {table} where due_at > ? and due_at <= ? order by due_at limit 1 offset ?"
        );
        let last = match extent {
            Extent::Undelayed => end,
            _ => tx.query_optional(&sql, &values![after, end, SURVEYED_ROWS]).await?.unwrap_or(end),
        };
        let mut ranges = vec![("due_at > ? and due_at <= ?", vec![after, last])];
        if last == end {
            let first_undue = if extent == Extent::All { ASLEEP } else { HELD };
            ranges.extend([("due_at >= ?", vec![first_undue]), ("due_at is null", Vec::new())]);
        }
        let mut values = Vec::new();
        let queries = Vec::from_iter(ranges.iter().map(|(range, bounds)| {
            values.extend(values![now, now - millis(QueueRows::LATE_AFTER), ASLEEP, HELD]);
            values.extend(bounds.iter().copied().map(Value::from));
            // With stale statistics, only an order makes PostgreSQL choose the index. It may still sort, so the ordered rows
            // have no envelope.
            let order = if tx.dialect == Dialect::Postgres { " order by due_at" } else { "" };
            format!(
                "select scope, label, COLUMNS from (select scope, {} as label, due_at, error from {table} \
                 where {range}{}{order}) queuey_outbox group by {}",
                label_expression(tx.dialect),
                selection.conditions(tx.dialect, &mut values),
                grouping(tx.dialect)
            )
        }));
        queues.add(tx.query(&queries.join(" union all "), &values).await?, now);
        after = last;
    }
    Ok(queues.0.into_values().collect())
}

/// Returns the `group by` of a query whose first columns are `scope` and `label`.
fn grouping(dialect: Dialect) -> String {
    if dialect != Dialect::MySql {
        return "1, 2".to_owned();
    }
    format!("1, 2, {}, {}", dialect.exact("scope"), dialect.exact("label"))
}

/// The counts so far, by their scope and their queue.
#[derive(Default)]
struct Tally(BTreeMap<(String, String), QueueRows>);

impl Tally {
    fn add(&mut self, counted: Vec<(String, (String, Counts))>, now: i64) {
        for (scope, (queue, counts)) in counted {
            let name = (scope.clone(), queue.clone());
            if self.0.len() < MAX_QUEUES || self.0.contains_key(&name) {
                let rows = self.0.entry(name).or_default();
                rows.scope = scope;
                rows.queue = queue;
                counts.add_to(rows, now);
            }
        }
    }
}

impl Counts {
    fn add_to(self, rows: &mut QueueRows, now: i64) {
        rows.waiting += self.waiting;
        rows.late += self.late;
        rows.delayed += self.all - self.waiting - self.undue - self.set_aside;
        rows.asleep += self.undue - self.held;
        rows.held += self.held;
        rows.set_aside += self.set_aside;
        rows.lag = rows.lag.max(duration_of(now.saturating_sub(self.first_due_at.unwrap_or(now))));
        rows.error = rows.error.take().or(self.error);
    }
}

fn stored_row(listed: Listed, now: i64) -> StoredRow {
    let mut stored = StoredRow::default();
    stored.row = listed.id;
    stored.scope = listed.scope;
    stored.state = match listed.due_at {
        None => RowState::SetAside,
        Some(HELD..) => RowState::Held,
        Some(ASLEEP..) => RowState::Asleep,
        Some(due_at) if due_at > now => RowState::Delayed,
        Some(_) => RowState::Waiting,
    };
    let due_at = match stored.state {
        RowState::Asleep => {
            listed.envelope.as_ref().and_then(Envelope::signal_wait).map(|it| signed(it.until_ms))
        }
        RowState::Held => None,
        _ => listed.due_at,
    };
    stored.due = due_at.and_then(|due_at| UNIX_EPOCH.checked_add(duration_of(due_at)));
    stored.tries = listed.tries;
    stored.envelope = listed.envelope;
    stored.error = listed.error;
    stored
}
