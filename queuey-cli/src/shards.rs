//! Counts the jobs in the shards of an ordered queue.

use std::collections::BTreeSet;

use queuey_core::{Error, Result, operate::Operate};
use queuey_ops::QueueSeen;
pub(crate) use queuey_ops::find_shards;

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
