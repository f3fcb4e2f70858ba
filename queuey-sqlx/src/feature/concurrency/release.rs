//! Makes the held jobs due that have room.
//!
//! A job that has ended is *dismissed*: it leaves its line at once, and later passes through a worker for its hooks.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

use queuey_core::{Envelope, status::JobState};
use uuid::Uuid;

use crate::{
    Result,
    database::{MAX_ROWS, Transaction},
    feature::{
        concurrency::{LockedLimits, places::Ticket},
        status::identity::Identity,
    },
    table::{
        jobs,
        jobs::job_row::JobRow,
        key_id::{KeyId, LineAddress},
        limits::key_row::KeyRow,
        outbox::{
            held,
            held::{Head, Turn},
        },
    },
};

/// Maximum number of held rows that a transaction reads at once. The next start or sweep continues.
const MAX_READ: usize = 2 * MAX_ROWS;

/// The numbers of rows that are read in turn from a line, while it has ended jobs at its front.
const READS_BEHIND_ENDED: [usize; 4] = [16, 128, 384, MAX_ROWS];

/// Number of a line's jobs that pass the reservations of lower priorities in one transaction.
const MAX_OVERTAKING: usize = 8;

/// The number of rows to read from each line.
type Wanted = BTreeMap<LineAddress, usize>;

/// The results of a release so far.
#[derive(Default)]
struct Released {
    jobs: usize,
    /// The lines in which further rows follow an ended job.
    behind_ended: BTreeSet<LineAddress>,
    /// The keys that need more than [`MAX_READ`] rows.
    unfinished: BTreeSet<KeyId>,
}

impl LockedLimits {
    /// Releases the held jobs that have room, and returns their number. Also schedules the next check of each key.
    pub(super) async fn release(&mut self, tx: &mut Transaction<'_>) -> Result<usize> {
        if self.seeks_ended {
            self.unreserve_ended(tx).await?;
        }
        let mut released = Released::default();
        self.release_heads(tx, self.wanted_first(), &mut released).await?;
        for count in READS_BEHIND_ENDED {
            let wanted =
                mem::take(&mut released.behind_ended).into_iter().map(|line| (line, count)).collect();
            self.release_heads(tx, wanted, &mut released).await?;
        }
        released.unfinished.extend(released.behind_ended.iter().map(|line| line.key));
        for (id, key) in &mut self.rows {
            key.schedule();
            if released.unfinished.contains(id) {
                key.check_at = key.now;
            }
        }
        Ok(released.jobs)
    }

    /// Frees the reservations whose jobs were cancelled without the lock of their key.
    pub(super) async fn unreserve_cancelled(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        let reserved = Vec::from_iter(self.rows.values().flat_map(KeyRow::reserved));
        self.unreserve(tx, &reserved, |state| state == JobState::Cancelled).await
    }

    /// Frees the postponed reservations whose jobs have ended.
    async fn unreserve_ended(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        let postponed =
            Vec::from_iter(self.rows.values().filter(|key| key.has_held()).flat_map(KeyRow::postponed));
        self.unreserve(tx, &postponed, JobState::is_final).await
    }

    async fn unreserve(
        &mut self,
        tx: &mut Transaction<'_>,
        ids: &[Uuid],
        is_over: fn(JobState) -> bool,
    ) -> Result<()> {
        for row in jobs::read_well_formed(tx, ids).await? {
            if is_over(row.state)
                && let Some(key) = row.limit.and_then(|id| self.rows.get_mut(&id))
            {
                key.unreserve(row.id);
            }
        }
        Ok(())
    }

    fn wanted_first(&self) -> Wanted {
        let mut wanted = Wanted::new();
        for (id, key) in &self.rows {
            for (position, line) in key.lines.into_iter().enumerate() {
                let Some(line) = line else { continue };
                let overtaking = key.room(line, u8::MAX).min(MAX_OVERTAKING);
                let count = key.room(line, 0).max(overtaking).max(self.seeks_ended.into());
                wanted.insert(LineAddress { key: *id, position }, count);
            }
        }
        wanted
    }

    /// Reads the first rows of lines, makes those due that have room, and closes the lines that are empty then.
    async fn release_heads(
        &mut self,
        tx: &mut Transaction<'_>,
        wanted: Wanted,
        released: &mut Released,
    ) -> Result<()> {
        let mut unread = cap(wanted, &mut released.unfinished);
        let heads = held::heads(tx, &unread).await?;
        let ended = find_ended(tx, &heads).await?;
        let mut turns = Vec::new();
        for head in heads {
            let Some(key) = self.rows.get_mut(&head.line.key) else { continue };
            let Some(line) = key.lines[head.line.position] else { continue };
            let ticket = head.job_id.map(|job_id| Ticket { job_id, line, priority: head.rank.priority() });
            let due_at = match ticket {
                _ if ended.contains(&head.row) => {
                    released.behind_ended.insert(head.line);
                    key.dismiss()
                }
                Some(job) if !key.release(job, head.rank.firm_ms()) => {
                    unread.remove(&head.line);
                    continue;
                }
                // A relay sets a malformed row aside.
                _ => key.now,
            };
            unread.entry(head.line).and_modify(|count| *count -= 1);
            turns.push((head.row, Turn::At(due_at)));
        }
        released.behind_ended.retain(|line| unread.get(line) == Some(&0));
        for (empty, _) in unread.into_iter().filter(|(_, count)| *count > 0) {
            self.rows.entry(empty.key).and_modify(|key| key.lines[empty.position] = None);
        }
        released.jobs += turns.len();
        held::set_turns(tx, &turns).await
    }
}

/// Reduces the numbers to [`MAX_READ`] in all, and adds the keys that get too few to `unfinished`.
fn cap(mut wanted: Wanted, unfinished: &mut BTreeSet<KeyId>) -> Wanted {
    let mut left = MAX_READ;
    for (line, count) in &mut wanted {
        if *count > left {
            unfinished.insert(line.key);
            *count = left;
        }
        left -= *count;
    }
    wanted.retain(|_, count| *count > 0);
    wanted
}

/// Returns the rows whose jobs a worker would drop without a run. The age of a large job is unknown.
async fn find_ended(tx: &mut Transaction<'_>, heads: &[Head]) -> Result<BTreeSet<i64>> {
    let candidates = Vec::from_iter(heads.iter().map(status_ids));
    let statuses = jobs::read_well_formed(tx, &candidates.concat()).await?;
    let ended =
        BTreeMap::from_iter(statuses.iter().filter(|row| row.state.is_final()).map(|row| (row.id, row)));
    let has_lapsed = |job: &Envelope| job.key_limit().is_some_and(|limit| limit.has_lapsed(job));
    let mut rows = BTreeSet::new();
    for (head, ids) in heads.iter().zip(candidates) {
        // Another scope, or another type of the group, may have the same id.
        let is_own = |row: &&JobRow| row.limit == Some(head.line.key) && head.has_type(&row.job_type);
        if head.job.as_ref().is_some_and(has_lapsed) || ids.iter().filter_map(|id| ended.get(id)).any(is_own)
        {
            rows.insert(head.row);
        }
    }
    Ok(rows)
}

/// Returns the ids under which a held job may have its status. A generated id has no other owner.
fn status_ids(head: &Head) -> Vec<Uuid> {
    let mut ids = Vec::from_iter(head.job_id);
    if let Some(job) = head.job.as_ref().filter(|job| job.job_id.get_version_num() != 7) {
        ids.extend(Identity::new(job, Some(&head.scope)).spare_ids());
    }
    ids
}
