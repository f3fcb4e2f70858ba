//! Consumes all shards of an ordered queue on a dedicated connection.
//!
//! After a cancel, the broker activates the next consumer before it requeues the unacknowledged messages, so
//! later jobs overtake them. A consumer therefore ends only with its channel or its socket.
//!
//! Consumers have no priorities. If a consumer dies while a higher priority waits for its acks, RabbitMQ 4.3
//! keeps the dead consumer. The shard stalls when that consumer becomes active again.

use std::{
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{
    StreamExt,
    future::join_all,
    stream::{self, BoxStream, SelectAll},
};
use lapin::{
    options::{BasicGetOptions, BasicNackOptions},
    types::ShortString,
};
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    backend::{ShardConsumer, ShardMessage, shard_state_name},
};
use tokio::time::timeout;

use crate::{
    amqp::{channels::Channel, connection::LiveConnection},
    delivery::{
        AckHandle, Acks, ConsumeTarget, DeliverySource, RabbitMqDelivery, SettleServices,
        dead_letter_malformed,
    },
    error::{describe, failure},
    message::Received,
    topology::{DeclareError, job_consumer_arguments},
};

/// Time limit for counting the workers. No job of the queue starts meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The consumers of all shards of one queue.
pub(crate) struct ShardSubscription {
    live: Arc<LiveConnection>,
    services: Arc<SettleServices>,
    shards: Vec<ShardChannel>,
    target: ConsumeTarget,
    events: SelectAll<BoxStream<'static, Event>>,
    /// Idle channel for reading states and counts. An error on a shard's channel would end its consumer.
    query_channel: Option<Channel>,
}

#[derive(Clone)]
struct ShardChannel {
    name: ShortString,
    channel: Channel,
    source: Arc<DeliverySource>,
}

enum Event {
    Received(usize, Box<Received>),
    /// A malformed message of this shard was dead-lettered.
    Malformed(usize, Error),
    Lost,
}

impl ShardSubscription {
    /// Redeclares the shards, and subscribes to each on its own channel. Takes over the connection `live`.
    pub(crate) async fn open(
        live: Arc<LiveConnection>,
        services: Arc<SettleServices>,
        config: &QueueConfig,
    ) -> Result<Self, DeclareError> {
        let (lost, closed) = (live.lost.clone(), services.context.closed.clone());
        let target = ConsumeTarget { config: Arc::new(config.clone()), old_queue: None };
        let mut new = Self {
            target,
            live,
            services,
            shards: Vec::new(),
            events: SelectAll::new(),
            query_channel: None,
        };
        new.expect(async move {
            lost.run_until_cancelled(closed.cancelled()).await;
            Event::Lost
        });
        new.services
            .context
            .topology
            .redeclare_queue(&mut new.query_channel, &new.live.channels, config)
            .await?;
        for (index, name) in config.shard_names().iter().enumerate() {
            let shard = new.subscribe(index, name.as_str().into()).await;
            new.shards.push(shard.map_err(|error| DeclareError::of(error, name))?);
        }
        Ok(new)
    }

    async fn subscribe(&mut self, index: usize, name: ShortString) -> lapin::Result<ShardChannel> {
        let (channel, lost) = (self.live.channel().await?, self.live.lost.child_token());
        let acks = Acks::Shard(channel.clone(), self.live.clone());
        let source = DeliverySource::new(self.services.clone(), &self.target, acks, &self.live, lost.clone());
        let (prefetch, arguments) =
            (self.target.config.prefetch, job_consumer_arguments(&self.target.config));
        let mut consumer = channel.consume(name.as_str(), name.as_str(), prefetch, arguments).await?;
        // This stream outlives the channel, because lapin cancels a consumer that is dropped.
        let events = stream::poll_fn(move |cx| {
            Poll::Ready(Some(match ready!(consumer.poll_next_unpin(cx)) {
                Some(Ok(delivery)) => Event::Received(index, Box::new(delivery.into())),
                _ => Event::Lost,
            }))
        });
        self.events.push(events.take_until(lost.cancelled_owned()).boxed());
        Ok(ShardChannel { name, channel, source: Arc::new(source) })
    }

    /// Adds a single future event.
    fn expect(&mut self, event: impl Future<Output = Event> + Send + 'static) {
        self.events.push(stream::once(event).boxed());
    }

    /// Reads the only message of a state queue, and leaves the message there.
    async fn read_state(&mut self, queue: &str) -> lapin::Result<Vec<u8>> {
        let channel = self.live.reuse_channel(self.query_channel.take()).await?;
        let message = channel.basic_get(queue.into(), BasicGetOptions::default()).await?;
        if let Some(message) = &message {
            channel
                .basic_nack(message.delivery_tag, BasicNackOptions { multiple: false, requeue: true })
                .await?;
        }
        self.query_channel = Some(channel);
        Ok(message.map(|message| message.delivery.data).unwrap_or_default())
    }

    async fn count_consumers(&mut self) -> lapin::Result<usize> {
        let channel = self.live.reuse_channel(self.query_channel.take()).await?;
        let queue = channel.declare_passive(self.target.queue().into()).await?;
        self.query_channel = Some(channel);
        Ok(queue.consumer_count() as usize)
    }
}

impl ShardConsumer for ShardSubscription {
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Option<ShardMessage>> {
        loop {
            let (shard, Received { tag, headers, content }) = match ready!(self.events.poll_next_unpin(cx)) {
                Some(Event::Received(shard, received)) => (shard, *received),
                Some(Event::Malformed(shard, error)) => return Poll::Ready(Some((shard, Err(error)))),
                Some(Event::Lost) | None => return Poll::Ready(None),
            };
            // Duplicates run again: skipping one could leave an earlier job as the last run of its key.
            let ack_handle = AckHandle::new(self.shards[shard].source.clone(), tag, None);
            match content {
                Ok(envelope) => {
                    let delivery = RabbitMqDelivery::new(ack_handle, envelope, headers);
                    return Poll::Ready(Some((shard, Ok(Box::new(delivery)))));
                }
                Err(malformed) => self.expect(async move {
                    let error = dead_letter_malformed(ack_handle, malformed.0, malformed.1).await;
                    error.map_or(Event::Lost, |error| Event::Malformed(shard, error))
                }),
            }
        }
    }

    fn load_state(&mut self, shard: usize) -> BoxFuture<'_, Result<Vec<u8>>> {
        Box::pin(async move {
            let queue = shard_state_name(self.shards[shard].name.as_str());
            let why =
                match timeout(self.services.context.options.publish_timeout, self.read_state(&queue)).await {
                    Ok(Ok(state)) => return Ok(state),
                    Ok(Err(error)) => describe(&error),
                    Err(_) => "the broker did not answer in time".to_owned(),
                };
            Err(failure(format!("could not read queue `{queue}`: {why}")))
        })
    }

    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(async move { timeout(COUNT_TIMEOUT, self.count_consumers()).await.ok()?.ok() })
    }

    fn resubscribe(&mut self, shard: usize) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let ShardChannel { name, channel, source } = self.shards[shard].clone();
            let limit = self.services.context.options.publish_timeout;
            let replacing = async {
                channel.close().await;
                source.lost.cancel();
                self.subscribe(shard, name.clone()).await
            };
            let Ok(Ok(replaced)) = timeout(limit, replacing).await else {
                return Err(failure(format!("could not resubscribe to queue `{name}`")));
            };
            self.shards[shard] = replaced;
            Ok(())
        })
    }

    fn flush(&mut self) -> BoxFuture<'_, ()> {
        let flushes = join_all(self.shards.iter().map(|shard| shard.source.flush()));
        let flushing = timeout(self.services.context.options.publish_timeout, flushes);
        Box::pin(async { drop(flushing.await) })
    }
}

impl Drop for ShardSubscription {
    fn drop(&mut self) {
        self.live.abort();
    }
}
