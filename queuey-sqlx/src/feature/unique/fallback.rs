//! The copy of an ended job whose key an open transaction has locked.
//!
//! The worker acknowledges the job, and releases the key later. If the worker stops first, only the job's knock says that the key
//! is free, and releases before commit ee69f2d7 ignore that row. So a *fallback copy* of the job waits in the outbox. The worker keeps
//! postponing the copy, and deletes it after the release. Otherwise the copy is published, and a worker of any release finds the
//! job's mark, discards the copy and releases the key.

use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::{BoxFuture, Envelope, outbox::OutboxRow, store::mark_started};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Pool, Transaction,
        batcher::{Batcher, Request, Storage},
    },
    feature::unique::patience::Patience,
    table::{
        once::{names::RowName, unique_keys},
        outbox,
    },
};

/// Time by which a copy is due after its next postponement.
const DUE_MARGIN: Duration = Duration::from_secs(3);

/// Writes the fallback copies of one layer.
#[derive(Clone)]
pub(super) struct FallbackCopies {
    batches: Arc<Batcher<CopyChange>>,
    /// The pace of the postponements. Each leaves a dead row, which the open transaction keeps in the table.
    pace: Arc<Mutex<Patience>>,
    /// The job of each waiting copy, by its row.
    waiting: Arc<Mutex<BTreeMap<i64, Uuid>>>,
}

/// A stored copy. It becomes due unless it is kept waiting.
pub(super) struct FallbackCopy {
    copies: FallbackCopies,
    row: i64,
    job_id: Uuid,
    postpone_at: Instant,
}

enum CopyChange {
    Insert { copy: OutboxRow, key: RowName },
    Reschedule { row: i64, job_id: Uuid, delay: Duration },
    Delete { row: i64, job_id: Uuid },
}

struct CopyStorage;

impl FallbackCopies {
    pub(super) fn new(pool: &Pool) -> Self {
        FallbackCopies {
            batches: Batcher::new(pool, CopyStorage),
            pace: Arc::default(),
            waiting: Arc::default(),
        }
    }

    /// Stores a copy of the job that holds `key`.
    pub(super) async fn insert(&self, mut job: Envelope, key: RowName) -> Result<FallbackCopy, String> {
        // A job that has run must not be reported as expired.
        mark_started(&mut job);
        let (postpone_at, delay) = self.next_times();
        let copy = OutboxRow::from_envelope(&job, delay, usize::MAX).map_err(|error| error.to_string())?;
        let row = self.batches.request_in_time(CopyChange::Insert { copy, key }).await?;
        self.waiting.lock().insert(row, job.job_id);
        Ok(FallbackCopy { copies: self.clone(), row, job_id: job.job_id, postpone_at })
    }

    /// Makes all copies due, because their worker has stopped. Until a copy arrives, an earlier release takes its key for held.
    pub(super) async fn hand_over(&self) {
        let waiting = mem::take(&mut *self.waiting.lock());
        for (row, job_id) in waiting {
            self.batches.send(CopyChange::Reschedule { row, job_id, delay: Duration::ZERO });
        }
        self.batches.flush().await;
    }

    /// Returns the time of a copy's next postponement, and its delay until then.
    fn next_times(&self) -> (Instant, Duration) {
        let now = Instant::now();
        let interval = self.pace.lock().next_delay(now);
        (now + interval, interval + DUE_MARGIN)
    }
}

// After a failure of these calls, the copy is only discarded as a duplicate.
impl FallbackCopy {
    /// Postpones the copy if it would soon be due.
    pub(super) async fn keep_waiting(&mut self) {
        if Instant::now() < self.postpone_at {
            return;
        }
        let (postpone_at, delay) = self.copies.next_times();
        self.postpone_at = postpone_at;
        let change = CopyChange::Reschedule { row: self.row, job_id: self.job_id, delay };
        let _ = self.copies.batches.request_in_time(change).await;
    }

    pub(super) async fn delete(self) {
        self.copies.waiting.lock().remove(&self.row);
        let change = CopyChange::Delete { row: self.row, job_id: self.job_id };
        let _ = self.copies.batches.request_in_time(change).await;
    }
}

impl CopyChange {
    /// Returns the id of the copy's row.
    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<i64> {
        match *self {
            CopyChange::Insert { ref copy, key } => {
                // The worker may have another scope than the outbox, whose relay certainly exists.
                let scope = unique_keys::scope_of(tx, key).await?;
                outbox::insert_one(tx, copy, &scope).await
            }
            CopyChange::Reschedule { row, job_id, delay } => {
                outbox::reschedule_if_job(tx, row, job_id, delay).await.map(|()| row)
            }
            CopyChange::Delete { row, job_id } => outbox::delete_if_job(tx, row, job_id).await.map(|()| row),
        }
    }
}

impl Request for CopyChange {
    type Reply = i64;

    fn affinity(&self) -> u8 {
        0
    }
}

impl Storage<CopyChange> for CopyStorage {
    fn write<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        changes: &'a [CopyChange],
    ) -> BoxFuture<'a, Result<Vec<i64>>> {
        Box::pin(async move {
            let mut rows = Vec::new();
            for change in changes {
                rows.push(change.apply(tx).await?);
            }
            Ok(rows)
        })
    }
}
