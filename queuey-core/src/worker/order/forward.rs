//! Moves jobs from an ordered queue itself to its shards.
//!
//! Producers and the broker route most jobs to the shards directly. The queue receives the rest: later jobs of
//! chains, jobs without a key, and jobs from other programs. These jobs join their keys on arrival.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use futures_util::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::counts::Surveyor;
use crate::{
    Backend, DeadLetterCause, Delivery, DeliveryStream, Envelope, QueueConfig, Result, Settlement,
    error::format_error_chain,
    worker::{
        moving::{Moved, RETRY_PAUSE},
        settle::{context::DeliveryContext, judge::Verdict, operations::apply_verdict},
        shared::WorkerShared,
    },
};

/// Returns a stream that moves `deliveries` to the shards, and yields those that it can't move. Returns `deliveries`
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
    let backend = backend.clone();
    let shared = shared.clone();
    let chunks = deliveries.ready_chunks(prefetch.into());
    Box::pin(chunks.flat_map(move |chunk| forward_chunk(backend.clone(), shared.clone(), queue, chunk)))
}

/// Moves jobs in a task, so that a shutdown can't separate a publish from its ack. The stream then yields the
/// errors in `chunk`, and the jobs of a queue that the worker must leave.
fn forward_chunk(
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
    queue: usize,
    chunk: Vec<Result<Box<dyn Delivery>>>,
) -> DeliveryStream {
    // Without the handler, this worker can't read a key from the payload.
    let is_own = |job: &Result<Box<dyn Delivery>>| {
        job.as_ref().is_ok_and(|job| !shared.settings.must_leave(queue, job.envelope()))
    };
    let (jobs, others): (Vec<_>, Vec<_>) = chunk.into_iter().partition(is_own);
    let mut jobs = Vec::from_iter(jobs.into_iter().flatten());
    let dropped = CancellationToken::new();
    let task_guard = shared.states[queue].order_tasks.subscribe();
    let stream_guard = dropped.clone().drop_guard();
    let task = tokio::spawn(async move {
        let mut pause = RETRY_PAUSE;
        loop {
            jobs = publish_and_ack(&*backend, &shared, queue, jobs).await;
            let sleep = tokio::time::sleep(pause.next_pause());
            if jobs.is_empty() || dropped.run_until_cancelled(sleep).await.is_none() {
                drop(jobs);
                drop(task_guard);
                return;
            }
        }
    });
    let finished = stream::once(async move {
        let _ = task.await;
        drop(stream_guard);
        stream::iter(others)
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
    // The key of a delayed or replayed job may have earlier jobs in the shards of a later release.
    let is_late = jobs.iter().any(|job| {
        job.envelope().order_key().is_some() && (job.overdue().is_some() || job.envelope().replays > 0)
    });
    let latest = if is_late { latest_count(backend, config).await } else { None };
    let shards = latest.or(config.shards).unwrap_or(1);
    jobs.retain(|job| !job.is_lost());
    let envelopes: Vec<_> =
        jobs.iter().map(|job| for_shard(job.envelope().clone(), shared, queue, shards)).collect();
    let results = backend.publish_many(&envelopes).await;
    let mut failed = Vec::new();
    let mut refused = Vec::new();
    for (job, result) in jobs.into_iter().zip(results) {
        match Moved::from(result) {
            Moved::Confirmed => _ = job.settle(Settlement::Ack).await,
            Moved::Refused(reason) => refused.push((job, reason)),
            Moved::Failed(error) => {
                let job_id = job.envelope().job_id;
                let reason = format_error_chain(&error);
                warn!(queue = config.name, %job_id, reason, "cannot move the job to its shard; retrying");
                failed.push(job);
            }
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

/// Returns the latest number of shards that is in use, or `None` if the broker fails to report it.
async fn latest_count(backend: &dyn Backend, config: &QueueConfig) -> Option<u16> {
    Surveyor::new(backend.shard_transport(), config).survey().await.ok()?.latest()
}

/// Addresses a job to one of `shards`. A producer that doesn't know the key has left it in the payload.
fn for_shard(mut envelope: Envelope, shared: &WorkerShared, queue: usize, shards: u16) -> Envelope {
    let from_payload = || {
        let read = shared.settings.registry.find(&envelope.job_type)?.read_order_key;
        // The attempt reports a panic of the user's code.
        catch_unwind(AssertUnwindSafe(|| read(&envelope.payload))).ok()?
    };
    let key = envelope.order_key().or_else(from_payload).unwrap_or_else(|| envelope.job_id.to_string());
    envelope.queue.clone_from(&shared.settings.queues[queue].config.name);
    envelope.set_order_key(key, shards);
    envelope
}
