//! A worker's release of unique keys, which an open transaction may have locked.
//!
//! A dropped statement keeps its connection until the server replies. So only one release at a time waits for a
//! lock. Without any wait, overlapping transactions could keep a busy key locked forever.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use sqlx::Pool;
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{sleep, timeout},
};
use tracing::{Instrument, warn};
use uuid::Uuid;

use crate::{
    Database, Result,
    db::{Step, Table, migration::is_migrated, transact, within},
    once::keys::{STORE_TIMEOUT, held_by, release_for_job, release_unless_locked},
};

/// Time after which a waiting release gives up its turn, in case the database has vanished.
const MAX_TURN: Duration = Duration::from_secs(120);

/// Time for which one try waits for a locked key, and the pause after a failed try.
const PATIENCE: Duration = Duration::from_secs(1);

/// Maximum number of cancelled jobs that wait for the search of their keys. Other keys are released when their
/// jobs arrive.
const MAX_CANCELLED_JOBS: usize = 1 << 20;

/// Maximum number of jobs whose keys one statement searches.
const MAX_SEARCHED_JOBS: usize = 512;

/// Releases keys. Its clones share the turn to wait for a lock.
#[derive_where::derive_where(Clone)]
pub(crate) struct Releaser<DB: Database> {
    pool: Pool<DB>,
    turn: Arc<Semaphore>,
    /// Cancelled jobs whose keys a task is going to release. `None` while no such task runs.
    cancelled: Arc<Mutex<Option<Vec<Uuid>>>>,
}

impl<DB: Database> Releaser<DB> {
    pub(crate) fn new(pool: Pool<DB>) -> Self {
        Releaser { pool, turn: Arc::new(Semaphore::new(1)), cancelled: Arc::default() }
    }

    /// Deletes a key if this job holds it. Logs a failure, and returns its event.
    pub(crate) async fn try_release(&self, name: &str, job_id: Uuid) -> Result<(), &'static str> {
        match self.release(name, job_id).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                warn!(%job_id, "an open transaction has locked the job's unique key; retrying until it ends");
                Err("locked")
            }
            Err(error) => {
                warn!(%job_id, %error, "cannot release the job's unique key; retrying");
                Err("error")
            }
        }
    }

    /// Releases a key in a task, because an open transaction can outlast the time limit of a hook.
    pub(crate) fn spawn_release(&self, name: String, job_id: Uuid) -> JoinHandle<()> {
        let releaser = self.clone();
        let releasing = async move {
            while releaser.try_release(&name, job_id).await.is_err() && !releaser.pool.is_closed() {
                sleep(PATIENCE).await;
            }
        };
        tokio::spawn(releasing.in_current_span())
    }

    /// Releases the keys of cancelled jobs in a task. A delayed job would keep its key until it is due.
    pub(crate) fn release_cancelled(&self, job_ids: &[Uuid]) {
        let mut cancelled = self.cancelled.lock();
        if cancelled.is_none() {
            tokio::spawn(self.clone().work_off_cancelled());
        }
        let cancelled = cancelled.get_or_insert_default();
        cancelled.extend(job_ids.iter().take(MAX_CANCELLED_JOBS.saturating_sub(cancelled.len())));
    }

    async fn work_off_cancelled(self) {
        while let Some(job_ids) = self.take_cancelled() {
            let keys = loop {
                match within(STORE_TIMEOUT, self.find_keys(&job_ids)).await {
                    Ok(keys) => break keys,
                    Err(_) if self.pool.is_closed() => return,
                    Err(error) => warn!(%error, "cannot find the unique keys of cancelled jobs; retrying"),
                }
                sleep(PATIENCE).await;
            };
            for (name, job_id) in keys {
                let _ = timeout(PATIENCE, self.spawn_release(name, job_id)).await;
            }
        }
    }

    /// Returns the latest cancelled jobs. After `None`, the next cancellation starts a new task.
    fn take_cancelled(&self) -> Option<Vec<Uuid>> {
        let mut cancelled = self.cancelled.lock();
        cancelled.take_if(|job_ids| job_ids.is_empty());
        cancelled.as_mut().map(|job_ids| job_ids.split_off(job_ids.len().saturating_sub(MAX_SEARCHED_JOBS)))
    }

    async fn find_keys(&self, job_ids: &[Uuid]) -> Result<Vec<(String, Uuid)>> {
        let finding = transact!(Step::begin(&self.pool), |connection| {
            let is_migrated = is_migrated::<DB>(connection, Table::Once).await?;
            if is_migrated { held_by::<DB>(connection, job_ids).await } else { Ok(Vec::new()) }
        });
        finding.await
    }

    /// Deletes a key if this job holds it. Returns `false` if the key stays locked.
    pub(crate) async fn release(&self, name: &str, job_id: Uuid) -> Result<bool> {
        let pool = &self.pool;
        let at_once = transact!(Step::begin(pool), |it| release_unless_locked::<DB>(it, name, job_id).await);
        if within(STORE_TIMEOUT, at_once).await? {
            return Ok(true);
        }
        let (pool, name) = (pool.clone(), name.to_owned());
        let waiting = async {
            let turn = self.turn.clone().acquire_owned().await;
            let releasing = within(MAX_TURN, async move {
                let (_turn, mut step) = (turn, Step::begin(&pool).await?);
                let [limit, restore] = DB::LIMIT_LOCK_WAITS.map_or([None; 2], |scripts| scripts.map(Some));
                if let Some(limit) = limit {
                    DB::script(step.connection(), limit).await?;
                }
                let released = release_for_job::<DB>(step.connection(), &name, job_id).await;
                if let Some(restore) = restore {
                    DB::script(step.connection(), restore).await?;
                }
                step.finish(released).await
            });
            // A failure is usually the server's lock timeout. The next try reports any other cause.
            matches!(tokio::spawn(releasing).await, Ok(Ok(())))
        };
        Ok(timeout(PATIENCE, waiting).await.unwrap_or(false))
    }
}
