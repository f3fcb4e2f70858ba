//! Shared code of the baseline programs, which use lapin directly.

use std::{future::Future, sync::Arc};

use anyhow::{Result, bail, ensure};
use futures_util::StreamExt;
use lapin::{
    Channel, Confirmation, Connection, ConnectionProperties,
    message::Delivery,
    options::{
        BasicConsumeOptions, BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions, QueueDeclareOptions,
        QueueDeleteOptions,
    },
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey::prelude::*;

use crate::{
    measure::Tally,
    message::{Kind, Message},
    work::{BenchQueue, PREFETCH},
};

/// Maximum number of unconfirmed publishes while filling a queue.
const FILLING: usize = 1_000;

pub(crate) async fn connect(url: &str) -> Result<Connection> {
    let properties = ConnectionProperties::default().with_connection_name("bench (lapin)".into());
    Ok(Connection::connect(url, properties).await?)
}

/// Closes a connection and its channels. Doesn't wait for dropped channels that are already closing.
pub(crate) async fn close(connection: &Connection) -> Result<()> {
    Ok(connection.close(200, "done".into()).await?)
}

/// Opens a channel with publisher confirms.
pub(crate) async fn confirming(connection: &Connection) -> Result<Channel> {
    let channel = connection.create_channel().await?;
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    Ok(channel)
}

/// Declares a durable classic queue. Zero `priorities` omits `x-max-priority`.
pub(crate) async fn declare(channel: &Channel, queue: &str, priorities: u8) -> Result<()> {
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("classic".into()));
    if priorities > 0 {
        arguments.insert("x-max-priority".into(), AMQPValue::LongInt(priorities.into()));
    }
    channel.queue_declare(queue.into(), QueueDeclareOptions::durable(), arguments).await?;
    Ok(())
}

/// Publishes a persistent, mandatory message and waits for its confirm.
pub(crate) async fn publish(channel: &Channel, queue: ShortString, message: Message) -> Result<()> {
    let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let Message { body, properties } = message;
    let confirmed = channel.basic_publish("".into(), queue, mandatory, &body, properties).await?.await?;
    ensure!(confirmed == Confirmation::Ack(None), "not confirmed: {confirmed:?}");
    Ok(())
}

/// Publishes `messages` with at most `window` unconfirmed at a time.
pub(crate) async fn publish_all(
    channel: &Channel,
    queue: &ShortString,
    messages: impl Iterator<Item = Result<Message>>,
    window: usize,
) -> Result<()> {
    let publishes = messages.map(|message| async move { publish(channel, queue.clone(), message?).await });
    let mut confirmed = futures_util::stream::iter(publishes).buffer_unordered(window);
    while let Some(outcome) = confirmed.next().await {
        outcome?;
    }
    Ok(())
}

/// Declares the queue of `J` and publishes `jobs` messages to it.
pub(crate) async fn fill<J: Job>(url: &str, kind: Kind, priorities: u8, jobs: u64) -> Result<()> {
    let queue = J::QUEUE.name();
    let connection = connect(url).await?;
    let channel = confirming(&connection).await?;
    declare(&channel, queue, priorities).await?;
    publish_all(&channel, &queue.into(), (0..jobs).map(|number| kind.message::<J>(queue, number)), FILLING)
        .await?;
    close(&connection).await
}

/// Consumes until `jobs` deliveries are handled or one fails.
pub(crate) async fn consume<F>(
    channel: &Channel,
    queue: &str,
    jobs: u64,
    handle: impl Fn(Delivery) -> F,
) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let tally = Arc::new(Tally::of(jobs));
    tokio::select! {
        ended = receive(channel, queue, tally.clone(), handle) => ended,
        done = tally.done() => done,
    }
}

/// Spawns a task per delivery, limited by the prefetch. Runs until dropped or until the consumer fails.
pub(crate) async fn receive<F>(
    channel: &Channel,
    queue: &str,
    tally: Arc<Tally>,
    handle: impl Fn(Delivery) -> F,
) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let prefetch = BenchQueue::from_name(queue).map_or(PREFETCH, |queue| queue.config().prefetch);
    channel.basic_qos(prefetch, BasicQosOptions::default()).await?;
    let (tag, options) = ("bench".into(), BasicConsumeOptions::default());
    let mut consumer = channel.basic_consume(queue.into(), tag, options, FieldTable::default()).await?;
    while let Some(delivery) = consumer.next().await {
        let (job, tally) = (handle(delivery?), tally.clone());
        tokio::spawn(async move { tally.outcome(job.await) });
    }
    bail!("the consumer has ended")
}

/// Returns the number of ready messages in `queue`.
pub(crate) async fn ready(url: &str, queue: &str) -> Result<u64> {
    let connection = connect(url).await?;
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let channel = connection.create_channel().await?;
    let ready = channel.queue_declare(queue.into(), passive, FieldTable::default()).await?.message_count();
    close(&connection).await?;
    Ok(ready.into())
}

/// Deletes queues with their messages. Missing queues are ignored.
pub(crate) async fn delete(url: &str, queues: &[String]) -> Result<()> {
    let connection = connect(url).await?;
    let channel = connection.create_channel().await?;
    for queue in queues {
        channel.queue_delete(queue.as_str().into(), QueueDeleteOptions::default()).await?;
    }
    close(&connection).await
}
