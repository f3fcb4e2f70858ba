//! Gives enqueued jobs their statuses.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

use queuey_core::{
    BoxFuture, Envelope,
    store::{SetIdentity, now_ms, sql_millis as millis},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Transaction, bulk::Existing, series::Insert},
    feature::signals,
    feature::status::identity::{Identity, is_in_scope},
    table::{
        jobs,
        jobs::job_row::JobRow,
        tags::{IndexEntry, Mark, NewTags, ORPHAN_CHECK_MS},
        time::orders_by_time,
    },
};

/// A job that needs a row.
#[derive(Clone, Copy)]
pub(super) struct NewStatus<'a> {
    /// The id under which the row is tried.
    id: Uuid,
    pub(super) job: &'a Identity,
    /// `None` for a later job of a chain.
    delay: Option<i64>,
}

/// The state of one call of [`add_statuses`].
#[derive(Default)]
struct Addition<'a> {
    now: i64,
    /// The jobs of the next round.
    open: Vec<NewStatus<'a>>,
    /// The jobs whose ids have a [withdrawn](JobRow::is_withdrawn) row.
    withdrawn: BTreeMap<Uuid, NewStatus<'a>>,
    /// The rows that have got the mark of a further copy.
    marked: BTreeSet<Uuid>,
    tags: NewTags,
}

/// The tracked jobs of an enqueue and of their chains, each with its delay if that is known.
pub(crate) struct Enqueued(Vec<(Identity, Option<i64>)>);

impl Enqueued {
    pub(crate) fn of(jobs: &[Envelope], set: SetIdentity) -> Self {
        let mut tracked = Vec::new();
        for job in jobs.iter().filter(|job| job.needs_tracker()) {
            for_each_tracked(job, |job, delay| tracked.push((Identity::in_set(job, None, set), delay)));
        }
        Enqueued(tracked)
    }

    /// Makes the jobs due no earlier than after `least`.
    pub(crate) fn postpone(&mut self, least: Duration) {
        for (_, delay) in &mut self.0 {
            *delay = (*delay).max(Some(millis(least)));
        }
    }

    /// Returns the inserts that suffice if all ids are free. They include the further `tags`.
    pub(crate) fn inserts_if_free(&self, now: i64, tags: NewTags) -> Vec<Insert> {
        let mut addition = Addition { now, tags, ..Addition::default() };
        let mut rows = Vec::new();
        for new in self.statuses() {
            rows.push(new.job.new_row(new.id, None, new.delay, now));
            addition.index(new);
        }
        rows.sort_by_key(|row| row.id);
        jobs::insert_of(&rows).into_iter().chain(addition.tags.into_insert()).collect()
    }

    /// Completes those inserts after one has met an existing row.
    pub(crate) async fn complete(&self, tx: &mut Transaction<'_>, now: i64) -> Result<()> {
        Addition { now, open: self.statuses(), ..Addition::default() }.run(tx, None).await
    }

    fn statuses(&self) -> Vec<NewStatus<'_>> {
        self.0.iter().map(|(job, delay)| NewStatus::new(job, *delay)).collect()
    }
}

/// Adds rows for the tracked jobs among `jobs` and their chains: see [`add_statuses`].
pub(crate) async fn record_enqueued(
    tx: &mut Transaction<'_>,
    jobs: &[Envelope],
    set: SetIdentity,
    group: Option<Uuid>,
) -> Result<()> {
    add_statuses(tx, Enqueued::of(jobs, set).statuses(), group).await
}

/// Calls `visit` with a job and the later jobs of its chain, as far as they are tracked. Passes the delay if that is known.
pub(crate) fn for_each_tracked(job: &Envelope, mut visit: impl FnMut(&Envelope, Option<i64>)) {
    if job.is_tracked() {
        let delay = job.due_at_ms.unwrap_or(0).saturating_sub(now_ms());
        visit(job, Some(millis(Duration::from_millis(delay))));
    }
    for later in job.rest_of_chain().iter().flatten().filter(|later| later.is_tracked()) {
        visit(later, None);
    }
}

/// Gives each job a row and its tags. A job keeps an existing row unless that is [withdrawn](JobRow::is_withdrawn), and
/// uses its spare row if that of its id has another owner. A member of a `group` fails instead, because the group would
/// never count it.
pub(super) fn add_statuses<'a>(
    tx: &'a mut Transaction<'_>,
    new: Vec<NewStatus<'a>>,
    group: Option<Uuid>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        if new.is_empty() {
            return Ok(());
        }
        Addition { now: tx.now().await?, open: new, ..Addition::default() }.run(tx, group).await
    })
}

impl<'a> NewStatus<'a> {
    pub(super) fn new(job: &'a Identity, delay: Option<i64>) -> Self {
        NewStatus { id: job.job_id, job, delay }
    }
}

impl<'a> Addition<'a> {
    async fn run(mut self, tx: &mut Transaction<'_>, group: Option<Uuid>) -> Result<()> {
        while !self.open.is_empty() {
            self.insert_rows(tx, group).await?;
            self.replace_withdrawn(tx).await?;
            mem::take(&mut self.tags).insert(tx).await?;
        }
        Ok(())
    }

    async fn insert_rows(&mut self, tx: &mut Transaction<'_>, group: Option<Uuid>) -> Result<()> {
        let mut round = mem::take(&mut self.open);
        round.sort_by_key(|new| new.id);
        let rows =
            Vec::from_iter(round.iter().map(|new| new.job.new_row(new.id, group, new.delay, self.now)));
        let existing = if group.is_some() { Existing::Refuse } else { Existing::Skip };
        let mut stored = BTreeMap::new();
        if jobs::insert(tx, &rows, existing).await? < rows.len() as u64 {
            let ids = Vec::from_iter(rows.iter().map(|row| row.id));
            stored.extend(jobs::read(tx, &ids).await?.into_iter().map(|row| (row.id, row)));
        }
        for new in round {
            match stored.get(&new.id) {
                Some(other) if new.id == new.job.job_id && !new.job.owns(other) => {
                    self.open.push(NewStatus { id: new.job.spare_id(), ..new });
                }
                Some(earlier) if earlier.is_withdrawn() => _ = self.withdrawn.insert(new.id, new),
                Some(earlier) if earlier.updated_at != self.now => self.share(new, earlier),
                _ => self.index(new),
            }
        }
        Ok(())
    }

    async fn replace_withdrawn(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        let withdrawn = mem::take(&mut self.withdrawn);
        let ids = Vec::from_iter(withdrawn.keys().copied());
        for row in jobs::lock(tx, &ids).await? {
            let Some(&new) = withdrawn.get(&row.id) else { continue };
            self.mark(new);
            if row.is_withdrawn() {
                jobs::delete(tx, &[row.id]).await?;
                if new.job.takes_signals {
                    Box::pin(signals::forget(tx, &[&row])).await?;
                }
                self.open.push(new);
            } else {
                // The job has reached a worker first.
                self.tag_copy(new, &row);
            }
        }
        Ok(())
    }

    /// Lets a further copy share the row of an earlier one.
    fn share(&mut self, new: NewStatus<'a>, earlier: &JobRow) {
        let is_own = is_in_scope(earlier, new.job.scope.as_deref().unwrap_or_default());
        if is_own && earlier.is_shared_by_copies() && self.marked.insert(new.id) {
            self.tag_copy(new, earlier);
            self.mark(new);
            // The earlier copy may end before the mark is written, so the row is read again.
            self.open.push(new);
        }
    }

    /// Makes a new row findable.
    fn index(&mut self, NewStatus { id, job, .. }: NewStatus<'_>) {
        self.tags.add_tags(id, &job.tags, job.enqueued_at_ms, self.now..self.now + ORPHAN_CHECK_MS);
        if !orders_by_time(id, self.now) {
            self.tags.add_entry(id, IndexEntry::UntimedJob, self.now);
        }
        if id != job.job_id {
            self.tags.add_entry(id, IndexEntry::SpareOf(job.job_id), self.now);
        }
    }

    fn tag_copy(&mut self, new: NewStatus<'_>, earlier: &JobRow) {
        self.tags.add_tags(new.id, &new.job.tags, new.job.enqueued_at_ms, earlier.updated_at..self.now);
    }

    fn mark(&mut self, new: NewStatus<'_>) {
        let due_at = self.now.saturating_add(new.delay.unwrap_or(0));
        self.tags.add_mark(new.id, Mark::Status, new.job.enqueued_at_ms, due_at);
    }
}
