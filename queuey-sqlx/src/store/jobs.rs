//! The calls that read or steer jobs after their enqueue.

use std::fmt;

use queuey_core::{
    Job, QueueSet,
    status::{Status, Tracked},
};
use uuid::Uuid;

use crate::{Result, database::Database, store::Store};

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Returns the status of a tracked job, or `None` if it is unknown. [`Tracker::status`](crate::Tracker::status) has the details.
    pub async fn status<J: Tracked>(&self, id: Uuid) -> Result<Option<Status<J::Answer>>> {
        self.tracker.status::<J>(id).await
    }

    /// Cancels a job in all workers, and frees its unique key. [`Producer::cancel`](queuey_core::Producer::cancel) has the details.
    ///
    /// # Errors
    ///
    /// [`Error::Queue`](crate::Error::Queue) if no worker was ever built with `control(true)`, or if the broker fails.
    pub async fn cancel(&self, id: Uuid) -> Result<()> {
        Ok(self.producer.cancel(id).await?)
    }

    /// [Cancels](Self::cancel) several jobs, with one wait for all.
    pub async fn cancel_many(&self, ids: &[Uuid]) -> Result<()> {
        Ok(self.producer.cancel_many(ids).await?)
    }

    /// [Cancels](Self::cancel) all jobs that were enqueued with this [tag](queuey_core::EnqueueOptions::tag) before the call.
    pub async fn cancel_tag(&self, tag: impl AsRef<str>) -> Result<()> {
        Ok(self.producer.cancel_tag(tag).await?)
    }

    /// Sets the number of jobs of a key that run at once. Zero pauses the key, and `None` restores the limit of `J`.
    /// [`Tracker::set_concurrency`](crate::Tracker::set_concurrency) has the details.
    pub fn set_concurrency<J: Job>(
        &self,
        key: impl fmt::Display,
        limit: Option<u32>,
    ) -> impl Future<Output = Result<()>> + Send {
        self.tracker.set_concurrency::<J>(key, limit)
    }
}
