//! Moves jobs from an ordered queue itself to its shards.
//!
//! Producers publish to the shards directly. The queue receives the rest: delayed and scheduled jobs, jobs
//! without a key, and jobs from older programs and operators. These jobs join their keys on arrival.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::{
    Backend, DeadLetterCause, Delivery, DeliveryStream, Envelope, Error, QueueConfig, Result, Settlement,
    backend::RetryPause,
    error::format_error_chain,
    worker::{
        settle::{context::DeliveryContext, judge::Verdict, operations::apply_verdict},
        shared::WorkerShared,
    },
};

/// Pauses after a failed publish to a shard.
const RETRY_PAUSE: RetryPause = RetryPause::new(Duration::from_millis(100), Duration::from_secs(5));

/// Returns a stream that moves `deliveries` to the shards, and yields only their errors. Returns `deliveries`
/// unchanged if the queue has no shards.
pub(crate) fn forward_to_shards(
    backend: &Arc<dyn Backend>,
    shared: &Arc<WorkerShared>,
    queue: usize,
    deliveries: DeliveryStream,
) -> DeliveryStream {
    let QueueConfig { shards: Some(_), prefetch, .. } = shared.settings.queues[queue].config else {
        return deliveries;
    };
    let (backend, shared) = (backend.clone(), shared.clone());
    let chunks = deliveries.ready_chunks(prefetch.into());
    Box::pin(chunks.flat_map(move |chunk| forward_chunk(backend.clone(), shared.clone(), queue, chunk)))
}

/// Moves jobs in a task, so that a shutdown can't separate a publish from its ack. The stream then yields the
/// errors in `chunk`.
fn forward_chunk(
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
    queue: usize,
    chunk: Vec<Result<Box<dyn Delivery>>>,
) -> DeliveryStream {
    let (jobs, errors): (Vec<_>, Vec<_>) = chunk.into_iter().partition(Result::is_ok);
    let (mut jobs, dropped) = (Vec::from_iter(jobs.into_iter().flatten()), CancellationToken::new());
    let (task_guard, stream_guard) =
        (shared.states[queue].order_tasks.subscribe(), dropped.clone().drop_guard());
    let task = tokio::spawn(async move {
        let mut pause = RETRY_PAUSE;
        loop {
            jobs = publish_and_ack(&*backend, &shared, queue, jobs).await;
            let sleep = tokio::time::sleep(pause.next_pause());
            if jobs.is_empty() || dropped.run_until_cancelled(sleep).await.is_none() {
                return drop((jobs, task_guard));
            }
        }
    });
    let finished = stream::once(async move {
        let _ = task.await;
        drop(stream_guard);
        stream::iter(errors)
    });
    Box::pin(finished.flatten())
}

/// Publishes jobs to their shards, and acks the confirmed jobs. Returns the jobs to try again.
async fn publish_and_ack(
    backend: &dyn Backend,
    shared: &WorkerShared,
    queue: usize,
    mut jobs: Vec<Box<dyn Delivery>>,
) -> Vec<Box<dyn Delivery>> {
    let config = &shared.settings.queues[queue].config;
    jobs.retain(|job| !job.is_lost());
    let envelopes: Vec<_> = jobs.iter().map(|job| for_shard(job.envelope().clone(), config)).collect();
    let (results, mut failed, mut refused) = (backend.publish_many(&envelopes).await, Vec::new(), Vec::new());
    for (job, result) in jobs.into_iter().zip(results) {
        let Err(error) = result else {
            let _ = job.settle(Settlement::Ack).await;
            continue;
        };
        let (job_id, reason) = (job.envelope().job_id, format_error_chain(&error));
        if matches!(error, Error::TooLarge { .. } | Error::InvalidOption { .. }) {
            refused.push((job, reason));
        } else {
            warn!(queue = config.name, %job_id, reason, "cannot move the job to its shard; retrying");
            failed.push(job);
        }
    }
    // The acks come first, because a dead-letter hook may be slow.
    for (job, reason) in refused {
        shared.settings.queues[queue].notify_delivered(&*job);
        let job_type = job.envelope().job_type.clone();
        let context = DeliveryContext::for_job_type(shared, queue, &job_type, &*job);
        apply_verdict(&context, job, Verdict::dead(DeadLetterCause::Undeliverable, reason)).await;
    }
    failed
}

/// Addresses a job to one of the queue's current shards.
fn for_shard(mut envelope: Envelope, config: &QueueConfig) -> Envelope {
    envelope.queue.clone_from(&config.name);
    envelope.set_order_key(envelope.order_key_or_id(), config.shards.unwrap_or(1));
    envelope
}
