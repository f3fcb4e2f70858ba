//! Shared code of the benchmark programs that use queuey.

use std::{future::Future, sync::Arc};

use anyhow::{Result, ensure};
use queuey::prelude::*;

use crate::{
    bare,
    measure::{Tally, in_tasks},
    work::{BenchQueue, made_of},
};

/// Number of tasks that fill a queue before a measurement.
const FILLING: u64 = 512;

pub(crate) type BenchProducer = Producer<BenchQueue>;

pub(crate) async fn connect(url: &str) -> Result<Arc<RabbitMqBackend>> {
    // The baselines delay the jobs of classic queues in hold queues too.
    let options = RabbitMqOptions::default().holds(queuey::rabbitmq_settings::Holds::AsQueue);
    Ok(Arc::new(RabbitMqBackend::with_options(url, options).await?))
}

/// Declares only `queue` and returns a producer.
pub(crate) async fn producer(backend: &Arc<RabbitMqBackend>, queue: BenchQueue) -> Result<BenchProducer> {
    backend.declare(&[queue.config()]).await?;
    Ok(Producer::new_undeclared(backend.clone()))
}

/// Enqueues jobs from a number of tasks, each of which awaits every job before the next.
pub(crate) async fn enqueue<J>(producer: &BenchProducer, tasks: u64, jobs: u64) -> Result<()>
where
    J: Job<Queue = BenchQueue> + From<u64>,
{
    let producer = producer.clone();
    in_tasks(tasks, jobs, move |number| {
        let enqueued = producer.enqueue(&J::from(number));
        async move {
            enqueued.await?;
            Ok(())
        }
    })
    .await
}

/// Declares the queue of `J` and enqueues `jobs` jobs.
pub(crate) async fn fill<J>(url: &str, jobs: u64) -> Result<()>
where
    J: Job<Queue = BenchQueue> + From<u64>,
{
    fill_by::<J>(url, jobs, |producer| producer).await
}

/// Fills a queue like [`fill`], with a producer configured by `equip`.
pub(crate) async fn fill_by<J>(
    url: &str,
    jobs: u64,
    equip: impl FnOnce(BenchProducer) -> BenchProducer,
) -> Result<()>
where
    J: Job<Queue = BenchQueue> + From<u64>,
{
    let backend = connect(url).await?;
    let producer = equip(producer(&backend, J::QUEUE).await?);
    enqueue::<J>(&producer, FILLING, jobs).await?;
    backend.close().await?;
    Ok(())
}

/// Builds a worker for `J` with the same concurrency as the lapin baseline.
pub(crate) async fn worker<J, F, Fut>(backend: &Arc<RabbitMqBackend>, handle: F) -> Result<Worker<BenchQueue>>
where
    J: Job<Queue = BenchQueue>,
    F: Fn(J, JobContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = JobResult> + Send + 'static,
{
    Ok(builder(backend, handle).build().await?)
}

/// Returns the builder behind [`worker`], for further configuration.
pub(crate) fn builder<J, F, Fut>(backend: &Arc<RabbitMqBackend>, handle: F) -> WorkerBuilder<BenchQueue>
where
    J: Job<Queue = BenchQueue>,
    F: Fn(J, JobContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = JobResult> + Send + 'static,
{
    Worker::<BenchQueue>::builder(backend.clone())
        .queues(&[J::QUEUE])
        .allow_missing_handlers()
        .handler(FnHandler::<J, _>::new(handle))
        .concurrency(J::QUEUE.config().prefetch.into())
}

/// Waits for the last job; for [`Worker::run_until`].
pub(crate) async fn all_of(tally: Arc<Tally>) {
    // The handlers never report an error to the tally.
    let _ = tally.done().await;
}

/// Checks that `queue` holds exactly `ready` messages, then deletes it and its dead-letter queue.
pub(crate) async fn leave_with(url: &str, queue: BenchQueue, ready: u64) -> Result<()> {
    let found = bare::ready(url, queue.name()).await?;
    ensure!(found == ready, "{found} jobs are on the queue in the end, not {ready}");
    bare::delete(url, &made_of(&[queue])).await
}
