//! Replies to questions, through RabbitMQ's direct reply-to, which needs no queue.
//!
//! The broker writes the address of a channel's reply consumer into each message that the channel publishes.
//! The backend reads that address once, from a returned message, and questions carry it in their envelope.
//! So a question is an ordinary job for the publisher, and its address survives retries and both protocols.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::StreamExt;
use lapin::{BasicProperties, Consumer, types::ShortString};
use queuey_core::{Error, Result, backend::Inbox};
use tokio::{runtime::Handle, sync::Mutex};
use uuid::Uuid;

use crate::{
    amqp::{
        channels::{Channel, DIRECT_REPLY_TO},
        connection::{ConnectionHandle, LiveConnection},
        message::{Message, job_id},
        publisher::Publisher,
    },
    error::{Refusal, failure},
};

/// Pause before the next try after opening an inbox has failed with its connection.
const REOPEN_PAUSE: Duration = Duration::from_millis(50);

/// Interval for checking whether the inbox of a replaced connection is still in use.
const UNUSED_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Both ends of replies: the inbox of an asker, and the publishes of a worker.
pub(crate) struct Replies {
    connection: ConnectionHandle,
    publisher: Publisher,
    /// The backend's runtime, which receives the replies. A caller's runtime may end earlier.
    runtime: Handle,
    /// The newest subscription. Its task owns it.
    current: Arc<Mutex<Weak<Subscription>>>,
}

/// An inbox with the channel on which its replies arrive. Dropping it closes both.
struct Subscription {
    inbox: Arc<Inbox>,
    channel: Channel,
    live: Arc<LiveConnection>,
}

impl Replies {
    pub(crate) fn new(connection: ConnectionHandle, publisher: Publisher) -> Self {
        Replies { connection, publisher, runtime: Handle::current(), current: Arc::default() }
    }

    /// Returns the inbox of the current connection, and opens it on first use.
    pub(crate) async fn inbox(&self) -> Result<Arc<Inbox>> {
        let mut current = self.current.clone().lock_owned().await;
        if let Some(subscription) = current.upgrade().filter(|subscription| subscription.is_current()) {
            return Ok(subscription.inbox.clone());
        }
        // The task outlives a caller that times out. Otherwise each such caller would open a channel.
        let connection = self.connection.clone();
        let opening = self.runtime.spawn(async move {
            let (subscription, consumer) = tokio::select! {
                opened = Subscription::open(&connection) => opened?,
                late = connection.caller_timeout() => return Err(late),
            };
            *current = Arc::downgrade(&subscription);
            tokio::spawn(subscription.clone().receive(consumer));
            Ok(subscription.inbox.clone())
        });
        opening.await.unwrap_or(Err(Error::ShutDown))
    }

    /// Publishes a reply. The broker silently drops it if the asker is gone.
    ///
    /// Only a declare of the address would reveal that. But RabbitMQ 4.2 and later close the connection for such
    /// a declare if the virtual host is at its queue limit.
    pub(crate) async fn publish(&self, address: &str, job_id: Uuid, body: Vec<u8>) -> Result<()> {
        // The address comes from a message, and must not make the worker publish to a queue.
        if !address.starts_with(DIRECT_REPLY_TO) {
            return Err(failure(format!("the reply address does not begin with `{DIRECT_REPLY_TO}`")));
        }
        self.publisher.publish(Message::optional(address, job_id, body)?).await
    }
}

impl Subscription {
    /// Subscribes to replies, and tries again if the connection breaks meanwhile.
    async fn open(connection: &ConnectionHandle) -> Result<(Arc<Self>, Consumer)> {
        loop {
            let live = connection.ready().await?;
            match live.lost.run_until_cancelled(subscribe(&live)).await {
                Some(Ok((channel, consumer, address))) => {
                    let address =
                        address.ok_or_else(|| failure("the broker does not support direct reply-to"))?;
                    let inbox = Arc::new(Inbox::new(address.as_str()));
                    return Ok((Arc::new(Subscription { inbox, channel, live: live.clone() }), consumer));
                }
                Some(Err(error)) if error.is_amqp_soft_error() => {
                    let forbidden = Refusal::of(&error).filter(Refusal::is_forbidden);
                    let other = || failure(format!("the broker refuses direct reply-to: {error}"));
                    return Err(forbidden.map_or_else(other, |refusal| refusal.access_refused()));
                }
                _ => {}
            }
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }

    /// Returns `true` if new questions can use this subscription.
    fn is_current(&self) -> bool {
        self.channel.status().connected()
            && !self.live.lost.is_cancelled()
            && !self.live.replaced.is_cancelled()
    }

    /// Passes replies to the inbox until the connection is lost, or is replaced and has no open questions.
    async fn receive(self: Arc<Self>, mut consumer: Consumer) {
        let receiving = async {
            while let Some(Ok(reply)) = consumer.next().await {
                self.inbox.deliver(job_id(&reply.properties), reply.data);
            }
        };
        let unused = async {
            self.live.replaced.cancelled().await;
            while Arc::strong_count(&self) > 1 || Arc::strong_count(&self.inbox) > 1 {
                tokio::time::sleep(UNUSED_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = receiving => {}
            () = self.live.lost.cancelled() => {}
            () = unused => {}
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.inbox.close();
    }
}

/// Opens a channel with a reply consumer. Also returns the consumer's address, if the broker reveals it.
async fn subscribe(live: &LiveConnection) -> lapin::Result<(Channel, Consumer, Option<ShortString>)> {
    let channel = live.confirm_channel().await?;
    let consumer = channel.consume_replies().await?;
    // No queue has an empty name, so the broker returns this message.
    let probe = BasicProperties::default().with_reply_to(DIRECT_REPLY_TO.into());
    let address =
        live.publish_for_return(&channel, "", probe).await?.and_then(|returned| returned.reply_to().clone());
    Ok((channel, consumer, address.filter(|address| address.as_str() != DIRECT_REPLY_TO)))
}
