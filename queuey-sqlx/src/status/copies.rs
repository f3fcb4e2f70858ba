//! The newest copy of an id that was enqueued more than once.
//!
//! The copies share a status and a unique key, but an expiry or the cancellation of a tag may end only an earlier copy.
//! So a further enqueue leaves a mark with its time in `queuey_tags`, and the end of an earlier copy leaves both alone.

use std::collections::BTreeMap;

use queuey_core::status::JobState;
use sqlx::Pool;
use uuid::Uuid;

use super::{
    changes::Request,
    identity::Identity,
    job_row::{Cause, Change, JobRow, NewestCopy},
    jobs::{read_columns, read_row},
    sql::{self, signed},
    tags::{CHECK_INTERVAL_MS, Mark, NewTags},
};
use crate::{
    Database, Result,
    db::{Value::Text, migration::probe, write::select_by_key},
    once::keys::job_id,
};

/// The locked marks of the statuses that a transaction may end.
#[derive(Default)]
pub(super) struct Copies {
    newest: BTreeMap<Uuid, NewestCopy>,
    /// Tags of the marks whose copies have ended.
    ended: Vec<Uuid>,
    /// Rows whose cursors belong to cancelled copies.
    restarted: Vec<Uuid>,
}

impl Copies {
    /// Returns `true` if the effect of a request depends on the mark of its row.
    pub(super) fn concern(request: &Request, row: &JobRow) -> bool {
        // The end of a replay would replace these states.
        let is_replaced = matches!(
            (row.state, &request.change),
            (JobState::Dead | JobState::Discarded, Change::End { .. })
        );
        (row.is_shared_by_copies() || is_replaced) && ended_copy(request).is_some()
    }

    /// Locks the marks of locked rows. The missing ones are inserted, which waits for an uncommitted enqueue.
    pub(super) async fn lock<DB: Database>(connection: &mut DB::Connection, ids: &[Uuid]) -> Result<Self> {
        let (mut missing, mut copies) = (NewTags::default(), Copies::default());
        ids.iter().for_each(|id| missing.add_mark(*id, Mark::Status, 0, 0));
        missing.insert_missing::<DB>(connection).await?;
        let tags = Vec::from_iter(ids.iter().map(|id| Mark::Status.tag(*id).to_string()));
        let (source, end) = (
            ("queuey_tags", "tag", "tagged, tagged_at, check_at"),
            if DB::LOCKS_ROWS { "for update" } else { "" },
        );
        for row in &select_by_key::<DB>(connection, source, &tags, end).await? {
            let (enqueued_at, due_at) = (DB::integer(row, 1)?, DB::integer(row, 2)? - CHECK_INTERVAL_MS);
            copies.newest.insert(job_id::<DB>(row, 0)?, NewestCopy { enqueued_at, due_at });
        }
        Ok(copies)
    }

    /// Returns the change that replaces the end of an earlier copy.
    pub(super) fn spare(&mut self, request: &Request, row: &JobRow) -> Option<Change> {
        let newest = *self.newest.get(&row.id)?;
        if newest.enqueued_at.unsigned_abs() <= ended_copy(request)? {
            self.newest.remove(&row.id);
            self.ended.push(Mark::Status.tag(row.id));
            return None;
        }
        let by = if let Change::End { by, .. } = request.change { by } else { None };
        if by.is_some_and(|by| row.is_run_by(&by)) && row.precedes(newest) {
            self.restarted.push(row.id);
        }
        Some(Change::Leave {
            by,
            has_run: by.is_some() || request.job().is_some_and(|job| job.has_run),
            newest,
        })
    }

    pub(super) async fn finish<DB: Database>(self, connection: &mut DB::Connection) -> Result<()> {
        let script = sql::for_ids::<DB>("delete from queuey_tags where tag", &self.ended)
            + &sql::for_ids::<DB>("delete from queuey_cursors where id", &self.restarted);
        if !script.is_empty() {
            DB::script(connection, &script).await?;
        }
        Ok(())
    }
}

/// Returns the time of the newest enqueue whose copy a request cancels.
fn ended_copy(request: &Request) -> Option<u64> {
    match request.change {
        Change::Cancel(Cause::Id, _) => Some(u64::MAX),
        Change::Cancel(Cause::Tag { enqueued_at_ms }, _) => Some(enqueued_at_ms),
        Change::End { is_provisional: true, .. }
        | Change::Lapse { state: JobState::Cancelled, .. }
        | Change::ExpireChain
        | Change::Remove => request.job().map(|job| job.enqueued_at_ms),
        _ => None,
    }
}

/// Returns `true` if a later copy of a job has taken its unique key. Returns `false` if the database can't tell.
pub(crate) async fn has_newer_holder<DB: Database>(
    pool: &Pool<DB>,
    name: &str,
    id: Uuid,
    enqueued_at_ms: u64,
) -> bool {
    let (sql, tag) =
        ("select 1 from queuey_tags where tag = ? and tagged_at > ?", Mark::Key(name).tag(id).to_string());
    sql::read(pool, sql, &[Text(&tag), signed(enqueued_at_ms)]).await.is_ok_and(|rows| !rows.is_empty())
}

/// Returns `true` if a further copy of the job with this id, which is otherwise like `job`, would be dropped: the job has
/// ended for good, or has started and `counts_start`. `job` is `None` for an untracked type.
pub(crate) async fn is_spent<DB: Database>(
    connection: &mut DB::Connection,
    job: Option<&Identity>,
    id: Uuid,
    counts_start: bool,
) -> Result<bool> {
    let Some(job) = job.map(|job| job.with_id(id)) else { return Ok(false) };
    if !probe::<DB>(connection).await?.has_tags {
        return Ok(false);
    }
    let ids = [vec![id], job.spare_ids()].concat();
    let rows = sql::select::<DB>(connection, ("queuey_jobs", &read_columns(true)), &ids, false).await?;
    let mut own = rows.iter().filter_map(|row| Some(read_row::<DB>(row).ok()?.0)).filter(|row| job.owns(row));
    Ok(own.any(|row| row.has_ended_for_good() || counts_start && !row.state.is_final() && row.attempt > 0))
}
