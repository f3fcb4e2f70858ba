//! Queues for which this worker has no handler.
//!
//! Such a queue usually belongs to other workers, so this worker leaves it alone. But it may also be the former queue of
//! a job type that has moved, and only its jobs can tell. So if jobs wait and the queue has no consumer, the worker
//! consumes the queue up to the first job that it can't run. It returns that job unchanged.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use tracing::warn;

use crate::{
    Backend, Envelope, QueueConfig, Result, clock::scale_for_paused_clock, operate::Operable,
    worker::shared::WorkerShared,
};

/// Interval at which a worker checks a queue that it leaves alone.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Time after a returned job before the worker tries the next job.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Spawns a task for each queue without a handler. The tasks end on drop.
pub(crate) fn watch_handlerless(backend: &Arc<dyn Backend>, shared: &Arc<WorkerShared>) -> JoinSet<()> {
    let queues = (0..shared.states.len()).filter(|queue| shared.settings.queues[*queue].is_handlerless);
    queues.map(|queue| watch(backend.clone(), shared.clone(), queue)).collect()
}

/// Makes the main loop stop consuming the queue of `job`.
pub(crate) fn leave(shared: &WorkerShared, queue: usize, job: &Envelope) {
    let state = &shared.states[queue];
    if state.stranded_at.lock().replace(Instant::now()).is_none() {
        warn!(
            queue = state.name,
            job_type = job.job_type,
            "jobs wait in a queue for which this worker has no handler: start a worker that has one"
        );
    }
    state.is_left_alone.store(true, Relaxed);
    shared.pauses.notify_changed();
}

async fn watch(backend: Arc<dyn Backend>, shared: Arc<WorkerShared>, queue: usize) {
    let config = &shared.settings.queues[queue].config;
    let state = &shared.states[queue];
    let has_former_queues = has_former_queues(&*backend, config).await;
    // No job passes another in an ordered queue, and each try counts as a delivery.
    let mut is_blocked = false;
    loop {
        is_blocked |= config.shards.is_some() && state.stranded_at.lock().is_some();
        // If the broker doesn't tell, the first job does.
        let needs_worker = state.is_left_alone.load(Relaxed)
            && is_unserved(&backend, config, has_former_queues).await.unwrap_or(true);
        if !needs_worker {
            *state.stranded_at.lock() = None;
        } else if is_blocked {
            *state.stranded_at.lock() = Some(Instant::now());
        } else if state.stranded_at.lock().is_none_or(|at| at.elapsed() >= RETRY_PAUSE) {
            state.is_left_alone.store(false, Relaxed);
            shared.pauses.notify_changed();
        }
        sleep(scale_for_paused_clock(POLL_INTERVAL)).await;
    }
}

/// Returns `true` if a queue's jobs may also wait in a drained queue or in former shards.
async fn has_former_queues(backend: &dyn Backend, config: &QueueConfig) -> bool {
    if config.drains.is_some() || config.drains_shards.is_some() {
        return true;
    }
    let transport = backend.shard_transport();
    let Ok(counts) = transport.shard_counts(&config.name).await else { return true };
    counts.into_iter().any(|count| Some(count) != config.shards)
}

/// Returns `true` if a queue has no consumer, and may have ready jobs.
async fn is_unserved(
    backend: &Arc<dyn Backend>,
    config: &QueueConfig,
    has_former_queues: bool,
) -> Result<bool> {
    let operator = backend.clone().operate()?;
    let level = operator.level(&config.name).await?;
    if level.consumers > 0 {
        return Ok(false);
    }
    // Former queues may be deleted by now, and the broker would log an error for each check.
    if level.ready > 0 || has_former_queues {
        return Ok(true);
    }
    for shard in config.shard_names() {
        if operator.level(&shard).await?.ready > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
