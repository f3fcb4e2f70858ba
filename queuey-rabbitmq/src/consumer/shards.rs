//! Consumes all shards of an ordered queue on a dedicated connection.
//!
//! After a cancel or an orderly close, the broker activates the next consumer before it requeues the
//! unacknowledged messages, so later jobs overtake them. After a lost connection, it does both in one step.
//! The subscription therefore always ends by shutting down its socket.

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
    options::{BasicConsumeOptions, BasicGetOptions, BasicNackOptions, BasicQosOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable, ShortString},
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

/// Time limit for counting the ready messages of a shard. No job of the queue starts meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// The consumers of all shards of one queue.
pub(crate) struct ShardSubscription {
    live: Arc<LiveConnection>,
    services: Arc<SettleServices>,
    shards: Vec<(ShortString, Arc<DeliverySource>)>,
    events: SelectAll<BoxStream<'static, Event>>,
    /// Idle channel for reading states and counts. An error on a shard's channel would break the order.
    query_channel: Option<Channel>,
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
        priorities: &[i32],
    ) -> Result<Self, DeclareError> {
        let (lost, closed) = (live.lost.clone(), services.context.closed.clone());
        let mut new =
            Self { live, services, shards: Vec::new(), events: SelectAll::new(), query_channel: None };
        new.expect(async move {
            lost.run_until_cancelled(closed.cancelled()).await;
            Event::Lost
        });
        new.services
            .context
            .topology
            .redeclare_queue(&mut new.query_channel, &new.live.channels, config)
            .await?;
        let target = ConsumeTarget { config: Arc::new(config.clone()), old_queue: None };
        for (name, priority) in config.shard_names().iter().zip(priorities) {
            let subscribed = new.subscribe(&target, name.as_str().into(), *priority).await;
            subscribed.map_err(|error| DeclareError::of(error, name))?;
        }
        Ok(new)
    }

    async fn subscribe(
        &mut self,
        target: &ConsumeTarget,
        name: ShortString,
        priority: i32,
    ) -> lapin::Result<()> {
        let (index, channel) = (self.shards.len(), self.live.channel().await?);
        let acks = Acks::Shard(channel.clone(), self.live.clone());
        let source =
            DeliverySource::new(self.services.clone(), target, acks, &self.live, self.live.lost.clone());
        self.shards.push((name.clone(), Arc::new(source)));
        channel.basic_qos(target.config.prefetch, BasicQosOptions::default()).await?;
        let mut arguments = job_consumer_arguments(&target.config);
        arguments.insert("x-priority".into(), AMQPValue::LongInt(priority));
        let mut consumer =
            channel.basic_consume(name.clone(), name, BasicConsumeOptions::default(), arguments).await?;
        // This stream never ends, because lapin cancels a consumer that is dropped.
        let events = stream::poll_fn(move |cx| {
            Poll::Ready(Some(match ready!(consumer.poll_next_unpin(cx)) {
                Some(Ok(delivery)) => Event::Received(index, Box::new(delivery.into())),
                _ => Event::Lost,
            }))
        });
        self.events.push(events.boxed());
        Ok(())
    }

    /// Adds a single future event.
    fn expect(&mut self, event: impl Future<Output = Event> + Send + 'static) {
        self.events.push(stream::once(event).boxed());
    }

    /// Takes the idle query channel, or opens one. The caller returns the channel after a successful query.
    async fn take_query_channel(&mut self) -> lapin::Result<Channel> {
        match self.query_channel.take().filter(|channel| channel.status().connected()) {
            Some(channel) => Ok(channel),
            None => self.live.channel().await,
        }
    }

    /// Reads the only message of a state queue, and leaves the message there.
    async fn read_state(&mut self, queue: &str) -> lapin::Result<Vec<u8>> {
        let channel = self.take_query_channel().await?;
        let message = channel.basic_get(queue.into(), BasicGetOptions::default()).await?;
        if let Some(message) = &message {
            channel
                .basic_nack(message.delivery_tag, BasicNackOptions { multiple: false, requeue: true })
                .await?;
        }
        self.query_channel = Some(channel);
        Ok(message.map(|message| message.delivery.data).unwrap_or_default())
    }

    async fn count_ready(&mut self, shard: usize) -> lapin::Result<u32> {
        let (name, channel) = (self.shards[shard].0.clone(), self.take_query_channel().await?);
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let queue = channel.queue_declare(name, passive, FieldTable::default()).await?;
        self.query_channel = Some(channel);
        Ok(queue.message_count())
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
            let ack_handle = AckHandle::new(self.shards[shard].1.clone(), tag, None);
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
            let queue = shard_state_name(self.shards[shard].0.as_str());
            let why =
                match timeout(self.services.context.options.publish_timeout, self.read_state(&queue)).await {
                    Ok(Ok(state)) => return Ok(state),
                    Ok(Err(error)) => describe(&error),
                    Err(_) => "the broker did not answer in time".to_owned(),
                };
            Err(failure(format!("could not read queue `{queue}`: {why}")))
        })
    }

    fn has_ready(&mut self, shard: usize) -> BoxFuture<'_, bool> {
        Box::pin(async move { matches!(timeout(COUNT_TIMEOUT, self.count_ready(shard)).await, Ok(Ok(1..))) })
    }

    fn flush(&mut self) -> BoxFuture<'_, ()> {
        let flushes = join_all(self.shards.iter().map(|(_, source)| source.flush()));
        let flushing = timeout(self.services.context.options.publish_timeout, flushes);
        Box::pin(async { drop(flushing.await) })
    }
}

impl Drop for ShardSubscription {
    fn drop(&mut self) {
        self.live.abort();
    }
}
