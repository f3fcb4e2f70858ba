//! Counts the jobs in the shards and intake queues of a queue.

use std::collections::BTreeSet;

use queuey_core::{Error, Result, operate::Operate};
use queuey_ops::{QueueSeen, Shard, existing_shards};
pub(crate) use queuey_ops::{find_shards, total_ready};

use crate::Context;

/// Returns the existing shards of `queue`. Also asks the management API, because older programs keep no record.
pub(crate) async fn existing(backend: &dyn Operate, queue: &str, context: &Context) -> Result<Vec<Shard>> {
    let listed = async { context.management().ok()?.queues().await.ok() }.await.unwrap_or_default();
    existing_shards(backend, queue, find_shards(queue, &context.known_queues, &listed, &[])).await
}

/// Returns the number of ready jobs in the shards or intake queues that exist.
pub(crate) async fn count_ready(backend: &impl Operate, shards: &BTreeSet<String>) -> Result<u64> {
    let mut ready = 0;
    for shard in shards {
        match backend.level(shard).await {
            Err(Error::NoQueue(_)) => {}
            level => ready += level?.ready,
        }
    }
    Ok(ready)
}

/// Returns the number of unacknowledged jobs of `queue` and its parts. `None` if a count is missing.
pub(crate) fn count_in_flight(listed: &[QueueSeen], queue: &str) -> Option<u64> {
    let own = listed.iter().find(|seen| seen.name == queue)?;
    listed_parts(listed, queue).chain([own]).map(|seen| seen.messages_unacknowledged).sum()
}

/// Returns the shards and the intake queues of `queue`.
pub(crate) fn listed_parts<'a>(
    listed: &'a [QueueSeen],
    queue: &'a str,
) -> impl Iterator<Item = &'a QueueSeen> {
    let similar = listed.iter().filter(move |seen| seen.name.starts_with(queue));
    similar.filter(move |seen| seen.intake_owner(listed).or(seen.shard_owner()) == Some(queue))
}
