//! Routes of delayed jobs into their shards.
//!
//! A delayed job waits in its shard, and so joins its key at its due time. It waits in the work queue if the
//! last declare had another number of shards.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;

use super::{Shared, queue::MemoryQueue};
use crate::{Envelope, QueueConfig};

/// The shards of one number, by name.
pub(super) type ShardQueues = BTreeMap<String, Arc<MemoryQueue>>;

/// The shards of each ordered queue's last declare.
#[derive(Default)]
pub(super) struct ShardRoutes(RwLock<BTreeMap<String, ShardQueues>>);

impl ShardRoutes {
    /// Returns the shard of a job. `None` if the job has no key or an outdated number of shards.
    pub(super) fn find(&self, job: &Envelope) -> Option<Arc<MemoryQueue>> {
        let shard = job.shard()?;
        self.0.read().get(&job.queue)?.get(&shard).cloned()
    }

    /// Returns true if a delayed job waits in a shard of `queue`.
    pub(super) fn has_delayed(&self, queue: &str) -> bool {
        self.0
            .read()
            .get(queue)
            .is_some_and(|shards| shards.values().any(|shard| !shard.delayed().is_empty()))
    }

    /// Routes the delayed jobs of `queue` to `shards`. As on RabbitMQ, a declare without shards changes nothing.
    pub(super) fn switch(&self, queue: &MemoryQueue, shards: ShardQueues) {
        if shards.is_empty() {
            return;
        }
        let mut all = self.0.write();
        let current = all.entry(queue.config().name.clone()).or_default();
        if current.len() == shards.len() {
            return;
        }
        current.values().for_each(|former| former.move_delayed(queue, |_| true));
        for (name, shard) in &shards {
            queue.move_delayed(shard, |job| job.shard().as_ref() == Some(name));
        }
        *current = shards;
    }
}

impl Shared {
    /// Returns the declared shards of `config`.
    pub(super) fn shard_queues(&self, config: &QueueConfig) -> ShardQueues {
        let with_queue = |name: String| self.shard(&name).ok().map(|shard| (name, shard.queue.clone()));
        config.shard_names().into_iter().filter_map(with_queue).collect()
    }
}
