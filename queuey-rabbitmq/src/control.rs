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
        message::short,
    },
    context::BackendContext,
    error::{Refusal, failure, said},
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
    link: ConnectionHandle,
    /// Where it was told last. A connection that is replaced does not stay for that.
    told: Mutex<Option<(Weak<LiveConnection>, Channel)>>,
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
            Err(Error::Unavailable { queue: log.to_owned(), why: said(&error) })
        }
    }
}

/// Joins those who hear a control log, and tells over `link`. Somebody may have deleted it, so it is made anew.
///
/// # Errors
///
/// As [`prepare_control`].
pub(crate) async fn join_control(
    hearing: &ConnectionHandle,
    link: &ConnectionHandle,
    context: &BackendContext,
    log: &str,
) -> Result<Joined> {
    let live = hearing.live().await?;
    prepare_control(&live, context, log).await?;
    let line = ControlPublisher { link: link.clone(), told: Mutex::default(), log: short(log)? };
    let channel = live.channel().await.map_err(|error| lost(log, &error))?;
    let consumer = consume(&channel, line.log.clone()).await.map_err(|error| lost(log, &error))?;
    let ends = async move {
        tokio::select! {
            () = live.lost.cancelled() => {}
            () = live.replaced.cancelled() => {}
        }
    };
    let log = log.to_owned();
    let heard = consumer
        .then(move |received| {
            let (channel, log) = (channel.clone(), log.clone());
            async move {
                let told = async {
                    let received = received?;
                    // It stays where it is; the broker counts how many are on their way.
                    channel.basic_ack(received.delivery_tag, BasicAckOptions::default()).await?;
                    let reply_to = received.properties.reply_to().as_ref().map(ToString::to_string);
                    Ok::<_, lapin::Error>(Entry::new(Message::from_bytes(&received.data), reply_to))
                };
                told.await
                    .inspect_err(|error| debug!(log, error = said(error), "place at the control log lost"))
                    .ok()
            }
        })
        .take_while(|told| std::future::ready(told.is_some()))
        .filter_map(std::future::ready)
        .take_until(ends.boxed());
    Ok((Box::new(line), Box::pin(heard)))
}

/// Whether there is a marker that says that a queue is paused.
///
/// # Errors
///
/// How the connection was lost.
pub(crate) async fn is_marked(link: &ConnectionHandle, queue: &str) -> Result<bool> {
    let failed = |error| failure(format!("the pause marker of queue `{queue}`: {}", said(&error)));
    let channel = link.live().await?.channel().await.map_err(failed)?;
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let marker = short(&pause_marker_name(queue))?;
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

fn lost(log: &str, error: &lapin::Error) -> Error {
    failure(format!("the control log `{log}`: {}", said(error)))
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
        let ready = tokio::time::timeout(PUBLISH_TIMEOUT, self.link.ready()).await;
        let live = ready.map_err(|_| self.link.reason())??;
        let opening = async {
            let channel = live.channel().await?;
            channel.confirm_select(ConfirmSelectOptions::default()).await?;
            Ok(channel)
        };
        let channel = opening.await.map_err(|error| lost(self.log.as_str(), &error))?;
        Ok(PublishChannel { live, channel })
    }

    /// The channel on which it was told before, while it is good.
    async fn telling(&self) -> Result<PublishChannel> {
        let mut told = self.told.lock().await;
        let before =
            told.take().and_then(|(live, channel)| Some(PublishChannel { live: live.upgrade()?, channel }));
        let is_good = |before: &PublishChannel| {
            before.channel.status().connected() && !before.live.replaced.is_cancelled()
        };
        let telling = match before.filter(is_good) {
            Some(good) => good,
            None => self.open().await?,
        };
        *told = Some((Arc::downgrade(&telling.live), telling.channel.clone()));
        Ok(telling)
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
            Ok(Err(error)) => Err(lost(self.log.as_str(), &error)),
            Err(_) => {
                Err(failure(format!("the broker did not confirm in time what was told in `{}`", self.log)))
            }
        }
    }
}

impl Line for ControlPublisher {
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>> {
        Box::pin(
            async move { self.publish(&self.telling().await?, message, BasicProperties::default()).await },
        )
    }

    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>> {
        Box::pin(async move {
            // Answers come to the channel that has asked, and it has one consumer for them.
            let telling = self.open().await?;
            let unacknowledged = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
            let answers = telling
                .channel
                .basic_consume(DIRECT_REPLY_TO.into(), "".into(), unacknowledged, FieldTable::default())
                .await
                .map_err(|error| lost(self.log.as_str(), &error))?;
            self.publish(&telling, message, BasicProperties::default().with_reply_to(DIRECT_REPLY_TO.into()))
                .await?;
            let answers = answers.filter_map(move |answer| {
                // The channel lives as long as somebody listens.
                let _ = &telling;
                std::future::ready(answer.ok().map(|answer| answer.data))
            });
            Ok(Box::pin(answers) as Answers)
        })
    }

    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Ok(to) = short(reply_to) else { return };
            let (options, properties) = (BasicPublishOptions::default(), BasicProperties::default());
            // Whoever has asked may be gone. The client library keeps each confirm that nobody awaits.
            let answering = async {
                let Ok(PublishChannel { channel, .. }) = self.telling().await else { return };
                if let Ok(confirm) = channel.basic_publish("".into(), to, options, answer, properties).await {
                    let _ = confirm.await;
                }
            };
            let _ = tokio::time::timeout(REPLY_TIMEOUT, answering).await;
        })
    }
}
