//! The limit on the running jobs of a key.
//!
//! Each transaction that holds a job or frees a place locks the key, and ends by releasing as many held jobs as the key
//! has room for. No held job therefore waits beside a free place, except after an expiry, which a sweep finds.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Result,
    database::{LockWait, Transaction},
    feature::status::{change::Change, locking::LockedRows, request::StatusRequest},
    table::{
        key_id::KeyId,
        limits,
        limits::{KeyRows, ScopedKey},
        outbox,
        outbox::{
            held,
            held::{NewRow, Turn},
        },
    },
};

mod places;
mod effects;
mod release;
pub(crate) mod unique_keys;
pub(crate) mod schedules;
pub(crate) mod upkeep;
pub(crate) mod overview;

/// Number of times that a transaction adds missing rows. A sweep may delete a row before it is locked.
const MAX_ADDITIONS: usize = 3;

/// The keys that a transaction has locked.
#[derive(Default)]
pub(crate) struct LockedLimits {
    pub(crate) rows: KeyRows,
    /// The rows as they are stored.
    stored: KeyRows,
    /// True if held jobs may have ended, so that even the lines of a paused or busy key are read.
    seeks_ended: bool,
}

impl LockedLimits {
    /// Locks the keys that the requests may change. A start and a hold create theirs.
    pub(crate) async fn lock_for(tx: &mut Transaction<'_>, rows: &LockedRows<'_>) -> Result<Self> {
        let mut needed = Vec::new();
        let mut others = BTreeSet::new();
        for (request, row) in rows.pairs() {
            others.extend(effects::keys_of(row, request.job()).into_iter().flatten());
            if let Change::Start(_) | Change::Hold(_) = request.change {
                needed.extend(request.job().and_then(|job| Some(&job.limit.as_ref()?.key)));
            }
        }
        Self::lock(tx, &needed, others).await
    }

    /// Locks the `needed` keys, which are created if they are missing, and those of the `wanted` that exist.
    pub(crate) async fn lock(
        tx: &mut Transaction<'_>,
        needed: &[&ScopedKey],
        mut wanted: BTreeSet<KeyId>,
    ) -> Result<Self> {
        let mut keys = LockedLimits::default();
        let mut missing = BTreeMap::from_iter(needed.iter().map(|key| (key.id, *key)));
        wanted.extend(missing.keys());
        if wanted.is_empty() {
            return Ok(keys);
        }
        // No application locks a limit. With less patience than the other batches, a retry would never get its turn.
        tx.set_wait_of_retry(LockWait::Brief).await?;
        for round in 0..=MAX_ADDITIONS {
            // A single key usually exists, and so do those of admitted jobs. Other keys are created first, so that all are
            // locked in their order.
            if round > 0 || wanted.len() > 1 && missing.values().any(|key| !key.limit.is_admitted) {
                limits::create(tx, &missing).await?;
            }
            keys.add(limits::lock(tx, &Vec::from_iter(wanted)).await?);
            missing.retain(|id, _| !keys.rows.contains_key(id));
            if missing.is_empty() {
                tx.set_wait_of_retry(LockWait::Minimal).await?;
                return Ok(keys);
            }
            wanted = missing.keys().copied().collect();
        }
        Err(sqlx::Error::RowNotFound.into())
    }

    /// Stores the jobs that workers take off the broker.
    pub(crate) async fn store_held<'a>(
        &mut self,
        tx: &mut Transaction<'_>,
        requests: &'a [StatusRequest],
    ) -> Result<()> {
        let rows = Vec::from_iter(requests.iter().filter_map(|request| self.hold(request)));
        held::insert(tx, &rows).await?;
        let key_and_job = |row: &NewRow<'a>| match row.turn {
            Turn::Held(line, _) => Some((line.key, row.job)),
            Turn::At(_) => None,
        };
        self.keep_unique_keys(tx, &Vec::from_iter(rows.iter().filter_map(key_and_job))).await
    }

    /// Releases the held jobs that have room, and writes the keys. Returns the number of released jobs.
    pub(crate) async fn finish(mut self, tx: &mut Transaction<'_>) -> Result<usize> {
        if self.rows.is_empty() {
            return Ok(0);
        }
        let released = Box::pin(self.release(tx)).await?;
        self.rows.retain(|id, key| self.stored.get(id) != Some(key));
        limits::update(tx, &self.rows).await?;
        if released > 0 {
            outbox::notify_relays(tx).await?;
        }
        Ok(released)
    }

    fn add(&mut self, locked: KeyRows) {
        for (id, mut key) in locked {
            self.stored.insert(id, key.clone());
            key.expire();
            self.rows.insert(id, key);
        }
    }
}
