//! The streams of a cancel log.
//!
//! AMQP has no request for the end of a stream. But the broker's channel process reads the stream itself, and
//! delivers all that the prefetch allows before it replies to a later request. A round trip that leaves some
//! prefetch unused has therefore reached the end. That needs no publish, so it also works during an alarm.

use std::{pin::Pin, sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, stream::Peekable};
use lapin::{
    Consumer,
    message::Delivery,
    options::{BasicAckOptions, BasicQosOptions},
    types::AMQPValue,
};
use queuey_core::{
    BoxFuture, Error, Result,
    cancel::{CancelStreams, StreamReader},
};
use tokio::{task::coop::unconstrained, time::timeout};
use uuid::Uuid;

use super::RabbitMqBackend;
use crate::{
    amqp::{
        channels::{Channel, STREAM_OFFSET},
        connection::{LiveConnection, Side, not_connected},
        message::Message,
    },
    streams::{StreamConsumer, consume_stream, stream_error},
    topology::{announcement_spec, cancel_stream_spec, declare_queue},
};

/// Maximum number of unacked messages per reader. A message has up to 100 kB.
const PREFETCH: u16 = 128;

/// Time limit of one read, after which the subscription counts as lost.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit of an announcement. No job starts meanwhile.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);

/// Access to the streams. Only appends use the publish connection, which an alarm blocks.
pub(super) struct Streams(pub(super) RabbitMqBackend);

struct Reader {
    stream: String,
    consumer: Peekable<Consumer>,
    channel: Channel,
    live: Arc<LiveConnection>,
    _side: Option<Arc<Side>>,
}

impl CancelStreams for Streams {
    fn declare<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.0.with_timeout(async move {
            let live = self.0.0.consume_connection().await?.live().await?;
            let spec = cancel_stream_spec(stream)?;
            let declared = self.0.0.context.topology.declare_stream(&live.channels, &spec).await;
            declared.map_err(|error| error.into_error(|lost| stream_error(stream, &lost)))
        }))
    }

    fn append<'a>(&'a self, stream: &'a str, body: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.0.0.ensure_open()?;
            let message = Message::with_id(stream, Uuid::now_v7(), body)?;
            self.0.0.services.publisher.publish(message).await.map_err(|error| match error {
                Error::Unroutable { queue, .. } => Error::NoQueue(queue),
                Error::Unconfirmed { .. } => Error::backend(format!(
                    "the broker did not confirm a message to `{stream}`, which may still arrive; try again"
                )),
                error => error,
            })
        })
    }

    fn subscribe<'a>(&'a self, stream: &'a str, offset: u64) -> BoxFuture<'a, Result<Box<dyn StreamReader>>> {
        Box::pin(self.0.with_timeout(async move {
            let live = self.0.0.consume_connection().await?.live().await?;
            let from = AMQPValue::LongLongInt(offset.try_into().unwrap_or(0));
            let StreamConsumer { consumer, channel, live, side } =
                consume_stream(live, &self.0.0.other_node, stream, PREFETCH, from).await?;
            let stream = stream.to_owned();
            let consumer = consumer.peekable();
            Ok(Box::new(Reader { stream, consumer, channel, live, _side: side }) as Box<dyn StreamReader>)
        }))
    }

    fn probe<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let is_missing = self.0.0.services.connection.lacks_queue(queue).await;
            if is_missing { Err(Error::NoQueue(queue.to_owned())) } else { Ok(()) }
        })
    }

    fn announce<'a>(&'a self, queue: &'a str, time: Duration) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let failed = |error| stream_error(queue, &error);
            let declaring = async {
                let live = self.0.0.consume_connection().await?.live().await?;
                let channel = live.query_channel().await.map_err(failed)?;
                declare_queue(&channel, &announcement_spec(queue, time)?)
                    .await
                    .map_err(|error| error.into_error(failed))
            };
            timeout(ANNOUNCE_TIMEOUT, declaring).await.map_err(|_| Error::NotConnected)?
        })
    }
}

impl StreamReader for Reader {
    fn readable(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let consumer = Pin::new(&mut self.consumer);
            tokio::select! {
                _ = consumer.peek() => {}
                () = self.live.ended() => {}
            }
        })
    }

    fn read<'a>(&'a mut self, messages: &'a mut Vec<(u64, Vec<u8>)>) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            let live = self.live.clone();
            let read = tokio::select! {
                biased;
                () = live.ended() => None,
                read = timeout(READ_TIMEOUT, self.round_trip(messages)) => read.ok(),
            };
            read.ok_or(Error::NotConnected)?.map_err(|error| stream_error(&self.stream, &error))
        })
    }
}

impl Reader {
    /// Takes and acks the messages that precede the reply to a request. Returns `true` if prefetch was left.
    async fn round_trip(&mut self, messages: &mut Vec<(u64, Vec<u8>)>) -> lapin::Result<bool> {
        self.channel.basic_qos(PREFETCH, BasicQosOptions::default()).await?;
        let before = messages.len();
        let mut last_tag = None;
        while let Some(received) = unconstrained(self.consumer.next()).now_or_never() {
            let delivery = received.ok_or_else(not_connected)??;
            last_tag = Some(delivery.delivery_tag);
            messages.push((offset_of(&delivery).unwrap_or(0), delivery.data));
        }
        if let Some(tag) = last_tag {
            self.channel.basic_ack(tag, BasicAckOptions { multiple: true }).await?;
        }
        Ok(messages.len() - before < usize::from(PREFETCH))
    }
}

fn offset_of(delivery: &Delivery) -> Option<u64> {
    delivery.properties.headers().as_ref()?.inner().get(STREAM_OFFSET)?.as_long_long_int()?.try_into().ok()
}
