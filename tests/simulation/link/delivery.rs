//! Deliveries and shard consumers on the worker's side of a connection.

use std::{
    sync::{Arc, Mutex, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use queuey::{BoxFuture, Envelope, Error, Result};
use queuey_core::backend::{Delivery, LoadedState, SettleError, Settlement, ShardConsumer, ShardMessage};
use tokio_util::sync::CancellationToken;

use super::{
    Link,
    connection::{Connection, Tag},
    missed_leaders::is_changing,
};

pub(super) struct RemoteDelivery {
    link: Link,
    connection: Arc<Connection>,
    lost: CancellationToken,
    /// `None` once the delivery needs no requeue on drop.
    tag: Option<Tag>,
    is_from_shard: bool,
    envelope: Envelope,
    redelivered: bool,
    delivery_count: Option<u32>,
    overdue: Option<Duration>,
}

impl RemoteDelivery {
    /// Keeps `delivery` at the broker, and returns the worker's side. `shard` has the token of its channel.
    pub(super) fn wrap(
        (link, connection): &(Link, Arc<Connection>),
        subscription: usize,
        shard: Option<(usize, CancellationToken)>,
        delivery: Box<dyn Delivery>,
    ) -> Box<dyn Delivery> {
        let is_from_shard = shard.is_some();
        let (shard, lost) = shard.unwrap_or_else(|| (0, connection.closed.clone()));
        let tag = (subscription, shard, connection.next_number());
        let remote = RemoteDelivery {
            link: link.clone(),
            connection: connection.clone(),
            lost,
            tag: Some(tag),
            is_from_shard,
            envelope: delivery.envelope().clone(),
            redelivered: delivery.redelivered(),
            delivery_count: delivery.delivery_count(),
            overdue: delivery.overdue(),
        };
        connection.unacked.lock().unwrap().insert(tag, delivery);
        Box::new(remote)
    }
}

fn settle_at_broker(connection: &Connection, tag: Tag, settlement: Settlement) -> Result<()> {
    at_broker(connection, tag, |delivery| delivery.settle(settlement))
}

/// Passes the broker's side of a delivery to `settle`. Settlements of the memory backend never wait.
fn at_broker(
    connection: &Connection,
    tag: Tag,
    settle: impl FnOnce(Box<dyn Delivery>) -> BoxFuture<'static, Result<(), SettleError>>,
) -> Result<()> {
    let delivery = connection.unacked.lock().unwrap().remove(&tag).ok_or(Error::NotConnected)?;
    settle(delivery).now_or_never().unwrap().map_err(|failure| failure.error)
}

impl Delivery for RemoteDelivery {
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
    /// Returns once an ack is queued, or once a successor is confirmed, as the transport for RabbitMQ does.
    fn settle(mut self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            let (connection, tag) = (self.connection.clone(), self.tag.unwrap());
            if let Settlement::Continue(continuation) = &settlement
                && continuation.is_move()
                && let Err(error) = super::accept(&continuation.next)
            {
                return Err(SettleError { error, delivery: Some(self as Box<dyn Delivery>) });
            }
            let settled = match settlement {
                _ if self.lost.is_cancelled() => Err(Error::NotConnected),
                Settlement::Ack if self.is_from_shard && is_changing(&self.envelope.queue) => Ok(()),
                Settlement::Ack | Settlement::Discard | Settlement::Requeue => {
                    self.connection.send_up(move || _ = settle_at_broker(&connection, tag, settlement));
                    Ok(())
                }
                _ => {
                    self.link
                        .publish_on(&connection, async { settle_at_broker(&connection, tag, settlement) })
                        .await
                }
            };
            self.tag = None;
            settled.map_err(|error| SettleError { error, delivery: None })
        })
    }
    fn return_to_place(mut self: Box<Self>, next: Envelope) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            let (connection, tag) = (self.connection.clone(), self.tag.unwrap());
            let returning = async { at_broker(&connection, tag, |delivery| delivery.return_to_place(next)) };
            let settled = self.link.publish_on(&connection, returning).await;
            self.tag = None;
            settled.map_err(|error| SettleError { error, delivery: None })
        })
    }
    fn settle_locally(&mut self, settlement: Settlement) {
        if let Some(next) = settlement.into_next() {
            self.envelope = next;
        }
    }
    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(self.lost.clone().cancelled_owned())
    }
    fn is_lost(&self) -> bool {
        self.lost.is_cancelled()
    }
}

impl Drop for RemoteDelivery {
    fn drop(&mut self) {
        // The deliveries of a shard return together, when their channel closes.
        if let Some(tag) = self.tag.filter(|_| !self.is_from_shard) {
            let connection = self.connection.clone();
            self.connection.send_up(move || drop(connection.unacked.lock().unwrap().remove(&tag)));
        }
    }
}

/// The broker's side of a subscription to shards. Dropping it requeues all its deliveries.
struct Channels {
    consumer: Box<dyn ShardConsumer>,
    connection: Arc<Connection>,
    subscription: usize,
    /// Token of each shard's channel.
    lost: Vec<CancellationToken>,
}

impl Channels {
    fn requeue(&self, selects: impl Fn(usize) -> bool) {
        let mut unacked = self.connection.unacked.lock().unwrap();
        unacked.retain(|&(subscription, shard, _), _| subscription != self.subscription || !selects(shard));
    }
}

impl Drop for Channels {
    fn drop(&mut self) {
        self.requeue(|_| true);
    }
}

pub(super) struct RemoteShards {
    connection: Arc<Connection>,
    channels: Weak<Mutex<Channels>>,
    messages: BoxStream<'static, ShardMessage>,
    _lose_deliveries: tokio_util::sync::DropGuard,
    lost: CancellationToken,
}

impl RemoteShards {
    pub(super) fn new(
        link: Link,
        connection: Arc<Connection>,
        consumer: Box<dyn ShardConsumer>,
        shards: u16,
    ) -> Self {
        let (subscription, all_lost) = (connection.next_number(), connection.closed.child_token());
        let lost = (0..shards).map(|_| all_lost.child_token()).collect();
        let owned =
            Arc::new(Mutex::new(Channels { consumer, connection: connection.clone(), subscription, lost }));
        let (channels, ends) = (Arc::downgrade(&owned), (link, connection.clone()));
        let source = stream::poll_fn(move |cx| {
            let mut channels = owned.lock().unwrap();
            Poll::Ready(ready!(channels.consumer.poll_message(cx)).map(|(shard, delivery)| {
                let channel = Some((shard, channels.lost[shard].clone()));
                (shard, delivery.map(|delivery| RemoteDelivery::wrap(&ends, subscription, channel, delivery)))
            }))
        });
        let is_open = |(_, delivery): &ShardMessage| {
            std::future::ready(!delivery.as_ref().is_ok_and(|it| it.is_lost()))
        };
        let messages = connection.relay(source).filter(is_open).boxed();
        RemoteShards {
            connection,
            channels,
            messages,
            _lose_deliveries: all_lost.clone().drop_guard(),
            lost: all_lost,
        }
    }

    fn call<T: Send + 'static>(
        &self,
        at_broker: impl FnOnce(&mut Channels) -> Result<T> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        let (connection, channels) = (self.connection.clone(), self.channels.clone());
        let run = move || at_broker(&mut channels.upgrade().ok_or(Error::NotConnected)?.lock().unwrap());
        Box::pin(async move { connection.call(async { run() }).await })
    }
}

impl ShardConsumer for RemoteShards {
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<ShardMessage>> {
        self.messages.poll_next_unpin(cx)
    }
    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>> {
        let counting = self.call(|channels| Ok(channels.consumer.count_workers().now_or_never().unwrap()));
        Box::pin(async { tokio::time::timeout(Duration::from_secs(1), counting).await.ok()?.ok()? })
    }
    fn take_over_receiving<'a>(
        &'a mut self,
        shards: &'a [usize],
        _: &'a mut (dyn FnMut(ShardMessage) + Send),
    ) -> BoxFuture<'a, Result<Vec<LoadedState>>> {
        let shards = shards.to_vec();
        self.call(move |channels| {
            channels.consumer.take_over_receiving(&shards, &mut drop).now_or_never().unwrap()
        })
    }
    fn hand_over<'a>(&'a mut self, shards: &'a [(usize, Option<u16>)]) -> BoxFuture<'a, Result<()>> {
        let (shards, all_lost) = (shards.to_vec(), self.lost.clone());
        self.call(move |channels| {
            for &(shard, _) in &shards {
                std::mem::replace(&mut channels.lost[shard], all_lost.child_token()).cancel();
                channels.requeue(|own| own == shard);
            }
            channels.consumer.hand_over(&shards).now_or_never().unwrap()
        })
    }
    fn confirm(&mut self) -> BoxFuture<'static, Result<()>> {
        self.call(|_| Ok(()))
    }
    fn flush(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.call(|_| Ok(())).map(drop))
    }
}
