//! Checks and broker setup for the rates that all workers share.

use std::time::Duration;

use tracing::warn;

use crate::{
    Backend, Error, Result,
    permits::PermitTransport,
    worker::{handlers::registry::Registry, settings::ConsumedQueue},
};

/// Declares the permit queues. Fails if a shared rate can't work with its queue, handlers or backend.
pub(super) async fn prepare_rates(
    backend: &dyn Backend,
    queues: &[ConsumedQueue],
    registry: &Registry,
) -> Result<()> {
    let mut configs = Vec::new();
    for queue in queues.iter().filter(|queue| queue.needs_permits(registry)) {
        if let Some(why) = find_conflict(queue, registry) {
            return Err(Error::InvalidQueue { name: queue.name.to_owned(), why });
        }
        configs.push(queue.config.clone());
    }
    if configs.is_empty() {
        return Ok(());
    }
    let transport = backend.permit_transport();
    for config in &configs {
        warn_of_fresh_quota(transport, &config.name, registry).await;
    }
    transport.prepare_permits(&configs).await
}

/// Warns if the jobs of a queue may get their quota twice in one period. The rate of a queue spreads its starts instead.
async fn warn_of_fresh_quota(transport: &dyn PermitTransport, queue: &str, registry: &Registry) {
    let handlers = registry.iter().filter(|handler| handler.queue == queue);
    let longest = handlers.filter_map(|handler| Some((handler.rate.as_ref()?.0.seconds, handler.job))).max();
    if let Some((seconds, job)) = longest
        && transport.may_have_lost_records(queue, Duration::from_secs(seconds)).await
    {
        warn!(
            queue,
            job,
            "the job's rate starts with its whole quota, because the broker has no record of earlier starts: keep a worker running, or the broker deletes the records"
        );
    }
}

/// Describes the first handler of a queue that conflicts with a shared rate, if any.
fn find_conflict(queue: &ConsumedQueue, registry: &Registry) -> Option<String> {
    registry.iter().filter(|handler| handler.queue == queue.name).find_map(|handler| {
        let why =
            if handler.batch.is_some() && (handler.rate.is_some() || queue.config.shared_rate().is_some()) {
                "has a batch handler, which can't share a rate with other workers; use a rate for each worker"
            } else if handler.rate.is_some() && queue.config.shards.is_some() {
                "has a `rate`, so its waiting jobs would block their shard; set the rate on the queue"
            } else {
                return None;
            };
        Some(format!("job `{}` {why}", handler.job))
    })
}
