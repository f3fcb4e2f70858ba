//! The steps of an enqueue under a unique key.

use std::time::Duration;

use queuey_core::{Envelope, status::JobState, store::SCOPE_METADATA, store::sql_millis as millis};
use tracing::warn;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{
        duplicates::owned::{LockedKey, OwnedKey},
        job_key::{JobKey, REPLACES_RETRIES_METADATA},
        status::{DEFAULT_RETENTION, change::Change, identity::Identity, request::StatusRequest},
        tracking::changes::{Terms, apply_changes},
        unique::{
            request::{Acquired, UniqueEnqueue},
            sharing,
        },
    },
    table::{
        once::{
            glance::{Glance, Isolation},
            keys,
            keys::{Holder, Key, holder_of},
            knocks,
            locks::{Lock, try_lock},
            names::{Purpose, RowName, Subject},
            unique_keys,
            unique_keys::{DUE_MARGIN_MS, DueTime, KeyChange, KeyTimes},
        },
        outbox,
        tags::{Mark, NewTags},
        time::duration_of,
    },
};

tokio::task_local! {
    /// Id of the job that runs inside the layer `Once`.
    pub(crate) static RUNNING_JOB: Uuid;
}

impl UniqueEnqueue<'_> {
    /// Locks the key, and takes it unless its holder stays.
    pub(crate) async fn acquire(&mut self, tx: &mut Transaction<'_>) -> Result<Acquired> {
        tx.prepare_to_write().await?;
        let seen = &match self.seen.take() {
            Some(seen) => seen,
            None if self.unique.ends_at_start => sharing::glance_at(tx, &[self]).await?,
            None => Glance::default(),
        };
        if self.is_plain()
            && let Some(results) = sharing::share_or_add(tx, &[self], seen).await?
        {
            return Ok(results[0]);
        }
        if self.may_repeat
            && self.unique.replaces
            && (self.has_asked_before(tx).await? || self.is_spent(tx, self.job_id).await?)
        {
            return Ok(Acquired::Repeat);
        }
        if self.unique.ends_at_start
            && !self.is_plain()
            && !self.unique.replaces
            && let [Some(holder)] = sharing::share(tx, &[self], seen).await?[..]
        {
            return Ok(Acquired::Shared(holder));
        }
        let LockedKey { name, holder } = self.displace_holders(tx, seen).await?;
        if let Some(holder) = holder {
            return Ok(Acquired::Held(name, holder.job_id));
        }
        if self.is_replaced(tx, name).await? {
            KeyChange::release(name, self.job_id).apply(tx).await?;
            return Ok(Acquired::Repeat);
        }
        if self.unique.replaces {
            self.replace_siblings(tx, seen).await?;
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

    /// Tells the workers of a job which key they release. `is_blind` is that of the enqueue's transaction.
    pub(crate) fn store_key_in(&self, job: &mut Envelope, name: RowName, is_blind: bool) {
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
                merge_delay: self.merge_delay(is_blind),
                may_be_outdated: false,
            }
            .store_in(job);
            if self.unique.replaces_retries {
                job.metadata.insert(REPLACES_RETRIES_METADATA.to_owned(), String::new());
            }
            if retry.is_some() {
                job.metadata.insert(SCOPE_METADATA.to_owned(), self.scope.to_owned());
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
            change_status(tx, job.with_id(holder), Change::Postpone { due_at }).await?;
        }
        Ok(())
    }

    /// Asks for the key until it is free, or has a holder that stays.
    async fn displace_holders(&mut self, tx: &mut Transaction<'_>, seen: &Glance) -> Result<LockedKey> {
        let mut displaced = None;
        loop {
            let key = match displaced {
                None => self.lock_key(tx, seen).await?,
                Some(_) => self.request().acquire_after(tx, self.aliases).await?,
            };
            let Some(holder) = &key.holder else {
                if self.unique.replaces_retries {
                    self.replace_started(tx, key.name, displaced).await?;
                }
                return Ok(key);
            };
            if self.unique.replaces && holder.job_id != self.job_id {
                self.replace(tx, key.name, holder.job_id).await?;
            } else if self.leaves_key_to(tx, key.name, holder, seen).await? {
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
    async fn lock_key(&self, tx: &mut Transaction<'_>, seen: &Glance) -> Result<LockedKey> {
        let name = self.key_name();
        if seen.isolation == Isolation::Lenient
            && seen.holder(name).is_some()
            && self.aliases.is_empty()
            && let Some(holder) = keys::lock(tx, name).await?
            && holder.is_live()
            && self.owner.owns_key(&holder.owner)
        {
            return Ok(LockedKey { name, holder: Some(holder) });
        }
        self.request().acquire_after(tx, self.aliases).await
    }

    /// Returns `true` if the holder of an exclusively locked key does the work of this job.
    async fn leaves_key_to(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        holder: &Holder,
        seen: &Glance,
    ) -> Result<bool> {
        if self.is_stale(tx, name, holder.job_id).await? {
            return Ok(false);
        }
        if self.unique.period.is_some() || self.unique.ends_at_start && holder.job_id == self.job_id {
            return Ok(true);
        }
        if self.unique.ends_at_start && !self.is_served_by(holder) {
            return Ok(false);
        }
        Ok(!self.has_knocked(tx, name, holder, seen).await?)
    }

    /// Returns `true` if the holder waits to start, or has ended.
    async fn has_knocked(
        &self,
        tx: &mut Transaction<'_>,
        name: RowName,
        holder: &Holder,
        seen: &Glance,
    ) -> Result<bool> {
        if tx.is_blind().await? {
            return knocks::has_own_knock(tx, name, holder).await;
        }
        let knock = name.with_purpose(Purpose::Knock);
        if self.unique.ends_at_start {
            return Ok(holder_of(tx, knock).await? == Some(holder.job_id));
        }
        let knock = match seen.holder(name) {
            Some(_) => seen.holder(knock).cloned(),
            None => knocks::read_knock(tx, name).await?,
        };
        Ok(knock.is_some_and(|knock| knock.is_knock_of(holder)))
    }

    /// Cancels the siblings of the key, except those on which another open transaction relies.
    async fn replace_siblings(&mut self, tx: &mut Transaction<'_>, seen: &Glance) -> Result<()> {
        let siblings = self.request().siblings(self.aliases, seen);
        let locked = try_lock(tx, &siblings, Lock::Exclusive, seen.isolation).await?;
        for (name, holder) in siblings.into_iter().filter(|(name, _)| locked.contains(name)) {
            self.replace(tx, name, holder.job_id).await?;
            KeyChange::release(name, holder.job_id).apply(tx).await?;
        }
        Ok(())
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
            let lapse =
                Change::Lapse { state: JobState::Cancelled, reason: "a newer job has replaced it".into() };
            change_status(tx, job.with_id(holder), lapse).await?;
        }
        if let Some((debounce, left)) = self.unique.debounce.as_mut().zip(left) {
            debounce.quiet = debounce.quiet.min(left);
            debounce.at_most = debounce.at_most.min(left);
        }
        Ok(())
    }
}

/// Deletes the outbox row of a key's holder. Returns `false` if the job may have left the outbox, or if the
/// transaction is blind, because the search would lock other rows.
async fn delete_delayed_row(
    tx: &mut Transaction<'_>,
    name: RowName,
    holder: Uuid,
    times: &KeyTimes,
) -> Result<bool> {
    let Some(due_at) = times.due_at.filter(|due_at| *due_at > times.now + DUE_MARGIN_MS) else {
        return Ok(false);
    };
    if tx.is_blind().await? {
        return Ok(false);
    }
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
