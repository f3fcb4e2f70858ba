//! Cancels the jobs of a producer's queue set.

use tracing::warn;
use uuid::Uuid;

use crate::{
    BoxFuture, Producer, QueueSet, Result,
    cancel::{append_records, records},
    clock::now_ms,
    control::{SetNames, find_log},
};

impl<Q: QueueSet> Producer<Q> {
    /// Cancels a job in all workers that follow the [cancel log](crate::WorkerBuilder::control), including workers
    /// that start later. The call takes about 350 ms. After `Ok`, the job no longer starts.
    ///
    /// A running job sees [`Cancelled::Requested`](crate::Cancelled::Requested) and is not retried. The call
    /// also returns `Ok` for an unknown id, a finished job and a dead letter. A cancellation is remembered
    /// for 400 days.
    ///
    /// A producer [with a tracker](Self::with_tracker) frees the job's unique key before it returns, unless the key is
    /// locked or the database is down. Otherwise the workers do that. The outbox of the same store takes the key regardless.
    /// Under the same conditions, no signal for the job counts after the call, even if no worker runs.
    ///
    /// A running batch handler sees the cancellation only in that job's context. On an ordered queue, the
    /// key's next job runs without waiting for the cancelled job's retry delay. `assert_settled!` sees a
    /// cancelled job as `Discarded`.
    ///
    /// # Errors
    ///
    /// [`Error::CannotCancel`](crate::Error::CannotCancel) if no worker was ever built with `control(true)`,
    /// or if the job is due in more than 390 days. Otherwise an error of the broker or the connection.
    ///
    /// The call reads the due time from the id, so it can't check an id that you chose. Such a job, or one that a pause
    /// or a chain delays, runs if it still waits when its cancellation ends.
    ///
    /// # Cancel safety
    ///
    /// After a dropped future or a connection error, the job may be cancelled. Repeating the call is safe.
    pub fn cancel(&self, id: Uuid) -> BoxFuture<'static, Result<()>> {
        self.cancel_many(&[id])
    }

    /// Cancels several jobs like [`cancel`](Self::cancel), with one wait for all.
    ///
    /// # Errors
    ///
    /// See [`cancel`](Self::cancel).
    pub fn cancel_many(&self, ids: &[Uuid]) -> BoxFuture<'static, Result<()>> {
        self.cancel_jobs(ids, &[])
    }

    /// Cancels all jobs that were enqueued with this [tag](crate::EnqueueOptions::tag) before the call, like
    /// [`cancel`](Self::cancel). The clocks of the producers decide which came first.
    ///
    /// # Errors
    ///
    /// See [`cancel`](Self::cancel).
    pub fn cancel_tag(&self, tag: impl AsRef<str>) -> BoxFuture<'static, Result<()>> {
        self.cancel_jobs(&[], &[tag.as_ref()])
    }

    fn cancel_jobs(&self, ids: &[Uuid], tags: &[&str]) -> BoxFuture<'static, Result<()>> {
        let backend = self.backend().clone();
        let known_log = self.control_log.clone();
        let records = records(ids, tags, now_ms());
        let tracked =
            self.publisher.tracker.clone().and_then(|it| Some((it, records.as_ref().ok()?.clone())));
        Box::pin(async move {
            let log = match known_log.get() {
                Some(log) => log.clone(),
                None => find_log(&*backend, &SetNames::of::<Q>()).await?,
            };
            append_records(&*backend, &log, records).await?;
            known_log.get_or_init(|| log);
            if let Some(((tracker, set), records)) = tracked
                && let Err(error) = tracker.record_cancelled(set, &records).await
            {
                warn!(%error, "cannot free the unique keys of cancelled jobs, or end their waits for signals; the workers will do that");
            }
            Ok(())
        })
    }
}
