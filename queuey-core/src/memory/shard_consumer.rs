//! The subscription to the shards of a queue. As on RabbitMQ, a shard takes its deliveries back when its channel
//! closes.

use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{MemoryBackend, delivery::Consumer, queue::MemoryQueue, shard::Shard};
use crate::{
    BoxFuture, Delivery, DeliveryStream, Envelope, Error, QueueConfig, Result, SettleError, Settlement,
    backend::{LoadedState, ShardConsumer, ShardMessage},
};

pub(super) struct MemoryShardConsumer {
    backend: MemoryBackend,
    owner: Arc<MemoryQueue>,
    /// Each shard with its channel, which is `None` once the consumer has left the shard.
    shards: Vec<(Arc<Shard>, Option<Channel>)>,
    waker: Arc<AtomicWaker>,
    /// Index of the shard that was polled last.
    last: usize,
}

/// The subscription to one shard.
struct Channel {
    shard: Arc<Shard>,
    stream: DeliveryStream,
    waker: Arc<AtomicWaker>,
    unsettled: Arc<Unsettled>,
    last_tag: u64,
}

/// The deliveries of a channel, by tag.
#[derive(Default)]
struct Unsettled {
    deliveries: Mutex<BTreeMap<u64, Box<dyn Delivery>>>,
    closed: CancellationToken,
}

/// The handle of a delivery in [`Unsettled`].
struct ShardDelivery {
    unsettled: Arc<Unsettled>,
    tag: u64,
    envelope: Envelope,
    redelivered: bool,
    delivery_count: Option<u32>,
    overdue: Option<Duration>,
}

impl MemoryShardConsumer {
    pub(super) fn subscribe(backend: &MemoryBackend, queue: &QueueConfig) -> Result<Self> {
        let owner = backend.0.get_queue(&queue.name)?;
        let shards = queue.shard_names().into_iter().map(|name| Ok((backend.0.shard(&name)?, None)));
        let shards = shards.collect::<Result<_>>()?;
        let backend = backend.clone();
        let mut new = Self { backend, owner, shards, waker: Arc::default(), last: 0 };
        for index in 0..new.shards.len() {
            new.replace_channel(index, Some(queue.prefetch));
        }
        Ok(new)
    }

    /// Closes the channel of a shard. Opens another channel if `prefetch` is set.
    fn replace_channel(&mut self, index: usize, prefetch: Option<u16>) {
        let (shard, channel) = &mut self.shards[index];
        let shared = &self.backend.0;
        *channel = None;
        *channel = prefetch.map(|prefetch| {
            shard.subscribe(self.waker.clone());
            let queues = (shard.queue.clone(), self.owner.clone());
            let stream =
                Consumer::subscribe(queues, &shared.queues, &shared.history, &shared.closed, prefetch);
            Channel {
                shard: shard.clone(),
                stream,
                waker: self.waker.clone(),
                unsettled: Arc::default(),
                last_tag: 0,
            }
        });
        self.waker.wake();
    }
}

impl ShardConsumer for MemoryShardConsumer {
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<ShardMessage>> {
        self.waker.register(cx.waker());
        for _ in 0..self.shards.len() {
            self.last = (self.last + 1) % self.shards.len();
            if let (shard, Some(channel)) = &mut self.shards[self.last]
                && shard.is_active(&self.waker)
                && let Poll::Ready(message) = channel.stream.as_mut().poll_next(cx)
            {
                return Poll::Ready(message.map(|message| (self.last, message.map(|it| channel.keep(it)))));
            }
        }
        Poll::Pending
    }

    fn take_over_receiving<'a>(
        &'a mut self,
        shards: &'a [usize],
        _: &'a mut (dyn FnMut(ShardMessage) + Send),
    ) -> BoxFuture<'a, Result<Vec<LoadedState>>> {
        Box::pin(async move { Ok(shards.iter().map(|shard| self.shards[*shard].0.load_state()).collect()) })
    }

    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(std::future::ready(Some(self.owner.consumers())))
    }

    fn hand_over<'a>(&'a mut self, shards: &'a [(usize, Option<u16>)]) -> BoxFuture<'a, Result<()>> {
        shards.iter().for_each(|&(shard, prefetch)| self.replace_channel(shard, prefetch));
        Box::pin(async { Ok(()) })
    }

    fn flush(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

impl Channel {
    fn keep(&mut self, delivery: Box<dyn Delivery>) -> Box<dyn Delivery> {
        self.last_tag += 1;
        let handle = ShardDelivery {
            unsettled: self.unsettled.clone(),
            tag: self.last_tag,
            envelope: delivery.envelope().clone(),
            redelivered: delivery.redelivered(),
            delivery_count: delivery.delivery_count(),
            overdue: delivery.overdue(),
        };
        self.unsettled.deliveries.lock().insert(self.last_tag, delivery);
        Box::new(handle)
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.unsettled.closed.cancel();
        self.unsettled.deliveries.lock().clear();
        self.shard.unsubscribe(&self.waker);
    }
}

impl ShardDelivery {
    /// Calls `act` with the delivery. Returns `None` if the channel has taken it back.
    fn with<T>(&self, act: impl FnOnce(&mut dyn Delivery) -> T) -> Option<T> {
        self.unsettled.deliveries.lock().get_mut(&self.tag).map(|delivery| act(&mut **delivery))
    }
}

impl Delivery for ShardDelivery {
    fn envelope(&self) -> &Envelope {
        &self.envelope
    }

    fn redelivered(&self) -> bool {
        self.redelivered
    }

    fn delivery_count(&self) -> Option<u32> {
        self.delivery_count
    }

    fn overdue(&self) -> Option<Duration> {
        self.overdue
    }

    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            let delivery = self.unsettled.deliveries.lock().remove(&self.tag);
            let delivery = delivery.ok_or(SettleError { error: Error::NotConnected, delivery: None })?;
            delivery.settle(settlement).await.map_err(|SettleError { error, delivery }| {
                let kept =
                    delivery.map(|delivery| self.unsettled.deliveries.lock().insert(self.tag, delivery));
                SettleError { error, delivery: kept.map(|_| self as Box<dyn Delivery>) }
            })
        })
    }

    fn settle_locally(&mut self, settlement: Settlement) {
        let next = settlement.clone().into_next();
        self.with(|delivery| delivery.settle_locally(settlement));
        if let Some(next) = next {
            self.envelope = next;
        }
    }

    fn is_lost(&self) -> bool {
        self.with(|delivery| delivery.is_lost()).unwrap_or(true)
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        let lost = self.with(|delivery| delivery.lost());
        let closed = self.unsettled.closed.clone();
        let lost = lost.unwrap_or_else(|| Box::pin(async {}));
        Box::pin(async move { closed.run_until_cancelled(lost).await.unwrap_or(()) })
    }
}

impl Drop for ShardDelivery {
    fn drop(&mut self) {
        self.unsettled.deliveries.lock().remove(&self.tag);
    }
}
