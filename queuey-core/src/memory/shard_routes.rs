//! Routes of delayed jobs into their shards.
//!
//! A delayed job waits in its shard, and so joins its key at its due time. It waits in the work queue if a
//! later number of shards was declared.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;

use super::{Shared, queue::MemoryQueue};
use crate::{Envelope, QueueConfig};

/// Shards by name.
pub(super) type ShardQueues = BTreeMap<String, Arc<MemoryQueue>>;

/// The shards of each ordered queue that take delayed jobs.
#[derive(Default)]
pub(super) struct ShardRoutes(RwLock<BTreeMap<String, ShardQueues>>);

impl ShardRoutes {
    /// Returns the shard of a job. `None` if the job has no key or an outdated number of shards.
    pub(super) fn find(&self, job: &Envelope) -> Option<Arc<MemoryQueue>> {
        let shard = job.shard()?;
        self.0.read().get(&job.queue)?.get(&shard).cloned()
    }

    pub(super) fn of_queue(&self, queue: &str) -> Vec<Arc<MemoryQueue>> {
        self.0.read().get(queue).into_iter().flat_map(|shards| shards.values().cloned()).collect()
    }

    /// Returns true if a delayed job waits in a shard of `queue`.
    pub(super) fn has_delayed(&self, queue: &str) -> bool {
        self.0
            .read()
            .get(queue)
            .is_some_and(|shards| shards.values().any(|shard| !shard.delayed().is_empty()))
    }

    /// Routes the delayed jobs of `queue` to `shards` instead of the `former` shards.
    fn switch(&self, queue: &MemoryQueue, shards: ShardQueues, former: &[String]) {
        let mut all = self.0.write();
        let current = all.entry(queue.config().name.clone()).or_default();
        for shard in former.iter().filter_map(|name| current.remove(name)) {
            shard.move_delayed(queue, |_| true);
        }
        for (name, shard) in &shards {
            queue.move_delayed(shard, |job| job.shard().as_ref() == Some(name));
        }
        current.extend(shards);
    }
}

impl Shared {
    /// Routes delayed jobs to the shards of `config`. As on RabbitMQ, a declare without shards changes nothing.
    pub(super) fn switch_shard_routes(&self, queue: &MemoryQueue, config: &QueueConfig) {
        let Some(own) = config.shards else { return };
        let counts = self.shard_counts.read().get(&config.name).cloned().unwrap_or_default().0;
        let earlier = counts.into_iter().take_while(|count| *count != own);
        let former = Vec::from_iter(earlier.flat_map(|count| config.clone().shards(count).shard_names()));
        self.shard_routes.switch(queue, self.shard_queues(config), &former);
    }

    /// Returns the declared shards of `config`.
    pub(super) fn shard_queues(&self, config: &QueueConfig) -> ShardQueues {
        let with_queue = |name: String| self.shard(&name).ok().map(|shard| (name, shard.queue.clone()));
        config.shard_names().into_iter().filter_map(with_queue).collect()
    }
}
