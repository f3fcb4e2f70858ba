//! A place at a control log: a stream, which every consumer reads from its beginning and nobody takes from.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{FutureExt, StreamExt};
use lapin::{
    BasicProperties, Confirmation,
    options::{
        BasicAckOptions, BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions,
        QueueDeclareOptions,
    },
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
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection},
        message::short_name,
    },
    context::BackendContext,
    error::{Refusal, describe, failure},
    topology::{DeclareError, pause_marker_name},
};

/// How many messages are on their way to a reader at once.
const PREFETCH: u16 = 200;

/// How long the broker may take to confirm one.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an answer may take. Nothing else is heard meanwhile.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The argument of a consumer that says where it begins in a stream.
const ARG_OFFSET: &str = "x-stream-offset";

/// The broker's own queue for answers: they come over the channel that has asked.
const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// What is told goes over another connection than what is heard: in an alarm the broker reads nothing from those who publish, and they
/// could not even acknowledge.
struct ControlPublisher {
    connection: ConnectionHandle,
    /// Where it was told last. A connection that is replaced does not stay for that.
    cached: Mutex<Option<(Weak<LiveConnection>, Channel)>>,
    log: ShortString,
}

/// The channel on which it is told.
struct PublishChannel {
    live: Arc<LiveConnection>,
    channel: Channel,
}

/// Makes a control log, or finds it.
///
/// # Errors
///
/// Why there can't be one; [`Error::Unavailable`] where the connection was lost, or the log's node is away.
pub(crate) async fn prepare_control(
    live: &LiveConnection,
    context: &BackendContext,
    log: &str,
) -> Result<()> {
    match context.topology.declare_control(&live.channels, log).await {
        Ok(()) => Ok(()),
        Err(DeclareError::Refused { error, .. }) => Err(error),
        Err(DeclareError::Lost(error)) => {
            Err(Error::Unavailable { queue: log.to_owned(), why: describe(&error) })
        }
    }
}

/// Joins those who hear a control log, and tells over `connection`. Somebody may have deleted it, so it is made anew.
///
/// # Errors
///
/// As [`prepare_control`].
pub(crate) async fn join_control(
    consume_connection: &ConnectionHandle,
    connection: &ConnectionHandle,
    context: &BackendContext,
    log: &str,
) -> Result<Joined> {
    let live = consume_connection.live().await?;
    prepare_control(&live, context, log).await?;
    let publisher =
        ControlPublisher { connection: connection.clone(), cached: Mutex::default(), log: short_name(log)? };
    let channel = live.channel().await.map_err(|error| control_log_error(log, &error))?;
    let consumer =
        consume(&channel, publisher.log.clone()).await.map_err(|error| control_log_error(log, &error))?;
    let ends = async move {
        tokio::select! {
            () = live.lost.cancelled() => {}
            () = live.replaced.cancelled() => {}
        }
    };
    let log = log.to_owned();
    let entries = consumer
        .then(move |received| {
            let (channel, log) = (channel.clone(), log.clone());
            async move {
                let entry = async {
                    let received = received?;
                    // It stays where it is; the broker counts how many are on their way.
                    channel.basic_ack(received.delivery_tag, BasicAckOptions::default()).await?;
                    let reply_to = received.properties.reply_to().as_ref().map(ToString::to_string);
                    Ok::<_, lapin::Error>(Entry::new(Message::from_bytes(&received.data), reply_to))
                };
                entry
                    .await
                    .inspect_err(|error| {
                        debug!(log, error = describe(error), "place at the control log lost");
                    })
                    .ok()
            }
        })
        .take_while(|entry| std::future::ready(entry.is_some()))
        .filter_map(std::future::ready)
        .take_until(ends.boxed());
    Ok((Box::new(publisher), Box::pin(entries)))
}

/// Whether there is a marker that says that a queue is paused.
///
/// # Errors
///
/// How the connection was lost.
pub(crate) async fn is_marked(connection: &ConnectionHandle, queue: &str) -> Result<bool> {
    let failed = |error| failure(format!("the pause marker of queue `{queue}`: {}", describe(&error)));
    let channel = connection.live().await?.channel().await.map_err(failed)?;
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let marker = short_name(&pause_marker_name(queue))?;
    match channel.queue_declare(marker, passive, FieldTable::default()).await {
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

fn control_log_error(log: &str, error: &lapin::Error) -> Error {
    failure(format!("the control log `{log}`: {}", describe(error)))
}

async fn consume(channel: &Channel, log: ShortString) -> lapin::Result<lapin::Consumer> {
    channel.basic_qos(PREFETCH, BasicQosOptions::default()).await?;
    let mut from = FieldTable::default();
    from.insert(ARG_OFFSET.into(), AMQPValue::LongString("first".into()));
    channel.basic_consume(log, "".into(), BasicConsumeOptions::default(), from).await
}

impl ControlPublisher {
    /// A new channel on which it can be told, once the broker takes messages.
    async fn open(&self) -> Result<PublishChannel> {
        let ready = tokio::time::timeout(PUBLISH_TIMEOUT, self.connection.ready()).await;
        let live = ready.map_err(|_| self.connection.timeout_reason())??;
        let opening = async {
            let channel = live.channel().await?;
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            Ok(channel)
        };
        let channel = opening.await.map_err(|error| control_log_error(self.log.as_str(), &error))?;
        Ok(PublishChannel { live, channel })
    }

    /// The channel on which it was told before, while it is good.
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

    async fn publish(
        &self,
        PublishChannel { live, channel }: &PublishChannel,
        message: &Message,
        properties: BasicProperties,
    ) -> Result<()> {
        let (options, body) =
            (BasicPublishOptions { mandatory: true, ..Default::default() }, message.to_bytes());
        let publishing = async {
            channel.basic_publish("".into(), self.log.clone(), options, &body, properties).await?.await
        };
        let confirmed = tokio::select! {
            confirmed = tokio::time::timeout(PUBLISH_TIMEOUT, publishing) => confirmed,
            () = live.lost.cancelled() => return Err(Error::NotConnected),
        };
        match confirmed {
            Ok(Ok(Confirmation::Ack(None))) => Ok(()),
            Ok(Ok(Confirmation::Ack(Some(_)))) => Err(Error::NoQueue(self.log.to_string())),
            Ok(Ok(_)) => Err(Error::Refused { queue: self.log.to_string() }),
            Ok(Err(error)) => Err(control_log_error(self.log.as_str(), &error)),
            Err(_) => {
                Err(failure(format!("the broker did not confirm in time what was told in `{}`", self.log)))
            }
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
            // Answers come to the channel that has asked, and it has one consumer for them.
            let publish_channel = self.open().await?;
            let unacknowledged = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
            let answers = publish_channel
                .channel
                .basic_consume(DIRECT_REPLY_TO.into(), "".into(), unacknowledged, FieldTable::default())
                .await
                .map_err(|error| control_log_error(self.log.as_str(), &error))?;
            self.publish(
                &publish_channel,
                message,
                BasicProperties::default().with_reply_to(DIRECT_REPLY_TO.into()),
            )
            .await?;
            let answers = answers.filter_map(move |answer| {
                // The channel lives as long as somebody listens.
                let _ = &publish_channel;
                std::future::ready(answer.ok().map(|answer| answer.data))
            });
            Ok(Box::pin(answers) as Answers)
        })
    }

    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Ok(to) = short_name(reply_to) else { return };
            let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
            // Whoever has asked may be gone. The client library keeps each confirm that nobody awaits.
            let answering = async {
                let Ok(PublishChannel { channel, .. }) = self.publish_channel().await else { return };
                if let Ok(confirm) = channel.basic_publish("".into(), to, options, answer, properties).await {
                    let _ = confirm.await;
                }
            };
            let _ = tokio::time::timeout(REPLY_TIMEOUT, answering).await;
        })
    }
}
