//! queuey on RabbitMQ.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use anyhow::Result;
use queuey::{backend::Operate, prelude::*};

use crate::work::{Framework, Handler, Noop};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
pub(crate) enum Bench {
    Plain,
    #[queue(kind = "quorum", prefetch = "auto")]
    Auto,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Plain, name = "bench.plain")]
pub(crate) struct Plain(Noop);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Auto, name = "bench.auto")]
pub(crate) struct Auto(Noop);

/// A job type that puts the payload on its own queue.
pub(crate) trait Wrapper: Job<Queue = Bench> {
    const WRAP: fn(Noop) -> Self;
    const UNWRAP: fn(Self) -> Noop;
}

impl Wrapper for Plain {
    const WRAP: fn(Noop) -> Self = Plain;
    const UNWRAP: fn(Self) -> Noop = |job| job.0;
}

impl Wrapper for Auto {
    const WRAP: fn(Noop) -> Self = Auto;
    const UNWRAP: fn(Self) -> Noop = |job| job.0;
}

pub(crate) struct Queuey<J> {
    url: String,
    producer: Producer<Bench, RabbitMqBackend>,
    job: PhantomData<J>,
}

impl<J> Queuey<J> {
    pub(crate) async fn new(url: &str) -> Result<Self> {
        let backend = Arc::new(RabbitMqBackend::connect(url).await?);
        Ok(Queuey { url: url.into(), producer: Producer::new(backend).await?, job: PhantomData })
    }
}

impl<J: Wrapper> Framework for Queuey<J> {
    async fn enqueue(&self, job: Noop) -> Result<()> {
        self.producer.enqueue(&J::WRAP(job)).await?;
        Ok(())
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        for enqueued in self.producer.enqueue_many(&Vec::from_iter(jobs.into_iter().map(J::WRAP))).await {
            enqueued?;
        }
        Ok(())
    }

    async fn work(
        &self,
        slots: usize,
        handler: Arc<Handler>,
        until: impl Future<Output = ()> + Send,
    ) -> Result<()> {
        let handler = FnHandler::<J, _>::with(handler, |handler: Arc<Handler>, job, _| async move {
            handler.run(J::UNWRAP(job)).await;
            Ok(())
        });
        let worker = Worker::<Bench, _>::builder(Arc::new(RabbitMqBackend::connect(&self.url).await?))
            .queues(&[J::QUEUE])
            .handler(handler)
            .concurrency(slots)
            .close_backend_on_shutdown(true)
            .build()
            .await?;
        let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
        until.await;
        handle.shutdown();
        running.await??;
        Ok(())
    }

    async fn clear(&self) -> Result<()> {
        // The jobs of a stopped worker may return after the first purge.
        while self.producer.backend().purge(J::QUEUE.name()).await? > 0 {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }
}
