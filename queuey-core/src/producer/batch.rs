//! Jobs of different types that are enqueued together.

use std::{fmt, marker::PhantomData, sync::Arc};

use futures_util::future::{join, join_all};
use uuid::Uuid;

use crate::{
    BoxFuture, Chain, EnqueueOptions, Job, QueueSet, Result, SameSet,
    job::uniqueness::NotUnique,
    producer::{
        options::PublishMode,
        publisher::Publisher,
        results::{BulkResults, log_failures, require_all},
        rounds::Prepared,
    },
};

/// Jobs of a queue set that are enqueued together. Their types may differ. Created by
/// [`Producer::batch`](crate::Producer::batch).
#[must_use = "a batch is enqueued by `try_enqueue()` or `enqueue()`"]
pub struct BulkEnqueue<Q> {
    publisher: Arc<Publisher>,
    jobs: Vec<(Prepared, PublishMode)>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: 'static> BulkEnqueue<Q> {
    pub(super) fn new(publisher: Arc<Publisher>) -> Self {
        BulkEnqueue { publisher, jobs: Vec::new(), set: PhantomData }
    }

    /// Adds a job without a delay.
    pub fn job<J>(self, job: &J) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.job_with(job, EnqueueOptions::now())
    }

    /// Adds a job with options.
    pub fn job_with<J>(mut self, job: &J, options: EnqueueOptions) -> Self
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let (envelope, mode) = self.publisher.prepare(job, options);
        self.jobs.push((Prepared::new(job, envelope), mode));
        self
    }

    /// Adds a chain. Its result is the id of its first job.
    pub fn chain(mut self, chain: Chain<Q>) -> Self
    where
        Q: QueueSet,
    {
        let key = chain.first_key();
        let (first, mode, _) = chain.assemble();
        let envelope = self.publisher.hooks.apply(first);
        self.jobs.push((Prepared { envelope, key }, mode));
        self
    }

    /// Enqueues all jobs, and returns their ids in order.
    ///
    /// # Errors
    ///
    /// [`Error::Incomplete`](crate::Error::Incomplete) with the results of [`enqueue`](Self::enqueue), if any job fails.
    /// The other jobs are enqueued.
    pub fn try_enqueue(self) -> BoxFuture<'static, Result<Vec<Uuid>>> {
        require_all(self.enqueue())
    }

    /// Enqueues all jobs, and resolves when the broker has confirmed or rejected each of them. The results
    /// have the order of the jobs. A job that fails stops only the later undelayed jobs of its key, as in
    /// [`enqueue_many`](crate::Producer::enqueue_many).
    pub fn enqueue(self) -> BoxFuture<'static, BulkResults> {
        let mut indices = Vec::new();
        let mut now = Vec::new();
        let mut later = Vec::new();
        for (index, (job, mode)) in self.jobs.into_iter().enumerate() {
            if let PublishMode::Now = mode {
                indices.push(index);
                now.push(job);
            } else {
                let publishing = self.publisher.clone().publish(job.envelope, mode);
                later.push(async move { (index, publishing.await) });
            }
        }
        let now = self.publisher.publish_many(&mut now.into_iter());
        log_failures(Box::pin(async move {
            let (now, later) = join(now, join_all(later)).await;
            let mut results: Vec<_> = indices.into_iter().zip(now).chain(later).collect();
            results.sort_by_key(|(index, _)| *index);
            results.into_iter().map(|(_, result)| result).collect()
        }))
    }
}

impl<Q> fmt::Debug for BulkEnqueue<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BulkEnqueue").field("jobs", &self.jobs.len()).finish_non_exhaustive()
    }
}
