//! [`ShardTransport`] for the memory backend.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::task::AtomicWaker;

use super::{MemoryBackend, Shared, delivery::Consumer, queue::MemoryQueue, shard::Shard};
use crate::{
    BoxFuture, DeliveryStream, Envelope, Error, QueueConfig, Result,
    backend::{ShardConsumer, ShardMessage, ShardTransport, shard_owner},
};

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
        let counts = all.entry(config.name.clone()).or_default();
        let position = counts.iter().position(|count| *count == shards).unwrap_or(counts.len());
        for count in [shards].into_iter().chain(config.drains_shards) {
            if !counts.contains(&count) {
                counts.insert(position, count);
            }
        }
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
            Ok(shard) => shard.queue.publish_at_top_priority(envelope.clone()),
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
            let owner = self.0.get_queue(&queue.name)?;
            let mut consumer = MemoryShardConsumer {
                owner: owner.clone(),
                shards: Vec::new(),
                waker: Arc::default(),
                last: 0,
            };
            for name in &queue.shard_names() {
                let shard = self.0.shard(name)?;
                shard.subscribe(consumer.waker.clone());
                let stream = Consumer::subscribe(
                    (shard.queue.clone(), owner.clone()),
                    &self.0.queues,
                    &self.0.history,
                    &self.0.closed,
                    queue.prefetch,
                );
                consumer.shards.push((shard, stream));
            }
            Ok(Box::new(consumer) as Box<dyn ShardConsumer>)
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
        let counts = || self.0.shard_counts.read().get(queue).cloned().unwrap_or_default();
        Box::pin(async move { self.0.ensure_open().map(|()| counts()) })
    }
}

struct MemoryShardConsumer {
    owner: Arc<MemoryQueue>,
    shards: Vec<(Arc<Shard>, DeliveryStream)>,
    waker: Arc<AtomicWaker>,
    /// Index of the shard that was polled last.
    last: usize,
}

impl ShardConsumer for MemoryShardConsumer {
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<ShardMessage>> {
        self.waker.register(cx.waker());
        for _ in 0..self.shards.len() {
            self.last = (self.last + 1) % self.shards.len();
            let (shard, stream) = &mut self.shards[self.last];
            if let Some(Poll::Ready(message)) = shard.if_active(&self.waker, || stream.as_mut().poll_next(cx))
            {
                return Poll::Ready(message.map(|message| (self.last, message)));
            }
        }
        Poll::Pending
    }

    fn load_state(&mut self, shard: usize) -> BoxFuture<'_, Result<Vec<u8>>> {
        Box::pin(std::future::ready(Ok(self.shards[shard].0.state())))
    }

    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(std::future::ready(Some(self.owner.consumers())))
    }

    fn resubscribe(&mut self, shard: usize) -> BoxFuture<'_, Result<()>> {
        self.shards[shard].0.subscribe(self.waker.clone());
        Box::pin(async { Ok(()) })
    }

    fn flush(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

impl Drop for MemoryShardConsumer {
    fn drop(&mut self) {
        self.shards.iter().for_each(|(shard, _)| shard.unsubscribe(&self.waker));
    }
}
