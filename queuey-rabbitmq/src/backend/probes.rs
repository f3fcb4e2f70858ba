//! The frequent requests of a worker, which reuse a channel.

use lapin::options::BasicQosOptions;
use queuey_core::{Error, Result};

use super::Shared;
use crate::{
    amqp::message::short_name,
    error::{describe, failure},
};

impl Shared {
    pub(super) async fn ping(&self) -> Result<()> {
        let live = self.consume_connection().await?.live().await?;
        let channel = live.ping_channel().await.map_err(|error| unanswered(&error))?;
        // A new channel has this prefetch anyway, and no queue or permission is involved.
        channel.basic_qos(0, BasicQosOptions::default()).await.map_err(|error| unanswered(&error))
    }

    /// Returns `true` if `queue` has no ready messages, and a consumer besides the one that asks.
    pub(super) async fn may_have_idle_consumer(&self, queue: &str) -> Result<bool> {
        let (ready, consumers) = self.count(queue).await?;
        let own = 1 + self.consumers.stopped().iter().filter(|stopped| *stopped == queue).count();
        Ok(ready == 0 && consumers > own as u64)
    }

    /// Returns the numbers of ready messages and of consumers. Both are zero if a quorum queue's leader is late.
    pub(super) async fn count(&self, queue: &str) -> Result<(u64, u64)> {
        let name = short_name(queue)?;
        let live = self.consume_connection().await?.live().await?;
        let channel = live.query_channel().await.map_err(|error| unanswered(&error))?;
        let found = channel.declare_passive(name).await.map_err(|error| unanswered(&error))?;
        Ok((found.message_count().into(), found.consumer_count().into()))
    }
}

fn unanswered(error: &lapin::Error) -> Error {
    failure(format!("the broker didn't answer: {}", describe(error)))
}
