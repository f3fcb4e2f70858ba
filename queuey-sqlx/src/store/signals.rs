//! The calls that end the wait of a job or of a key.

use std::fmt;

use queuey_core::{Job, QueueSet, SameSet, Signalled, status::SignalReceipt, store::KeyLimit};
use uuid::Uuid;

use crate::{
    Result,
    database::{Database, LockWait},
    feature::{concurrency::upkeep::resume_key, status::recipient::address_of},
    store::Store,
    table::limits::ScopedKey,
};

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Sends a signal in a transaction of its own, which it repeats after a deadlock.
    /// [`store.on(transaction).signal`](crate::OnConnection::signal) has the details.
    pub async fn signal<J: Signalled<Queue: SameSet<Q>>>(
        &self,
        id: Uuid,
        name: &str,
        value: &J::Signal,
    ) -> Result<SignalReceipt> {
        let pool = &self.tracker.statuses.pool;
        let sending = || async {
            let mut tx = self.begin_enqueue(LockWait::Full).await?;
            let result = self.outbox.signal::<J>((&mut tx, pool), id, name, value).await;
            self.finish_enqueue(tx, result).await
        };
        pool.repeat_while_locked(LockWait::Full, sending).await
    }

    /// Lets the deadline of a wait pass now. Returns `false` unless the job waits under this name. It is meant for tests, between two
    /// calls of [`run_all`](Self::run_all).
    pub async fn pass_deadline<J: Signalled<Queue: SameSet<Q>>>(&self, id: Uuid, name: &str) -> Result<bool> {
        let pool = &self.tracker.statuses.pool;
        let mut tx = self.begin_enqueue(LockWait::Full).await?;
        let passing = async {
            let address = address_of::<J>((&mut tx, pool), &self.outbox.scope, id, name).await?;
            address.pass_deadline(&mut tx).await
        };
        let result = passing.await;
        self.finish_enqueue(tx, result).await
    }

    /// Ends the pause that [`JobError::key_limited`](queuey_core::JobError::key_limited) has given a key of `concurrency_by`, so
    /// that its held jobs start at once. Returns `false` if the key wasn't paused.
    ///
    /// A job type without `concurrency_by` fails to compile. One with `rate_by` pauses its rate key instead, which this call leaves alone.
    pub fn resume_key<J: Job<Queue: SameSet<Q>>>(
        &self,
        key: impl fmt::Display,
    ) -> impl Future<Output = Result<bool>> + Send {
        const {
            assert!(
                matches!(J::JOB_CONCURRENCY, Some(concurrency) if concurrency.has_key),
                "`resume_key` needs a job with `#[job(concurrency_by = ...)]`"
            );
        };
        let key = KeyLimit::of::<J>(|| Some(key.to_string()))
            .map(|key| ScopedKey::new(Some(&self.outbox.scope), key));
        async move {
            let Some(key) = key else { return Ok(false) };
            let was_paused = resume_key(&self.tracker.statuses.pool, key.id).await?;
            if was_paused && let Some(relay) = &*self.relay.lock() {
                relay.wake();
            }
            Ok(was_paused)
        }
    }
}
