//! A worker's subscription to a permit queue.
//!
//! The subscription has its own connection with a short heartbeat, so that the broker replaces a frozen or
//! unreachable leader within seconds. All operations use one channel, which keeps their order and stops a
//! replaced leader from replying.

use std::{future::ready, sync::Arc};

use futures_util::{StreamExt, stream, stream::BoxStream};
use lapin::{
    BasicProperties,
    options::{BasicAckOptions, BasicPublishOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    permits::{Incoming, Outgoing, PermitLink, Subscription},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    amqp::{
        channels::{Channel, DIRECT_REPLY_TO},
        connection::{Dialler, LiveConnection},
        message::short_name,
    },
    error::{describe, failure},
    topology::{declare_queue, permit_queue_spec},
};

/// Heartbeat interval. RabbitMQ closes a silent connection after three intervals.
const HEARTBEAT_SECONDS: u16 = 2;

/// Delivery mode of a persistent message.
const PERSISTENT: u8 = 2;

struct Subscriber {
    channel: Channel,
    /// Name of the permit queue.
    queue: ShortString,
    _close_guard: DropGuard,
}

/// Connects, declares the permit queue and subscribes to it. The connection lasts until `closed` fires or the
/// subscription is dropped.
///
/// # Errors
///
/// Fails if the connection fails or the broker refuses a request.
pub(crate) async fn join_permits(
    dialler: &Dialler,
    closed: &CancellationToken,
    config: &QueueConfig,
) -> Result<Subscription> {
    let (spec, closed) = (permit_queue_spec(config)?, closed.child_token());
    let close_guard = closed.clone().drop_guard();
    let channel = connect(dialler, closed).await?.channel().await.map_err(|error| lost(&error))?;
    declare_queue(&channel, &spec).await.map_err(|error| failure(error.why()))?;
    let subscriber = Subscriber { channel, queue: spec.name, _close_guard: close_guard };
    let incoming = subscriber.consume().await.map_err(|error| lost(&error))?;
    Ok((Box::new(subscriber), incoming))
}

/// Opens a connection that renews its password, and spawns the task that closes it.
async fn connect(dialler: &Dialler, closed: CancellationToken) -> Result<Arc<LiveConnection>> {
    let dialler = Dialler { heartbeat: HEARTBEAT_SECONDS, ..dialler.named("rates") };
    let live = dialler.dial_with_renewal("rates").await?;
    let open = live.clone();
    tokio::spawn(async move {
        closed.cancelled().await;
        open.close().await;
    });
    Ok(live)
}

impl Subscriber {
    /// Consumes the replies and the permit queue. The stream ends with the consumer of the permit queue.
    async fn consume(&self) -> lapin::Result<BoxStream<'static, Incoming>> {
        let replies = self.channel.consume_replies().await?;
        let replies = replies.map(|reply| Some(Incoming::Reply(reply.ok()?.data)));
        // Without an explicit prefetch, quorum queues apply their own limit.
        let consumer = self.channel.consume(self.queue.as_str(), "", u16::MAX, FieldTable::default()).await?;
        let deliveries = consumer.map(|delivery| {
            let delivery = delivery.ok()?;
            let reply_to =
                delivery.properties.reply_to().as_ref().map(ToString::to_string).unwrap_or_default();
            Some(Incoming::Delivery { tag: delivery.delivery_tag, reply_to, body: delivery.data })
        });
        let both = stream::select(replies, deliveries.chain(stream::iter([None])));
        Ok(both.scan((), |(), incoming| ready(incoming)).boxed())
    }
}

impl PermitLink for Subscriber {
    fn write(&self, operation: Outgoing) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let plain = BasicProperties::default();
            let (key, properties, body) = match operation {
                Outgoing::Request(body) => {
                    (self.queue.clone(), plain.with_reply_to(DIRECT_REPLY_TO.into()), body)
                }
                Outgoing::Record(body) => (self.queue.clone(), plain.with_delivery_mode(PERSISTENT), body),
                Outgoing::Reply(to, body) => (short_name(&to)?, plain, body),
                Outgoing::Ack(tag) => {
                    let acked = self.channel.basic_ack(tag, BasicAckOptions::default()).await;
                    return acked.map_err(|error| lost(&error));
                }
            };
            let options = BasicPublishOptions::default();
            let published = self.channel.basic_publish("".into(), key, options, &body, properties).await;
            published.map(drop).map_err(|error| lost(&error))
        })
    }
}

fn lost(error: &lapin::Error) -> Error {
    failure(describe(error))
}
