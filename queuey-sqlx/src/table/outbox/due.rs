//! A relay's statements on the rows that are due.

use std::{iter, time::Duration};

use queuey_core::{Envelope, store::sql_millis as millis};

use super::{by_due_time, for_rows, one_of_rows, with_ids};
use crate::{
    Result,
    database::{
        Dialect, Transaction, Value,
        bulk::join,
        record,
        records::{Field, RowReader},
        text::storable,
        values,
    },
    table::outbox::selection::{Selection, label_in},
};

/// Length to which the error of a row is cut.
const MAX_ERROR_CHARACTERS: usize = 2_000;

/// Value of `tries` for [`Tries::Admitted`].
pub(super) const ADMITTED: i64 = -1;

/// The progress of a row towards the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tries {
    Untried,
    /// The job has passed the limit of its key, so a relay publishes it.
    Admitted,
    /// The job has had this number of permanent failures.
    Failed(i64),
}

record! {
    #[derive(Debug)]
    pub(crate) struct DueRow {
        id: i64,
        tries: Tries,
        due_at: i64,
    }
}

/// The column `envelope`.
pub(crate) struct Content {
    pub(crate) label: String,
    /// `None` if the row is malformed.
    pub(crate) job: Option<Envelope>,
}

/// The rows of a batch, the oldest first.
#[derive(Default)]
pub(crate) struct Taken {
    pub(crate) rows: Vec<(Content, DueRow)>,
    /// True if further rows may be due.
    pub(crate) has_more: bool,
}

/// The end of the due rows at which a batch begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum End {
    #[default]
    Oldest,
    Newest,
}

/// The due rows that a batch asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Search {
    pub(crate) end: End,
    /// The earliest due time that must be read. `None` for all. A database may read earlier rows too.
    pub(crate) from: Option<i64>,
    pub(crate) limit: usize,
    /// True if the selection has only labels that the program declares, and none that comes from a row.
    pub(crate) is_declared: bool,
}

/// The consequence of a failed publish for its row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Penalty {
    /// The row keeps its place and its tries.
    None,
    /// The row keeps its tries, and is due after this pause.
    Wait(Duration),
    /// The row uses up a try, and keeps its place.
    Try,
    /// The row uses up a try, and is due after this pause.
    Pause(Duration),
    SetAside,
}

impl Tries {
    pub(crate) fn failures(self) -> i64 {
        if let Tries::Failed(count) = self { count } else { 0 }
    }
}

impl Field for Tries {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(match row.field()? {
            ..=ADMITTED => Tries::Admitted,
            0 => Tries::Untried,
            count => Tries::Failed(count),
        })
    }
}

impl Field for Content {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        let text = row.text().unwrap_or_default();
        Ok(Content { label: label_in(&text).to_owned(), job: Envelope::from_bytes(text.as_bytes()).ok() })
    }
}

impl End {
    fn order(self) -> &'static str {
        match self {
            End::Oldest => "due_at, id",
            End::Newest => "due_at desc, id desc",
        }
    }
}

/// Reads due rows, and locks them if the database can.
pub(crate) async fn take(tx: &mut Transaction<'_>, selection: &Selection, search: Search) -> Result<Taken> {
    let mut taken = match tx.dialect {
        Dialect::MySql => search_and_lock(tx, selection, search.end, search.limit).await?,
        _ => lock_in_search(tx, selection, search).await?,
    };
    taken.rows.sort_unstable_by_key(|(_, row)| (row.due_at, row.id));
    Ok(taken)
}

/// Returns the ids of the oldest rows that are due up to `due_at` or now, including the rows of other relays.
pub(crate) async fn oldest(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    due_at: Option<i64>,
    limit: usize,
) -> Result<Vec<i64>> {
    let mut values = Vec::from_iter(due_at.map(Value::from));
    let time = if due_at.is_some() { "?" } else { "NOW_MS" };
    let table = by_due_time(tx.dialect);
    let conditions = selection.conditions(tx.dialect, &mut values);
    let sql =
        format!("select id from {table} where due_at <= {time}{conditions} order by due_at, id limit ?");
    values.push(Value::from(limit as u64));
    tx.query(&sql, &values).await
}

/// Returns a query for the first rows that are due `from` a time on, and appends its values. Each row has its `due_at`, and
/// the same time as `selected_due_at` if the selection has the row. A filter would need the planner's settings of a scan.
pub(crate) fn query_of_first<'a>(
    dialect: Dialect,
    selection: &'a Selection,
    from: Option<i64>,
    limit: u64,
    values: &mut Vec<Value<'a>>,
) -> String {
    let conditions = selection.conditions(dialect, values);
    values.extend(from.map(Value::from));
    let start = if from.is_some() { " and due_at >= ?" } else { "" };
    format!(
        "select due_at, case when true{conditions} then due_at end as selected_due_at from {} \
         where due_at <= NOW_MS{start} order by due_at, id limit {limit}",
        by_due_time(dialect)
    )
}

/// Makes rows due at a time of the database. An admitted row then needs a place again.
pub(crate) async fn postpone(tx: &mut Transaction<'_>, rows: &[i64], due_at: i64) -> Result<()> {
    let statement = format!(
        "update queuey_outbox set due_at = {due_at}, \
         tries = case when tries = {ADMITTED} then 0 else tries end where"
    );
    tx.script(&for_rows(tx.dialect, &statement, rows)).await
}

pub(crate) async fn record_failure(
    tx: &mut Transaction<'_>,
    rows: &[i64],
    error: &str,
    penalty: Penalty,
) -> Result<()> {
    let tries = format!(", tries = case when tries <= {ADMITTED} then 1 else tries + 1 end");
    let changes = match penalty {
        Penalty::None => String::new(),
        Penalty::Wait(pause) => format!(", due_at = NOW_MS + {}", millis(pause)),
        Penalty::Try => tries,
        Penalty::Pause(pause) => format!("{tries}, due_at = NOW_MS + {}", millis(pause)),
        Penalty::SetAside => format!("{tries}, due_at = null"),
    };
    let error = values![storable(error, MAX_ERROR_CHARACTERS)];
    for rows in rows.chunks(tx.dialect.max_changed_rows()) {
        let condition = with_ids(tx.dialect, &one_of_rows(tx.dialect, rows));
        tx.execute_as(
            false,
            &format!("update queuey_outbox set error = ?{changes} where {condition}"),
            &error,
        )
        .await?;
    }
    Ok(())
}

async fn lock_in_search(tx: &mut Transaction<'_>, selection: &Selection, search: Search) -> Result<Taken> {
    let Search { end, from, limit, is_declared } = search;
    let mut values = Vec::from_iter(from.map(Value::from));
    let start = if from.is_some() { " and due_at >= ?" } else { "" };
    let sql = format!(
        "select envelope, COLUMNS from queuey_outbox where due_at <= NOW_MS{start}{} order by {} limit {limit} {}",
        selection.conditions(tx.dialect, &mut values),
        end.order(),
        tx.dialect.skip_locked()
    );
    let rows = if is_declared {
        tx.query_with_unsent(&sql, &values).await?
    } else {
        tx.query(&sql, &values).await?
    };
    Ok(Taken { has_more: rows.len() == limit, rows })
}

/// Searches without locks, because MySQL would keep the locks of the rows that it reads past.
async fn search_and_lock(
    tx: &mut Transaction<'_>,
    selection: &Selection,
    end: End,
    limit: usize,
) -> Result<Taken> {
    let mut selected = Vec::new();
    let beyond = if end == End::Oldest { '>' } else { '<' };
    let search = format!(
        "select due_at, id from {} where due_at <= NOW_MS{} \
         and (due_at {beyond} ? or (due_at = ? and id {beyond} ?)) order by {} limit {limit}",
        by_due_time(tx.dialect),
        selection.conditions(tx.dialect, &mut selected),
        end.order()
    );
    let start = if end == End::Oldest { i64::MIN } else { i64::MAX };
    let mut after = values![start, start, start];
    loop {
        let page: Vec<(i64, i64)> = tx.query(&search, &[&selected[..], &after].concat()).await?;
        let Some(&(last_due, last_id)) = page.last() else {
            // Only a write reveals a read-only server, whose outbox may lack the rows of the primary.
            tx.script("delete from queuey_outbox where 1 = 0").await?;
            return Ok(Taken::default());
        };
        after = values![last_due, last_due, last_id];
        let mut ids = Vec::from_iter(page.iter().map(|(_, id)| Value::from(*id)));
        ids.resize(ids.len().next_power_of_two(), last_id.into());
        let sql = format!(
            "select envelope, COLUMNS from queuey_outbox force index (primary) \
             where id in ({}) and due_at <= NOW_MS for update skip locked",
            join(iter::repeat_n("?", ids.len()))
        );
        let taken = Taken { rows: tx.query(&sql, &ids).await?, has_more: page.len() == limit };
        if !taken.rows.is_empty() || !taken.has_more {
            return Ok(taken);
        }
    }
}
