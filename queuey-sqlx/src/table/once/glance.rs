//! Reads the live rows of unique keys without a lock.

use std::{collections::BTreeMap, iter, ops::RangeInclusive};

use uuid::Uuid;

use crate::{
    Result,
    database::{Dialect, MAX_ROWS, Transaction, Value, bulk::array, record, values},
    table::{
        once::{keys::Holder, names::RowName},
        owner::KeyOwner,
    },
};

/// The rows from one name to another.
pub(crate) type Span = RangeInclusive<RowName>;

/// Number of rows that PostgreSQL reads in one span. Without a limit, it would expect so many that it compiles the query.
const MAX_SPAN_ROWS: usize = 100;

/// Number of rows that MySQL reads with one statement. A backlog can have any number of siblings.
const MAX_MYSQL_ROWS: usize = 8 * MAX_ROWS;

/// The column that counts the knocks of the row `held`.
const KNOCKS: &str = "(select count(*) from queuey_once knock \
    where knock.name = concat('knock', substr(held.name, 10)) and knock.job_id = held.job_id)";

/// The condition that neither a read nor a refused lock harms a transaction of MySQL, and that the refusal can be recognized.
/// Oracle MySQL runs the first comment, and MariaDB the second.
const IS_LENIENT_ON_MYSQL: &str = "'SERIALIZABLE' <> /*!80000 @@transaction_isolation */ /*M! @@tx_isolation */ \
    and not @@innodb_rollback_on_timeout and @@lc_messages like 'en%'";

/// The result of [`read`].
#[derive(Default)]
pub(crate) struct Glance {
    pub(crate) rows: BTreeMap<RowName, SeenKey>,
    pub(crate) isolation: Isolation,
    /// The time, if the database, its tables and the isolation level allow a [`series`].
    pub(crate) now: Option<i64>,
}

pub(crate) struct SeenKey {
    pub(crate) holder: Holder,
    /// True if the key lasts until a start, and its holder has knocked.
    pub(crate) is_knocked: bool,
}

/// The price of trying to lock a row that a transaction has read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Isolation {
    /// The try is harmless.
    Lenient,
    /// The try needs a savepoint, because it fails if the row has changed since the transaction's snapshot.
    Snapshot,
    /// The read or the try could make the transaction fail, or the database locks no rows.
    #[default]
    Strict,
}

/// The transactions in which a glance finds rows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// A blind transaction finds none either.
    UnlessStrict,
    /// A blind transaction locks the spans, skips the rows that others have written, and sees no knocks.
    Always,
}

record! {
    /// A row of the result. The last has no name, and describes the transaction.
    struct Found {
        name: String,
        job_id: Option<Uuid>,
        token: Option<Uuid>,
        left_ms: i64,
        owner: KeyOwner,
        due_in_ms: Option<i64>,
        knocks: i64,
    }
}

/// Reads the live rows in the spans.
pub(crate) async fn read(tx: &mut Transaction<'_>, spans: &[Span], reach: Reach) -> Result<Glance> {
    match tx.dialect {
        Dialect::Postgres => read_on_postgres(tx, spans, reach).await,
        Dialect::MySql => read_on_mysql(tx, spans, reach).await,
        Dialect::Sqlite => Ok(Glance::default()),
    }
}

/// Returns `true` if a glance can lead to a series.
pub(crate) fn has_series(tx: &Transaction<'_>) -> bool {
    tx.dialect == Dialect::Postgres
}

async fn read_on_mysql(tx: &mut Transaction<'_>, spans: &[Span], reach: Reach) -> Result<Glance> {
    let mut glance = Glance::default();
    let is_locking = reach == Reach::Always && tx.is_blind().await?;
    let knocks = if is_locking { "0" } else { KNOCKS };
    let lock = if is_locking { "lock in share mode skip locked" } else { "" };
    let is_blind = tx.blindness_test();
    let may_read = match reach {
        Reach::Always => "true".to_owned(),
        Reach::UnlessStrict => format!("{IS_LENIENT_ON_MYSQL} and not {is_blind}"),
    };
    for spans in spans.chunks(MAX_ROWS) {
        // Each number of spans takes a place in the connection's cache of statements.
        let count = spans.len().next_power_of_two();
        let bounds = spans.iter().cycle().take(count).flat_map(|span| [*span.start(), *span.end()]);
        let in_spans = Vec::from_iter(iter::repeat_n("name between ? and ?", count)).join(" or ");
        let sql = format!(
            "(select name, job_id, token, expires_at - NOW_MS, queues, queue_set, due_at - NOW_MS, {knocks} \
             from queuey_once held force index (primary) where ({in_spans}) and expires_at > NOW_MS and {may_read} \
             limit {MAX_MYSQL_ROWS} {lock}) \
             union all select '', '', '', if({IS_LENIENT_ON_MYSQL}, 1, 0), '', '', null, if({is_blind}, 1, 0)"
        );
        let found = tx.query(&sql, &Vec::from_iter(bounds.map(Value::from))).await?;
        if let Some(Found { left_ms: is_lenient, knocks: is_blind, .. }) = glance.add(found) {
            glance.isolation = if is_lenient > 0 { Isolation::Lenient } else { Isolation::Strict };
            tx.learn_blindness(is_blind > 0);
        }
    }
    Ok(glance)
}

async fn read_on_postgres(tx: &mut Transaction<'_>, spans: &[Span], reach: Reach) -> Result<Glance> {
    let level = "current_setting('transaction_isolation')";
    let may_read =
        if reach == Reach::Always { "true".to_owned() } else { format!("{level} <> 'serializable'") };
    let lows = array(spans.iter().map(|span| *span.start()));
    let highs = array(spans.iter().map(|span| *span.end()));
    let mut values = vec![lows, highs];
    // In the application's transaction, a plan that was cached for a small table would scan it for each key. These sources
    // of the last row seem large without their parameters, so the server plans each call again.
    let mut sources = "";
    if !tx.is_own() {
        sources = "from generate_series(1, ?::bigint) a, generate_series(1, ?::bigint) b";
        values.extend(values![1_i64, 1_i64]);
    }
    // The subqueries hide the number of spans, for which the server would compile the query.
    let sql = format!(
        "select name, job_id, token, expires_at - NOW_MS, queues, queue_set, due_at - NOW_MS, {KNOCKS} \
         from unnest((select ?::text[]), (select ?::text[])) span (low, high), lateral ( \
           select * from queuey_once where name between low and high and expires_at - NOW_MS > 0 \
           order by name limit {MAX_SPAN_ROWS}) held \
         where {may_read} \
         union all select '', '', '', NOW_MS, {level}, '', null, 0 {sources}"
    );
    let mut glance = Glance::default();
    let last = glance.add(tx.query(&sql, &values).await?);
    let Some(Found { left_ms: now, owner: KeyOwner { queues: level, .. }, .. }) = last else {
        return Ok(glance);
    };
    glance.isolation = match &*level {
        "serializable" => Isolation::Strict,
        "repeatable read" => Isolation::Snapshot,
        _ => Isolation::Lenient,
    };
    glance.now = (glance.isolation == Isolation::Lenient).then_some(now);
    Ok(glance)
}

impl Glance {
    /// Returns the rows in some spans.
    pub(crate) fn within(&self, spans: Vec<Span>) -> impl Iterator<Item = (RowName, &SeenKey)> {
        spans.into_iter().flat_map(|span| self.rows.range(span)).map(|(name, seen)| (*name, seen))
    }

    pub(crate) fn holder(&self, name: RowName) -> Option<&Holder> {
        self.rows.get(&name).map(|seen| &seen.holder)
    }

    /// Adds the rows of a result, and returns the one without a name.
    fn add(&mut self, mut found: Vec<Found>) -> Option<Found> {
        let last = found.extract_if(.., |row| row.name.is_empty()).last();
        for Found { name, job_id, token, left_ms, owner, due_in_ms, knocks } in found {
            let holder = Holder { job_id: job_id.unwrap_or_default(), token, left_ms, owner, due_in_ms };
            let seen = SeenKey { holder, is_knocked: knocks > 0 };
            self.rows.extend(RowName::of_text(&name).map(|name| (name, seen)));
        }
        last
    }
}
