//! Checks of the handlers' circuit breakers.

use std::{any::TypeId, ops::RangeInclusive, time::Duration};

use super::concurrency::find_rival;
use crate::{
    Breaker, BuildError,
    worker::handlers::registry::{RegisteredHandler, Registry},
};

/// The longest pause ends before a worker forgets an idle breaker.
const MAX_PAUSES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(600);

/// Adds an error for each job type whose breaker can't work.
pub(super) fn check_breakers(registry: &Registry, set: TypeId, errors: &mut Vec<BuildError>) {
    let is_first_entry =
        |handler: &&RegisteredHandler| registry.find(handler.job).is_some_and(|it| it.queue == handler.queue);
    for handler in registry.iter().filter(is_first_entry) {
        if let Some(why) = find_conflict(handler, registry, set) {
            errors.push(BuildError::InvalidBreaker { job: handler.job, why });
        }
    }
}

fn find_conflict(handler: &RegisteredHandler, registry: &Registry, set: TypeId) -> Option<String> {
    let Breaker { failures, max_pause, .. } = handler.breaker?;
    let why = if failures < 2 {
        "one broken job would pause all others; set `failures` to 2 or more"
    } else if !MAX_PAUSES.contains(&max_pause) {
        "its `max_pause` must be from a second to ten minutes"
    } else if handler.batch.is_some() {
        "a breaker tries one job at a time, and a batch runs many; leave out `breaker_by` or the batch"
    } else if handler.has_order_key || handler.queues.iter().any(|(_, queue)| queue.shards.is_some()) {
        "its waiting jobs would block their shard; leave out the breaker, or use a queue without `shards`"
    } else {
        let (group, other) = find_rival(handler, registry, set)?;
        return Some(format!(
            "job `{other}` of its concurrency group `{group}` could take its place whenever it waits; leave out the breaker, or \
             give the job a group of its own"
        ));
    };
    Some(why.to_owned())
}
