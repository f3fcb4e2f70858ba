//! Asks the leader of a queue's schedules what it has, for nobody else can see what it holds.

use std::time::Duration;

use futures_util::StreamExt;
use lapin::{
    options::{BasicConsumeOptions, BasicPublishOptions, QueueDeclareOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{
    Result,
    recurring::{Listing, Notice},
};

use super::notice;
use crate::{
    amqp::{channels::Channel, connection::ConnectionHandle},
    error::{Refusal, describe, failure},
    topology::schedule_queue_name,
};

/// How long a leader may take to answer.
const LEADER_REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// After so much silence all that is on a queue has come.
const IDLE_TIMEOUT: Duration = Duration::from_millis(200);

/// The broker's own queue for answers: they come over the channel that has asked.
const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// The schedules of a queue; none where it never had any.
///
/// # Errors
///
/// How the connection was lost.
pub(crate) async fn schedules(connection: &ConnectionHandle, queue: &str) -> Result<Listing> {
    let live = connection.ready().await?;
    let failed = |error| failure(format!("the schedules of queue `{queue}`: {}", describe(&error)));
    let channel = live.channel().await.map_err(failed)?;
    let schedules = ShortString::from(schedule_queue_name(queue));
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    match channel.queue_declare(schedules.clone(), passive, FieldTable::default()).await {
        Err(error) if Refusal::of(&error).is_some_and(|refusal| refusal.is_missing()) => {
            return Ok(Listing::default());
        }
        declared => declared.map_err(failed)?,
    };
    let listing = match ask_leader(&channel, &schedules).await.map_err(failed)? {
        Some(listing) => listing,
        None => browse_firings(&channel, schedules).await.map_err(failed)?,
    };
    channel.close().await;
    Ok(listing)
}

/// What the leader answers, where there is one.
async fn ask_leader(channel: &Channel, schedules: &ShortString) -> lapin::Result<Option<Listing>> {
    let unacknowledged = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
    let mut answers = channel
        .basic_consume(DIRECT_REPLY_TO.into(), "".into(), unacknowledged, FieldTable::default())
        .await?;
    let question = Notice::Question { reply_to: DIRECT_REPLY_TO.to_owned() };
    let Ok(question) = notice::message(&question, schedules.as_str()) else { return Ok(None) };
    // Nobody needs the answer later.
    let expiration = ShortString::from(LEADER_REPLY_TIMEOUT.as_millis().to_string());
    let properties = question.properties.clone().with_expiration(expiration);
    let options = BasicPublishOptions::default();
    channel.basic_publish("".into(), schedules.clone(), options, &question.body, properties).await?;
    let answer =
        tokio::time::timeout(LEADER_REPLY_TIMEOUT, answers.next()).await.ok().flatten().transpose()?;
    Ok(answer.and_then(|answer| Listing::from_bytes(&answer.data)))
}

/// What is on the queue while nobody leads. It goes back when the channel is closed.
async fn browse_firings(channel: &Channel, schedules: ShortString) -> lapin::Result<Listing> {
    let options = BasicConsumeOptions::default();
    let mut left = channel.basic_consume(schedules, "".into(), options, FieldTable::default()).await?;
    let mut firings = Vec::new();
    while let Ok(Some(message)) = tokio::time::timeout(IDLE_TIMEOUT, left.next()).await {
        let message = message?;
        if let Notice::Fired(firing) = notice::read(&message.properties, &message.data) {
            firings.push(firing);
        }
    }
    Ok(Listing::new(None, firings))
}
