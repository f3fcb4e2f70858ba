//! Lists the waiting jobs of a store in a test.

use std::collections::BTreeMap;

use queuey_core::{Job, MemoryBackend, QueueSet, SameSet, store::is_name_of};

use crate::{
    Result,
    database::{Database, Mode, Transaction, transact},
    store::Store,
    table::outbox::{
        self,
        selection::{Selection, label},
    },
};

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Returns the jobs of type `J` that wait in the outbox or in `backend`, the oldest first. It is meant for tests:
    /// `assert_eq!(store.enqueued::<SendMail>(&backend).await?, [SendMail { to }])`.
    ///
    /// The result is the same whether or not the relay has published a job. It includes delayed and held jobs. It lacks the
    /// jobs that a worker has received, the later jobs of a chain, and the follow-ups of an open group. To see uncommitted
    /// jobs, call [`store.on(transaction).enqueued`](crate::OnConnection::enqueued).
    ///
    /// # Errors
    ///
    /// [`Error::Database`](crate::Error::Database) if the query fails, and [`Error::Queue`](crate::Error::Queue) if a payload
    /// doesn't fit `J`.
    ///
    /// # Panics
    ///
    /// Panics if the store's queues were never declared on `backend`.
    pub async fn enqueued<J: Job<Queue: SameSet<Q>>>(&self, backend: &MemoryBackend) -> Result<Vec<J>> {
        transact!(&self.tracker.statuses.pool, Mode::Read, |tx| self.read_enqueued(tx, backend).await).await
    }

    /// Reads the places in the order in which a job passes them, so that a moving job is found at least once.
    pub(super) async fn read_enqueued<J: Job>(
        &self,
        tx: &mut Transaction<'_>,
        backend: &MemoryBackend,
    ) -> Result<Vec<J>> {
        let mut selection = Selection::of_scope(Some(&self.outbox.scope));
        selection.only = Some(Q::all().iter().map(|queue| label(queue.name())).collect());
        let rows = outbox::read_all(tx, &selection).await?;
        let mut found = Vec::from_iter(rows.into_iter().filter_map(|row| row.job));
        for &queue in Q::all() {
            found.extend(backend.deferred(queue));
            found.extend(backend.pending(queue));
        }
        found.retain(|job| is_name_of::<J>(&job.job_type));
        let by_age = BTreeMap::from_iter(found.iter().map(|job| ((job.enqueued_at_ms, job.job_id), job)));
        by_age.values().map(|job| Ok(job.decode()?)).collect()
    }
}
