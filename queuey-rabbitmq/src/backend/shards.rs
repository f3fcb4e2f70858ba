//! Implementation of [`ShardTransport`], for ordered queues.

use queuey_core::{
    BoxFuture, QueueConfig, Result,
    backend::{ShardConsumer, ShardTransport, shard_state_name},
    operate::Operate,
};
use uuid::Uuid;

use super::RabbitMqBackend;
use crate::{amqp::message::Message, consumer::ShardSubscription, error::failure};

impl ShardTransport for RabbitMqBackend {
    fn subscribe_shards<'a>(
        &'a self,
        queue: &'a QueueConfig,
    ) -> BoxFuture<'a, Result<Box<dyn ShardConsumer>>> {
        Box::pin(async move {
            self.0.ensure_open()?;
            let live = self.0.dialler.named("shards").dial_with_renewal("shards").await?;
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
            let message = Message::with_id(&shard_state_name(shard), Uuid::now_v7(), state)?;
            self.0.services.publisher.publish_until(message, self.0.services.republish_timeout()).await
        })
    }

    fn shard_level<'a>(&'a self, shard: &'a str) -> BoxFuture<'a, Result<(u64, u64)>> {
        Box::pin(async move { self.level(shard).await.map(|level| (level.ready, level.consumers)) })
    }

    fn shard_counts<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Vec<u16>>> {
        Box::pin(self.read_shard_counts(queue))
    }
}
