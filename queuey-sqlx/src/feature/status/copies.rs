//! The newest copy of an id that was enqueued more than once.
//!
//! The copies share a status and a unique key, but an expiry or the cancellation of a tag may end only an earlier copy.
//! So a further enqueue leaves a mark with its time, and the end of an earlier copy leaves both alone.

use std::collections::{BTreeMap, BTreeSet};

use queuey_core::status::JobState;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::status::{
        change::{Cause, Change, Ending},
        identity::Identity,
        locking::LockedRows,
        request::StatusRequest,
    },
    table::{cursors, jobs, jobs::job_row::JobRow, tags, tags::NewestCopy, time::unsigned},
};

/// The locked marks of the statuses that a transaction may end.
#[derive(Default)]
pub(crate) struct Copies {
    newest: BTreeMap<Uuid, NewestCopy>,
    /// Rows whose newest copies have ended.
    ended: Vec<Uuid>,
    /// Rows whose cursors belong to cancelled copies.
    restarted: Vec<Uuid>,
}

impl Copies {
    /// Locks the marks of the rows that the requests may cancel.
    pub(crate) async fn lock(tx: &mut Transaction<'_>, rows: &LockedRows<'_>) -> Result<Self> {
        let ids = Vec::from_iter(
            rows.pairs().filter(|(request, row)| depends_on_mark(request, row)).map(|(_, row)| row.id),
        );
        Ok(Copies { newest: tags::lock_marks(tx, &ids).await?, ..Copies::default() })
    }

    /// Returns the change that replaces the end of an earlier copy.
    pub(crate) fn spare(&mut self, request: &StatusRequest, row: &JobRow) -> Option<Change> {
        let newest = *self.newest.get(&row.id)?;
        if unsigned(newest.enqueued_at) <= ended_copy(request)? {
            self.newest.remove(&row.id);
            self.ended.push(row.id);
            return None;
        }
        let by = request.change.reporter();
        if by.is_some_and(|by| row.is_run_by(&by)) && row.precedes(newest) {
            self.restarted.push(row.id);
        }
        let has_run = by.is_some() || request.job().is_some_and(|job| job.has_run);
        Some(Change::Leave { by, has_run, newest })
    }

    pub(crate) async fn finish(self, tx: &mut Transaction<'_>) -> Result<()> {
        tags::delete_marks(tx, &self.ended).await?;
        cursors::delete(tx, &self.restarted).await
    }
}

/// Returns the ids of the jobs whose further copies would be dropped: the job has ended for good, or has started and
/// `counts_start`.
pub(crate) async fn find_spent(
    tx: &mut Transaction<'_>,
    jobs: &[Identity],
    counts_start: bool,
) -> Result<BTreeSet<Uuid>> {
    if jobs.is_empty() {
        return Ok(BTreeSet::new());
    }
    let candidates = Vec::from_iter(jobs.iter().map(|job| [vec![job.job_id], job.spare_ids()].concat()));
    let has_started = |row: &JobRow| !row.state.is_final() && row.attempt > 0;
    let rows = jobs::read_well_formed(tx, &candidates.concat()).await?.into_iter();
    let spent = rows.filter(|row| row.has_ended_for_good() || counts_start && has_started(row));
    let spent = BTreeMap::from_iter(spent.map(|row| (row.id, row)));
    let is_spent =
        |job: &Identity, ids: &[Uuid]| ids.iter().filter_map(|id| spent.get(id)).any(|row| job.owns(row));
    Ok(jobs
        .iter()
        .zip(&candidates)
        .filter(|(job, ids)| is_spent(job, ids))
        .map(|(job, _)| job.job_id)
        .collect())
}

fn depends_on_mark(request: &StatusRequest, row: &JobRow) -> bool {
    // The end of a replay would replace these states.
    let is_replaced =
        matches!(row.state, JobState::Dead | JobState::Discarded) && matches!(request.change, Change::End(_));
    (row.is_shared_by_copies() || is_replaced) && ended_copy(request).is_some()
}

/// Returns the time of the newest enqueue whose copy a request cancels.
fn ended_copy(request: &StatusRequest) -> Option<u64> {
    match request.change {
        Change::Cancel(Cause::Id, _) => Some(u64::MAX),
        Change::Cancel(Cause::Tag { enqueued_at_ms }, _) => Some(enqueued_at_ms),
        Change::End(Ending { is_provisional: true, .. })
        | Change::Lapse { state: JobState::Cancelled, .. }
        | Change::ExpireChain
        | Change::Remove => request.job().map(|job| job.enqueued_at_ms),
        _ => None,
    }
}
