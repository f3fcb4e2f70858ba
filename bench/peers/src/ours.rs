//! queuey on RabbitMQ.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use anyhow::Result;
use queuey::{backend::Operate, prelude::*};
use queuey_sqlx::{Tracker, migrate};
use riverqueue::sqlx::{self, PgPool, postgres::PgPoolOptions};

use crate::{
    river::TUNED_CONNECTIONS,
    work::{Framework, Handler, Noop},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
pub(crate) enum Bench {
    Plain,
    #[queue(kind = "quorum", prefetch = "auto")]
    Auto,
    #[queue(kind = "quorum", prefetch = "auto")]
    Tracked,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Plain, name = "bench.plain")]
pub(crate) struct Plain(Noop);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Auto, name = "bench.auto")]
pub(crate) struct Auto(Noop);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Tracked, name = "bench.tracked", tracked)]
pub(crate) struct Tracked(pub(crate) Noop);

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

impl Wrapper for Tracked {
    const WRAP: fn(Noop) -> Self = Tracked;
    const UNWRAP: fn(Self) -> Noop = |job| job.0;
}

pub(crate) struct Queuey<J> {
    url: String,
    /// `None` unless the jobs are tracked.
    pool: Option<PgPool>,
    producer: Producer<Bench, RabbitMqBackend>,
    job: PhantomData<J>,
}

impl<J> Queuey<J> {
    pub(crate) async fn new(url: &str) -> Result<Self> {
        let backend = Arc::new(RabbitMqBackend::connect(url).await?);
        Ok(Queuey { url: url.into(), pool: None, producer: Producer::new(backend).await?, job: PhantomData })
    }

    /// Adds a tracker, with as many connections as River has.
    pub(crate) async fn tracking(self, postgres: &str) -> Result<Self> {
        let pool = PgPoolOptions::new().max_connections(TUNED_CONNECTIONS).connect(postgres).await?;
        migrate(&pool).await?;
        Ok(Queuey {
            producer: self.producer.with_tracker(Tracker::new(pool.clone())),
            pool: Some(pool),
            ..self
        })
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
        let mut builder = Worker::<Bench, _>::builder(Arc::new(RabbitMqBackend::connect(&self.url).await?));
        if let Some(pool) = &self.pool {
            sqlx::query("ANALYZE queuey_jobs").execute(pool).await?;
            builder = builder.layer(Tracker::new(pool.clone()));
        }
        let worker = builder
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
        if let Some(pool) = &self.pool {
            sqlx::query("TRUNCATE queuey_jobs").execute(pool).await?;
        }
        Ok(())
    }
}
