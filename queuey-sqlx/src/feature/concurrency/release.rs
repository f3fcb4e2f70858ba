//! Makes the held jobs due that have room. A job that has ended passes through a worker like any other.

use std::collections::{BTreeMap, BTreeSet};

use queuey_core::Envelope;
use uuid::Uuid;

use crate::{
    Result,
    database::{MAX_ROWS, Transaction},
    feature::concurrency::{LockedLimits, places::MAX_LEAVING},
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
        if self.is_sweep {
            self.unreserve_ended(tx).await?;
        }
        let mut released = Released::default();
        self.release_heads(tx, self.wanted_first(), &mut released).await?;
        self.release_heads(tx, self.wanted_behind(&released.behind_ended), &mut released).await?;
        for (id, key) in &mut self.rows {
            key.schedule();
            if released.unfinished.contains(id) {
                key.check_at = key.now;
            }
        }
        Ok(released.jobs)
    }

    /// Frees the postponed reservations whose jobs have ended.
    async fn unreserve_ended(&mut self, tx: &mut Transaction<'_>) -> Result<()> {
        let postponed =
            Vec::from_iter(self.rows.values().filter(|key| key.has_held()).flat_map(KeyRow::postponed));
        for row in read_ended(tx, &postponed).await?.values() {
            if let Some(key) = row.limit.and_then(|id| self.rows.get_mut(&id)) {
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
                let seeks_ended = self.is_sweep || self.stored[id].leaving(line) > 0;
                wanted.insert(LineAddress { key: *id, position }, key.room(line).max(seeks_ended.into()));
            }
        }
        wanted
    }

    fn wanted_behind(&self, lines: &BTreeSet<LineAddress>) -> Wanted {
        let with_count = |address: &LineAddress| {
            let key = &self.rows[&address.key];
            let line = key.lines[address.position]?;
            Some((*address, key.room(line) + MAX_LEAVING.saturating_sub(key.leaving(line))))
        };
        lines.iter().filter_map(with_count).collect()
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
        let job_ids = Vec::from_iter(heads.iter().filter_map(|head| head.job_id));
        let ended = read_ended(tx, &job_ids).await?;
        let mut turns = Vec::new();
        for head in heads {
            let Some(key) = self.rows.get_mut(&head.line.key) else { continue };
            let Some(line) = key.lines[head.line.position] else { continue };
            let has_ended = would_be_dropped(&head, &ended);
            // A relay sets a malformed row aside.
            if head.job_id.is_none_or(|id| key.release(id, line, has_ended, head.rank.firm_ms())) {
                unread.entry(head.line).and_modify(|count| *count -= 1);
                turns.push((head.row, Turn::At(key.now)));
                if has_ended {
                    released.behind_ended.insert(head.line);
                }
            } else {
                unread.remove(&head.line);
            }
        }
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

/// Returns `true` if a worker would drop a job without a run. The age of a large job is unknown.
fn would_be_dropped(head: &Head, ended: &BTreeMap<Uuid, JobRow>) -> bool {
    let has_lapsed = |job: &Envelope| job.key_limit().is_some_and(|limit| limit.has_lapsed(job));
    // Another type of the group may have the same id.
    let is_own = |row: &JobRow| row.limit == Some(head.line.key) && head.has_type(&row.job_type);
    head.job.as_ref().is_some_and(has_lapsed) || head.job_id.and_then(|id| ended.get(&id)).is_some_and(is_own)
}

/// Returns the final statuses among these.
async fn read_ended(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<BTreeMap<Uuid, JobRow>> {
    let rows = jobs::read_well_formed(tx, ids).await?;
    Ok(rows.into_iter().filter(|row| row.state.is_final()).map(|row| (row.id, row)).collect())
}
