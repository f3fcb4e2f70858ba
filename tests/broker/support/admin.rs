//! An independent AMQP client that inspects and changes queues for tests.

use std::{collections::HashMap, fmt, time::Duration};

use futures_util::future::join_all;
use lapin::{
    BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, Error, ErrorKind,
    options::{
        BasicGetOptions, BasicPublishOptions, ConfirmSelectOptions, ExchangeDeleteOptions,
        QueueDeclareOptions, QueueDeleteOptions,
    },
    protocol::{AMQPErrorKind, AMQPSoftError},
    types::FieldTable,
};
use queuey::Envelope;
use queuey_rabbitmq::topology;
use tokio::sync::Mutex;
use uuid::Uuid;

/// An AMQP client that shares nothing with the code under test. Connects on first use, and reconnects if the
/// connection was lost.
pub struct Admin {
    url: String,
    connection: Mutex<Option<Connection>>,
}

impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Admin")
    }
}

/// A message fetched with `basic.get`.
#[derive(Debug, Clone, PartialEq)]
pub struct Message {
    /// Raw message body.
    pub body: Vec<u8>,
    /// AMQP properties, including the headers.
    pub properties: BasicProperties,
    /// The broker's `redelivered` flag.
    pub redelivered: bool,
}

/// Counters of a queue, as returned by a passive declare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueState {
    /// Number of ready messages, which excludes unacknowledged messages.
    pub ready: u32,
    /// Number of consumers.
    pub consumers: u32,
}

impl Admin {
    /// Creates a client for an AMQP URL, without connecting yet.
    pub fn new(url: &str) -> Self {
        Admin { url: url.to_owned(), connection: Mutex::new(None) }
    }

    /// Returns the counters of a queue, or `None` if it does not exist.
    pub async fn queue(&self, queue: &str) -> Option<QueueState> {
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        let channel = self.channel().await;
        match channel.queue_declare(queue.into(), passive, FieldTable::default()).await {
            Ok(queue) => {
                close(&channel).await;
                Some(QueueState { ready: queue.message_count(), consumers: queue.consumer_count() })
            }
            Err(error) if is_missing(&error) => None,
            Err(error) => panic!("{queue}: {error}"),
        }
    }

    /// Returns true if the queue exists.
    pub async fn exists(&self, queue: &str) -> bool {
        self.queue(queue).await.is_some()
    }

    /// Returns the number of ready messages, or 0 if the queue does not exist.
    pub async fn ready(&self, queue: &str) -> u32 {
        self.queue(queue).await.map_or(0, |state| state.ready)
    }

    /// Declares a durable queue.
    ///
    /// # Errors
    ///
    /// Fails if the broker refuses the declare.
    pub async fn declare(&self, queue: &str, arguments: FieldTable) -> Result<(), Error> {
        self.make(queue, QueueDeclareOptions::durable(), arguments).await
    }

    /// Declares a non-durable queue.
    ///
    /// # Errors
    ///
    /// Fails if the broker refuses the declare.
    pub async fn declare_transient(&self, queue: &str, arguments: FieldTable) -> Result<(), Error> {
        self.make(queue, QueueDeclareOptions::default(), arguments).await
    }

    async fn make(
        &self,
        queue: &str,
        options: QueueDeclareOptions,
        arguments: FieldTable,
    ) -> Result<(), Error> {
        let channel = self.channel().await;
        channel.queue_declare(queue.into(), options, arguments).await?;
        close(&channel).await;
        Ok(())
    }

    /// Publishes a message directly to a queue and waits for the confirm.
    ///
    /// # Panics
    ///
    /// Panics if the queue does not exist or the broker nacks the message.
    pub async fn publish(&self, queue: &str, body: &[u8], properties: BasicProperties) {
        let channel = self.channel().await;
        channel.confirm_select(ConfirmSelectOptions::default()).await.expect("confirms can be had");
        let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let confirm = channel.basic_publish("".into(), queue.into(), mandatory, body, properties).await;
        let confirm = confirm.expect("it is sent").await.expect("it is answered");
        assert!(matches!(confirm, Confirmation::Ack(None)), "{queue}: {confirm:?}");
        close(&channel).await;
    }

    /// Removes all ready messages and returns them in order. A missing queue counts as empty.
    pub async fn take_all(&self, queue: &str) -> Vec<Message> {
        self.get_all(queue, true).await
    }

    /// Returns all ready messages in order, and requeues them. The broker then flags them as redelivered, and
    /// a quorum queue counts the delivery.
    pub async fn look_at_all(&self, queue: &str) -> Vec<Message> {
        self.get_all(queue, false).await
    }

    /// Empties the dead-letter queue of `queue`, and returns the causes by job id.
    ///
    /// # Panics
    ///
    /// Panics if a dead letter has no cause or is not a job.
    pub async fn take_dead_letters(&self, queue: &str) -> HashMap<Uuid, String> {
        let messages = self.take_all(&topology::dead_queue_name(queue, ".dead")).await;
        let cause_of = |message: Message| {
            let headers = message.properties.headers().clone().unwrap_or_default();
            let text = |name| Some(headers.inner().get(name)?.as_long_string()?.to_string());
            // The broker itself dead-letters a job at the delivery limit of a quorum queue.
            let is_over_limit = text("x-first-death-reason").is_some_and(|reason| reason == "delivery_limit");
            let cause =
                text(topology::HEADER_DEATH_CAUSE).or(is_over_limit.then(|| "redelivered".to_owned()));
            let cause = cause.unwrap_or_else(|| panic!("a dead letter without a cause: {headers:?}"));
            (Envelope::from_bytes(&message.body).expect("it is a job").job_id, cause)
        };
        messages.into_iter().map(cause_of).collect()
    }

    /// Deletes a queue with its messages, if it exists.
    pub async fn delete(&self, queue: &str) {
        let channel = self.channel().await;
        channel.queue_delete(queue.into(), QueueDeleteOptions::default()).await.expect("it is deleted");
        close(&channel).await;
    }

    /// Deletes an exchange, if it exists.
    pub async fn delete_exchange(&self, exchange: &str) {
        let channel = self.channel().await;
        channel
            .exchange_delete(exchange.into(), ExchangeDeleteOptions::default())
            .await
            .expect("it is deleted");
        close(&channel).await;
    }

    /// Deletes a queue, its dead-letter queue, and its hold queues for the delays in `holds`.
    pub async fn delete_all(&self, queue: &str, holds: &[Duration]) {
        self.delete(queue).await;
        self.delete(&topology::dead_queue_name(queue, ".dead")).await;
        for hold in holds {
            let ms = u32::try_from(hold.as_millis()).expect("a hold queue has such a time");
            self.delete(&topology::deferred_queue_name(queue, ".deferred", ms)).await;
        }
    }

    /// Deletes the queues and exchanges of the delay levels `0..=up_to` of `queue`.
    pub async fn delete_levels(&self, queue: &str, up_to: u8) {
        for level in (0..=up_to).map(|level| topology::delay_level_name(queue, level)) {
            self.delete(&level).await;
            self.delete_exchange(&level).await;
        }
        let keyed = topology::keyed_level_name(queue);
        self.delete(&keyed).await;
        self.delete_exchange(&format!("{keyed}.unbound")).await;
        self.delete_exchange(&keyed).await;
    }

    async fn get_all(&self, queue: &str, no_ack: bool) -> Vec<Message> {
        /// Number of concurrent `basic.get` requests.
        const AT_ONCE: usize = 64;
        let channel = self.channel().await;
        let mut messages = Vec::new();
        let mut empty = false;
        while !empty {
            let get = |_| channel.basic_get(queue.into(), BasicGetOptions { no_ack });
            for got in join_all((0..AT_ONCE).map(get)).await {
                match got {
                    Ok(Some(got)) => messages.push(Message {
                        body: got.delivery.data,
                        properties: got.delivery.properties,
                        redelivered: got.delivery.redelivered,
                    }),
                    Ok(None) => empty = true,
                    Err(error) if is_missing(&error) => return messages,
                    Err(error) => panic!("{queue}: {error}"),
                }
            }
        }
        // Closing the channel requeues the unacknowledged messages.
        close(&channel).await;
        messages
    }

    /// Opens a channel for one operation. Channels are not reused, because a refusal closes them.
    pub async fn channel(&self) -> Channel {
        let mut connection = self.connection.lock().await;
        if let Some(live) = &*connection
            && let Ok(channel) = live.create_channel().await
        {
            return channel;
        }
        let properties = ConnectionProperties::default().with_connection_name("admin".into());
        let new = Connection::connect(&self.url, properties).await.expect("the broker is there");
        connection.insert(new).create_channel().await.expect("a channel is opened")
    }
}

async fn close(channel: &Channel) {
    channel.close(200, "done".into()).await.expect("the channel is closed");
}

fn is_missing(error: &Error) -> bool {
    let ErrorKind::ProtocolError(error) = error.kind() else { return false };
    matches!(error.kind(), AMQPErrorKind::Soft(AMQPSoftError::NOTFOUND))
}
