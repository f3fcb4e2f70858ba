//! Reads and writes a control log: a RabbitMQ stream that every worker consumes from its first message.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{StreamExt, TryStreamExt};
use lapin::{
    BasicProperties, Confirmation,
    message::Delivery,
    options::{BasicAckOptions, QueueDeclareOptions, QueueDeleteOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, Result,
    control::{Answers, Entry, Joined, Line, Message},
};
use tokio::sync::Mutex;
use tracing::debug;

use crate::{
    amqp::{
        channels::{Channel, DIRECT_REPLY_TO},
        connection::{ConnectionHandle, LiveConnection, SideConnection},
        message::{Message as Outgoing, short_name},
    },
    context::BackendContext,
    error::{Refusal, describe, failure, format_error_chain},
    streams::{StreamConsumer, consume_stream},
    topology::{control_log_spec, pause_marker_name},
};

/// Maximum number of unacked control messages per reader.
const PREFETCH: u16 = 200;

/// Timeout for the connection to accept publishes, and then for the confirm of a control message.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for publishing a reply. The worker handles no other control messages in that time.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Publisher to a control log: the stream of control messages that every worker reads. It uses another
/// connection than the reader, because a broker alarm blocks a connection that publishes, including its acks.
struct ControlPublisher {
    connection: ConnectionHandle,
    /// Channel of the last publish. The reference is weak so that a replaced connection can close.
    cached: Mutex<Option<(Weak<LiveConnection>, Channel)>>,
    log: ShortString,
}

/// A channel in confirm mode, and its connection.
struct PublishChannel {
    live: Arc<LiveConnection>,
    channel: Channel,
}

/// Declares a control log, or checks that it exists, depending on the topology mode.
///
/// # Errors
///
/// [`Error::Unavailable`] if the connection is lost or the log's node is down. Otherwise the refusal.
pub(crate) async fn prepare_control(
    live: &LiveConnection,
    context: &BackendContext,
    log: &str,
) -> Result<()> {
    let lost = |error| Error::Unavailable { queue: log.to_owned(), why: describe(&error) };
    let declared = context.topology.declare_stream(&live.channels, &control_log_spec(log)?).await;
    declared.map_err(|error| error.into_error(lost))
}

/// Subscribes to a control log, and returns its publisher and its entries. The publisher uses `connection`.
///
/// # Errors
///
/// [`Error::AccessRefused`], or a failure of the subscribe.
pub(crate) async fn join_control(
    consume_connection: &ConnectionHandle,
    other_node: &SideConnection,
    connection: &ConnectionHandle,
    log: &str,
) -> Result<Joined> {
    let live = consume_connection.live().await?;
    let publisher =
        ControlPublisher { connection: connection.clone(), cached: Mutex::default(), log: short_name(log)? };
    let from = AMQPValue::LongString("first".into());
    let StreamConsumer { consumer, channel, live, side } =
        consume_stream(live, other_node, log, PREFETCH, from).await.map_err(|error| match error {
            Error::AccessRefused { .. } => error,
            _ => failure(format!("cannot access the control log `{log}`: {}", format_error_chain(&error))),
        })?;
    let log = log.to_owned();
    let entries =
        consumer.and_then(move |received| read_entry(channel.clone(), received)).inspect_err(move |error| {
            // The connection must last as long as the entries.
            let _ = &side;
            debug!(log, error = describe(error), "lost the subscription to the control log");
        });
    Ok((Box::new(publisher), live.until_ended(entries)))
}

/// Returns `true` if the pause marker of `queue` exists.
///
/// # Errors
///
/// Fails if the connection is lost, the broker refuses the check or the marker's name is too long.
pub(crate) async fn is_marked(connection: &ConnectionHandle, queue: &str) -> Result<bool> {
    let failed =
        |error| failure(format!("cannot check the pause marker of queue `{queue}`: {}", describe(&error)));
    let channel = connection.live().await?.channel().await.map_err(failed)?;
    let marker = short_name(&pause_marker_name(queue))?;
    match channel.declare_passive(marker).await {
        Ok(_) => {
            channel.close().await;
            Ok(true)
        }
        Err(error) => match Refusal::of(&error) {
            Some(refusal) if refusal.is_missing() => Ok(false),
            Some(refusal) if refusal.is_forbidden() => Err(refusal.access_refused()),
            _ => Err(failed(error)),
        },
    }
}

/// Creates or deletes the pause marker of `queue`. An existing marker stays, whatever its arguments.
pub(crate) async fn set_marker(connection: &ConnectionHandle, queue: &str, is_paused: bool) -> Result<()> {
    if is_marked(connection, queue).await? == is_paused {
        return Ok(());
    }
    let live = connection.live().await?;
    let marker = short_name(&pause_marker_name(queue))?;
    let changing = async {
        let channel = live.channel().await?;
        let marker = marker.clone();
        if !is_paused {
            return channel.queue_delete(marker, QueueDeleteOptions::default()).await.map(drop);
        }
        let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        channel.queue_declare(marker, durable, FieldTable::default()).await.map(drop)
    };
    changing.await.map_err(|error| match Refusal::of(&error) {
        Some(refusal) => refusal.declare_error(marker.as_str()),
        None => failure(format!("cannot change queue `{marker}`: {}", describe(&error))),
    })
}

fn control_log_error(log: &str, error: &lapin::Error) -> Error {
    failure(format!("cannot access the control log `{log}`: {}", describe(error)))
}

/// Acks and decodes a control message. The ack only frees prefetch; the message stays in the stream.
async fn read_entry(channel: Channel, received: Delivery) -> lapin::Result<Entry> {
    channel.basic_ack(received.delivery_tag, BasicAckOptions::default()).await?;
    let reply_to = received.properties.reply_to().as_ref().map(ToString::to_string);
    Ok(Entry::new(Message::from_bytes(&received.data), reply_to))
}

impl ControlPublisher {
    /// Waits until the connection accepts publishes, then opens a channel in confirm mode.
    async fn open(&self) -> Result<PublishChannel> {
        let ready = tokio::time::timeout(PUBLISH_TIMEOUT, self.connection.ready()).await;
        let live = ready.map_err(|_| self.connection.timeout_reason())??;
        let channel =
            live.confirm_channel().await.map_err(|error| control_log_error(self.log.as_str(), &error))?;
        Ok(PublishChannel { live, channel })
    }

    /// Returns the cached channel, or a new one if it is closed or its connection was replaced.
    async fn publish_channel(&self) -> Result<PublishChannel> {
        let mut cached = self.cached.lock().await;
        let before =
            cached.take().and_then(|(live, channel)| Some(PublishChannel { live: live.upgrade()?, channel }));
        let is_good = |before: &PublishChannel| {
            before.channel.status().connected() && !before.live.replaced.is_cancelled()
        };
        let publish_channel = match before.filter(is_good) {
            Some(good) => good,
            None => self.open().await?,
        };
        *cached = Some((Arc::downgrade(&publish_channel.live), publish_channel.channel.clone()));
        Ok(publish_channel)
    }

    /// Publishes a control message to the control log's stream and waits for the confirm.
    async fn publish(
        &self,
        PublishChannel { live, channel }: &PublishChannel,
        message: &Message,
        properties: BasicProperties,
    ) -> Result<()> {
        let message = Outgoing::raw(self.log.as_str(), properties, message.to_bytes())?;
        let confirmed = tokio::select! {
            confirmed = tokio::time::timeout(PUBLISH_TIMEOUT, channel.publish(&message, true)) => confirmed,
            () = live.lost.cancelled() => return Err(Error::NotConnected),
        };
        match confirmed {
            Ok(Ok(Confirmation::Ack(None))) => Ok(()),
            Ok(Ok(Confirmation::Ack(Some(_)))) => Err(Error::NoQueue(self.log.to_string())),
            Ok(Ok(_)) => Err(Error::Refused { job_id: uuid::Uuid::nil(), queue: self.log.to_string() }),
            Ok(Err(error)) => Err(control_log_error(self.log.as_str(), &error)),
            Err(_) => Err(failure(format!(
                "the broker did not confirm in time a control message to `{}`",
                self.log
            ))),
        }
    }
}

impl Line for ControlPublisher {
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.publish(&self.publish_channel().await?, message, BasicProperties::default()).await
        })
    }

    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>> {
        Box::pin(async move {
            // Each request needs its own channel, because a channel can have only one reply consumer.
            let publish_channel = self.open().await?;
            let answers = publish_channel.channel.consume_replies().await;
            let answers = answers.map_err(|error| control_log_error(self.log.as_str(), &error))?;
            let properties = BasicProperties::default().with_reply_to(DIRECT_REPLY_TO.into());
            self.publish(&publish_channel, message, properties).await?;
            let answers = answers.filter_map(move |answer| {
                // Keep the channel open until the reply stream is dropped.
                let _ = &publish_channel;
                std::future::ready(answer.ok().map(|answer| answer.data))
            });
            Ok(Box::pin(answers) as Answers)
        })
    }

    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let answering = async {
                if let Ok(PublishChannel { channel, .. }) = self.publish_channel().await {
                    channel.reply(reply_to, answer.to_vec()).await;
                }
            };
            let _ = tokio::time::timeout(REPLY_TIMEOUT, answering).await;
        })
    }
}
