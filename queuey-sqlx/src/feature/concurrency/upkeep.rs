//! The transactions on keys that no worker's job causes: those of relays, of sweeps and of operators, and pauses.

use std::{collections::BTreeSet, time::Duration};

use queuey_core::{Concurrency, Envelope, store::sql_millis as millis};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{LockWait, MAX_ROWS, Mode, Pool, Transaction, transact},
    feature::{concurrency::LockedLimits, status::identity::Limited},
    table::{
        key_id::{KeyId, LineAddress, Rank},
        limits,
        limits::ScopedKey,
        outbox::{held, held::Turn},
        time::duration_of,
    },
};

/// A due row of the outbox whose job needs a place.
pub(crate) struct Applicant {
    pub(crate) row: i64,
    pub(crate) job_id: Uuid,
    pub(crate) limited: Limited,
    pub(crate) due_at: i64,
    /// The row's rank if it is held.
    pub(crate) rank: Rank,
    /// The job if it is unique.
    pub(crate) unique: Option<Box<Envelope>>,
}

/// Admits or holds each row, unless another relay has taken it. Returns the number of held rows.
pub(crate) async fn admit_or_hold(tx: &mut Transaction<'_>, applicants: &[Applicant]) -> Result<usize> {
    let ids = Vec::from_iter(applicants.iter().map(|applicant| applicant.row));
    let locked = held::lock_unadmitted(tx, &ids).await?;
    let applicants = Vec::from_iter(applicants.iter().filter(|applicant| locked.contains(&applicant.row)));
    let needed = Vec::from_iter(applicants.iter().map(|applicant| &applicant.limited.key));
    let mut keys = LockedLimits::lock(tx, &needed, BTreeSet::new()).await?;
    let turns = Vec::from_iter(applicants.iter().filter_map(|it| Some((it.row, it.take_turn(&mut keys)?))));
    held::set_turns(tx, &turns).await?;
    let unique = applicants.iter().filter_map(|it| Some((it.limited.key.id, it.unique.as_deref()?)));
    keys.keep_unique_keys(tx, &Vec::from_iter(unique)).await?;
    keys.finish(tx).await?;
    Ok(turns.iter().filter(|(_, turn)| matches!(turn, Turn::Held(..))).count())
}

/// Frees the reservations of jobs that stay in the outbox after all.
pub(crate) async fn withdraw(tx: &mut Transaction<'_>, jobs: &[(KeyId, Uuid)]) -> Result<()> {
    let ids = jobs.iter().map(|(id, _)| *id).collect();
    let mut keys = LockedLimits::lock(tx, &[], ids).await?;
    for (id, job_id) in jobs {
        keys.rows.entry(*id).and_modify(|key| key.unreserve(*job_id));
    }
    keys.finish(tx).await.map(drop)
}

/// Sets or removes the own limit of a key. Returns `false` if the key has no row, and `new` gives it none.
pub(crate) async fn set_limit(
    pool: &Pool,
    id: KeyId,
    new: Option<&ScopedKey>,
    limit: Option<u32>,
) -> Result<bool> {
    if limit > Some(Concurrency::MAX) {
        return Err(Error::ConcurrencyTooLarge);
    }
    let setting = || {
        transact!(pool, Mode::WRITE, |tx| {
            let mut keys = LockedLimits::lock(tx, new.as_slice(), [id].into()).await?;
            let Some(key) = keys.rows.get_mut(&id) else { return Ok(false) };
            key.own_limit = limit;
            if let Some(new) = new {
                key.job_limit = new.limit.limit;
            }
            keys.finish(tx).await?;
            Ok(true)
        })
    };
    pool.repeat_while_locked(LockWait::Full, setting).await
}

/// Pauses a key, unless it has a longer pause. Returns the time that this has added.
pub(crate) async fn pause_key(
    pool: &Pool,
    key: &ScopedKey,
    delay: Duration,
    reason: &str,
) -> Result<Duration> {
    let pausing = || {
        transact!(pool, Mode::WRITE, |tx| {
            let mut keys = LockedLimits::lock(tx, &[key], BTreeSet::new()).await?;
            let added = keys.rows.get_mut(&key.id).map_or(0, |row| row.pause(millis(delay)));
            if added > 0 {
                limits::set_pause_reason(tx, key.id, reason).await?;
            }
            keys.finish(tx).await.map(|_| duration_of(added))
        })
    };
    pool.repeat_while_locked(LockWait::Full, pausing).await
}

/// Ends the pause of a key, and releases its held jobs. Returns `false` if it wasn't paused.
pub(crate) async fn resume_key(pool: &Pool, id: KeyId) -> Result<bool> {
    let resuming = || {
        transact!(pool, Mode::WRITE, |tx| {
            let mut keys = LockedLimits::lock(tx, &[], [id].into()).await?;
            let Some(key) = keys.rows.get_mut(&id).filter(|key| key.is_paused()) else { return Ok(false) };
            key.paused_until = 0;
            keys.finish(tx).await.map(|_| true)
        })
    };
    pool.repeat_while_locked(LockWait::Full, resuming).await
}

/// Frees the reservations of cancelled jobs, and dismisses the first of those that are held. Returns `true` if
/// [`check_keys`] may find more.
pub(crate) async fn refill_after_cancellation(pool: &Pool, ids: &[KeyId]) -> Result<bool> {
    let refilling = || {
        transact!(pool, Mode::WRITE, |tx| {
            let mut keys = LockedLimits::lock(tx, &[], ids.iter().copied().collect()).await?;
            keys.seeks_ended = true;
            keys.unreserve_cancelled(tx).await?;
            Ok(keys.finish(tx).await? >= MAX_ROWS)
        })
    };
    pool.repeat_while_locked(LockWait::Full, refilling).await
}

/// Refills the keys whose places have expired, and deletes idle keys. Returns `true` if more may be due.
pub(crate) async fn check_keys(pool: &Pool) -> Result<bool> {
    let due = transact!(pool, Mode::Check, |tx| limits::due_for_check(tx).await).await?;
    if due.is_empty() {
        return Ok(false);
    }
    let checking = transact!(pool, Mode::WRITE, |tx| {
        let mut keys = LockedLimits { seeks_ended: true, ..LockedLimits::default() };
        keys.add(limits::lock_unlocked(tx, &due).await?);
        let is_full = keys.rows.len() > MAX_ROWS / 2;
        let idle = Vec::from_iter(keys.rows.extract_if(.., |_, key| key.is_idle()).map(|(id, _)| id));
        limits::delete(tx, &idle).await?;
        Ok(keys.finish(tx).await? > 0 || is_full)
    });
    checking.await
}

impl Applicant {
    fn take_turn(&self, keys: &mut LockedLimits) -> Option<Turn> {
        let id = self.limited.key.id;
        let key = keys.rows.get_mut(&id)?;
        if key.admit(self.limited.ticket(self.job_id)) {
            return Some(Turn::At(self.due_at));
        }
        Some(Turn::Held(LineAddress { key: id, position: key.hold(self.limited.line) }, self.rank))
    }
}
