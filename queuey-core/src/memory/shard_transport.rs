//! [`ShardTransport`] for the memory backend.

use std::sync::Arc;

use super::{MemoryBackend, Shared, queue::MemoryQueue, shard::Shard, shard_consumer::MemoryShardConsumer};
use crate::{
    BoxFuture, Envelope, Error, QueueConfig, Result,
    backend::{ShardConsumer, ShardTransport, shard_owner},
};

/// The numbers of shards of a queue, and its largest declared and largest grown prefetch.
pub(super) type ShardRecord = (Vec<u16>, (u16, u16));

impl Shared {
    pub(super) fn declare_shards(&self, config: &QueueConfig) {
        let mut shards = self.shards.write();
        for name in config.shard_names() {
            shards.entry(name).or_insert_with_key(|name| Arc::new(Shard::new(name)));
        }
    }

    pub(super) fn record_shard_counts(&self, config: &QueueConfig) {
        let Some(shards) = config.shards else { return };
        let mut all = self.shard_counts.write();
        let (counts, (prefetch, _)) = all.entry(config.name.clone()).or_default();
        *prefetch = config.prefetch.max(*prefetch);
        counts.extend(config.drains_shards.filter(|former| !counts.contains(former)));
        let position = |count| counts.iter().position(|other| Some(*other) == count);
        if position(Some(shards)) <= position(config.drains_shards) {
            counts.retain(|count| *count != shards);
            counts.push(shards);
        }
    }

    fn shard_record(&self, queue: &str) -> Result<ShardRecord> {
        self.ensure_open().map(|()| self.shard_counts.read().get(queue).cloned().unwrap_or_default())
    }

    pub(super) fn shard(&self, name: &str) -> Result<Arc<Shard>> {
        self.ensure_open()?;
        let shards = self.shards.read();
        shards.get(name).cloned().ok_or_else(|| Error::NoQueue(name.to_owned()))
    }

    /// Returns a queue and all its shards for inspection. Panics if the queue is undeclared.
    #[track_caller]
    pub(super) fn expect_with_shards(&self, name: &str) -> Vec<Arc<MemoryQueue>> {
        let queue = self.expect_queue(name);
        let shards = self.shards.read();
        let own = shards.iter().filter(|(shard, _)| shard_owner(shard) == Some(name));
        own.map(|(_, shard)| shard.queue.clone()).chain([queue]).collect()
    }

    /// Appends a job to a shard. All jobs get the same priority, so that none overtakes another.
    pub(super) fn publish_to_shard(&self, envelope: &Envelope, name: String) -> Result<()> {
        match self.shard(&name) {
            Ok(shard) => shard.queue.publish_at_priority(envelope.clone(), u8::MAX),
            Err(_) => Err(Error::Unroutable { job_id: envelope.job_id, queue: name }),
        }
    }
}

impl ShardTransport for MemoryBackend {
    fn subscribe_shards<'a>(
        &'a self,
        queue: &'a QueueConfig,
    ) -> BoxFuture<'a, Result<Box<dyn ShardConsumer>>> {
        Box::pin(async move {
            Ok(Box::new(MemoryShardConsumer::subscribe(self, queue)?) as Box<dyn ShardConsumer>)
        })
    }

    fn save_shard_state<'a>(&'a self, shard: &'a str, state: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.shard(shard).map(|shard| shard.set_state(state)) })
    }

    fn shard_level<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(async move {
            let shard = self.0.shard(shard)?;
            // Count the consumers first, because a consumer that leaves makes its jobs ready.
            let consumers = shard.queue.consumers();
            Ok((shard.queue.ready().len() as u64, consumers as u64))
        })
    }

    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>> {
        Box::pin(async move { Ok(self.0.shard_record(queue)?.0) })
    }

    fn record_prefetch<'a>(&'a self, queue: &'a str, prefetch: u16) -> BoxFuture<'a, Result<(u16, u16)>> {
        Box::pin(async move {
            if let Some((_, (_, grown))) = self.0.shard_counts.write().get_mut(queue) {
                *grown = prefetch.max(*grown);
            }
            self.0.shard_record(queue).map(|(_, (declared, grown))| (declared, declared.max(grown)))
        })
    }
}
