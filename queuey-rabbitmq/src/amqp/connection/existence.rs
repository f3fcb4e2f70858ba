//! Finds out that a queue is missing, without an error.
//!
//! A passive declare of a missing queue closes its channel, which lapin and the broker log as an error. A mandatory publish is
//! returned instead. Its empty message expires at once in an existing queue, but may reach a consumer.

use std::time::Duration;

use lapin::BasicProperties;
use tokio::time::timeout;
use uuid::Uuid;

use super::{ConnectionHandle, LiveConnection};
use crate::amqp::{channels::Channel, message::Message};

const RETURN_TIMEOUT: Duration = Duration::from_secs(3);

impl ConnectionHandle {
    /// Returns `true` if a queue is certainly missing. `false` also stands for an alarm and for any failure.
    pub(crate) async fn lacks_queue(&self, queue: &str) -> bool {
        self.routes_to(queue).await == Some(false)
    }

    /// Returns whether the broker routes a message to a queue, or `None` during an alarm and after any failure.
    pub(crate) async fn routes_to(&self, queue: &str) -> Option<bool> {
        let asking = async {
            let live = self.state().live.filter(|live| live.accepts_publishes())?;
            let channel = live.existence_channel().await.ok()?;
            live.publish_for_return(&channel, queue, BasicProperties::default()).await.ok()
        };
        let returned = timeout(RETURN_TIMEOUT, asking).await.ok()??;
        Some(returned.is_none())
    }
}

impl LiveConnection {
    /// Publishes an empty message on a channel with confirms. Returns its properties if the broker returns it.
    pub(crate) async fn publish_for_return(
        &self,
        channel: &Channel,
        queue: &str,
        properties: BasicProperties,
    ) -> lapin::Result<Option<BasicProperties>> {
        let properties =
            properties.with_expiration("0".into()).with_message_id(Uuid::now_v7().to_string().into());
        let Ok(message) = Message::raw(queue, properties, Vec::new()) else { return Ok(None) };
        let expected = self.intercepted.returns.expect(channel.id(), &message);
        channel.publish(&message, true).await?;
        Ok(expected.properties.get().cloned())
    }

    async fn existence_channel(&self) -> lapin::Result<Channel> {
        let mut kept = self.existence_channel.lock().await;
        match kept.clone().filter(|channel| channel.status().connected()) {
            Some(channel) => Ok(channel),
            None => Ok(kept.insert(self.confirm_channel().await?).clone()),
        }
    }
}
