//! Lets the enqueues of a key that lasts until its job starts go ahead without waiting for each other.
//!
//! The enqueues that leave their work to the holder *share* the lock of its key, so the holder starts after their commits. A
//! holder that finds its key locked *knocks*: it writes its id into a second row, and no further enqueue relies on it. It also
//! leaves a *gate*, which is locked by the enqueue that takes the key next, because the others could not see an uncommitted key
//! without waiting for it.
//!
//! An enqueue that meets a lock uses a *side key* of its connection, which no other transaction can have.
//!
//! An enqueue in another mode and a release update the key. On PostgreSQL they pass the sharers, for which the next holder then
//! waits. On MySQL they wait, except that transactions which share the key would deadlock, and so take turns at its spare row.

use std::time::Duration;

use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{
        duplicates::owned::{LockedKey, OwnedKey},
        unique::enqueue::UniqueEnqueue,
    },
    table::{
        once::{
            claims::Holders,
            keys::{Holder, Key, holder_of},
            names::{Purpose, RowName},
            shared_keys, unique_keys,
        },
        time::duration_of,
    },
};

/// Longest lifetime of a side key. Releasing the key of a purged job misses its side keys.
const MAX_SIDE_LIFETIME: Duration = Duration::from_secs(60);

/// Number of looks at a key that changes hands. At some isolation levels, a look finds nothing.
const MAX_GLANCES: usize = 3;

/// The way of an enqueue to its key.
pub(super) enum Access {
    /// The key is locked, and this holder starts after the commit.
    Shared(RowName, Uuid),
    /// Another transaction has locked the key with this name.
    Busy(RowName),
    /// The enqueue locks the key for itself.
    Exclusive,
    /// The enqueue locks only the spare row of the key.
    Spare,
}

impl UniqueEnqueue<'_> {
    /// A debounce and a replacement write to their key, and the copies of a chosen id must meet at one key.
    pub(super) fn may_share(&self) -> bool {
        self.unique.ends_at_start
            && !self.may_repeat
            && self.unique.debounce.is_none()
            && !self.unique.replaces
    }

    /// Reads the key with its knock and its gate, if the enqueue depends on its sharers.
    pub(super) async fn glance(&self, tx: &mut Transaction<'_>) -> Result<Holders> {
        let needs_rows =
            self.may_share() || self.unique.ends_at_start && shared_keys::sharers_block_updates(tx);
        if !needs_rows {
            return Ok(Holders::new());
        }
        let name = self.key_name();
        let names = [name, name.with_purpose(Purpose::Knock), name.with_purpose(Purpose::Gate)];
        Ok(shared_keys::glance(tx, &names).await?.rows)
    }

    pub(super) async fn choose_access(&self, tx: &mut Transaction<'_>, seen: &Holders) -> Result<Access> {
        for round in 0..MAX_GLANCES {
            let rows = if round == 0 { seen } else { &self.glance(tx).await? };
            if let Some(access) = self.try_access(tx, self.key_name(), rows).await? {
                return Ok(access);
            }
        }
        Ok(Access::Exclusive)
    }

    /// Returns `None` if another transaction has just taken the key. A wait for its lock could last as long as others share it.
    async fn try_access(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        rows: &Holders,
    ) -> Result<Option<Access>> {
        let [knock, gate] = [Purpose::Knock, Purpose::Gate].map(|purpose| name.with_purpose(purpose));
        let Some(holder) = rows.get(&name) else {
            if !self.may_share() {
                return Ok(Some(Access::Exclusive));
            }
            if rows.contains_key(&gate) && !shared_keys::try_lock(tx, gate).await? {
                return Ok(Some(Access::Busy(name)));
            }
            // The keys of aliases must be locked in their order.
            let is_taken = self.aliases.is_empty() && shared_keys::await_other_insert(tx, name).await?;
            return Ok((!is_taken).then_some(Access::Exclusive));
        };
        if !self.owner.owns(&holder.queues) || !holder.is_shareable() {
            return Ok(Some(Access::Exclusive));
        }
        if !self.may_share() {
            let could_deadlock = shared_keys::could_deadlock(tx, name, holder).await?;
            return Ok(Some(if could_deadlock { Access::Spare } else { Access::Exclusive }));
        }
        let knocker = rows.get(&knock).map(|row| row.job_id);
        let access = if holder.is_live()
            && self.is_served_by(holder, knocker)
            && !self.is_stale(tx, name, holder.job_id).await?
        {
            shared_keys::try_share(tx, name, holder).await?.then_some(Access::Shared(name, holder.job_id))
        } else {
            shared_keys::try_lock(tx, name).await?.then_some(Access::Exclusive)
        };
        Ok(access.or(Some(Access::Busy(name))))
    }

    /// Locks the side key of a busy key, and takes it unless its holder stays.
    pub(super) async fn acquire_side_key(
        &self,
        tx: &mut Transaction<'_>,
        busy: RowName,
    ) -> Result<LockedKey> {
        let name = busy.side_key(shared_keys::connection_id(tx).await?);
        let request = self.request();
        let key = Key::new(name, self.job_id, request.lifetime.min(MAX_SIDE_LIFETIME))
            .with_details(request.details);
        if let Some(holder) = key.acquire(tx).await? {
            if self.owner.owns(&holder.queues) && self.leaves_key_to(tx, name, &holder).await? {
                return Ok(LockedKey { name, holder: Some(holder) });
            }
            key.take_from(tx, holder.job_id).await?;
        }
        Ok(LockedKey { name, holder: None })
    }

    /// Returns `true` if the holder of an exclusively locked key does the work of this job.
    pub(super) async fn leaves_key_to(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        holder: &Holder,
    ) -> Result<bool> {
        if self.is_stale(tx, name, holder.job_id).await? {
            return Ok(false);
        }
        if !self.unique.ends_at_start {
            return Ok(!self.has_ended(tx, name, holder).await?);
        }
        if holder.job_id == self.job_id {
            return Ok(true);
        }
        Ok(self.is_served_by(holder, holder_of(tx, name.with_purpose(Purpose::Knock)).await?))
    }

    /// Returns `true` if the holder of a key that lasts until its end has knocked.
    async fn has_ended(&self, tx: &mut Transaction<'_>, name: RowName, holder: &Holder) -> Result<bool> {
        let knock = match &self.seen {
            Some(seen) if seen.contains_key(&name) => seen.get(&name.with_purpose(Purpose::Knock)).cloned(),
            _ if self.unique.period.is_some() => None,
            _ => shared_keys::read_knock(tx, name).await?,
        };
        Ok(knock.is_some_and(|knock| knock.is_knock_of(holder)))
    }

    fn is_served_by(&self, holder: &Holder, knocker: Option<Uuid>) -> bool {
        holder.level() >= self.priority && knocker != Some(holder.job_id)
    }
}

/// Frees a key for the application. Returns `false` if it had no holder.
pub(crate) async fn free<'a>(
    tx: &mut Transaction<'_>,
    request: OwnedKey<'a>,
    aliases: &[&'a str],
) -> Result<bool> {
    let name = request.first_row().name;
    if name.has_purpose(Purpose::Unstarted)
        && shared_keys::sharers_block_updates(tx)
        && let Some(holder) = shared_keys::glance(tx, &[name]).await?.rows.get(&name)
        && request.details.owner.owns(&holder.queues)
        && shared_keys::could_deadlock(tx, name, holder).await?
    {
        return free_by_knock(tx, request, holder).await;
    }
    let mut was_held = false;
    // On MySQL, changing a missing row would lock its neighbours. So the key is taken first, for no time. Each name of the job
    // type may have a holder.
    while let LockedKey { name, holder: Some(_) } = request.acquire_after(tx, aliases).await? {
        unique_keys::vacate(tx, name).await?;
        was_held = true;
    }
    Ok(was_held)
}

/// Keeps further enqueues from relying on the holder of a key that can't be updated.
async fn free_by_knock(tx: &mut Transaction<'_>, request: OwnedKey<'_>, holder: &Holder) -> Result<bool> {
    let spare = request.acquire_spare(tx).await?;
    unique_keys::vacate(tx, spare.name).await?;
    let name = request.first_row().name.with_purpose(Purpose::Knock);
    let knock = Key::new(name, holder.job_id, duration_of(holder.left_ms));
    let Some(knocker) = knock.acquire(tx).await? else { return Ok(true) };
    knock.take_from(tx, knocker.job_id).await?;
    Ok(knocker.job_id != holder.job_id || spare.holder.is_some())
}
