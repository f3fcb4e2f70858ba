//! The protocols between workers, over a simulated link.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::FutureExt;
use queuey::{Backend, BoxFuture, Envelope, Error, Result, queue_settings::QueueConfig};
use queuey_core::{
    backend::{ShardConsumer, ShardTransport},
    cancel::{CancelStreams, StreamReader},
    control::{Answers, Line, Message},
    permits::{Outgoing, PermitLink, PermitTransport, Subscription},
    recurring::{Firing, Listing, Notice, Seat, Told},
};

use super::{
    Link, connection::Connection, delivery::RemoteShards, missed_leaders::Channel, refusals::accept,
};

/// The worker's side of a subscription whose handle is at the broker.
pub(super) struct Remote<H: ?Sized> {
    pub(super) link: Link,
    pub(super) connection: Arc<Connection>,
    pub(super) handle: Weak<H>,
    pub(super) channel: Channel,
}

impl<H: ?Sized + Send + Sync> Remote<H> {
    /// Runs an operation at the broker, without waiting for it.
    fn send(&self, at_broker: impl FnOnce(&H) + Send + 'static)
    where
        H: 'static,
    {
        let handle = self.handle.clone();
        self.connection.send_up(move || handle.upgrade().map_or((), |handle| at_broker(&handle)));
    }
}

impl PermitTransport for Link {
    fn prepare_permits<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.broker.permit_transport().prepare_permits(queues)
    }
    fn join_permits<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Subscription>> {
        Box::pin(async move {
            let (remote, incoming) =
                self.subscribe(&queue.name, self.broker.permit_transport().join_permits(queue)).await?;
            Ok((Box::new(remote) as Box<dyn PermitLink>, incoming))
        })
    }
}

impl PermitLink for Remote<dyn PermitLink> {
    fn write(&self, operation: Outgoing) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.link.wait_for_alarm().await;
            // Replies bypass the queue.
            if matches!(operation, Outgoing::Reply(..)) || !self.channel.loses_write() {
                self.send(|link| _ = link.write(operation).now_or_never());
            }
            if self.connection.closed.is_cancelled() { Err(Error::NotConnected) } else { Ok(()) }
        })
    }
}

impl Line for Remote<dyn Line> {
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let run = async { self.handle.upgrade().ok_or(Error::NotConnected)?.tell(message).await };
            self.link.publish_on(&self.connection, run).await
        })
    }
    fn ask<'a>(&'a self, _: &'a Message) -> BoxFuture<'a, Result<Answers>> {
        unreachable!("only operators ask, and they have no simulated link")
    }
    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        let (reply_to, answer) = (reply_to.to_owned(), answer.to_vec());
        self.send(move |line| _ = line.answer(&reply_to, &answer).now_or_never());
        Box::pin(async {})
    }
}

impl Seat for Remote<dyn Seat> {
    fn name(&self) -> &str {
        "a simulated worker"
    }
    fn fire<'a>(&'a self, job: &'a Envelope, firing: &'a Firing) -> BoxFuture<'a, Told> {
        self.tell_with(move |seat| match accept(job) {
            Ok(()) => seat.fire(job, firing).now_or_never(),
            Err(error) => Some(Told::Refused(error)),
        })
    }
    fn tell<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Told> {
        self.tell_with(move |seat| seat.tell(notice).now_or_never())
    }
    fn repeat<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, Told> {
        self.tell_with(move |seat| seat.repeat(job).now_or_never())
    }
    fn answer<'a>(&'a self, _: &'a str, _: &'a Listing) -> BoxFuture<'a, ()> {
        unreachable!("the memory backend lists schedules without asking the leader")
    }
    fn let_go(&self, number: u64) -> BoxFuture<'_, ()> {
        self.send(move |seat| _ = seat.let_go(number).now_or_never());
        Box::pin(async {})
    }
    fn leave(&self) -> BoxFuture<'_, ()> {
        self.send(|seat| _ = seat.leave().now_or_never());
        Box::pin(async {})
    }
}

impl Remote<dyn Seat> {
    fn tell_with<'a>(
        &'a self,
        publish: impl FnOnce(&dyn Seat) -> Option<Told> + Send + 'a,
    ) -> BoxFuture<'a, Told> {
        if self.channel.loses_write() {
            return Box::pin(self.connection.closed.cancelled().map(|()| Told::InDoubt));
        }
        let run =
            async move { self.handle.upgrade().and_then(|seat| publish(&*seat)).ok_or(Error::NotConnected) };
        Box::pin(self.link.publish_on(&self.connection, run).map(|told| told.unwrap_or(Told::InDoubt)))
    }
}

impl CancelStreams for Link {
    fn declare<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.call(async move { self.broker.cancel_streams().declare(stream).await }))
    }
    fn announce<'a>(&'a self, queue: &'a str, time: Duration) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.call(async move { self.broker.cancel_streams().announce(queue, time).await }))
    }
    fn append<'a>(&'a self, stream: &'a str, body: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.confirmed(async move { self.broker.cancel_streams().append(stream, body).await }))
    }
    fn subscribe<'a>(&'a self, stream: &'a str, offset: u64) -> BoxFuture<'a, Result<Box<dyn StreamReader>>> {
        Box::pin(async move {
            let (connection, streams) = (self.connected().await, self.broker.cancel_streams());
            if self.is_at_channel_limit.get() {
                return Err(Error::Unavailable {
                    queue: stream.to_owned(),
                    why: "no free channel".to_owned(),
                });
            }
            let reader = connection.call(async { streams.subscribe(stream, offset).await }).await?;
            Ok(Box::new(RemoteReader(connection, reader, self.worker)) as Box<dyn StreamReader>)
        })
    }
}

/// A reader of a stream, with the number of its worker.
struct RemoteReader(Arc<Connection>, Box<dyn StreamReader>, usize);

impl StreamReader for RemoteReader {
    fn readable(&mut self) -> BoxFuture<'_, ()> {
        // The memory backend wakes its readers in a random order, so each worker gets a delay of its own.
        let delay = Duration::from_millis(self.2 as u64 + 1);
        let readable = self.1.readable().then(move |()| tokio::time::sleep(delay));
        Box::pin(self.0.closed.run_until_cancelled(readable).map(drop))
    }
    fn read<'a>(&'a mut self, messages: &'a mut Vec<(u64, Vec<u8>)>) -> BoxFuture<'a, Result<bool>> {
        let RemoteReader(connection, reader, _) = self;
        Box::pin(connection.call(async move { reader.read(messages).await }))
    }
}

impl ShardTransport for Link {
    fn subscribe_shards<'a>(
        &'a self,
        queue: &'a QueueConfig,
    ) -> BoxFuture<'a, Result<Box<dyn ShardConsumer>>> {
        Box::pin(async move {
            let connection = self.connected().await;
            let subscribing = async {
                let consumer = self.broker.subscribe_shards(queue).await?;
                Ok(RemoteShards::new(self.clone(), connection.clone(), consumer, queue.shards.unwrap()))
            };
            Ok(Box::new(connection.call(subscribing).await?) as Box<dyn ShardConsumer>)
        })
    }
    fn save_shard_state<'a>(&'a self, shard: &'a str, state: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        // The transport for RabbitMQ gives up at once during an alarm.
        if self.alarms.get() > 0 {
            return Box::pin(async { Err(Error::NotConnected) });
        }
        Box::pin(self.confirmed(self.broker.save_shard_state(shard, state)))
    }
    fn shard_level<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(self.call(self.broker.shard_level(shard)))
    }
    /// Leaves out the waiting consumers, as a quorum queue does.
    fn probe_shard<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(async { self.shard_level(shard).await.map(|(ready, consumers)| (ready, consumers.min(1))) })
    }
    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>> {
        Box::pin(self.call(self.broker.shard_counts(queue)))
    }
    fn record_prefetch<'a>(&'a self, queue: &'a str, grown: u16) -> BoxFuture<'a, Result<(u16, u16)>> {
        Box::pin(self.call(self.broker.record_prefetch(queue, grown)))
    }
}
