//! Marks the jobs of a tag or a group as cancelled, one page at a time.
//!
//! The statuses themselves show the progress, so a cancellation needs no further state. Each program goes through the pages,
//! passes those that have no open job, and waits at the page that another program has locked. Whichever program goes on
//! first thus continues the work of one that has failed.
//!
//! A page locks no limit, because the running jobs of its key need that. The keys are refilled once, at the end.

use std::{collections::BTreeSet, mem, time::Duration};

use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::{
    Result,
    database::{LockWait, MAX_ROWS, Mode, TIMEOUT, Transaction, transact},
    feature::{
        concurrency::upkeep::{check_keys, refill_after_cancellation},
        status::request::StatusRequest,
        tracking::{
            Statuses,
            changes::{Reach, Terms, apply_changes},
        },
    },
    table::{jobs, key_id::KeyId},
};

/// Number of locked statuses that never count as the work of another program. An application may keep those for long.
const FEW_LOCKED: usize = 16;

/// The way in which a program waits for locked statuses.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// Pause between two tries.
    pub(super) pause: Duration,
    /// Time after which the skipped statuses cause an error.
    pub(super) for_skipped: Duration,
}

/// One program's pass over the jobs of a cancellation.
pub(super) struct Marking<'a> {
    statuses: &'a Statuses,
    patience: Patience,
    /// The requests whose statuses were locked.
    skipped: Vec<StatusRequest>,
    /// The keys of the marked jobs, until they are refilled.
    keys: BTreeSet<KeyId>,
}

/// The result of a page that was marked.
struct Marked {
    skipped: Vec<StatusRequest>,
    keys: Vec<KeyId>,
}

impl<'a> Marking<'a> {
    pub(super) fn new(statuses: &'a Statuses, patience: Patience) -> Self {
        Marking { statuses, patience, skipped: Vec::new(), keys: BTreeSet::new() }
    }

    /// Marks up to [`MAX_ROWS`] jobs, except for a few that are locked. Fails if most stay locked for [`TIMEOUT`].
    pub(super) async fn add_page(&mut self, requests: &[StatusRequest]) -> Result<()> {
        if requests.is_empty() {
            return Ok(());
        }
        let pool = &self.statuses.pool;
        let terms = Terms { retention: self.statuses.retention, reach: Reach::Copies };
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            let marking = || transact!(pool, Mode::WRITE, |tx| try_mark(tx, requests, terms).await);
            if let Some(marked) = pool.repeat_while_locked(LockWait::Full, marking).await? {
                self.skipped.extend(marked.skipped);
                self.keys.extend(marked.keys);
                return Ok(());
            }
            sleep(self.patience.pause).await;
        }
        self.mark_or_fail(requests).await
    }

    /// Refills the keys, also after a failed page, and marks the jobs that were skipped. Returns the first error.
    pub(super) async fn finish(mut self, marked: Result<()>) -> Result<()> {
        let refilled = self.refill_keys().await;
        marked.and(refilled)?;
        let deadline = Instant::now() + self.patience.for_skipped;
        while !self.skipped.is_empty() {
            sleep(self.patience.pause).await;
            for page in mem::take(&mut self.skipped).chunks(MAX_ROWS) {
                if Instant::now() < deadline {
                    self.add_page(page).await?;
                } else {
                    self.mark_or_fail(page).await?;
                }
            }
            self.refill_keys().await?;
        }
        Ok(())
    }

    /// Makes a last try that skips no status, so that the database's error names the lock.
    async fn mark_or_fail(&self, requests: &[StatusRequest]) -> Result<()> {
        let applying = transact!(&self.statuses.pool, Mode::Write(LockWait::Brief), |tx| {
            apply_changes(tx, requests, self.statuses.terms()).await
        });
        applying.await.map(drop)
    }

    /// Frees the places of the marked jobs, and dismisses those that are held.
    async fn refill_keys(&mut self) -> Result<()> {
        let pool = &self.statuses.pool;
        let mut may_have_more = false;
        for keys in Vec::from_iter(mem::take(&mut self.keys)).chunks(MAX_ROWS) {
            may_have_more |= refill_after_cancellation(pool, keys).await?;
        }
        while may_have_more {
            // The check also covers other keys, whose faults must not fail this cancellation.
            may_have_more = check_keys(pool).await.unwrap_or_else(|error| {
                warn!(%error, "cannot release cancelled held jobs; a sweep continues");
                false
            });
        }
        Ok(())
    }
}

/// Returns `None`, and changes nothing, if others have locked most of the open jobs.
async fn try_mark(
    tx: &mut Transaction<'_>,
    requests: &[StatusRequest],
    terms: Terms,
) -> Result<Option<Marked>> {
    let mut ids = Vec::from_iter(requests.iter().map(|request| request.id));
    let locked = jobs::lock_open(tx, &ids).await?;
    let own = BTreeSet::from_iter(locked.iter().map(|job| job.id));
    ids.retain(|id| !own.contains(id));
    let others = BTreeSet::from_iter(jobs::read_open(tx, &ids).await?.into_iter().map(|job| job.id));
    if others.len() > own.len().max(FEW_LOCKED) {
        return Ok(None);
    }
    let among =
        |ids: &BTreeSet<_>| Vec::from_iter(requests.iter().filter(|it| ids.contains(&it.id)).cloned());
    apply_changes(tx, &among(&own), terms).await?;
    Ok(Some(Marked { skipped: among(&others), keys: locked.iter().filter_map(|job| job.limit).collect() }))
}
