//! Finds the shards of an ordered queue.

use std::collections::BTreeSet;

use queuey_core::{QueueConfig, control::WorkerReport};

use crate::management::QueueSeen;

/// Returns the shards of `queue` that the queue definitions, the management API or the workers know of.
pub fn find_shards(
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
