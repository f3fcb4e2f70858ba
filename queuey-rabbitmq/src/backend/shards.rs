//! Implementation of [`ShardTransport`], for ordered queues.

use std::time::Duration;

use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    backend::{ShardConsumer, ShardTransport, shard_state_name},
    operate::Operate,
};
use uuid::Uuid;

use super::RabbitMqBackend;
use crate::{
    amqp::message::Message,
    consumer::{ShardSubscription, read_latest_state},
    error::{describe, failure},
};

/// Number of times that the old states are removed for one save.
const MAX_REFUSALS: u32 = 5;

/// Growth of the pause after each removal. The publisher's channel learns of the free space a moment later.
const REFUSAL_PAUSE: Duration = Duration::from_millis(20);

impl RabbitMqBackend {
    async fn remove_old_states(&self, queue: &str) -> Result<()> {
        let removing = async {
            let live = self.0.consume_connection().await?.live().await?;
            let read = async { read_latest_state(&live.channel().await?, queue).await }.await;
            read.map(drop)
                .map_err(|error| failure(format!("could not read queue `{queue}`: {}", describe(&error))))
        };
        let late = |_| failure("the broker did not answer in time".to_owned());
        tokio::time::timeout(self.0.context.options.publish_timeout, removing).await.map_err(late)?
    }
}

impl ShardTransport for RabbitMqBackend {
    fn subscribe_shards<'a>(
        &'a self,
        queue: &'a QueueConfig,
    ) -> BoxFuture<'a, Result<Box<dyn ShardConsumer>>> {
        Box::pin(async move {
            self.0.ensure_open()?;
            let live = self.0.dialler.named("shards").dial_with_renewal("shards").await?;
            self.0.dialler.abort_if_unresponsive(&live);
            let opening = ShardSubscription::open(live, self.0.services.clone(), queue);
            match tokio::time::timeout(self.0.context.options.publish_timeout, opening).await {
                Ok(Ok(subscription)) => Ok(Box::new(subscription) as Box<dyn ShardConsumer>),
                Ok(Err(error)) => Err(failure(error.why())),
                Err(_) => Err(failure("the broker did not answer in time".to_owned())),
            }
        })
    }

    fn save_shard_state<'a>(&'a self, shard: &'a str, state: Vec<u8>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let queue = shard_state_name(shard);
            let services = &self.0.services;
            let publish = async || {
                let message = Message::with_id(&queue, Uuid::now_v7(), state.clone())?;
                services.publisher.publish_until(message, services.republish_timeout()).await
            };
            // With the policy `overflow: reject-publish`, the queue refuses states until it was empty for a moment.
            for tries in 0..MAX_REFUSALS {
                match publish().await {
                    Err(Error::Refused { .. }) => self.remove_old_states(&queue).await?,
                    result => return result,
                }
                tokio::time::sleep(REFUSAL_PAUSE * tries).await;
            }
            publish().await
        })
    }

    fn shard_level<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(async move { self.level(shard).await.map(|level| (level.ready, level.consumers)) })
    }

    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>> {
        Box::pin(async move { Ok(self.read_shard_counts(queue).await?.in_order()) })
    }

    fn record_prefetch<'a>(&'a self, queue: &'a str, grown: u16) -> BoxFuture<'a, Result<(u16, u16)>> {
        Box::pin(async move { Ok(self.record_grown_prefetch(queue, grown).await?.prefetches()) })
    }

    fn probe_shard<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(self.with_timeout(self.0.count(shard)))
    }
}
