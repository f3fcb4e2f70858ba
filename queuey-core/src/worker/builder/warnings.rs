//! Warnings that `build()` logs for valid but risky settings.

use std::collections::{BTreeMap, HashMap};

use tracing::warn;

use crate::{
    Backend, QueueKind, RetryPolicy,
    duration::format_short,
    worker::{
        handlers::registry::RegisteredHandler,
        settings::{ConsumedQueue, DEFAULT_ACK_TIMEOUT, Settings},
    },
};

/// Lowest `redelivery_limit` at which the healthy jobs of a batch outlast a poison job, if the broker counts requeues.
const MIN_BATCH_LIMIT: u32 = 5;

/// Logs all warnings that follow from the settings. `overrides` has the retry overrides by queue name.
pub(crate) fn warn_of_risky_settings(settings: &Settings, overrides: &HashMap<&'static str, RetryPolicy>) {
    warn_of_aborting_panics();
    warn_of_unused_settings(settings, overrides);
    warn_of_idle_slots(settings);
    warn_of_unreachable_limits(settings);
    for queue in &settings.queues {
        warn_of_handlerless(queue);
        warn_of_limited_handlers(settings, queue);
        warn_of_shards_without_keys(settings, queue);
        warn_of_unlimited_neighbours(settings, queue);
    }
}

fn warn_of_aborting_panics() {
    if cfg!(panic = "abort") {
        warn!(
            "the program is built with `panic = \"abort\"`, so a handler's panic ends the process instead of one attempt, and all running jobs start again: remove that line from the profile in Cargo.toml"
        );
    }
}

/// Warns of handlers and retry overrides for queues that this worker does not consume.
fn warn_of_unused_settings(settings: &Settings, overrides: &HashMap<&'static str, RetryPolicy>) {
    let consumed = |name: &str| settings.queues.iter().any(|queue| queue.name == name);
    // Discovery finds the handlers of all queues.
    let added = settings.registry.iter().filter(|handler| handler.origin.function.is_none());
    for handler in added.filter(|handler| !consumed(handler.queue)) {
        warn!(
            job = handler.job,
            queue = handler.queue,
            "this worker does not consume the queue of one of its handlers"
        );
    }
    for queue in overrides.keys().filter(|queue| !consumed(queue)) {
        warn!(queue, "this worker does not consume the queue of one of its retry overrides");
    }
}

/// Warns of the longest job of each queue if it could exceed the ack timeout, counting its wait in the worker.
pub(crate) async fn warn_of_timeouts(settings: &Settings, backend: &dyn Backend) {
    for queue in &settings.queues {
        let limits = handlers(settings, queue).filter_map(|handler| Some((handler.timeout?, handler.job)));
        let Some((timeout, job)) = limits.max() else { continue };
        // After a change of an automatic prefetch, its jobs wait for those of the former subscription.
        let fixed_rounds =
            usize::from(queue.config.prefetch).div_ceil(settings.concurrency.min(queue.slots.max).max(1));
        let rounds = if queue.auto.is_some() { 2 } else { u32::try_from(fixed_rounds).unwrap_or(u32::MAX) };
        let wait = timeout.saturating_mul(rounds.saturating_sub(1)).min(queue.max_pending_time());
        let total = timeout.saturating_add(wait);
        let may_exceed =
            total > queue.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT).min(DEFAULT_ACK_TIMEOUT);
        if may_exceed
            && let Some(limit) = backend.ack_timeout(&queue.config).await.filter(|limit| total > *limit)
        {
            let after_wait = if timeout > limit {
                String::new()
            } else {
                format!(" after a wait of {}", format_short(wait))
            };
            warn!(
                queue = queue.name,
                job,
                "job `{job}` may run for {}{after_wait}, but the broker redelivers it after {}: lower its timeout, or raise the acknowledgement timeout",
                format_short(timeout),
                format_short(limit)
            );
        }
    }
}

/// Warns of each quorum queue with a batch handler whose jobs can use up their redeliveries while workers isolate one of them.
pub(crate) fn warn_of_low_limits(settings: &Settings, backend: &dyn Backend) {
    for queue in &settings.queues {
        let config = &queue.config;
        if handlers(settings, queue).any(|handler| handler.batch.is_some())
            && config.kind == QueueKind::Quorum
            && config.shards.is_none()
            && let Some(limit) = config.redelivery_limit.filter(|limit| *limit < MIN_BATCH_LIMIT)
            && backend.counts_requeues()
        {
            warn!(
                queue = queue.name,
                limit,
                "this broker counts requeues, so a job that crashes its workers can make the rest of its batch dead letters: use a `redelivery_limit` of at least {MIN_BATCH_LIMIT}, or RabbitMQ 4.3"
            );
        }
    }
}

/// Warns if fixed prefetches can never fill the slots.
fn warn_of_idle_slots(settings: &Settings) {
    let of_queue =
        |queue: &ConsumedQueue| queue.auto.is_none().then(|| usize::from(queue.config.total_prefetch()));
    let total = settings.queues.iter().map(of_queue).sum::<Option<usize>>();
    let concurrency = settings.concurrency;
    let has_batches = settings.registry.iter().any(|handler| handler.batch.is_some());
    if let Some(prefetch) = total.filter(|total| *total < concurrency && !has_batches) {
        warn!(
            concurrency,
            prefetch,
            "only {prefetch} jobs can run at once, because the worker receives no more: set `prefetch = \"auto\"` on the queues, or a higher number"
        );
    }
}

/// Warns of each handler whose concurrency exceeds the slots of its queues.
fn warn_of_unreachable_limits(settings: &Settings) {
    let mut reachable = BTreeMap::new();
    for queue in &settings.queues {
        let is_fixed = !queue.config.auto_prefetch;
        let slots =
            queue.slots.max.min(if is_fixed { queue.config.total_prefetch().into() } else { usize::MAX });
        for limit in handlers(settings, queue).filter_map(|handler| Some((handler.job, handler.concurrency?)))
        {
            let sum = reachable.entry(limit).or_insert(0);
            *sum = slots.saturating_add(*sum).min(settings.concurrency);
        }
    }
    for ((job, concurrency), slots) in reachable {
        if slots < concurrency {
            warn!(
                job,
                concurrency,
                "the handler can't reach its `concurrency`, because its queue gets only {slots} slots: raise the `concurrency` of the queue or the worker, and a fixed prefetch"
            );
        }
    }
}

fn warn_of_handlerless(queue: &ConsumedQueue) {
    if queue.is_handlerless {
        warn!(
            queue = queue.name,
            "this worker has no handler for the queue, and leaves it to other workers: link the crate of its handlers, as in `use my_jobs as _;`, or leave it out of `.queues(...)` unless it still has jobs of a moved type"
        );
    }
}

/// Warns of handlers whose concurrency is below the prefetch of a shared queue. Their waiting jobs can fill
/// the prefetch and block the queue's other jobs.
fn warn_of_limited_handlers(settings: &Settings, queue: &ConsumedQueue) {
    let prefetch = queue.auto.map_or(usize::from(queue.config.prefetch), |bounds| bounds.slots);
    let has_others = handlers(settings, queue).nth(1).is_some();
    if !has_others {
        return;
    }
    for handler in handlers(settings, queue) {
        if let Some(concurrency) = handler.concurrency.filter(|max| *max < prefetch) {
            warn!(
                job = handler.job,
                queue = queue.name,
                concurrency,
                prefetch,
                "jobs at the limit of their handler can fill the prefetch, and then hold up all other jobs of the queue: give this job a queue of its own"
            );
        }
    }
}

/// Warns of a queue that has jobs with a limit for each key, and jobs without one.
fn warn_of_unlimited_neighbours(settings: &Settings, queue: &ConsumedQueue) {
    let find = |is_limited| handlers(settings, queue).find(|it| it.job_concurrency.is_some() == is_limited);
    if let Some((limited, other)) = find(true).zip(find(false)) {
        warn!(
            job = limited.job,
            other = other.job,
            queue = queue.name,
            "the jobs of a key enter the queue in turn, so each waits behind the whole backlog of the other job: give jobs with a `concurrency` a queue without unlimited jobs"
        );
    }
}

/// Warns of an ordered queue whose handled jobs all lack a key.
fn warn_of_shards_without_keys(settings: &Settings, queue: &ConsumedQueue) {
    let mut keyed = handlers(settings, queue).map(|handler| handler.has_order_key).peekable();
    if queue.config.shards.is_some() && keyed.peek().is_some() && !keyed.any(|has_key| has_key) {
        warn!(
            queue = queue.name,
            "the queue has `shards`, but none of its jobs has a `key`, so they run in any order: add `#[job(key = ...)]`, or `HAS_ORDER_KEY` to an implementation by hand"
        );
    }
}

/// Returns the handlers whose jobs belong to `queue`.
fn handlers<'a>(
    settings: &'a Settings,
    queue: &ConsumedQueue,
) -> impl Iterator<Item = &'a RegisteredHandler> {
    let name = queue.name;
    settings.registry.iter().filter(move |handler| handler.queue == name)
}
