//! Finds the shards of an ordered queue, so that commands count their jobs with the queue.

use std::collections::BTreeSet;

use queuey_core::{Error, QueueConfig, Result, control::WorkerReport, operate::Operate};
use queuey_ops::QueueSeen;

/// Returns the shards of `queue` that the queue definitions, the management API or the workers know of.
pub(crate) fn find_shards(
    queue: &str,
    known: &[QueueConfig],
    listed: &[QueueSeen],
    workers: &[WorkerReport],
) -> BTreeSet<String> {
    let defined = known
        .iter()
        .filter(|known| known.name == queue)
        .flat_map(|known| [known.shards, known.drains_shards]);
    let reported = workers.iter().map(|worker| worker.queues.get(queue)?.shards);
    let named = defined
        .chain(reported)
        .flatten()
        .flat_map(|count| QueueConfig::new(queue).shards(count).shard_names());
    let listed = listed.iter().filter(|seen| seen.shard_owner() == Some(queue));
    named.chain(listed.map(|seen| seen.name.clone())).collect()
}

/// Returns the number of ready jobs in the shards that exist.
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

/// Returns the number of unacknowledged jobs of `queue` and its shards. `None` if a count is missing.
pub(crate) fn count_in_flight(listed: &[QueueSeen], queue: &str) -> Option<u64> {
    let own = listed.iter().find(|seen| seen.name == queue)?;
    let shards = listed.iter().filter(|seen| seen.shard_owner() == Some(queue));
    shards.chain([own]).map(|seen| seen.messages_unacknowledged).sum()
}
