//! Delayed publishing: rounds the delay up, declares the delay queues and publishes the message to them.
//!
//! - Delay levels are replicated and permanent. `topology::levels` explains them.
//! - With `Holds::AsQueue`, classic queues use hold queues, one per delay. A hold queue expires, so a publish needs a [`lease`].

use std::{
    future::poll_fn,
    pin::pin,
    sync::Arc,
    task::{Poll, ready},
    time::Duration,
};

use queuey_core::{Error, QueueConfig, Result};
use queuey_syntax::auxiliary::LEVEL_INFIX;
use tracing::warn;

mod declarer;
mod request;
mod lease;
mod hold_queues;
mod punctuality;
mod refused_levels;
mod levels;

pub(crate) use punctuality::{LateDelays, has_priority_classes};
pub(crate) use request::DelayRequest;

use crate::{
    amqp::{connection::ConnectionHandle, message::Message, publisher::Publisher},
    blocked_settlements::BlockedSettlements,
    error::{clone_reason, format_error_chain},
    options::RabbitMqOptions,
    topology::{ShardRoute, has_levels},
};
use declarer::Declarer;
use hold_queues::HoldQueues;
use levels::{DelayLevels, ForbiddenLevels};

/// Publisher of delayed messages. It chooses between hold queues and delay levels.
pub(crate) struct DelayQueues {
    options: Arc<RabbitMqOptions>,
    hold_queues: HoldQueues,
    levels: DelayLevels,
    forbidden_shard_routes: ForbiddenLevels,
    declarer: Arc<Declarer>,
}

impl DelayQueues {
    pub(crate) fn new(
        connection: ConnectionHandle,
        publisher: Publisher,
        blocked_settlements: BlockedSettlements,
        options: Arc<RabbitMqOptions>,
    ) -> Self {
        let declarer = Arc::new(Declarer::new(connection, blocked_settlements, options.publish_timeout));
        let hold_queues = HoldQueues::new(publisher.clone(), options.clone(), declarer.clone());
        let levels = DelayLevels::new(publisher, declarer.clone(), &options);
        DelayQueues {
            options,
            hold_queues,
            levels,
            forbidden_shard_routes: ForbiddenLevels::default(),
            declarer,
        }
    }

    /// Opens a channel ahead of the first declare, unless an idle one is open.
    pub(crate) async fn reserve_channel(&self) {
        let _ = self.declarer.declare("", async |_, _| {}).await;
    }

    /// Returns the most by which a delay on this queue is rounded up.
    pub(crate) fn step(&self, queue: &QueueConfig) -> Duration {
        if has_levels(queue, &self.options) {
            return Duration::from_secs(1);
        }
        self.options.retry_granularity.max(self.options.deferred_granularity)
    }

    /// Returns each queue whose delay levels the broker has recently refused, with the cause and the remedy.
    pub(crate) fn refusals(&self) -> Vec<(String, String)> {
        self.levels.refusals()
    }

    /// Publishes a message with a delay, or fails when `cancel` resolves. `Ok` means that the broker has
    /// confirmed the message in a queue that outlives its wait there.
    ///
    /// # Errors
    ///
    /// [`Error::Unconfirmed`] if a copy is unconfirmed, or is in a hold queue that may expire too early. Otherwise
    /// [`Error::DelayTooLong`], or the error of the declare or publish.
    pub(crate) async fn publish(
        &self,
        message: &Message,
        request: &DelayRequest,
        cancel: impl Future<Output = Error>,
    ) -> Result<()> {
        let cancel = pin!(latch(cancel));
        if has_levels(&request.config, &self.options) {
            return self.levels.publish(message, request, None, cancel).await;
        }
        self.hold_queues.publish(message, request, cancel).await
    }

    /// Publishes a job that the broker moves into its shard when it is due. Returns `false` and publishes
    /// nothing if the broker refuses that route. Fails otherwise as [`Self::publish`] does.
    pub(crate) async fn publish_to_shard(
        &self,
        message: &Message,
        request: &DelayRequest,
        shard: &ShardRoute,
        cancel: impl Future<Output = Error>,
    ) -> Result<bool> {
        let queue = &request.config.name;
        if self.forbidden_shard_routes.contains(queue) {
            return Ok(false);
        }
        // No job of a shard may overtake another.
        let message = message.clone().with_priority(0);
        let (error, live) =
            match self.levels.publish(&message, request, Some(shard), pin!(latch(cancel))).await {
                Err(
                    error @ (Error::AccessRefused { .. }
                    | Error::QueueMismatch { .. }
                    | Error::InvalidQueue { .. }),
                ) => (error, self.declarer.connection.state().live),
                // A shard is missing or down, so the next job tries again.
                Err(error @ (Error::Unroutable { .. } | Error::Unavailable { .. })) => (error, None),
                published => return published.map(|()| true),
            };
        if self.forbidden_shard_routes.record(queue, live.as_ref()) {
            let error = format_error_chain(&error);
            warn!(
                queue,
                error,
                "delayed jobs reach their shards through the workers, and can lose their order; the broker's user needs access to `{queue}{LEVEL_INFIX}*` and the permission to write to the shards"
            );
        }
        Ok(false)
    }

    /// Routes due jobs to the shards of `config` instead of those of the earlier `counts`. Later counts stay
    /// bound, because `config` may belong to a program of a former release. Logs a refusal.
    pub(crate) async fn switch_shards(&self, config: &QueueConfig, mut counts: Vec<u16>) {
        let has_others = counts.len() > 1 || config.drains_shards.is_some();
        if let Some(current) = counts.iter().position(|count| Some(*count) == config.shards) {
            counts.truncate(current);
        }
        if let Some(former) = config.drains_shards
            && !counts.contains(&former)
        {
            counts.push(former);
        }
        if has_others {
            self.levels.switch_shards(config, &counts).await;
        }
    }
}

/// Wraps `cancel` so that it can be polled again after it has resolved. A confirm may arrive at the same
/// moment, and the next step then polls `cancel` again.
fn latch(cancel: impl Future<Output = Error>) -> impl Future<Output = Error> {
    let mut cancel = Box::pin(cancel);
    let mut latched = None;
    poll_fn(move |cx| {
        let reason = match &latched {
            Some(reason) => reason,
            None => latched.insert(ready!(cancel.as_mut().poll(cx))),
        };
        Poll::Ready(clone_reason(reason))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_latch_returns_its_error_on_every_poll() {
        let mut cancel = pin!(latch(async {
            tokio::task::yield_now().await;
            Error::Blocked { reason: "memory".into() }
        }));
        for _ in 0..3 {
            assert!(matches!(cancel.as_mut().await, Error::Blocked { reason } if reason == "memory"));
        }
    }
}
