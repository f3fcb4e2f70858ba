//! The table `queuey_limits`, which has a row for each key of the jobs with a concurrency.
//!
//! Each transaction that holds a job or frees a place locks the key, and ends by releasing as many held jobs as the key
//! has room for. No held job therefore waits beside a free place, except after an expiry, which a sweep finds.

use std::collections::{BTreeMap, BTreeSet};

use queuey_core::Envelope;

mod key_row;
mod rules;
mod upkeep;
mod survey;

use super::{
    identity::{Identity, Limited},
    jobs, sql,
};
use crate::{
    Database, Result,
    db::{
        MAX_ROWS,
        Value::{Integer, Text},
        storable,
        write::{self, select_by_key},
    },
    outbox::held::{self, Head, KeyId},
};
use key_row::KeyRow;
pub(crate) use {survey::fullest_keys, upkeep::Applicant};

const COLUMNS: [&str; 11] = [
    "id",
    "scope",
    "queue_set",
    "name",
    "key_text",
    "job_limit",
    "own_limit",
    "has_held",
    "patience",
    "places",
    "check_at",
];

/// Position of the first column that changes.
const CHANGING: usize = 5;

/// The columns that [`read_row`] reads.
const READ_COLUMNS: &str = "id, job_limit, own_limit, has_held, patience, places, check_at, NOW_MS";

/// Condition for a row of `queuey_jobs` whose job is held. A write for each held job would double the cost of a backlog.
pub(super) const IS_HELD: &str = "(limit_id <> '' and state in ('waiting', 'retrying') and due_at > 0 and due_at <= NOW_MS \
    and exists (select 1 from queuey_limits where queuey_limits.id = limit_id and has_held = 1 \
    and replace(places, queuey_jobs.id, '') = places))";

const MAX_NAME_CHARACTERS: usize = 1_000;

/// Number of times that a transaction adds missing rows. A sweep may delete a row before it is locked.
const MAX_ADDITIONS: usize = 3;

/// Maximum number of held rows that a transaction reads at once. The next start or sweep continues.
const MAX_RELEASED: usize = 2 * MAX_ROWS;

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
        for _ in 0..MAX_ADDITIONS {
            create::<DB>(connection, &Vec::from_iter(missing.values().copied())).await?;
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
        // A sweep also finds the cancelled jobs of a key that is paused or busy.
        let wanted = self
            .rows
            .iter()
            .filter(|(_, key)| key.has_held)
            .map(|(id, key)| (*id, key.room().max(is_sweep.into())));
        let wanted = Vec::from_iter(wanted);
        let (mut released, have_ended_jobs) = self.release::<DB>(connection, wanted).await?;
        let share = (MAX_RELEASED / have_ended_jobs.len().max(1)).max(1);
        let (more, unfinished) = self
            .release::<DB>(connection, have_ended_jobs.into_iter().map(|id| (id, share)).collect())
            .await?;
        released += more;
        for (id, key) in &mut self.rows {
            key.schedule();
            key.check_at = if unfinished.contains(id) { key.now } else { key.check_at };
        }
        self.rows.retain(|id, key| self.stored.get(id) != Some(key));
        let places = Vec::from_iter(self.rows.iter().map(|(id, key)| (id.text(), key.format_places())));
        let rows = Vec::from_iter(
            self.rows
                .values()
                .zip(&places)
                .map(|(key, (id, places))| values([id, "", "", "", "", places], key)),
        );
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

    /// Reads up to the given number of held jobs of each key, and makes those due that have room. A job that has ended
    /// takes no place, and passes through a worker like any other. Returns the number of jobs, and the keys with such jobs.
    async fn release<DB: Database>(
        &mut self,
        connection: &mut DB::Connection,
        mut wanted: Vec<(KeyId, usize)>,
    ) -> Result<(usize, BTreeSet<KeyId>)> {
        let mut left = MAX_RELEASED;
        wanted.retain_mut(|(_, count)| {
            *count = left.min(*count);
            left -= *count;
            *count > 0
        });
        let heads = held::heads::<DB>(connection, &wanted).await?;
        let ended = find_ended::<DB>(connection, &heads).await?;
        let (mut released, mut have_ended_jobs, mut found) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
        for (Head { key: id, row, job }, has_ended) in heads.iter().zip(ended) {
            let Some(key) = self.rows.get_mut(id) else { continue };
            let (read, kept) = found.entry(*id).or_insert((0, 0));
            *read += 1;
            match job {
                Some(job) if !has_ended && key.room() > 0 => key.reserve(job.job_id),
                Some(_) if !has_ended => {
                    *kept += 1;
                    continue;
                }
                _ => _ = have_ended_jobs.insert(*id),
            }
            released.push((*row, key.now));
        }
        for (id, count) in wanted {
            let (read, kept) = found.get(&id).copied().unwrap_or_default();
            self.rows.entry(id).and_modify(|key| key.has_held = read == count || kept > 0);
        }
        held::set_due::<DB>(connection, &released).await?;
        Ok((released.len(), have_ended_jobs))
    }
}

/// Returns for each row whether a worker would drop its job without a run.
async fn find_ended<DB: Database>(connection: &mut DB::Connection, heads: &[Head]) -> Result<Vec<bool>> {
    let ids = Vec::from_iter(heads.iter().filter_map(|head| Some(head.job.as_ref()?.job_id)));
    let mut ended = BTreeMap::new();
    for row in &sql::select::<DB>(connection, ("queuey_jobs", &jobs::read_columns(true)), &ids, false).await?
    {
        // A malformed status concerns only its own job.
        ended.extend(
            jobs::read_row::<DB>(row)
                .ok()
                .filter(|(row, _)| row.state.is_final())
                .map(|(row, _)| (row.id, row)),
        );
    }
    let has_ended = |job: &Envelope| {
        job.key_limit().is_some_and(|limit| limit.has_lapsed(job))
            || ended.get(&job.job_id).is_some_and(|row| Identity::new(job, None).owns(row))
    };
    Ok(heads.iter().map(|head| head.job.as_ref().is_some_and(has_ended)).collect())
}

/// Adds the rows of sorted keys, unless they exist.
async fn create<DB: Database>(connection: &mut DB::Connection, keys: &[&Limited]) -> Result<()> {
    let texts = Vec::from_iter(keys.iter().map(|Limited { id, scope, limit }| {
        [&id.text(), scope, &limit.set, &limit.group, &limit.key, ""]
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

fn values<'a>([id, scope, set, name, text, places]: [&'a str; 6], key: &KeyRow) -> Values<'a> {
    let [job_limit, own_limit, has_held, patience] =
        [key.job_limit.into(), key.own_limit.map_or(-1, i64::from), key.has_held.into(), key.patience]
            .map(Integer);
    let [id, scope, set, name, text, places] = [id, scope, set, name, text, places].map(Text);
    [id, scope, set, name, text, job_limit, own_limit, has_held, patience, places, Integer(key.check_at)]
}

/// Returns `None` for a row whose id is malformed.
fn read_row<DB: Database>(row: &DB::Row) -> Result<Option<(KeyId, KeyRow)>> {
    let key = KeyRow {
        job_limit: DB::integer(row, 1)?.try_into().unwrap_or(1),
        own_limit: DB::integer(row, 2)?.try_into().ok(),
        has_held: DB::integer(row, 3)? != 0,
        patience: DB::integer(row, 4)?,
        places: KeyRow::parse_places(DB::text(row, 5)?),
        check_at: DB::integer(row, 6)?,
        now: DB::integer(row, 7)?,
    };
    Ok(KeyId::parse(DB::text(row, 0)?).map(|id| (id, key)))
}
