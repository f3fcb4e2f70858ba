//! A worker's changes of unique keys, which an open transaction may have locked.
//!
//! A waiting statement keeps its connection, so only one change at a time waits for a lock. Without any wait,
//! overlapping transactions could keep a busy key locked forever. A release that finds its key locked leaves a knock,
//! so no later enqueue relies on its job. If the worker stops before the release, a relay frees the key.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::{
    BoxFuture, JobError,
    store::{Application, Cancellation, SetIdentity, postponed},
};
use tokio::{
    sync::Semaphore,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{Instrument, warn};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        LockWait, Mode, Pool, Transaction,
        batcher::{Batcher, Request, Storage},
        transact,
    },
    feature::{
        cancellations::{Pending, TagSearch, may_be_of_tag},
        counters::count_once,
        job_key::JobKey,
        unique::patience::Patience,
    },
    table::{
        once::{knocks, unique_keys, unique_keys::KeyChange},
        owner::KeyOwner,
        tags,
        tags::MarkKind,
    },
};

/// Time for which one try waits for a locked key, and the pause after a failed try.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// Pauses before the further searches for a cancelled tag, whose jobs may have been uncommitted at first.
const LATER_SEARCHES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(60)];

/// Releases keys. Its clones share the turn to wait for a lock.
#[derive(Clone)]
pub(crate) struct Releaser {
    pool: Pool,
    batches: Arc<Batcher<KeyChange>>,
    turn: Arc<Semaphore>,
    patience: Arc<Mutex<Patience>>,
    cancelled: Pending,
}

/// The result of one try to change a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyOutcome {
    /// The key is changed, or its job doesn't hold it.
    Done,
    /// The key is locked. A job that has ended has stored its knock, and so may be acknowledged.
    Locked,
    Failed,
}

struct KeyStorage;

impl Releaser {
    pub(crate) fn new(pool: Pool) -> Self {
        Releaser {
            batches: Batcher::new(&pool, KeyStorage),
            pool,
            turn: Arc::new(Semaphore::new(1)),
            patience: Arc::default(),
            cancelled: Pending::default(),
        }
    }

    /// Lets a failed wait of either releaser count for both, because one transaction may lock the keys of both.
    pub(crate) fn share_patience_with(&mut self, other: &Releaser) {
        self.patience = other.patience.clone();
    }

    /// Returns the result of a job that can't start, because an open transaction relies on its run.
    pub(crate) fn await_commit(&self) -> JobError {
        let delay = self.patience.lock().next_delay(Instant::now());
        postponed(delay, "its unique key can't be released yet, probably because of an open transaction")
    }

    /// Tries to change the key of a job in a worker, and counts a failure.
    pub(crate) async fn try_change_for(&self, job_type: &'static str, change: KeyChange) -> KeyOutcome {
        let outcome = Box::pin(self.try_change(change)).await;
        match outcome {
            KeyOutcome::Done => {}
            KeyOutcome::Locked => count_once(job_type, "locked"),
            KeyOutcome::Failed => count_once(job_type, "error"),
        }
        outcome
    }

    /// Tries to change the key of a job in a worker, and leaves it to a task after a failure.
    pub(crate) async fn change_now_or_later(&self, job_type: &'static str, change: KeyChange) {
        if self.try_change_for(job_type, change).await != KeyOutcome::Done {
            self.change_later(change);
        }
    }

    /// Changes a key in a task that waits for no lock, and so leaves the turn to the jobs.
    pub(crate) fn change_later(&self, change: KeyChange) {
        let releaser = self.clone();
        let changing = async move {
            while !releaser.pool.is_closed() {
                sleep(LOCK_WAIT).await;
                if releaser.try_at_once(change).await == KeyOutcome::Done {
                    return;
                }
            }
        };
        tokio::spawn(changing.in_current_span());
    }

    /// Changes a key in a task, because an outage can outlast the time limit of a hook. The task ends when the key is
    /// changed, or is known to be locked.
    pub(crate) fn spawn_change(&self, change: KeyChange) -> JoinHandle<()> {
        let releaser = self.clone();
        let changing = async move {
            while !releaser.pool.is_closed() {
                match releaser.try_change(change).await {
                    KeyOutcome::Done => return,
                    KeyOutcome::Locked => return releaser.change_later(change),
                    KeyOutcome::Failed => sleep(LOCK_WAIT).await,
                }
            }
        };
        tokio::spawn(changing.in_current_span())
    }

    /// Releases the key of a cancelled copy in a task, unless the database knows that a later copy has taken it.
    pub(crate) fn spawn_release_of_copy(&self, key: JobKey, enqueued_at_ms: u64) -> JoinHandle<()> {
        let releaser = self.clone();
        let releasing = async move {
            let is_taken = transact!(&releaser.pool, Mode::Read, |tx| tags::has_newer_holder(
                tx,
                key.name,
                key.job_id,
                enqueued_at_ms
            )
            .await);
            if !is_taken.await.unwrap_or(false) {
                let _ = releaser.spawn_change(key.release()).await;
            }
        };
        tokio::spawn(releasing.in_current_span())
    }

    /// Releases the keys of cancelled jobs in a task. A delayed job would keep its key until it is due.
    pub(crate) fn release_cancelled(
        &self,
        scope: &Arc<str>,
        application: &Arc<Application>,
        cancellations: &[Cancellation],
    ) {
        self.search(scope, application, cancellations);
        let tags = Vec::from_iter(cancellations.iter().copied().filter(may_be_of_tag));
        if !tags.is_empty() {
            let releaser = self.clone();
            let scope = scope.clone();
            let application = Arc::downgrade(application);
            tokio::spawn(async move {
                for pause in LATER_SEARCHES {
                    sleep(pause).await;
                    let Some(application) = application.upgrade() else { return };
                    releaser.search(&scope, &application, &tags);
                }
            });
        }
    }

    /// Frees the keys of the jobs to which a page of cancellations applies. It counts only within its application.
    /// A key that stays locked for a second is left to a task.
    pub(crate) async fn free(
        &self,
        cancellations: &[Cancellation],
        scope: &str,
        queues: SetIdentity,
    ) -> Result<()> {
        let is_own = |own: &str, owner: &KeyOwner| own == scope && owner.is_covered_by(queues);
        // The outbox may have a scope that this part doesn't know. A generated id belongs to one application.
        let (generated, chosen): (Vec<_>, Vec<_>) = cancellations
            .iter()
            .map(|it| it.key)
            .partition(|id| scope.is_empty() && id.get_version_num() == 7);
        self.free_keys_of(&generated, &|_, _| true).await?;
        self.free_keys_of(&chosen, &is_own).await?;
        let mut search = TagSearch::start(&self.pool, cancellations).await?;
        while let Some((_, mut page)) = search.next_page(MarkKind::Key).await? {
            // A later copy may have taken the key.
            page.retain(|tagged| tagged.enqueued_at >= tagged.newest_at);
            let job_ids = Vec::from_iter(page.iter().map(|tagged| tagged.id));
            self.free_keys_of(&job_ids, &is_own).await?;
        }
        Ok(())
    }

    fn search(&self, scope: &Arc<str>, application: &Arc<Application>, cancellations: &[Cancellation]) {
        if self.cancelled.add(application, cancellations) {
            tokio::spawn(self.clone().work_off_cancelled(scope.clone()));
        }
    }

    async fn work_off_cancelled(self, scope: Arc<str>) {
        while let Some(cancelled) = self.cancelled.take() {
            let queues = cancelled.application.queues;
            while let Err(error) = self.free(&cancelled.cancellations, &scope, queues).await
                && !self.pool.is_closed()
            {
                warn!(%error, "cannot find the unique keys of cancelled jobs; retrying");
                sleep(LOCK_WAIT).await;
            }
        }
    }

    /// Frees the keys of jobs, unless `is_own` refuses a key's scope and queue set.
    async fn free_keys_of(
        &self,
        job_ids: &[Uuid],
        is_own: &(impl Fn(&str, &KeyOwner) -> bool + Sync),
    ) -> Result<()> {
        if job_ids.is_empty() {
            return Ok(());
        }
        let freeing = transact!(&self.pool, Mode::WRITE, |tx| {
            let mut keys = unique_keys::held_by(tx, job_ids).await?;
            keys.retain(|key| is_own(&key.scope, &key.owner));
            let releases = keys.iter().map(|key| KeyChange::release(key.name, key.job_id)).collect();
            unique_keys::change_unless_locked(tx, releases).await
        });
        for release in freeing.await?.blocked {
            let _ = timeout(LOCK_WAIT, self.spawn_change(release)).await;
        }
        Ok(())
    }

    /// Changes a key if its job holds it. Waits a moment for a lock, unless such waits have lately failed.
    async fn try_change(&self, change: KeyChange) -> KeyOutcome {
        let outcome = self.try_at_once(change).await;
        if outcome != KeyOutcome::Locked || !self.patience.lock().allows_wait(Instant::now()) {
            return outcome;
        }
        let has_succeeded = self.wait_for(change).await;
        self.patience.lock().record_wait(has_succeeded, Instant::now());
        if has_succeeded {
            return KeyOutcome::Done;
        }
        let job_id = change.job_id;
        warn!(%job_id, "an open transaction has locked the job's unique key; retrying until it ends");
        KeyOutcome::Locked
    }

    /// Changes a key unless it is locked, and logs a failure.
    async fn try_at_once(&self, change: KeyChange) -> KeyOutcome {
        self.batches.request_in_time(change).await.unwrap_or_else(|error| {
            warn!(job_id = %change.job_id, error, "cannot release the job's unique key; retrying");
            KeyOutcome::Failed
        })
    }

    /// Changes a locked key, and waits a moment for that. Returns `true` on success.
    async fn wait_for(&self, change: KeyChange) -> bool {
        let pool = self.pool.clone();
        let waiting = async {
            let turn = self.turn.clone().acquire_owned().await;
            // A dropped transaction would close its connection.
            let changing = tokio::spawn(async move {
                let _turn = turn;
                transact!(&pool, Mode::Write(LockWait::Second), |tx| change.apply(tx).await).await
            });
            // A failure is usually the server's lock timeout. The next try reports any other cause.
            matches!(changing.await, Ok(Ok(())))
        };
        timeout(LOCK_WAIT, waiting).await.unwrap_or(false)
    }
}

impl Request for KeyChange {
    type Reply = KeyOutcome;

    fn affinity(&self) -> u8 {
        0
    }
}

impl Storage<KeyChange> for KeyStorage {
    fn write<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        changes: &'a [KeyChange],
    ) -> BoxFuture<'a, Result<Vec<KeyOutcome>>> {
        Box::pin(async {
            let locks = unique_keys::change_unless_locked(tx, changes.to_vec()).await?;
            let unrecorded = knocks::knock(tx, &locks.blocked).await?;
            let outcome = |change: &KeyChange| match locks.blocked.contains(change) {
                false => KeyOutcome::Done,
                true if unrecorded.contains(&change.name) => KeyOutcome::Failed,
                true => KeyOutcome::Locked,
            };
            Ok(changes.iter().map(outcome).collect())
        })
    }
}
