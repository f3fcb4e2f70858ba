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

use super::{
    batch::{Reply, Request, batcher},
    cancelled::may_be_of_tag,
};
use crate::{
    Database, Result,
    db::{Step, TIMEOUT, Table, batcher::Batcher, migration::is_migrated, transact, within},
    once::keys::{UniqueChange, release_held},
    status::{ending::Pending, sql::Write, tags::Tagged},
};

/// Time after which a waiting release gives up its turn, in case the database has vanished.
const MAX_TURN: Duration = Duration::from_secs(120);

/// Time for which one try waits for a locked key, and the pause after a failed try.
const PATIENCE: Duration = Duration::from_secs(1);

/// Pauses before the further searches for a cancelled tag, whose jobs may have been uncommitted at first.
const LATER_SEARCHES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];

/// Releases keys. Its clones share the turn to wait for a lock.
#[derive_where::derive_where(Clone)]
pub(crate) struct Releaser<DB: Database> {
    pool: Pool<DB>,
    pub(super) batches: Arc<Batcher<Request>>,
    turn: Arc<Semaphore>,
    cancelled: Pending,
}

impl<DB: Database> Releaser<DB> {
    pub(crate) fn new(pool: Pool<DB>) -> Self {
        Self::for_claims(pool, Duration::MAX)
    }

    pub(super) async fn flush(&self) {
        self.batches.flush().await;
    }

    /// Creates a releaser whose batches also carry claims that last at least `lease`.
    pub(super) fn for_claims(pool: Pool<DB>, lease: Duration) -> Self {
        let (batches, turn) = (batcher(&pool, lease), Arc::new(Semaphore::new(1)));
        Releaser { pool, batches, turn, cancelled: Pending::default() }
    }

    /// Changes a key if this job holds it. Logs a failure, and returns its event.
    pub(super) async fn try_change(&self, change: &UniqueChange) -> Result<(), &'static str> {
        let job_id = change.job_id;
        match self.change(change).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                warn!(%job_id, "an open transaction has locked the job's unique key; retrying until it ends");
                Err("locked")
            }
            Err(error) => {
                warn!(%job_id, error, "cannot release the job's unique key; retrying");
                Err("error")
            }
        }
    }

    /// Releases a key in a task, because an open transaction can outlast the time limit of a hook.
    pub(crate) fn spawn_release(&self, name: &str, job_id: Uuid) -> JoinHandle<()> {
        let (releaser, change) = (self.clone(), UniqueChange::new(name, job_id, None));
        let releasing = async move {
            let Some(change) = change else { return };
            while releaser.try_change(&change).await.is_err() && !releaser.pool.is_closed() {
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
        self.search(scope, application, cancellations);
        let tags = Vec::from_iter(cancellations.iter().copied().filter(may_be_of_tag));
        if let Some(application) = application.filter(|_| !tags.is_empty()) {
            let (releaser, scope, application) = (self.clone(), scope.clone(), Arc::downgrade(application));
            tokio::spawn(async move {
                for pause in LATER_SEARCHES {
                    sleep(pause).await;
                    let Some(application) = application.upgrade() else { return };
                    releaser.search(&scope, Some(&application), &tags);
                }
            });
        }
    }

    fn search(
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
        while let Some(job_ids) = tagged.next_holders(&self.pool).await? {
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
        for (name, job_id) in within(TIMEOUT, freeing).await? {
            let _ = timeout(PATIENCE, self.spawn_release(&name, job_id)).await;
        }
        Ok(())
    }

    /// Changes a key if this job holds it. Returns `false` if the key stays locked.
    async fn change(&self, change: &UniqueChange) -> Result<bool, String> {
        let request = Request { unique: Some(*change), ..Request::default() };
        Ok(!commit(&self.batches, request).await?.is_locked || self.wait_for(*change).await)
    }

    /// Changes a locked key, and waits a moment for that. Returns `true` on success.
    async fn wait_for(&self, change: UniqueChange) -> bool {
        let pool = self.pool.clone();
        let waiting = async {
            let turn = self.turn.clone().acquire_owned().await;
            let releasing = within(MAX_TURN, async move {
                let (_turn, mut step) = (turn, Step::begin(&pool).await?);
                let [limit, restore] = DB::LIMIT_LOCK_WAITS.map_or([None; 2], |scripts| scripts.map(Some));
                if let Some(limit) = limit {
                    DB::script(step.connection(), limit).await?;
                }
                let released = change.apply::<DB>(step.connection()).await;
                if let Some(restore) = restore {
                    DB::script(step.connection(), restore).await?;
                }
                step.finish(released).await
            });
            // A failure is usually the server's lock timeout. The next try reports any other cause.
            matches!(tokio::spawn(releasing).await, Ok(Ok(())))
        };
        timeout(PATIENCE, waiting).await.unwrap_or(false)
    }
}

/// Waits for the commit of a request, but no longer than for one transaction.
pub(super) async fn commit(batches: &Arc<Batcher<Request>>, request: Request) -> Result<Reply, String> {
    timeout(TIMEOUT, batches.request(request)).await.map_err(|_| "the database has not replied in time")?
}
