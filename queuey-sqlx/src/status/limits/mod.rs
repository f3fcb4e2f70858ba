//! The table `queuey_limits`, which has a row for each key of the jobs with a concurrency.
//!
//! Each transaction that holds a job or frees a place locks the key, and ends by releasing as many held jobs as the key
//! has room for. No held job therefore waits beside a free place, except after an expiry, which a sweep finds.

use std::collections::{BTreeMap, BTreeSet};

mod key_row;
mod rules;
mod release;
mod upkeep;
mod survey;

use key_row::KeyRow;
pub(crate) use survey::fullest_keys;
pub(crate) use upkeep::Applicant;

use super::identity::Limited;
use crate::{
    Database, Result,
    db::{
        MAX_ROWS,
        Value::{Integer, Text},
        storable,
        write::{self, select_by_key},
    },
    outbox::held::KeyId,
};

const COLUMNS: [&str; 11] = [
    "id",
    "scope",
    "queue_set",
    "name",
    "key_text",
    "job_limit",
    "own_limit",
    "held_lines",
    "patience",
    "places",
    "check_at",
];

/// Position of the first column that changes.
const CHANGING: usize = 5;

/// The columns that [`read_row`] reads.
const READ_COLUMNS: &str = "id, job_limit, own_limit, held_lines, patience, places, check_at, NOW_MS";

/// Condition for a row of `queuey_jobs` whose job is held. A write for each held job would double the cost of a backlog.
pub(super) const IS_HELD: &str = "(limit_id <> '' and state in ('waiting', 'retrying') and due_at > 0 and due_at <= NOW_MS \
    and exists (select 1 from queuey_limits where queuey_limits.id = limit_id and held_lines <> '' \
    and replace(places, queuey_jobs.id, '') = places))";

const MAX_NAME_CHARACTERS: usize = 1_000;

/// Number of times that a transaction adds missing rows. A sweep may delete a row before it is locked.
const MAX_ADDITIONS: usize = 3;

/// The keys that a transaction has locked.
#[derive(Default)]
pub(crate) struct Keys {
    pub(crate) rows: BTreeMap<KeyId, KeyRow>,
    /// The rows as they are stored.
    stored: BTreeMap<KeyId, KeyRow>,
}

impl Keys {
    /// Locks the `needed` keys, which are created if they are missing, and those of the `others` that exist.
    pub(crate) async fn lock<DB: Database>(
        connection: &mut DB::Connection,
        needed: &[&Limited],
        others: BTreeSet<KeyId>,
    ) -> Result<Self> {
        let (mut keys, mut wanted) = (Keys::default(), others);
        let mut missing = BTreeMap::from_iter(needed.iter().map(|limited| (limited.id, *limited)));
        wanted.extend(missing.keys());
        for round in 0..=MAX_ADDITIONS {
            // A single key usually exists. Several are created first, so that they are locked in their order.
            if round > 0 || wanted.len() > 1 {
                create::<DB>(connection, &Vec::from_iter(missing.values().copied())).await?;
            }
            keys.read::<DB>(connection, &std::mem::take(&mut wanted), "for update").await?;
            missing.retain(|id, _| !keys.rows.contains_key(id));
            wanted.extend(missing.keys());
        }
        if missing.is_empty() { Ok(keys) } else { Err(sqlx::Error::RowNotFound.into()) }
    }

    /// Releases the held jobs that have room, and writes the keys. Returns the number of released jobs.
    pub(crate) async fn finish<DB: Database>(
        mut self,
        connection: &mut DB::Connection,
        is_sweep: bool,
    ) -> Result<usize> {
        let released = self.release::<DB>(connection, is_sweep).await?;
        self.rows.retain(|id, key| self.stored.get(id) != Some(key));
        let texts = Vec::from_iter(self.rows.iter().map(|(id, key)| (id.text(), key.texts())));
        let rows = self
            .rows
            .values()
            .zip(&texts)
            .map(|(key, (id, [lines, places]))| values([id, "", "", "", "", lines, places], key));
        let rows = Vec::from_iter(rows);
        put::<DB>(connection, &rows, &COLUMNS[CHANGING..]).await?;
        if released > 0 && DB::POLLED_INSERT.is_some() {
            DB::script(connection, "notify queuey_outbox").await?;
        }
        Ok(released)
    }

    async fn read<DB: Database>(
        &mut self,
        connection: &mut DB::Connection,
        ids: &BTreeSet<KeyId>,
        lock: &str,
    ) -> Result<()> {
        let (ids, end) = (
            Vec::from_iter(ids.iter().map(|id| id.text())),
            format!("order by id {}", if DB::LOCKS_ROWS { lock } else { "" }),
        );
        for row in &select_by_key::<DB>(connection, ("queuey_limits", "id", READ_COLUMNS), &ids, &end).await?
        {
            let Some((id, mut key)) = read_row::<DB>(row)? else { continue };
            self.stored.insert(id, key.clone());
            key.expire();
            self.rows.insert(id, key);
        }
        Ok(())
    }
}

/// Adds the rows of sorted keys, unless they exist.
async fn create<DB: Database>(connection: &mut DB::Connection, keys: &[&Limited]) -> Result<()> {
    let texts = Vec::from_iter(keys.iter().map(|Limited { id, scope, limit, .. }| {
        [&id.text(), scope, &limit.set, &limit.group, &limit.key, "", ""]
            .map(|text| storable(text, MAX_NAME_CHARACTERS))
    }));
    let rows = keys.iter().zip(&texts).map(|(limited, texts)| {
        values(
            texts.each_ref().map(String::as_str),
            &KeyRow { job_limit: limited.limit.limit, ..KeyRow::default() },
        )
    });
    put::<DB>(connection, &Vec::from_iter(rows), &[]).await
}

type Values<'a> = [crate::db::Value<'a>; COLUMNS.len()];

/// Inserts rows, and replaces the `changing` columns of those that exist.
async fn put<DB: Database>(
    connection: &mut DB::Connection,
    rows: &[Values<'_>],
    changing: &[&str],
) -> Result<()> {
    for rows in rows.chunks(MAX_ROWS) {
        let replace = DB::replace_columns(&["id"], changing);
        write::insert::<DB>(
            connection,
            ("queuey_limits", &COLUMNS),
            rows.as_flattened(),
            ("insert", &replace),
        )
        .await?;
    }
    Ok(())
}

fn values<'a>(texts: [&'a str; 7], key: &KeyRow) -> Values<'a> {
    let [job_limit, own_limit, patience, check_at] =
        [key.job_limit.into(), key.own_limit.map_or(-1, i64::from), key.patience, key.check_at].map(Integer);
    let [id, scope, set, name, text, lines, places] = texts.map(Text);
    [id, scope, set, name, text, job_limit, own_limit, lines, patience, places, check_at]
}

/// Returns `None` for a row whose id is malformed.
fn read_row<DB: Database>(row: &DB::Row) -> Result<Option<(KeyId, KeyRow)>> {
    let key = KeyRow {
        job_limit: DB::integer(row, 1)?.try_into().unwrap_or(1),
        own_limit: DB::integer(row, 2)?.try_into().ok(),
        patience: DB::integer(row, 4)?,
        check_at: DB::integer(row, 6)?,
        now: DB::integer(row, 7)?,
        ..KeyRow::default()
    };
    let key = key.with_texts([DB::text(row, 3)?, DB::text(row, 5)?]);
    Ok(KeyId::parse(DB::text(row, 0)?).map(|id| (id, key)))
}
