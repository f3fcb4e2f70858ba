//! Writes the rows of an enqueue. On PostgreSQL, one [`series`] has the key, the jobs, their statuses and their tags.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    slice,
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use queuey_core::{Envelope, QueueSet, outbox::OutboxRow, store::SetIdentity};
use tracing::{Instrument, Span, error};

use crate::{
    Result,
    database::{Transaction, series},
    feature::{
        status::adding::{Enqueued, record_enqueued},
        unique::{free_key::FreeKey, request::UniqueEnqueue},
    },
    outbox::Outbox,
    table::{once::unique_keys::KeyChange, outbox, tags::NewTags},
};

impl<Q: QueueSet> Outbox<Q> {
    pub(super) async fn insert(
        &self,
        tx: &mut Transaction<'_>,
        mut jobs: Vec<Envelope>,
        delay: Duration,
    ) -> Result<()> {
        if jobs.iter().any(Envelope::needs_tracker) {
            return Box::pin(self.insert_tracked(tx, jobs, delay)).await;
        }
        self.insert_rows(tx, &mut jobs, delay, self.max_job_size).await
    }

    /// Inserts the outbox rows of jobs, without their statuses.
    pub(crate) async fn insert_rows(
        &self,
        tx: &mut Transaction<'_>,
        jobs: &mut [Envelope],
        delay: Duration,
        max_size: usize,
    ) -> Result<()> {
        let span = self.trace(jobs);
        let rows = rows_of(jobs, delay, max_size)?;
        outbox::insert(tx, &rows, &self.scope, self.is_polled(delay)).instrument(span).await
    }

    /// Adds a unique job if its key and its id are free. After `false`, it has at most locked the key.
    pub(super) async fn insert_if_free(
        &self,
        tx: &mut Transaction<'_>,
        job: &Envelope,
        enqueue: &mut UniqueEnqueue<'_>,
    ) -> Result<bool> {
        let Some(FreeKey { now, name, names, mut inserts }) = enqueue.find_free_key(tx).await? else {
            return Ok(false);
        };
        let mut job = job.clone();
        enqueue.store_key_in(&mut job, name, tx.is_blind().await?);
        let span = self.trace(slice::from_mut(&mut job));
        let mut statuses = Enqueued::of(slice::from_ref(&job), SetIdentity::of::<Q>());
        statuses.postpone(enqueue.delay());
        let row = OutboxRow::from_envelope(&job, enqueue.delay(), usize::MAX)?;
        inserts.extend(statuses.inserts_if_free(now, enqueue.index_of(&job, name, now)));
        inserts.extend(outbox::insert_of(&[row], &self.scope));

        let wanted = inserts.iter().map(|insert| insert.rows).sum();
        let comment = outbox::comment(self.is_polled(enqueue.delay()));
        let written = series::run(tx, comment, inserts).instrument(span).await?;
        if written < wanted {
            for name in names.iter().take(written) {
                KeyChange::release(*name, job.job_id).apply(tx).await?;
            }
        }
        Ok(written == wanted)
    }

    async fn insert_tracked(
        &self,
        tx: &mut Transaction<'_>,
        mut jobs: Vec<Envelope>,
        delay: Duration,
    ) -> Result<()> {
        let span = self.trace(&mut jobs);
        let rows = rows_of(&jobs, delay, self.max_job_size)?;
        let Some(now) = outbox::time_for_series(tx, &rows).await? else {
            outbox::insert(tx, &rows, &self.scope, self.is_polled(delay)).instrument(span).await?;
            return record_enqueued(tx, &jobs, SetIdentity::of::<Q>(), None).await;
        };
        let statuses = Enqueued::of(&jobs, SetIdentity::of::<Q>());
        let mut inserts = Vec::from_iter(outbox::insert_of(&rows, &self.scope));
        inserts.extend(statuses.inserts_if_free(now, NewTags::default()));

        let wanted = inserts.iter().map(|insert| insert.rows).sum();
        if series::run(tx, outbox::comment(self.is_polled(delay)), inserts).instrument(span).await? < wanted {
            statuses.complete(tx, now).await?;
        }
        Ok(())
    }

    /// Counts an insert, and returns `true` if a relay of this process polls for it.
    pub(super) fn is_polled(&self, delay: Duration) -> bool {
        self.has_enqueued.store(true, Relaxed);
        self.stream.as_ref().is_some_and(|stream| stream.join(delay))
    }

    /// Stores the caller's trace context in jobs, and returns the span of their enqueue.
    pub(crate) fn trace(&self, envelopes: &mut [Envelope]) -> Span {
        if envelopes.is_empty() {
            return Span::none();
        }
        let Some(propagator) = &self.propagator else {
            return Span::none();
        };
        let Ok((span, trace)) = catch_unwind(AssertUnwindSafe(|| propagator.enqueue(envelopes))) else {
            error!("the propagator panicked; the jobs are enqueued without a trace");
            return Span::none();
        };
        envelopes.iter_mut().for_each(|envelope| envelope.trace.clone_from(&trace));
        span
    }
}

fn rows_of(jobs: &[Envelope], delay: Duration, max_size: usize) -> Result<Vec<OutboxRow>> {
    jobs.iter().map(|job| Ok(OutboxRow::from_envelope(job, delay, max_size)?)).collect()
}
