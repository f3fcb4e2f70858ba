//! The transaction that starts, ends and otherwise changes many tracked jobs.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::{BoxFuture, status::JobState, store::sql_millis as millis};
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::{
        concurrency::LockedLimits,
        group::{Move, count_moves, lock_cancelled_groups},
        signals::end_waits,
        status::{
            DEFAULT_RETENTION, copies::Copies, locking::LockedRows, request::StatusRequest, verdict::Verdict,
        },
        tracking::key_check::KeyCheck,
    },
    table::{jobs, jobs::job_row::JobRow},
};

/// The result of each request: see [`JobRow::apply`].
pub(crate) type Verdicts = Vec<Option<Verdict>>;

/// The settings of one transaction.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(crate) retention: Duration,
    pub(crate) reach: Reach,
}

/// The rows that a transaction locks besides statuses and groups. Without the lock of its limit, an ended job keeps its
/// reservation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    /// No further rows, because the transaction may stay open.
    Statuses,
    /// The marks of the newest copies.
    Copies,
    /// Those marks, and the limits.
    Limits,
}

/// The locked rows on which the change of a status depends.
#[derive(Default)]
struct Related {
    copies: Copies,
    limits: LockedLimits,
    cancelled_groups: Vec<Uuid>,
}

impl Terms {
    /// The terms of an application or an operator.
    pub(crate) const OUTSIDE_WORKER: Terms = Terms { retention: DEFAULT_RETENTION, reach: Reach::Statuses };
}

/// Applies up to [`MAX_ROWS`](crate::database::MAX_ROWS) requests in their order.
pub(crate) fn apply_changes<'a>(
    tx: &'a mut Transaction<'_>,
    requests: &'a [StatusRequest],
    terms: Terms,
) -> BoxFuture<'a, Result<Verdicts>> {
    Box::pin(async move {
        // 1. Lock the unique keys. A job whose key is locked or replaced goes no further.
        let unique_keys = KeyCheck::lock(tx, requests).await?;
        let mut verdicts = Vec::from_iter(requests.iter().map(|request| unique_keys.refusal(request)));
        let accepted =
            requests.iter().enumerate().filter(|(position, _)| verdicts[*position].is_none()).collect();

        // 2. Lock the statuses, and then the rows that they depend on.
        let rows = LockedRows::lock_or_create(tx, accepted, unique_keys.are_locked()).await?;
        let mut related = Related::lock(tx, &rows, terms).await?;

        // 3. Decide, without I/O.
        let changed = related.decide(&rows, millis(terms.retention), &mut verdicts);

        // 4. Write the statuses, their keys and their waits.
        jobs::update(tx, &changed).await?;
        related.copies.finish(tx).await?;
        unique_keys.finish(tx, requests, &verdicts).await?;
        let ended = Vec::from_iter(changed.iter().filter(|row| may_end_wait(&rows.stored[&row.id], row)));
        if tx.is_own() && !ended.is_empty() {
            Box::pin(end_waits(tx, &ended)).await?;
        }

        // 5. Hold the jobs that have no place, and release those that have one now.
        related.limits.store_held(tx, requests).await?;
        related.limits.finish(tx).await?;

        // 6. Count the members. This comes last, because all members wait for the row of their group.
        count_moves(tx, &moves_of(&changed, &rows), terms.retention).await?;
        Ok(verdicts)
    })
}

impl Related {
    async fn lock(tx: &mut Transaction<'_>, rows: &LockedRows<'_>, terms: Terms) -> Result<Self> {
        let mut related = Related::default();
        if terms.reach >= Reach::Copies {
            related.copies = Copies::lock(tx, rows).await?;
        }
        if terms.reach >= Reach::Limits {
            related.limits = LockedLimits::lock_for(tx, rows).await?;
        }
        related.cancelled_groups = lock_cancelled_groups(tx, rows).await?;
        Ok(related)
    }

    /// Sets the verdict of each request that has a row, and returns the changed rows.
    fn decide(&mut self, locked: &LockedRows<'_>, retention: i64, verdicts: &mut Verdicts) -> Vec<JobRow> {
        let mut rows = BTreeMap::new();
        for (position, (request, id)) in &locked.located {
            let stored = &locked.stored[id];
            let row = rows.entry(id).or_insert_with(|| stored.clone());
            if row.needs_its_group(&request.change) {
                row.is_cancelling = row.group.is_some_and(|group| self.cancelled_groups.contains(&group));
            }
            let spared = self.copies.spare(request, row);
            let change = spared.as_ref().unwrap_or(&request.change);
            verdicts[*position] = self.limits.apply(row, request.job(), change, retention);
            if row.scope.is_none() && row != stored {
                row.scope = request.owning_scope().map(str::to_owned);
            }
            if let Some(job) = request.job()
                && row != stored
            {
                job.complete(row);
            }
        }
        rows.into_values().filter(|row| *row != locked.stored[&row.id]).collect()
    }
}

/// Returns `true` if a job has ended between two runs.
fn may_end_wait(stored: &JobRow, changed: &JobRow) -> bool {
    stored.state == JobState::Waiting && stored.run > 0 && changed.state.is_final()
}

fn moves_of(changed: &[JobRow], locked: &LockedRows<'_>) -> Vec<Move> {
    let move_of =
        |row: &JobRow| Some(Move { group: row.group?, from: locked.stored[&row.id].state, to: row.state });
    changed.iter().filter_map(move_of).filter(|moved| moved.from != moved.to).collect()
}
