//! A worker's release of unique keys, which an open transaction may have locked.
//!
//! A dropped statement keeps its connection until the server replies. So only one release at a time waits for a
//! lock. Without any wait, overlapping transactions could keep a busy key locked forever.

use std::{sync::Arc, time::Duration};

use queuey_core::store::{Application, Cancellation, QueueNames};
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
    once::keys::{STORE_TIMEOUT, release_for_job, release_held, release_unless_locked},
    status::{ending::Pending, sql::Write, tags::Tagged},
};

/// Time after which a waiting release gives up its turn, in case the database has vanished.
const MAX_TURN: Duration = Duration::from_secs(120);

/// Time for which one try waits for a locked key, and the pause after a failed try.
const PATIENCE: Duration = Duration::from_secs(1);

/// Releases keys. Its clones share the turn to wait for a lock.
#[derive_where::derive_where(Clone)]
pub(crate) struct Releaser<DB: Database> {
    pool: Pool<DB>,
    turn: Arc<Semaphore>,
    cancelled: Pending,
}

impl<DB: Database> Releaser<DB> {
    pub(crate) fn new(pool: Pool<DB>) -> Self {
        Releaser { pool, turn: Arc::new(Semaphore::new(1)), cancelled: Pending::default() }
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
    pub(crate) fn release_cancelled(
        &self,
        scope: &Arc<str>,
        application: Option<&Arc<Application>>,
        cancellations: &[Cancellation],
    ) {
        if self.cancelled.add(application, cancellations) {
            tokio::spawn(self.clone().work_off_cancelled(scope.clone()));
        }
    }

    async fn work_off_cancelled(self, scope: Arc<str>) {
        while let Some(cancelled) = self.cancelled.take() {
            let queues = cancelled.application.map_or(QueueNames::UNKNOWN, |application| application.queues);
            while let Err(error) = self.free(&cancelled.cancellations, &scope, queues).await
                && !self.pool.is_closed()
            {
                warn!(%error, "cannot find the unique keys of cancelled jobs; retrying");
                sleep(PATIENCE).await;
            }
        }
    }

    /// Frees the keys of the jobs to which a page of cancellations applies. It counts only within its application.
    /// A key that stays locked for a second is left to a task.
    pub(crate) async fn free(
        &self,
        cancellations: &[Cancellation],
        scope: &str,
        queues: QueueNames,
    ) -> Result<()> {
        let is_own = |own: &str, queue: &str| own == scope && queues.covers(queue);
        // The outbox may have a scope that this part doesn't know. A generated id belongs to one application.
        let (generated, chosen): (Vec<_>, Vec<_>) = cancellations
            .iter()
            .map(|it| it.key)
            .partition(|id| scope.is_empty() && id.get_version_num() == 7);
        self.free_keys_of(&generated, &|_, _| true).await?;
        self.free_keys_of(&chosen, &is_own).await?;
        let mut tagged = Tagged::find(&self.pool, cancellations).await?;
        while let Some(job_ids) = tagged.next(&self.pool).await? {
            self.free_keys_of(&job_ids, &is_own).await?;
        }
        Ok(())
    }

    async fn free_keys_of(
        &self,
        job_ids: &[Uuid],
        is_own: &(impl Fn(&str, &str) -> bool + Sync),
    ) -> Result<()> {
        if job_ids.is_empty() {
            return Ok(());
        }
        let freeing = transact!(Write::begin(&self.pool), |connection| {
            let is_migrated = is_migrated::<DB>(connection, Table::Once).await?;
            if is_migrated {
                release_held::<DB>(connection, job_ids, is_own).await
            } else {
                Ok(Default::default())
            }
        });
        for (name, job_id) in within(STORE_TIMEOUT, freeing).await? {
            let _ = timeout(PATIENCE, self.spawn_release(name, job_id)).await;
        }
        Ok(())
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
