//! queuey on RabbitMQ.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use anyhow::Result;
use queuey::{WorkerBuilder, metrics::Metrics, operate::Operate, prelude::*};
use queuey_sqlx::Store;
use riverqueue::sqlx::{self, PgPool, Postgres};

use crate::{
    servers::Urls,
    work::{Framework, Handler, Noop},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
pub(crate) enum Bench {
    Plain,
    Auto,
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
    store: Option<Store<Bench, Postgres>>,
    producer: Producer<Bench>,
    job: PhantomData<J>,
}

impl<J> Queuey<J> {
    /// With a pool, the producer and the worker are those of a `Store`.
    pub(crate) async fn new(url: &str, pool: Option<PgPool>) -> Result<Self> {
        let backend = queuey::connect(url).await?;
        let (producer, store) = match pool {
            Some(pool) => Store::start(pool, backend).await.map(|it| (it.producer.clone(), Some(it)))?,
            None => (Producer::new(backend).await?, None),
        };
        Ok(Queuey { url: url.into(), store, producer, job: PhantomData })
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
        let backend = queuey::connect(&self.url).await?;
        let builder = match &self.store {
            Some(store) => {
                sqlx::query("ANALYZE queuey_jobs").execute(&store.pool).await?;
                store.worker_on(backend)
            }
            None => Worker::builder(backend),
        };
        let builder = builder
            .queues(&[J::QUEUE])
            .allow_missing_handlers()
            .handler(handler)
            .close_backend_on_shutdown(true);
        run(builder.concurrency(slots), until).await
    }

    async fn clear(&self) -> Result<()> {
        purge(&self.url, J::QUEUE).await?;
        if let Some(store) = &self.store {
            sqlx::query("TRUNCATE queuey_jobs, queuey_once").execute(&store.pool).await?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "order")]
struct Order(Noop);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "export", concurrency = 1)]
struct Export(Noop);

/// A program that follows the checklist for production, and enqueues through the outbox.
pub(crate) struct Checked {
    store: Store<Shop, Postgres>,
    url: String,
    limits: Limits,
}

/// The part of a program's jobs that has a concurrency.
#[derive(Clone, Copy)]
pub(crate) enum Limits {
    None,
    /// The worker has such a type, so its tracker checks the keys. No job has that type.
    OtherType,
    AllJobs,
}

impl Checked {
    pub(crate) async fn new(url: &str, pool: PgPool) -> Result<Self> {
        let options = RabbitMqOptions::default().observer(Metrics::new());
        let store = Store::start(pool, Arc::new(RabbitMqBackend::with_options(url, options).await?)).await?;
        Ok(Checked { store, url: url.into(), limits: Limits::None })
    }

    /// Starts the program on the pool of `Store::connect`.
    pub(crate) async fn connect(urls: &Urls) -> Result<Self> {
        Self::new(&urls.rabbitmq, Store::<Shop, Postgres>::open_pool(&urls.postgres).await?).await
    }

    pub(crate) fn with_limits(self, limits: Limits) -> Self {
        Checked { limits, ..self }
    }

    pub(crate) async fn enqueue_delayed(&self, jobs: Vec<Noop>, delay: Duration) -> Result<()> {
        let jobs = Vec::from_iter(jobs.into_iter().map(Order));
        self.store.enqueue_many_with(&jobs, EnqueueOptions::after(delay)).await?;
        Ok(())
    }
}

impl Framework for Checked {
    async fn enqueue(&self, job: Noop) -> Result<()> {
        self.enqueue_many(vec![job]).await
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        let mut tx = self.store.pool.begin().await?;
        let enqueuer = &self.store;
        match self.limits {
            Limits::AllJobs => {
                enqueuer.on(&mut tx).enqueue_many(&Vec::from_iter(jobs.into_iter().map(Export))).await?
            }
            _ => enqueuer.on(&mut tx).enqueue_many(&Vec::from_iter(jobs.into_iter().map(Order))).await?,
        };
        Ok(tx.commit().await?)
    }

    async fn work(
        &self,
        slots: usize,
        handler: Arc<Handler>,
        until: impl Future<Output = ()> + Send,
    ) -> Result<()> {
        let order =
            FnHandler::<Order, _>::with(handler.clone(), |handler: Arc<Handler>, job: Order, _| async move {
                handler.run(job.0).await;
                Ok(())
            });
        let export =
            FnHandler::<Export, _>::with(handler, |handler: Arc<Handler>, job: Export, _| async move {
                handler.run(job.0).await;
                Ok(())
            });
        let builder = self.store.worker().handler(order).control(true).observer(Metrics::new());
        let builder = match self.limits {
            Limits::None => builder.allow_missing_handlers(),
            Limits::OtherType | Limits::AllJobs => builder.handler(export),
        };
        run(builder.concurrency(slots), until).await
    }

    async fn clear(&self) -> Result<()> {
        self.store.stop().await;
        purge(&self.url, Shop::Orders).await
    }
}

async fn run<Q: QueueSet>(builder: WorkerBuilder<Q>, until: impl Future<Output = ()>) -> Result<()> {
    let worker = builder.build().await?;
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
    until.await;
    handle.shutdown();
    running.await??;
    Ok(())
}

pub(crate) async fn purge(url: &str, queue: impl QueueSet) -> Result<()> {
    let backend = RabbitMqBackend::connect(url).await?;
    // The jobs of a stopped worker may return after the first purge.
    while backend.purge(queue.name()).await? > 0 {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}
