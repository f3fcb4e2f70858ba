//! The access of a tracker's runs to a database of any type.

use std::{sync::Arc, time::Duration};

use queuey_core::BoxFuture;
use tokio::{sync::Mutex, time::Instant};
use tracing::warn;
use uuid::Uuid;

use super::rescue::{self, Rescue};
use crate::{
    Database, Result,
    db::{
        LockWait,
        batcher::{Batcher, Storage},
        write::Kept,
    },
    status::{
        Statuses,
        changes::{Replies, Request},
        cursors::{self, Save},
        job_row::RunKey,
        sweep::SWEEP_FAILED,
    },
};

/// Interval at which a busy tracker deletes old rows, for programs without a relay.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// The batches and the cursors of one tracker.
pub(super) struct Writer {
    pub(super) batches: Arc<Batcher<Request>>,
    pub(super) rescues: Option<Arc<Batcher<Rescue>>>,
    pub(super) cursors: Box<dyn Cursors>,
    pub(super) lease: Duration,
}

impl Writer {
    pub(super) fn new<DB: Database>(statuses: Statuses<DB>, lease: Duration) -> Arc<Self> {
        let storage = Swept { statuses: statuses.clone(), kept: Kept::default(), swept_at: Arc::default() };
        Arc::new(Writer {
            batches: Batcher::new(&statuses.pool, storage, lease),
            rescues: rescue::batcher(&statuses, lease),
            cursors: Box::new(statuses),
            lease,
        })
    }
}

pub(super) trait Cursors: Send + Sync {
    fn save<'a>(&'a self, run: RunKey, save: Option<Save<'a>>) -> BoxFuture<'a, Result<Option<String>>>;
    fn read(&self, row: Uuid) -> BoxFuture<'_, Result<Option<String>>>;
}

impl<DB: Database> Cursors for Statuses<DB> {
    fn save<'a>(&'a self, run: RunKey, save: Option<Save<'a>>) -> BoxFuture<'a, Result<Option<String>>> {
        Box::pin(cursors::save(&self.pool, run, save))
    }

    fn read(&self, row: Uuid) -> BoxFuture<'_, Result<Option<String>>> {
        Box::pin(cursors::read(&self.pool, row))
    }
}

/// Statuses that are swept while they are written.
struct Swept<DB: Database> {
    statuses: Statuses<DB>,
    kept: Kept<DB>,
    /// End of the last sweep. A running sweep holds the lock.
    swept_at: Arc<Mutex<Option<Instant>>>,
}

impl<DB: Database> Storage<Request> for Swept<DB> {
    fn write<'a>(&'a self, requests: &'a [Request], wait: LockWait) -> BoxFuture<'a, Result<Replies>> {
        Box::pin(self.statuses.apply(requests, wait, Some(&self.kept)))
    }

    fn rest(&self) {
        self.kept.clear();
    }

    fn tick(&self) {
        let Ok(mut swept_at) = self.swept_at.clone().try_lock_owned() else { return };
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            let statuses = self.statuses.clone();
            tokio::spawn(async move {
                if let Some(error) = statuses.sweep().await.err().filter(|_| !statuses.pool.is_closed()) {
                    warn!(error, "{SWEEP_FAILED}; retrying");
                }
                *swept_at = Some(Instant::now());
            });
        }
    }
}
