//! Makes the held jobs due that have room.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::{
    Keys,
    key_row::{KeyRow, MAX_LEAVING},
};
use crate::{
    Database, Result,
    db::MAX_ROWS,
    outbox::held::{self, Head, KeyId},
    status::{job_row::JobRow, jobs, sql},
};

/// Maximum number of held rows that a transaction reads at once. The next start or sweep continues.
const MAX_READ: usize = 2 * MAX_ROWS;

/// The number of rows to read from each line, which is named by its key and its position.
type Wanted = BTreeMap<(KeyId, usize), usize>;

impl Keys {
    /// Releases the held jobs that have room, and returns their number. Also schedules the next check of each key.
    pub(super) async fn release<DB: Database>(
        &mut self,
        connection: &mut DB::Connection,
        is_sweep: bool,
    ) -> Result<usize> {
        let postponed =
            self.rows.values().filter(|key| is_sweep && key.has_held()).flat_map(KeyRow::postponed);
        let postponed = Vec::from_iter(postponed);
        for row in read_ended::<DB>(connection, &postponed).await? {
            if let Some(key) = row.limit.and_then(|id| self.rows.get_mut(&id)) {
                key.unreserve(row.id);
            }
        }
        let (mut wanted, mut unfinished) = (Wanted::new(), BTreeSet::new());
        for (id, key) in &self.rows {
            // A sweep also finds the cancelled jobs of a key that is paused or busy.
            let least = |line| usize::from(is_sweep || self.stored[id].leaving(line) > 0);
            let lines = key.lines.into_iter().enumerate().filter(|(_, line)| *line != 0);
            wanted.extend(lines.map(|(position, line)| ((*id, position), key.room(line).max(least(line)))));
        }
        let (first, mut behind_ended) = self.release_heads::<DB>(connection, wanted, &mut unfinished).await?;
        for ((id, position), count) in &mut behind_ended {
            let (key, line) = (&self.rows[id], self.rows[id].lines[*position]);
            *count = key.room(line) + MAX_LEAVING.saturating_sub(key.leaving(line));
        }
        let (second, _) = self.release_heads::<DB>(connection, behind_ended, &mut unfinished).await?;
        for (id, key) in &mut self.rows {
            key.schedule();
            key.check_at = if unfinished.contains(id) { key.now } else { key.check_at };
        }
        Ok(first + second)
    }

    /// Reads the first rows of lines, and makes those due that have room. A job that has ended passes through a worker like
    /// any other. Returns the number of jobs, and the lines with such jobs. Adds the keys that need more to `unfinished`.
    async fn release_heads<DB: Database>(
        &mut self,
        connection: &mut DB::Connection,
        mut wanted: Wanted,
        unfinished: &mut BTreeSet<KeyId>,
    ) -> Result<(usize, Wanted)> {
        let mut left = MAX_READ;
        wanted.retain(|(id, _), count| {
            unfinished.extend((*count > left).then_some(*id));
            *count = left.min(*count);
            left -= *count;
            *count > 0
        });
        let heads = held::heads::<DB>(connection, &Vec::from_iter(wanted.clone())).await?;
        let (mut released, mut behind_ended, mut kept) = (Vec::new(), Wanted::new(), BTreeSet::new());
        for (head, has_ended) in heads.iter().zip(find_ended::<DB>(connection, &heads).await?) {
            let (Some(key), line) = (self.rows.get_mut(&head.key), (head.key, head.position)) else {
                continue;
            };
            wanted.entry(line).and_modify(|unread| *unread -= 1);
            if head
                .job_id
                .is_some_and(|id| !key.release(id, key.lines[head.position], has_ended, head.claim_ms))
            {
                kept.insert(line);
                continue;
            }
            behind_ended.extend(has_ended.then_some((line, 0)));
            released.push((head.row, key.now));
        }
        for ((id, position), _) in
            wanted.into_iter().filter(|(line, unread)| *unread > 0 && !kept.contains(line))
        {
            self.rows.entry(id).and_modify(|key| key.lines[position] = 0);
            behind_ended.remove(&(id, position));
        }
        held::set_due::<DB>(connection, &released).await?;
        Ok((released.len(), behind_ended))
    }
}

/// Returns for each row whether a worker would drop its job without a run.
async fn find_ended<DB: Database>(connection: &mut DB::Connection, heads: &[Head]) -> Result<Vec<bool>> {
    let ids = Vec::from_iter(heads.iter().filter_map(|head| head.job_id));
    let rows = read_ended::<DB>(connection, &ids).await?.into_iter();
    let ended =
        BTreeMap::from_iter(rows.map(|row| ((Some(row.id), row.limit), format!(":{}", row.job_type))));
    // Another type of the group may have the same id.
    let has_ended =
        |head: &Head| ended.get(&(head.job_id, Some(head.key))).is_some_and(|name| head.name.ends_with(name));
    Ok(heads.iter().map(|head| head.has_lapsed || has_ended(head)).collect())
}

/// Returns the final statuses among these. A malformed status concerns only its own job.
async fn read_ended<DB: Database>(connection: &mut DB::Connection, ids: &[Uuid]) -> Result<Vec<JobRow>> {
    let rows = sql::select::<DB>(connection, ("queuey_jobs", &jobs::read_columns(true)), ids, false).await?;
    Ok(rows
        .iter()
        .filter_map(|row| Some(jobs::read_row::<DB>(row).ok()?.0))
        .filter(|row| row.state.is_final())
        .collect())
}
