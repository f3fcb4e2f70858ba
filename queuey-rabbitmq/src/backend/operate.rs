//! What operators ask of a broker: to look at queues without harm, and to move what is on them.

use std::{sync::Arc, time::Duration};

use lapin::options::QueuePurgeOptions;
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    operate::{Inspected, Level, Message, Operate, Reading, Replayed},
};

mod republish;
mod delete;

use super::RabbitMqBackend;
use crate::{
    amqp::{
        connection::{ConnectionHandle, Dialler},
        message::{Message as Outgoing, short},
        publisher::Publisher,
    },
    browse::{level, message, refused},
    delay::{DelayQueues, DelayRequest},
    error::failure,
    options::RabbitMqOptions,
    topology::{DeclareError, LEVEL_COUNT, Topology, dead_queue_name, delay_level_name, schedule_queue_name},
};
use delete::delete;

impl RabbitMqBackend {
    fn dialler(&self, purpose: &str) -> Dialler {
        self.0.dialler.named(purpose)
    }

    fn link(&self) -> &ConnectionHandle {
        &self.0.desk.link
    }

    /// The connection over which can be asked whatever becomes of the one that publishes.
    async fn asking(&self) -> Result<&ConnectionHandle> {
        self.0.consuming().await
    }

    fn publisher(&self) -> &Publisher {
        &self.0.desk.publisher
    }

    fn options(&self) -> &RabbitMqOptions {
        &self.0.context.options
    }

    fn topology(&self) -> &Topology {
        &self.0.context.topology
    }

    fn holds(&self) -> &DelayQueues {
        &self.0.desk.holds
    }

    /// Whether what goes to a queue is to outlive a restart, as far as is known here.
    fn is_durable(&self, queue: &str) -> bool {
        self.0.context.topology.known(queue).is_none_or(|config| config.durable)
    }

    /// Publishes what could be made, and answers for each.
    async fn publish_made(&self, made: impl Iterator<Item = Result<Outgoing>>) -> Vec<Result<()>> {
        let mut messages = Vec::new();
        let made: Vec<Result<()>> = made.map(|made| made.map(|message| messages.push(message))).collect();
        let mut published = self.publisher().publish_many(messages).await.into_iter();
        let answer = |made: Result<()>| made.and_then(|()| published.next().unwrap_or(Err(Error::ShutDown)));
        made.into_iter().map(answer).collect()
    }
}

impl Operate for RabbitMqBackend {
    fn dead_letter_queue(&self, queue: &str) -> String {
        dead_queue_name(queue, &self.options().dead_suffix)
    }

    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        // In an alarm nothing is written to the connection that publishes, not even a question.
        Box::pin(
            self.in_time(async move { level(&self.asking().await?.live().await?, &short(queue)?).await }),
        )
    }

    fn read<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move { Ok(Box::new(self.pass(queue).await?) as Box<dyn Reading>) })
    }

    fn replay<'a>(&'a self, jobs: &'a [Replayed]) -> BoxFuture<'a, Vec<Result<()>>> {
        let message = |job| message::replayed(job, self.is_durable(&job.envelope.queue));
        Box::pin(async move { self.publish_made(jobs.iter().map(message)).await })
    }

    fn put<'a>(&'a self, queue: &'a str, messages: &'a [Message]) -> BoxFuture<'a, Vec<Result<()>>> {
        let message = |message| message::put(queue, message);
        Box::pin(async move { self.publish_made(messages.iter().map(message)).await })
    }

    fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.in_time(async move {
            let (live, queue) = (self.link().live().await?, short(queue)?);
            let purge = async {
                let channel = live.channel().await?;
                let purged = channel.queue_purge(queue.clone(), QueuePurgeOptions::default()).await?;
                channel.close().await;
                Ok(purged.into())
            };
            purge.await.map_err(|error| refused(&error, &queue))
        }))
    }

    fn inspect<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Vec<Inspected>>> {
        Box::pin(self.in_time(async move {
            self.topology().check(std::slice::from_ref(queue))?;
            let live = self.link().live().await?;
            let mut inspected = Vec::new();
            for shape in self.topology().both_shapes(queue)? {
                let level = match level(&live, &shape.name).await {
                    Ok(level) => Some(level),
                    Err(Error::NoQueue(_)) => None,
                    Err(error) => return Err(error),
                };
                let asked = self.topology().differences(&live.channels, &shape);
                let compared = if level.is_some() { asked.await } else { Ok((shape.wanted(), None)) };
                let (differences, drawback) = compared.map_err(|error| match error {
                    DeclareError::Refused { error: error @ Error::AccessRefused { .. }, .. } => error,
                    error => failure(error.why()),
                })?;
                inspected
                    .push(Inspected::new(shape.name.as_str(), level, differences).with_drawback(drawback));
            }
            Ok(inspected)
        }))
    }

    fn companions(&self, queue: &str) -> Vec<String> {
        let levels = (0..LEVEL_COUNT).map(|level| delay_level_name(queue, level));
        levels.chain([schedule_queue_name(queue)]).collect()
    }

    fn delete<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { delete(&self.dialler("delete"), short(queue)?).await })
    }

    fn put_after<'a>(
        &'a self,
        queue: &'a QueueConfig,
        message: &'a Message,
        delay: Duration,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let granularity = self.options().retry_granularity;
            let wait =
                DelayRequest { config: Arc::new(queue.clone()), delay, granularity, may_be_longer: true };
            self.holds().hold(&message::put(&queue.name, message)?, &wait, self.link().patience()).await
        })
    }
}
