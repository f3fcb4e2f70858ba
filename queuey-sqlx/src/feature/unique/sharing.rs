//! Lets an enqueue rely on a waiting job, or add a sibling, without waiting for another transaction.
//!
//! This crate's ARCHITECTURE.md has the rules, under "Unique keys".

use std::collections::BTreeSet;

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{
        duplicates::owned::{LockedKey, OwnedKey},
        status::copies,
        unique::request::{Acquired, UniqueEnqueue},
    },
    table::{
        once::{
            glance,
            glance::{Glance, Isolation, Reach},
            keys,
            keys::{Holder, Key},
            locks::{Lock, try_lock},
            names::{Purpose, RowName},
            unique_keys,
            unique_keys::DUE_MARGIN_MS,
        },
        time::duration_of,
    },
};

/// A row that a glance has found.
type Row<'g> = (RowName, &'g Holder);

/// Reads the keys of jobs whose keys last until their start.
pub(super) async fn glance_at(tx: &mut Transaction<'_>, jobs: &[&UniqueEnqueue<'_>]) -> Result<Glance> {
    let spans = Vec::from_iter(jobs.iter().flat_map(|job| job.request().spans(job.aliases)));
    glance::read(tx, &spans, Reach::UnlessStrict).await
}

/// Acquires the different keys of plain enqueues that have the same type and options. Returns `None` if they must
/// wait for the main rows of their keys instead.
pub(super) async fn share_or_add(
    tx: &mut Transaction<'_>,
    jobs: &[&UniqueEnqueue<'_>],
    glance: &Glance,
) -> Result<Option<Vec<Acquired>>> {
    // A blind transaction has seen no row, and so tries no lock.
    let is_blind = tx.is_blind().await?;
    if glance.isolation == Isolation::Strict && !is_blind {
        return Ok(None);
    }
    let mut added = Vec::new();
    let mut results = Vec::new();
    for (job, holder) in jobs.iter().zip(share(tx, jobs, glance).await?) {
        if let Some(holder) = holder {
            results.push(Acquired::Shared(holder));
        } else {
            let mut request = job.request();
            // A start takes over only the siblings that have a due time.
            request.details.due_after = job.merge_delay(is_blind);
            let sibling = request.new_sibling();
            results.push(Acquired::New(sibling.name));
            added.push(sibling);
        }
    }
    keys::insert_new(tx, &added).await?;
    Ok(Some(results))
}

/// Tries to lock a holder that serves each job, and returns their ids.
pub(super) async fn share(
    tx: &mut Transaction<'_>,
    jobs: &[&UniqueEnqueue<'_>],
    glance: &Glance,
) -> Result<Vec<Option<Uuid>>> {
    let mut choices = Vec::from_iter(jobs.iter().map(|job| job.serving_rows(glance)));
    if let Some(job) = jobs.first() {
        let holders = Vec::from_iter(choices.iter().flatten().map(|(_, holder)| holder.job_id));
        let stale = job.find_stale(tx, &holders).await?;
        choices.iter_mut().for_each(|rows| rows.retain(|(_, holder)| !stale.contains(&holder.job_id)));
    }
    let mut shared = vec![None; jobs.len()];
    while choices.iter().any(|rows| !rows.is_empty()) {
        // Other kinds of enqueue write to their rows, and would deadlock if they shared them.
        let (shareable, others): (Vec<_>, Vec<_>) =
            choices.iter().filter_map(|rows| rows.last().copied()).partition(|(_, it)| it.is_shareable());
        let mut locked = try_lock(tx, &shareable, Lock::Shared, glance.isolation).await?;
        locked.extend(try_lock(tx, &others, Lock::Exclusive, glance.isolation).await?);
        for (rows, shared) in choices.iter_mut().zip(&mut shared) {
            if let Some((_, holder)) = rows.pop().filter(|(name, _)| locked.contains(name)) {
                *shared = Some(holder.job_id);
                rows.clear();
            }
        }
    }
    Ok(shared)
}

impl UniqueEnqueue<'_> {
    /// Returns the rows whose jobs run as soon as this job would, the earliest last.
    fn serving_rows<'g>(&self, glance: &'g Glance) -> Vec<Row<'g>> {
        let mut rows = self.request().own_rows(self.aliases, glance);
        rows.retain(|(name, holder)| !glance.rows[name].is_knocked && self.is_served_by(holder));
        // Any other enqueue locks the main row for itself.
        if !self.is_plain() && rows.iter().any(|(name, _)| !self.request().is_sibling(*name, self.aliases)) {
            rows.clear();
        }
        rows.sort_by_key(|(_, holder)| std::cmp::Reverse((holder.due_in_ms, holder.job_id)));
        rows
    }

    /// Returns `true` if an unstarted holder runs as soon as this job would.
    pub(super) fn is_served_by(&self, holder: &Holder) -> bool {
        // The key of an earlier release has no due time, but outlasts its job's delay by the same expiry.
        let due_in_ms = holder.due_in_ms.unwrap_or(holder.left_ms.saturating_sub(millis(self.unique.expiry)));
        // Two enqueues for the same time compute it at different moments.
        let margin = if self.own_delay.is_zero() { 0 } else { DUE_MARGIN_MS };
        let is_timely =
            self.unique.debounce.is_some() || due_in_ms <= millis(self.own_delay).saturating_add(margin);
        holder.level() >= self.priority && is_timely
    }

    /// Returns those holders of this job's type that may have to release their keys already.
    pub(super) async fn find_stale(
        &self,
        tx: &mut Transaction<'_>,
        holders: &[Uuid],
    ) -> Result<BTreeSet<Uuid>> {
        let tracked = self.tracked.iter().flat_map(|job| holders.iter().map(|holder| job.with_id(*holder)));
        let mut stale = copies::find_spent(tx, &Vec::from_iter(tracked), self.unique.ends_at_start).await?;
        if !holders.is_empty() {
            stale.extend(self.cancellations.may_cover(tx, self.owner, holders).await?);
        }
        Ok(stale)
    }
}

impl<'a> OwnedKey<'a> {
    /// Returns the rows of the key that belong to its queue set.
    fn own_rows<'g>(self, aliases: &[&'a str], glance: &'g Glance) -> Vec<Row<'g>> {
        let rows = glance.within(self.spans(aliases)).map(|(name, seen)| (name, &seen.holder));
        rows.filter(|(_, holder)| self.details.owner.owns_key(&holder.owner)).collect()
    }

    /// Returns the siblings among those rows.
    pub(super) fn siblings<'g>(self, aliases: &[&'a str], glance: &'g Glance) -> Vec<Row<'g>> {
        let mut rows = self.own_rows(aliases, glance);
        rows.retain(|(name, _)| self.is_sibling(*name, aliases));
        rows
    }
}

/// Frees a key for the application. Returns `false` if it had no holder.
pub(crate) async fn free<'a>(
    tx: &mut Transaction<'_>,
    request: OwnedKey<'a>,
    aliases: &[&'a str],
) -> Result<bool> {
    let mut was_held = false;
    // On MySQL, changing a missing row would lock its neighbours. So the key is taken first, for no time. Each name of the job
    // type may have a holder.
    while let LockedKey { name, holder: Some(_) } = request.acquire_after(tx, aliases).await? {
        unique_keys::vacate(tx, name).await?;
        was_held = true;
    }
    if request.first_row().name.has_purpose(Purpose::Unstarted) {
        was_held |= free_siblings(tx, request, aliases).await?;
    }
    Ok(was_held)
}

/// Keeps further enqueues from relying on the siblings of a key. Returns `true` if they could have done so.
async fn free_siblings<'a>(
    tx: &mut Transaction<'_>,
    request: OwnedKey<'a>,
    aliases: &[&'a str],
) -> Result<bool> {
    let glance = glance::read(tx, &request.spans(aliases), Reach::Always).await?;
    let siblings = request.siblings(aliases, &glance);
    let writable = match glance.isolation {
        Isolation::Strict => siblings.iter().map(|(name, _)| *name).collect(),
        isolation => try_lock(tx, &siblings, Lock::Exclusive, isolation).await?,
    };
    for &(name, holder) in &siblings {
        if writable.contains(&name) {
            unique_keys::vacate(tx, name).await?;
        } else if !glance.rows[&name].is_knocked {
            Key::new(name.with_purpose(Purpose::Knock), holder.job_id, duration_of(holder.left_ms))
                .insert(tx)
                .await?;
        }
    }
    Ok(siblings.iter().any(|(name, _)| !glance.rows[name].is_knocked))
}
