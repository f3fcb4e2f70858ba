//! BullMQ on Redis.

use std::sync::Arc;

use anyhow::Result;
use bullmq::{
    BulkJob, Job, Queue, QueueOptions, Worker, WorkerOptions, options::RedisConnectionOptions,
    types::RemoveOnFinish, worker::CancellationToken,
};
use serde::Deserialize;

use crate::work::{Framework, Handler, Noop};

const NAME: &str = "bench";

pub(crate) struct Bull {
    connection: RedisConnectionOptions,
    queue: Queue,
    /// True if finished jobs are removed.
    is_tuned: bool,
}

impl Bull {
    pub(crate) async fn new(url: &str, is_tuned: bool) -> Result<Self> {
        let connection = RedisConnectionOptions { url: url.into(), ..Default::default() };
        let options = QueueOptions { connection: connection.clone(), ..Default::default() };
        Ok(Bull { connection, queue: Queue::with_options(NAME, options).await?, is_tuned })
    }
}

impl Framework for Bull {
    async fn enqueue(&self, job: Noop) -> Result<()> {
        self.queue.add(NAME, job).await?;
        Ok(())
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        self.queue.add_bulk(jobs.into_iter().map(|job| BulkJob::new(NAME, job)).collect()).await?;
        Ok(())
    }

    async fn work(
        &self,
        slots: usize,
        handler: Arc<Handler>,
        until: impl Future<Output = ()> + Send,
    ) -> Result<()> {
        let options = WorkerOptions {
            connection: self.connection.clone(),
            concurrency: slots,
            remove_on_complete: self.is_tuned.then_some(RemoveOnFinish::Bool(true)),
            ..Default::default()
        };
        let process = move |job: Job, _: CancellationToken| {
            let handler = handler.clone();
            async move {
                handler.run(Noop::deserialize(job.data())?).await;
                Ok::<_, bullmq::Error>(serde_json::Value::Null)
            }
        };
        let worker = Worker::with_options(NAME, process, options).await?;
        until.await;
        Ok(worker.close(10_000).await?)
    }

    async fn clear(&self) -> Result<()> {
        Ok(self.queue.obliterate(true, 10_000).await?)
    }
}
