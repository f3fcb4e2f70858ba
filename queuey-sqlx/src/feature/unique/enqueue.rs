//! The steps of an enqueue under a unique key.

use std::{slice, time::Duration};

use queuey_core::{Envelope, status::JobState, store::sql_millis as millis};
use tracing::warn;
use uuid::Uuid;

use crate::{
    Error, Result,
    database::Transaction,
    feature::{
        duplicates::owned::{LockedKey, OwnedKey},
        status::{
            DEFAULT_RETENTION,
            change::Change,
            copies,
            identity::{Identity, SCOPE_METADATA},
            request::StatusRequest,
        },
        tracking::changes::{Terms, apply_changes},
        unique::{
            cancelled::OwnCancellations,
            job_key::{JobKey, REPLACES_RETRIES_METADATA},
            options::Unique,
            sharing::Access,
        },
    },
    table::{
        once,
        once::{
            claims::Holders,
            keys,
            keys::{Holder, Key, holder_of},
            names::{Purpose, RowName, Subject},
            unique_keys,
            unique_keys::{DueTime, KeyChange, KeyTimes},
        },
        outbox,
        owner::Owner,
        tags::{Mark, NewTags},
        time::duration_of,
    },
};

/// Largest difference between the due times of a key and of its job's row. No relay is publishing a row that is due
/// later than this.
pub(super) const DUE_MARGIN_MS: i64 = 2_000;

tokio::task_local! {
    /// Id of the job that runs inside the layer `Once`.
    pub(crate) static RUNNING_JOB: Uuid;
}

/// A job that asks for a unique key.
pub(crate) struct UniqueEnqueue<'a> {
    pub(crate) unique: Unique,
    /// `None` for an outbox without a scope.
    pub(crate) scope: Option<&'a str>,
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
    /// `None` outside a store.
    pub(crate) cancellations: Option<&'a OwnCancellations>,
    /// The rows of the key, if the enqueue has just read them without a lock.
    pub(crate) seen: Option<Holders>,
}

/// The result of asking for a key.
#[derive(Clone, Copy)]
pub(crate) enum Acquired {
    /// The job is enqueued. It holds the key with this name.
    New(RowName),
    /// This job holds the key, and the transaction has locked that.
    Held(RowName, Uuid),
    /// The call repeats a job that a worker would drop.
    Repeat,
}

impl UniqueEnqueue<'_> {
    pub(crate) fn delay(&self) -> Duration {
        self.own_delay.max(self.unique.debounce.map_or(Duration::ZERO, |debounce| debounce.quiet))
    }

    /// Locks the key, and takes it unless its holder stays.
    pub(crate) async fn acquire(&mut self, tx: &mut Transaction<'_>) -> Result<Acquired> {
        tx.prepare_to_write().await?;
        let seen = match &self.seen {
            Some(seen) => seen,
            None => &self.glance(tx).await?,
        };
        if (self.unique.replaces || self.unique.debounce.is_some()) && !once::has_details(tx).await? {
            return Err(Error::NotMigrated {
                feature: if self.unique.replaces { "`replace`" } else { "a debounce" },
            });
        }
        if self.may_repeat
            && self.unique.replaces
            && (self.has_asked_before(tx).await? || self.is_spent(tx, self.job_id).await?)
        {
            return Ok(Acquired::Repeat);
        }
        let LockedKey { name, holder } = match self.choose_access(tx, seen).await? {
            Access::Shared(name, holder) => return Ok(Acquired::Held(name, holder)),
            Access::Busy(name) => self.acquire_side_key(tx, name).await?,
            access @ (Access::Exclusive | Access::Spare) => self.displace_holders(tx, &access).await?,
        };
        if let Some(holder) = holder {
            return Ok(Acquired::Held(name, holder.job_id));
        }
        if self.is_replaced(tx, name).await? {
            KeyChange::release(name, self.job_id).apply(tx).await?;
            return Ok(Acquired::Repeat);
        }
        Ok(Acquired::New(name))
    }

    /// Leaves the work to the holder of the key, which a debounce postpones.
    pub(crate) async fn yield_to(&self, tx: &mut Transaction<'_>, name: RowName, job_id: Uuid) -> Result<()> {
        if RUNNING_JOB.try_with(|running| *running == job_id).unwrap_or(false) {
            warn!(%job_id, "this job holds the unique key, so its successor is not enqueued; use `Unique::until_started`");
        }
        let Some(debounce) = self.unique.debounce else { return Ok(()) };
        unique_keys::postpone(tx, name, debounce.quiet, self.expires_after.is_some()).await
    }

    /// Tells the workers of a job which key they release.
    pub(crate) fn store_key_in(&self, job: &mut Envelope, name: RowName) {
        if self.unique.period.is_none() {
            // A newer version would cancel the retry to which it has yielded.
            let retry = (self.unique.ends_at_start && !self.unique.replaces_retries)
                .then(|| self.request().details.subject.name(Purpose::Unstarted).retry_of(job));
            let lifetime = self.expires_after.and(Some(self.unique.expiry));
            JobKey {
                name,
                job_id: self.job_id,
                ends_at_start: self.unique.ends_at_start,
                retry,
                lifetime,
                may_be_outdated: false,
            }
            .store_in(job);
            if self.unique.replaces_retries {
                job.metadata.insert(REPLACES_RETRIES_METADATA.to_owned(), String::new());
            }
            if let Some(scope) = self.scope
                && retry.is_some()
            {
                job.metadata.insert(SCOPE_METADATA.to_owned(), scope.to_owned());
            }
        }
    }

    /// Returns the rows that make a new holder findable by its tags, and mark it as the newest copy of its id. Insert them after
    /// the job, whose insert may delete the status of an earlier copy with all its tags.
    pub(crate) fn index_of(&self, job: &Envelope, name: RowName, now: i64) -> NewTags {
        let mut rows = NewTags::default();
        if !self.needs_index(job) {
            return rows;
        }
        let until = now + millis(self.request().lifetime);
        if !job.is_tracked() {
            rows.add_tags(
                self.job_id,
                &Vec::from_iter(job.tags().map(str::to_owned)),
                job.enqueued_at_ms,
                now..until,
            );
        }
        if self.may_repeat {
            rows.add_mark(self.job_id, Mark::Key(name), job.enqueued_at_ms, until);
        }
        rows
    }

    /// The status of a tracked job has its tags.
    pub(crate) fn needs_index(&self, job: &Envelope) -> bool {
        self.unique.period.is_none() && (self.may_repeat || !job.is_tracked() && job.tags().next().is_some())
    }

    /// Gives the status of a debounced holder the due time of its key.
    pub(crate) async fn show_due_time(&self, tx: &mut Transaction<'_>, name: RowName) -> Result<()> {
        if let Some(job) = &self.tracked
            && self.unique.debounce.is_some()
            && let Some(DueTime { job_id: holder, due_at, left_ms: 1.. }) =
                unique_keys::due_times(tx, &[name]).await?.pop()
        {
            let mut holder = job.with_id(holder);
            // The workers of an outbox without a scope may have one, and must still find this status.
            holder.scope = self.scope.map(str::to_owned);
            change_status(tx, holder, Change::Postpone { due_at }).await?;
        }
        Ok(())
    }

    pub(super) fn request(&self) -> OwnedKey<'_> {
        let unique = &self.unique;
        let delay = self.delay();
        let latest = unique.debounce.map(|debounce| delay.max(debounce.at_most));
        let lapses_after = delay.saturating_add(self.expires_after.unwrap_or(Duration::MAX));
        let mut request = unique.lock_request(self.scope.unwrap_or_default(), self.job_type, self.owner);
        request.job_id = self.job_id;
        request.details.level = self.priority;
        request.details.is_shareable = self.may_share();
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

    /// Asks for the key until it is free, or has a holder that stays.
    async fn displace_holders(&mut self, tx: &mut Transaction<'_>, access: &Access) -> Result<LockedKey> {
        let mut displaced = None;
        loop {
            let key = match access {
                Access::Spare => self.request().acquire_spare(tx).await?,
                _ if displaced.is_none() => self.lock_key(tx).await?,
                _ => self.request().acquire_after(tx, self.aliases).await?,
            };
            let Some(holder) = &key.holder else {
                if self.unique.replaces_retries {
                    self.replace_started(tx, key.name, displaced).await?;
                }
                return Ok(key);
            };
            if self.unique.replaces && holder.job_id != self.job_id {
                self.replace(tx, key.name, holder.job_id).await?;
            } else if self.leaves_key_to(tx, key.name, holder).await? {
                return Ok(key);
            }
            displaced = Some(holder.job_id);
            if key.name == self.key_name() {
                unique_keys::vacate(tx, key.name).await?;
            } else {
                KeyChange::release(key.name, holder.job_id).apply(tx).await?;
            }
        }
    }

    /// Locks the key, and takes it if it is free. A key that was seen with a holder needs no insert.
    async fn lock_key(&self, tx: &mut Transaction<'_>) -> Result<LockedKey> {
        let name = self.key_name();
        let is_held = self.seen.as_ref().is_some_and(|seen| seen.contains_key(&name));
        if is_held
            && self.aliases.is_empty()
            && let Some(holder) = keys::lock(tx, name).await?
            && holder.is_live()
            && self.owner.owns(&holder.queues)
        {
            return Ok(LockedKey { name, holder: Some(holder) });
        }
        self.request().acquire_after(tx, self.aliases).await
    }

    /// Returns the name of the key, unless another queue set has that.
    pub(crate) fn key_name(&self) -> RowName {
        self.request().first_row().name
    }

    /// Returns the lifetime of the rows that remember an enqueue.
    pub(super) fn record_lifetime(&self) -> Duration {
        self.request().lifetime.saturating_add(DEFAULT_RETENTION)
    }

    /// Records the job as the newest version, and cancels the previous one. The `unstarted` holder only loses its retries.
    async fn replace_started(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        unstarted: Option<Uuid>,
    ) -> Result<()> {
        let lifetime = self.record_lifetime();
        let newest = Key::new(name.with_purpose(Purpose::Newest), self.job_id, lifetime);
        let Some(Holder { job_id: previous, .. }) = newest.acquire(tx).await? else { return Ok(()) };
        newest.take_from(tx, previous).await?;
        if previous == self.job_id {
            return Ok(());
        }
        let replaced = name.replacement_of(previous);
        Key::new(replaced.with_purpose(Purpose::Outdated), self.job_id, lifetime).insert(tx).await?;
        if Some(previous) != unstarted {
            Key::new(replaced, self.job_id, lifetime).insert(tx).await?;
        }
        Ok(())
    }

    /// Returns `true` if the job's chosen id is that of a job which a newer one has replaced.
    async fn is_replaced(&self, tx: &mut Transaction<'_>, name: RowName) -> Result<bool> {
        Ok(self.may_repeat
            && self.unique.ends_at_start
            && holder_of(tx, name.replacement_of(self.job_id)).await?.is_some())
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
        if let Some(known) = self.cancellations
            && known.cover(tx, self.owner.queue, name, holder).await?
        {
            return Ok(true);
        }
        Ok(holder != self.job_id && self.is_spent(tx, holder).await?)
    }

    async fn is_spent(&self, tx: &mut Transaction<'_>, id: Uuid) -> Result<bool> {
        let Some(job) = &self.tracked else { return Ok(false) };
        let spent =
            copies::find_spent(tx, slice::from_ref(&job.with_id(id)), self.unique.ends_at_start).await?;
        Ok(!spent.is_empty())
    }

    /// Records that the job has asked for the key, and returns `true` if it has done so before. The repeat would
    /// replace a newer job, and then be dropped as a duplicate.
    async fn has_asked_before(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        Ok(self.asked_record(&self.asked_text()).acquire(tx).await?.holder.is_some())
    }

    pub(super) fn asked_text(&self) -> String {
        format!("{}/{}", self.job_id, self.unique.key)
    }

    pub(super) fn asked_record<'k>(&'k self, text: &'k str) -> OwnedKey<'k> {
        let subject = Subject { key: text, ..self.request().details.subject };
        OwnedKey::new(Purpose::Asked, subject, self.owner, self.job_id, self.record_lifetime())
    }

    /// Cancels the unstarted holder of a locked key, and inherits its upper bound. A holder beyond that bound stays, or a
    /// backlog would keep all jobs of the key from running.
    async fn replace(&mut self, tx: &mut Transaction<'_>, name: RowName, holder: Uuid) -> Result<()> {
        let times = unique_keys::lock_times(tx, name).await?;
        let left = times.latest_at.map(|latest_at| duration_of(latest_at - times.now));
        if left == Some(Duration::ZERO) {
            return Ok(());
        }
        if !delete_delayed_row(tx, name, holder, &times).await? {
            let lifetime = duration_of(times.expires_at - times.now) + DEFAULT_RETENTION;
            Key::new(name.replacement_of(holder), self.job_id, lifetime).insert(tx).await?;
        }
        if let Some(job) = &self.tracked {
            let lapse = Change::Lapse { state: JobState::Cancelled, reason: "a newer job has replaced it" };
            change_status(tx, job.with_id(holder), lapse).await?;
        }
        if let Some((debounce, left)) = self.unique.debounce.as_mut().zip(left) {
            debounce.quiet = debounce.quiet.min(left);
            debounce.at_most = debounce.at_most.min(left);
        }
        Ok(())
    }
}

/// Deletes the outbox row of a key's holder. Returns `false` if the job may have left the outbox.
async fn delete_delayed_row(
    tx: &mut Transaction<'_>,
    name: RowName,
    holder: Uuid,
    times: &KeyTimes,
) -> Result<bool> {
    let Some(due_at) = times.due_at.filter(|due_at| *due_at > times.now + DUE_MARGIN_MS) else {
        return Ok(false);
    };
    let mut found = outbox::find_due_between(tx, due_at, due_at + DUE_MARGIN_MS, holder).await?;
    found.retain(|stored| {
        stored.job.as_ref().and_then(JobKey::of).is_some_and(|key| key.name == name && key.job_id == holder)
    });
    for stored in &found {
        outbox::delete_unlocked(tx, stored.row).await?;
    }
    Ok(!found.is_empty())
}

async fn change_status(tx: &mut Transaction<'_>, job: Identity, change: Change) -> Result<()> {
    apply_changes(tx, &[StatusRequest::of_job(job, change)], Terms::OUTSIDE_WORKER).await.map(drop)
}
