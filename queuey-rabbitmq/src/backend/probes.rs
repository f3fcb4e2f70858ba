//! The frequent requests of a worker, which reuse a channel.

use std::time::{Duration, Instant};

use lapin::options::BasicQosOptions;
use queuey_core::{Error, Result};

use super::Shared;
use crate::{
    amqp::message::short_name,
    error::{describe, failure},
};

/// Time after which RabbitMQ stops waiting for a quorum queue's leader, and replies with zero messages and zero consumers.
const LEADER_TIMEOUT: Duration = Duration::from_millis(250);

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

    /// Returns the numbers of ready messages and of consumers. Fails if a quorum queue's leader may have been late.
    pub(super) async fn count(&self, queue: &str) -> Result<(u64, u64)> {
        let name = short_name(queue)?;
        let live = self.consume_connection().await?.live().await?;
        let channel = live.query_channel().await.map_err(|error| unanswered(&error))?;
        let asked_at = Instant::now();
        let found = channel.declare_passive(name).await.map_err(|error| unanswered(&error))?;
        let counts = (found.message_count().into(), found.consumer_count().into());
        if counts == (0, 0) && asked_at.elapsed() >= LEADER_TIMEOUT {
            return Err(failure(format!("the broker didn't count the messages of queue `{queue}` in time")));
        }
        Ok(counts)
    }
}

fn unanswered(error: &lapin::Error) -> Error {
    failure(format!("the broker didn't answer: {}", describe(error)))
}
