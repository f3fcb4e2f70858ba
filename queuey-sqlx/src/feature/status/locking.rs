//! Finds and locks the row of each request.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::status::{
        adding::{NewStatus, add_statuses},
        change::{Cause, Change},
        identity::{is_in_scope, precedence},
        request::{StatusRequest, Target},
    },
    table::{jobs, jobs::job_row::JobRow},
};

/// Number of times that a transaction adds missing rows. A sweep may delete a row before it is locked.
const MAX_ADDITIONS: usize = 3;

/// The statuses that a transaction has locked.
#[derive(Default)]
pub(crate) struct LockedRows<'a> {
    /// The rows as they are stored, by their ids.
    pub(crate) stored: BTreeMap<Uuid, JobRow>,
    /// The requests that have a row, by their positions, each with the id of that row.
    pub(crate) located: BTreeMap<usize, (&'a StatusRequest, Uuid)>,
    /// Further rows of the same jobs, with which nothing has happened.
    duplicates: Vec<Uuid>,
}

/// A request whose row has yet to be found.
struct Seeker<'a> {
    position: usize,
    request: &'a StatusRequest,
    spare_ids: Vec<Uuid>,
}

impl<'a> LockedRows<'a> {
    /// Creates the missing rows, and locks all rows that may change. Each request comes with its position.
    pub(crate) async fn lock_or_create(
        tx: &mut Transaction<'_>,
        requests: Vec<(usize, &'a StatusRequest)>,
        has_keys: bool,
    ) -> Result<Self> {
        let mut new = Vec::new();
        let mut seekers = Vec::new();
        for (position, request) in requests {
            match request.change {
                Change::Enqueue { delay } => new.extend(request.job().map(|job| NewStatus::new(job, delay))),
                _ => seekers.push(Seeker::new(position, request)),
            }
        }
        let mut rows = LockedRows::default();
        for _ in 0..MAX_ADDITIONS {
            let wanted = Vec::from_iter(seekers.iter().flat_map(Seeker::candidates));
            let locked = if has_keys {
                jobs::lock_after_keys(tx, &wanted).await
            } else {
                jobs::lock(tx, &wanted).await
            };
            rows.stored.extend(locked?.into_iter().map(|row| (row.id, row)));
            let enqueued = BTreeSet::from_iter(new.iter().map(|new| new.job.job_id));
            for seeker in mem::take(&mut seekers) {
                if let Some(id) = rows.locate(&seeker) {
                    rows.located.insert(seeker.position, (seeker.request, id));
                } else if let Some(job) = seeker.request.job() {
                    seekers.push(Seeker { spare_ids: job.spare_ids(), ..seeker });
                    let needs_row = !matches!(seeker.request.change, Change::Hasten { .. });
                    if needs_row && !enqueued.contains(&job.job_id) {
                        new.push(NewStatus::new(job, Some(0)));
                    }
                }
            }
            // Another worker may have created the same rows, so the rules apply only to rows that were read with a lock.
            add_statuses(tx, mem::take(&mut new), None).await?;
        }
        rows.duplicates.retain(|id| rows.located.values().all(|(_, used)| used != id));
        jobs::delete(tx, &rows.duplicates).await?;
        Ok(rows)
    }

    /// Returns each request that has a row, with that row as it is stored.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&StatusRequest, &JobRow)> {
        self.located.values().map(|(request, id)| (*request, &self.stored[id]))
    }

    /// Returns the id of the row of a request, if that is locked.
    fn locate(&mut self, seeker: &Seeker<'_>) -> Option<Uuid> {
        let mut rows = seeker.candidates().into_iter().filter_map(|id| self.stored.get(&id));
        let found = match &seeker.request.target {
            Target::Row | Target::RunOf(_) => rows.next()?,
            Target::RowOf(application) => {
                // A row without a scope may belong to the application without one, which has the same tags.
                let needs_scope = !application.scope.is_empty()
                    && matches!(seeker.request.change, Change::Cancel(Cause::Tag { .. }, _));
                rows.filter(|row| !needs_scope || row.scope.is_some()).find(|row| {
                    is_in_scope(row, &application.scope)
                        && application.queues.covers(&row.queue, &row.queue_set)
                })?
            }
            Target::Job(job) => {
                let (owned, others): (Vec<_>, Vec<_>) = rows.partition(|row| job.owns(row));
                let best = owned.iter().copied().min_by_key(|row| precedence(row));
                let best = best.or_else(|| others.into_iter().find(|row| job.may_own(row)))?;
                self.duplicates.extend(
                    owned.iter().filter(|row| row.id != best.id && row.is_untouched()).map(|row| row.id),
                );
                best
            }
        };
        Some(found.id)
    }
}

impl<'a> Seeker<'a> {
    fn new(position: usize, request: &'a StatusRequest) -> Self {
        // A new id can have a spare row only if its first row is missing or has another owner.
        let spare_ids = match request.job() {
            Some(job) if job.job_id.get_version_num() != 7 && request.change.reporter().is_none() => {
                job.spare_ids()
            }
            _ => Vec::new(),
        };
        Seeker { position, request, spare_ids }
    }

    /// Returns the ids under which the request may find its row.
    fn candidates(&self) -> Vec<Uuid> {
        let mut ids = vec![self.request.id];
        if !self.spare_ids.is_empty() {
            ids.extend(self.request.job().map(|job| job.job_id));
            ids.extend(&self.spare_ids);
        }
        ids
    }
}
