//! Consumes all shards of an ordered queue on a dedicated connection.
//!
//! After a cancel, the broker activates the next consumer before it requeues the unacknowledged messages, so
//! later jobs overtake them. A consumer therefore ends only with its channel or its socket.
//!
//! Consumers have no priorities. If a consumer dies while a higher priority waits for its acks, RabbitMQ 4.3
//! keeps the dead consumer. The shard stalls when that consumer becomes active again.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::{
    StreamExt,
    future::{join_all, try_join_all},
    stream::{self, BoxStream, SelectAll},
};
use lapin::{
    Consumer,
    options::{BasicAckOptions, BasicGetOptions, BasicNackOptions, BasicQosOptions},
    types::ShortString,
};
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    backend::{LoadedState, ShardConsumer, ShardMessage, shard_state_name},
};
use tokio::time::timeout;

use crate::{
    amqp::{barrier::Barrier, channels::Channel, connection::LiveConnection},
    delivery::{
        AckHandle, Acks, ConsumeTarget, DeliverySource, RabbitMqDelivery, SettleServices,
        dead_letter_malformed,
    },
    error::{describe, failure},
    message::Received,
    topology::{DeclareError, shard_consumer_arguments},
};

/// Time limit for counting the workers. No job of the queue starts meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// Size of the payloads after which a takeover yields. Its caller bounds its memory by pausing between two polls.
const MAX_BYTES_PER_POLL: usize = 256 << 10;

/// The consumers of all shards of one queue.
pub(crate) struct ShardSubscription {
    live: Arc<LiveConnection>,
    services: Arc<SettleServices>,
    shards: Vec<ShardChannel>,
    target: ConsumeTarget,
    events: SelectAll<BoxStream<'static, Event>>,
    /// Idle channel for counting the workers. An error on a shard's channel would end its consumer.
    query_channel: Option<Channel>,
    /// Channel for the round trips that confirm the subscription.
    confirm_channel: Channel,
}

#[derive(Clone)]
struct ShardChannel {
    name: ShortString,
    channel: Channel,
    source: Arc<DeliverySource>,
}

struct Consuming {
    channel: Channel,
    consumer: Option<Consumer>,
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
        live.pace.enable();
        let lost = live.lost.clone();
        let closed = services.context.closed.clone();
        let target = ConsumeTarget { config: Arc::new(config.clone()), old_queue: None };
        let confirm_channel = live.channel().await.inspect_err(|_| live.abort());
        let mut new = Self {
            confirm_channel: confirm_channel.map_err(|error| DeclareError::of(error, &config.name))?,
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
        // Only the mode `Declare` brings back the retired shards of another number.
        let context = new.services.context.clone();
        let is_other =
            context.topology.declared_config(&config.name).is_some_and(|own| own.shards != config.shards);
        let is_retired =
            |error: &DeclareError| is_other && matches!(error, DeclareError::Refused { missing: true, .. });
        match context.topology.redeclare_for_consumer(&mut new.query_channel, &new.live, config).await {
            Err(error) if !is_retired(&error) => return Err(error),
            _ => {}
        }
        for (index, name) in config.shard_names().iter().enumerate() {
            let failed = |error| DeclareError::of(error, name);
            let consuming = match consume(&new.live, name, config.prefetch).await.map_err(failed) {
                Err(error) if is_retired(&error) => {
                    let channel = new.live.channel().await.map_err(failed)?;
                    Consuming { channel, consumer: None }
                }
                consuming => consuming?,
            };
            let shard = new.add(index, name.as_str().into(), consuming);
            new.shards.push(shard);
        }
        Ok(new)
    }

    /// Adds the deliveries of a new consumer to the events. A retired shard has no consumer.
    fn add(&mut self, index: usize, name: ShortString, consuming: Consuming) -> ShardChannel {
        let Consuming { channel, mut consumer } = consuming;
        let lost = self.live.lost.child_token();
        let pace = self.live.pace.clone();
        let acks = Acks::Shard(channel.clone(), self.live.clone());
        let source = DeliverySource::new(self.services.clone(), &self.target, acks, &self.live, lost.clone());
        // This stream outlives the channel, because lapin cancels a consumer that is dropped.
        let events = stream::poll_fn(move |cx| {
            let Some(consumer) = &mut consumer else { return Poll::Ready(None) };
            let event = match ready!(consumer.poll_next_unpin(cx)) {
                Some(Ok(delivery)) => {
                    pace.on_taken(delivery.data.len());
                    Event::Received(index, Box::new(delivery.into()))
                }
                _ => Event::Lost,
            };
            Poll::Ready(Some(event))
        });
        self.events.push(events.take_until(lost.cancelled_owned()).boxed());
        ShardChannel { name, channel, source: Arc::new(source) }
    }

    /// Adds a single future event.
    fn expect(&mut self, event: impl Future<Output = Event> + Send + 'static) {
        self.events.push(stream::once(event).boxed());
    }

    /// Applies the time limit to a request about the shards, and describes its failure.
    async fn limited<T>(
        services: &SettleServices,
        queue: &str,
        action: &str,
        request: impl Future<Output = lapin::Result<T>>,
    ) -> Result<T> {
        let why = match timeout(services.context.options.publish_timeout, request).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => describe(&error),
            Err(_) => "the broker did not answer in time".to_owned(),
        };
        Err(failure(format!("could not {action} a shard of queue `{queue}`: {why}")))
    }

    fn load_states(&self, shards: &[usize]) -> BoxFuture<'static, Result<Vec<LoadedState>>> {
        let loads = shards.iter().map(|shard| self.shards[*shard].clone()).map(|shard| async move {
            let state = read_latest_state(&shard.channel, &shard_state_name(shard.name.as_str())).await?;
            // The reply follows the deliveries that reached the channel while it waited for the state.
            shard.channel.basic_qos(shard.source.config.prefetch, BasicQosOptions::default()).await?;
            Ok(state)
        });
        let loads = try_join_all(loads);
        let services = self.services.clone();
        let target = self.target.clone();
        Box::pin(async move { Self::limited(&services, target.queue(), "read the state of", loads).await })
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

    fn take_over_receiving<'a>(
        &'a mut self,
        shards: &'a [usize],
        receive: &'a mut (dyn FnMut(ShardMessage) + Send),
    ) -> BoxFuture<'a, Result<Vec<LoadedState>>> {
        let mut states = self.load_states(shards);
        Box::pin(async move {
            let mut bytes = 0;
            loop {
                let message = tokio::select! {
                    biased;
                    states = &mut states => return states,
                    message = poll_fn(|cx| self.poll_message(cx)) => message,
                };
                let message = message.ok_or_else(|| failure("the consumer of a shard has ended"))?;
                if let (_, Ok(delivery)) = &message {
                    bytes += delivery.envelope().payload.get().len();
                }
                receive(message);
                if bytes >= MAX_BYTES_PER_POLL {
                    bytes = 0;
                    tokio::task::yield_now().await;
                }
            }
        })
    }

    fn count_workers(&mut self) -> BoxFuture<'_, Option<usize>> {
        Box::pin(async move { timeout(COUNT_TIMEOUT, self.count_consumers()).await.ok()?.ok() })
    }

    fn hand_over<'a>(&'a mut self, shards: &'a [(usize, Option<u16>)]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let live = self.live.clone();
            let replacements = shards.iter().map(|&(index, prefetch)| {
                let ShardChannel { name, channel, source } = self.shards[index].clone();
                let live = &live;
                async move {
                    channel.close().await;
                    source.lost.cancel();
                    let Some(prefetch) = prefetch else { return Ok(None) };
                    let consuming = consume(live, name.as_str(), prefetch).await?;
                    Ok(Some((index, consuming, name)))
                }
            });
            let replacing =
                Self::limited(&self.services, self.target.queue(), "hand over", try_join_all(replacements));
            for (index, consuming, name) in replacing.await?.into_iter().flatten() {
                self.shards[index] = self.add(index, name, consuming);
            }
            Ok(())
        })
    }

    fn confirm(&mut self) -> BoxFuture<'static, Result<()>> {
        let channel = self.confirm_channel.clone();
        Box::pin(async move {
            channel.basic_qos(1, BasicQosOptions::default()).await.map_err(|error| failure(describe(&error)))
        })
    }

    fn flush(&mut self) -> BoxFuture<'_, ()> {
        let flushes = join_all(self.shards.iter().map(|shard| shard.source.flush()));
        let flushing = timeout(self.services.context.options.publish_timeout, flushes);
        Box::pin(async { drop(flushing.await) })
    }

    fn close(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let closes = self.shards.iter().map(|shard| async {
                shard.source.flush().await;
                shard.channel.close().await;
            });
            let closing = self.live.while_connected(join_all(closes));
            let _ = timeout(self.services.context.options.publish_timeout, closing).await;
            self.live.close().await;
        })
    }
}

/// Returns the latest message of a state queue, and leaves only that message there. A policy may have kept older
/// messages.
pub(crate) async fn read_latest_state(channel: &Channel, queue: &str) -> lapin::Result<LoadedState> {
    let get = || channel.basic_get(queue.into(), BasicGetOptions::default());
    let Some(mut latest) = get().await? else { return Ok(LoadedState::default()) };
    while latest.message_count > 0
        && let Some(newer) = get().await?
    {
        let older = std::mem::replace(&mut latest, newer);
        channel.basic_ack(older.delivery_tag, BasicAckOptions::default()).await?;
    }
    channel.basic_nack(latest.delivery_tag, BasicNackOptions { multiple: false, requeue: true }).await?;
    Ok((latest.delivery.data, !latest.delivery.redelivered))
}

/// Subscribes to a shard on a new channel.
async fn consume(live: &LiveConnection, shard: &str, prefetch: u16) -> lapin::Result<Consuming> {
    let channel = live.channel().await?;
    let consumer = channel.consume(shard, shard, prefetch, shard_consumer_arguments()).await?;
    channel.set_barrier(Some(Barrier::WaitingConsumer(shard.into())));
    Ok(Consuming { channel, consumer: Some(consumer) })
}

impl Drop for ShardSubscription {
    fn drop(&mut self) {
        self.live.abort();
    }
}
