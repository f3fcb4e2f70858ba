//! The statements that read or write many rows, and the ways to divide those rows.

use std::{
    fmt::{Display, Write},
    iter, slice,
};

use uuid::Uuid;

use crate::{
    Result,
    database::{
        connection::Value, dialect::Dialect, records::Record, series::Insert, transaction::Transaction,
    },
};

/// Maximum number of rows in one statement. MariaDB turns a longer list of ids into a join.
pub(crate) const MAX_ROWS: usize = 512;

/// Maximum number of keys in one array of PostgreSQL.
const MAX_ARRAY_KEYS: usize = 16 * MAX_ROWS;

/// Number of keys that a single enqueue may read.
const FEW_KEYS: usize = 16;

/// Size of texts from which a statement takes no further row. MySQL limits the size of a statement.
const MAX_BYTES: usize = 1 << 20;

/// The names and the values of a row's columns.
pub(crate) type Columns<'a> = Vec<(&'static str, Value<'a>)>;

/// Returns [`Columns`]: `columns! { id: row.id, run: row.run }`.
macro_rules! columns {
    ($($name:ident: $value:expr),+ $(,)?) => {
        vec![$((stringify!($name), $crate::database::Value::from($value))),+]
    };
}
pub(crate) use columns;

/// The effect of an insert on an existing row.
#[derive(Clone, Copy)]
pub(crate) enum Existing {
    /// The insert fails.
    Refuse,
    /// The row stays as it is, and is not counted.
    Skip,
    /// The row stays as it is. MySQL locks it for an update, whereas two transactions that skip it would share their lock.
    Keep,
    /// The row gets the new values, except in these columns.
    ReplaceExcept(&'static [&'static str]),
}

/// A table, as far as an insert must know it.
pub(crate) struct Table {
    pub(crate) name: &'static str,
    pub(crate) primary_key: &'static [&'static str],
    /// The column whose inserted values count from now, if any.
    pub(crate) from_now: Option<&'static str>,
}

/// The rows that are gathered for one statement.
#[derive(Default)]
pub(crate) struct Load {
    rows: usize,
    bytes: usize,
}

impl Load {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.rows += 1;
        self.bytes += bytes;
    }

    pub(crate) fn is_full(&self, max_rows: usize) -> bool {
        self.rows >= max_rows || self.bytes >= MAX_BYTES
    }
}

impl Table {
    /// Inserts rows that all have the same columns, and returns the number of affected rows.
    pub(crate) async fn insert(
        &self,
        tx: &mut Transaction<'_>,
        rows: &[Columns<'_>],
        existing: Existing,
    ) -> Result<u64> {
        let Some(first) = rows.first() else { return Ok(0) };
        let names = Vec::from_iter(first.iter().map(|(name, _)| *name));
        let (verb, on_conflict) = self.conflict_clauses(tx.dialect, &names, existing);
        let start = format!("{verb} into {} ({})", self.name, names.join(", "));
        let mut affected = 0;
        for rows in cut(rows, MAX_ROWS, size_of_texts) {
            let has_arrays = tx.dialect == Dialect::Postgres && rows.len() > 1;
            let (source, values) =
                if has_arrays { self.as_arrays(&names, rows) } else { self.as_tuples(&names, rows) };
            let is_cached = has_arrays || rows.len().is_power_of_two();
            affected += tx.execute_as(is_cached, &format!("{start} {source} {on_conflict}"), &values).await?;
        }
        Ok(affected)
    }

    /// Inserts rows whose values can be literals. A single row may be [deferred](Transaction::script_with).
    pub(crate) async fn insert_literals(
        &self,
        tx: &mut Transaction<'_>,
        rows: &[Columns<'_>],
        existing: Existing,
    ) -> Result<()> {
        let [row] = rows else { return self.insert(tx, rows, existing).await.map(drop) };
        let (sql, values) = self.insert_of_row(tx.dialect, row, existing);
        tx.script_with(&sql, &values).await
    }

    /// Inserts or replaces a row, and returns it. Unlike a search, this always uses the primary key. MySQL can't run it.
    pub(crate) async fn insert_returning<R: Record>(
        &self,
        tx: &mut Transaction<'_>,
        row: &Columns<'_>,
        existing: Existing,
    ) -> Result<R> {
        let (sql, values) = self.insert_of_row(tx.dialect, row, existing);
        tx.query_one(&format!("{sql} returning COLUMNS"), &values).await
    }

    fn insert_of_row<'a>(
        &self,
        dialect: Dialect,
        row: &'a Columns<'_>,
        existing: Existing,
    ) -> (String, Vec<Value<'a>>) {
        let names = Vec::from_iter(row.iter().map(|(name, _)| *name));
        let (verb, on_conflict) = self.conflict_clauses(dialect, &names, existing);
        let (source, values) = self.as_tuples(&names, slice::from_ref(row));
        (format!("{verb} into {} ({}) {source} {on_conflict}", self.name, names.join(", ")), values)
    }

    /// Returns the insert of rows for a [series](super::series), or `None` without rows.
    pub(crate) fn insert_of(&self, rows: &[Columns<'_>], existing: Existing) -> Option<Insert> {
        let names = Vec::from_iter(rows.first()?.iter().map(|(name, _)| *name));
        let (select, values) = match rows {
            [row] => (
                format!("select {}", self.places(&names)),
                row.iter().map(|(_, value)| value.borrowed()).collect(),
            ),
            _ => self.as_arrays(&names, rows),
        };
        Some(Insert {
            start: format!("insert into {} ({}) {select}", self.name, names.join(", ")),
            on_conflict: self.conflict_clauses(Dialect::Postgres, &names, existing).1,
            values: values.into_iter().map(Value::into_owned).collect(),
            rows: rows.len(),
        })
    }

    fn places(&self, names: &[&str]) -> String {
        join(names.iter().map(|name| format!("{}?", self.offset(name))))
    }

    fn conflict_clauses(
        &self,
        dialect: Dialect,
        names: &[&str],
        existing: Existing,
    ) -> (&'static str, String) {
        let key = self.primary_key;
        let assignments = |fixed: &[&str], assign: fn(&str) -> String| {
            join(
                names
                    .iter()
                    .filter(|name| !fixed.contains(name) && !key.contains(name))
                    .map(|name| assign(name)),
            )
        };
        let on_conflict = match (dialect, existing) {
            (_, Existing::Refuse) => String::new(),
            (Dialect::MySql, Existing::Skip) => return ("insert ignore", String::new()),
            (Dialect::MySql, Existing::Keep) => format!("on duplicate key update {0} = {0}", key[0]),
            (Dialect::MySql, Existing::ReplaceExcept(fixed)) => {
                let changes = assignments(fixed, |name| format!("{name} = values({name})"));
                format!("on duplicate key update {changes}")
            }
            (_, Existing::Skip | Existing::Keep) => "on conflict do nothing".to_owned(),
            (_, Existing::ReplaceExcept(fixed)) => {
                let changes = assignments(fixed, |name| format!("{name} = excluded.{name}"));
                format!("on conflict ({}) do update set {changes}", key.join(", "))
            }
        };
        ("insert", on_conflict)
    }

    fn as_tuples<'a>(&self, names: &[&str], rows: &'a [Columns<'_>]) -> (String, Vec<Value<'a>>) {
        let tuple = format!("({})", self.places(names));
        let values = rows.iter().flatten().map(|(_, value)| value.borrowed()).collect();
        (format!("values {}", join(iter::repeat_n(&tuple, rows.len()))), values)
    }

    /// Passes one array for each column, which gives all numbers of rows the same statement.
    fn as_arrays<'a>(&self, names: &[&str], rows: &'a [Columns<'_>]) -> (String, Vec<Value<'a>>) {
        let mut values = Vec::from_iter(rows[0].iter().map(|(_, value)| value.borrowed()));
        let mut arrays = Vec::new();
        for (index, (_, first)) in rows[0].iter().enumerate() {
            let column = rows.iter().map(|row| row[index].1.borrowed());
            // Most columns have the same value in all rows. Their array is empty, which `unnest` pads with nulls.
            let is_uniform = index > 0 && column.clone().all(|value| value == *first);
            values.push(if is_uniform { "{}".into() } else { array(column) });
            arrays.push(if let Value::Text(_) = first { "?::text[]" } else { "?::bigint[]" });
        }
        let chosen = join(names.iter().map(|name| format!("{}coalesce({name}, ?)", self.offset(name))));
        (format!("select {chosen} from unnest({}) as new ({})", arrays.join(", "), names.join(", ")), values)
    }

    fn offset(&self, column: &str) -> &'static str {
        if self.from_now == Some(column) { "NOW_MS + " } else { "" }
    }
}

/// Runs a query in which `IN_KEYS` compares a column with each of these texts. The keys are read in their sorted order, so
/// that all transactions lock them in the same order.
pub(crate) async fn query_keys<R: Record>(
    tx: &mut Transaction<'_>,
    sql: &str,
    keys: &[impl PlainKey + Sync],
) -> Result<Vec<R>> {
    if tx.has_unsent() && (1..=MAX_ROWS).contains(&keys.len()) {
        return tx.query_uncached(&sql.replace("IN_KEYS", &one_of(tx.dialect, keys)), &[]).await;
    }
    let mut keys = Vec::from_iter(keys.iter().map(ToString::to_string));
    keys.sort_unstable();
    keys.dedup();
    let mut rows = Vec::new();
    // In an own transaction, the plan of a larger array would read the whole index for each key until the table is analyzed.
    let has_large_arrays = tx.dialect == Dialect::Postgres && !tx.is_own();
    for keys in keys.chunks(if has_large_arrays { MAX_ARRAY_KEYS } else { MAX_ROWS }) {
        let mut values = Vec::new();
        // PostgreSQL expects ten keys in an array. For one, it would plan each call again, or keep a scan of the table.
        let test = if tx.dialect == Dialect::Postgres && keys.len() > 1 {
            values.push(array(keys));
            in_array(tx, keys.len()).to_owned()
        } else {
            format!("in {}", list(&mut values, keys))
        };
        rows.extend(tx.query(&sql.replace("IN_KEYS", &test), &values).await?);
    }
    Ok(rows)
}

/// Returns the comparison with any of `count` texts in an [`array`](fn@array). The plan of an application's transaction may
/// scan the table, and `any` would then parse the whole array for each row.
pub(crate) fn in_array(tx: &Transaction<'_>, count: usize) -> &'static str {
    let is_cheap = count <= if tx.is_own() { MAX_ROWS } else { FEW_KEYS };
    if is_cheap { "= any(?::text[])" } else { "in (select unnest(?::text[]))" }
}

/// A key whose text has no character that SQL would have to escape.
pub(crate) trait PlainKey: Display {}

impl PlainKey for Uuid {}

/// Returns a script that runs a statement in which `IN_KEYS` compares a column with each of these keys.
pub(crate) fn for_keys(dialect: Dialect, sql: &str, keys: &[impl PlainKey]) -> String {
    let statement = |keys| sql.replace("IN_KEYS", &one_of(dialect, keys)) + ";";
    keys.chunks(dialect.max_changed_rows()).map(statement).collect()
}

/// Returns the comparison with any of these keys.
pub(crate) fn one_of(dialect: Dialect, keys: &[impl PlainKey]) -> String {
    match dialect {
        Dialect::Postgres => format!("= any('{{{}}}')", join(keys)),
        _ => format!("in ({})", join(keys.iter().map(|key| format!("'{key}'")))),
    }
}

/// Appends texts to `values`, and returns their placeholders for an `in`. The last text is repeated up to a power
/// of two, because each length takes a place in the connection's cache of statements.
pub(crate) fn list<'a>(values: &mut Vec<Value<'a>>, texts: &'a [String]) -> String {
    let count = texts.len().next_power_of_two();
    let padding = iter::repeat(texts.last().map_or("", String::as_str));
    values.extend(texts.iter().map(String::as_str).chain(padding).take(count).map(Value::from));
    format!("({})", join(iter::repeat_n("?", count)))
}

/// Returns the text of an array for PostgreSQL.
pub(crate) fn array<'a>(values: impl IntoIterator<Item: Into<Value<'a>>>) -> Value<'static> {
    let mut array = String::from("{");
    for value in values {
        if array.len() > 1 {
            array.push(',');
        }
        match value.into() {
            Value::Integer(integer) => _ = write!(array, "{integer}"),
            Value::Text(text) if !text.contains(['"', '\\']) => array.extend(["\"", &text, "\""]),
            Value::Text(text) => array.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\\\""), "\""]),
        }
    }
    Value::from(array + "}")
}

/// Separates items with commas.
pub(crate) fn join(items: impl IntoIterator<Item: Display>) -> String {
    let mut joined = String::new();
    for item in items {
        let separator = if joined.is_empty() { "" } else { ", " };
        let _ = write!(joined, "{separator}{item}");
    }
    joined
}

/// Cuts rows into the parts that fit one statement each.
pub(crate) fn cut<T>(mut rows: &[T], max_rows: usize, size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut parts = Vec::new();
    while !rows.is_empty() {
        let mut load = Load::default();
        while load.rows < rows.len() && !load.is_full(max_rows) {
            load.add(size(&rows[load.rows]));
        }
        parts.extend(rows.split_off(..load.rows));
    }
    parts
}

/// Takes about half of a batch that has failed. Items that need the same row stay together, and in their order. Returns `None`
/// if all need the same row.
pub(crate) fn halve<T, K: Ord>(batch: &mut Vec<T>, row_of: impl Fn(&T) -> K) -> Option<Vec<T>> {
    batch.sort_by_key(&row_of);
    let middle = row_of(batch.get(batch.len() / 2)?);
    let start = batch.partition_point(|item| row_of(item) < middle);
    let end = batch.partition_point(|item| row_of(item) <= middle);
    let border = [start, end].into_iter().find(|border| (1..batch.len()).contains(border))?;
    Some(batch.split_off(border))
}

fn size_of_texts(row: &Columns<'_>) -> usize {
    row.iter().map(|(_, value)| if let Value::Text(text) = value { text.len() } else { 0 }).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_ends_at_its_last_row_or_after_a_megabyte() {
        let sizes = [1, 1, 1, MAX_BYTES, 1, MAX_BYTES - 1, 1];
        assert_eq!(Vec::from_iter(cut(&sizes, 3, |size| *size).iter().map(|part| part.len())), [3, 1, 2, 1]);
    }

    #[test]
    fn the_items_of_a_row_stay_together_and_in_order() {
        let mut batch = vec!["a2", "b1", "a1", "a3"];
        assert_eq!(halve(&mut batch, |item| item.as_bytes()[0]), Some(vec!["b1"]));
        assert_eq!(halve(&mut batch, |item| item.as_bytes()[0]), None);
        assert_eq!(batch, ["a2", "a1", "a3"]);
    }
}
