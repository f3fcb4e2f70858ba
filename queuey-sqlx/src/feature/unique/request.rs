//! A job that asks for a unique key: the row that it wants, and the holders that no longer count for it.

use std::{slice, time::Duration};

use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{
        duplicates::owned::OwnedKey,
        status::{DEFAULT_RETENTION, copies, identity::Identity},
        unique::{cancelled::OwnCancellations, options::Unique},
    },
    table::{
        once::{glance::Glance, names::RowName},
        owner::Owner,
    },
};

/// A job that asks for a unique key.
pub(crate) struct UniqueEnqueue<'a> {
    pub(crate) unique: Unique,
    pub(crate) scope: &'a str,
    pub(crate) job_type: &'static str,
    pub(crate) aliases: &'static [&'static str],
    pub(crate) owner: Owner<'static>,
    pub(crate) job_id: Uuid,
    pub(crate) priority: u8,
    /// True if the application has chosen the id, so that it may come again.
    pub(crate) may_repeat: bool,
    /// The delay in the job's options.
    pub(crate) own_delay: Duration,
    /// The time within which the job must start, if any.
    pub(crate) expires_after: Option<Duration>,
    /// `None` for an untracked job.
    pub(crate) tracked: Option<Identity>,
    pub(crate) cancellations: &'a OwnCancellations,
    /// The rows of the key, if the enqueue has just read them without a lock.
    pub(crate) seen: Option<Glance>,
}

/// The result of asking for a key.
#[derive(Clone, Copy)]
pub(crate) enum Acquired {
    /// The job is enqueued. It holds the key with this name.
    New(RowName),
    /// This job holds the key, and the transaction has locked that.
    Held(RowName, Uuid),
    /// This job holds the key, and starts after the transaction, which must not write to its row.
    Shared(Uuid),
    /// The call repeats a job that a worker would drop.
    Repeat,
}

impl UniqueEnqueue<'_> {
    pub(crate) fn delay(&self) -> Duration {
        self.own_delay.max(self.unique.debounce.map_or(Duration::ZERO, |debounce| debounce.quiet))
    }

    /// Returns the name of the key, unless another queue set has that.
    pub(crate) fn key_name(&self) -> RowName {
        self.request().first_name()
    }

    /// Returns the lifetime of the rows that remember an enqueue.
    pub(super) fn record_lifetime(&self) -> Duration {
        self.request().lifetime.saturating_add(DEFAULT_RETENTION)
    }

    pub(super) fn request(&self) -> OwnedKey<'_> {
        let unique = &self.unique;
        let delay = self.delay();
        let latest = unique.debounce.map(|debounce| delay.max(debounce.at_most));
        let lapses_after = delay.saturating_add(self.expires_after.unwrap_or(Duration::MAX));
        let mut request = unique.lock_request(self.scope, self.job_type, self.owner);
        request.job_id = self.job_id;
        request.details.level = self.priority;
        request.details.is_shareable = self.is_plain();
        request.lifetime =
            unique.period.unwrap_or(latest.unwrap_or(delay).saturating_add(unique.expiry).min(lapses_after));
        if unique.replaces {
            // The due time in the key leads the next replacement to the job's outbox row.
            request.details.due_after = Some(delay);
            request.details.latest_after = latest;
        } else if let Some(debounce) = unique.debounce {
            request.details.due_after = Some(debounce.quiet);
            request.details.latest_after = Some(debounce.at_most);
        } else if unique.ends_at_start && !delay.is_zero() {
            // An enqueue that is due earlier can't rely on this job.
            request.details.due_after = Some(delay);
        }
        request
    }

    /// Returns `true` if the job may have a row of its own. A debounce and a replacement write to their key, and the copies of
    /// a chosen id must meet at one row.
    pub(crate) fn is_plain(&self) -> bool {
        self.unique.ends_at_start
            && !self.may_repeat
            && self.unique.debounce.is_none()
            && !self.unique.replaces
    }

    /// Returns the job's delay if it merges with its siblings. Callers may await a job without a delay, so that merges only if
    /// its enqueue was blind to them.
    pub(super) fn merge_delay(&self, is_blind: bool) -> Option<Duration> {
        (self.is_plain() && (is_blind || !self.own_delay.is_zero())).then_some(self.own_delay)
    }

    /// Returns `true` for a holder that should have released its key already.
    pub(super) async fn is_stale(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        holder: Uuid,
    ) -> Result<bool> {
        if self.unique.period.is_some() || self.unique.replaces {
            return Ok(false);
        }
        if self.cancellations.cover(tx, self.owner, name, holder).await? {
            return Ok(true);
        }
        // A blind transaction would lock the status, and so keep the holder from ending. Only a chosen id can have been spent
        // before its enqueue, and any other holder knocks.
        if self.tracked.is_some() && holder.get_version_num() == 7 && tx.is_blind().await? {
            return Ok(false);
        }
        Ok(holder != self.job_id && self.is_spent(tx, holder).await?)
    }

    pub(super) async fn is_spent(&self, tx: &mut Transaction<'_>, id: Uuid) -> Result<bool> {
        let Some(job) = &self.tracked else { return Ok(false) };
        let spent =
            copies::find_spent(tx, slice::from_ref(&job.with_id(id)), self.unique.ends_at_start).await?;
        Ok(!spent.is_empty())
    }
}
