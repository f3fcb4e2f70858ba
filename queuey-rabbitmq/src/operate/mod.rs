//! What operators ask of a broker: to look at queues without harm, and to move what is on them.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use lapin::{
    options::{QueueDeclareOptions, QueuePurgeOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    operate::{Inspected, Level, Message, Operate, Reading, Replayed},
};

mod value;
mod message;
mod pass;
mod renew;
mod delete;

use crate::{
    amqp::connection::Live,
    backend::RabbitMqBackend,
    delay::Wait,
    error::{ACCESS_REFUSED, Refusal, failure, said},
    message::Message as Outgoing,
    topology::{DeclareError, LEVELS, dead_queue_name, delay_level_name, schedule_queue_name, short},
};
use delete::delete;

/// What the broker answers to an operator.
fn refused(error: &lapin::Error, queue: &ShortString) -> Error {
    match Refusal::of(error) {
        Some(refusal) if refusal.is_missing() => Error::NoQueue(queue.to_string()),
        Some(refusal) if refusal.code == ACCESS_REFUSED => refusal.access_refused(),
        _ => failure(format!("queue `{queue}` could not be read: {}", said(error))),
    }
}

/// How soon a broker answers that a queue is empty where that is true, beside the way to it. A quorum queue that is busy is told as empty as well, but
/// only once the broker has waited for it (for 250 ms, observed on 3.10).
const SOON: Duration = Duration::from_millis(200);

/// How often a queue is asked that may be busy.
const MOST_LOOKS: u32 = 100;

async fn level(live: &Arc<Live>, queue: &ShortString) -> Result<Level> {
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let look = async {
        let begun = Instant::now();
        let channel = live.channel().await?;
        let soon = SOON + begun.elapsed();
        let mut looks = 0;
        let found = loop {
            let asked = Instant::now();
            let found = channel.queue_declare(queue.clone(), passive, FieldTable::default()).await?;
            looks += 1;
            if found.message_count() > 0 || asked.elapsed() < soon || looks == MOST_LOOKS {
                break found;
            }
        };
        channel.close().await;
        Ok(Level::new(found.message_count().into(), found.consumer_count().into()))
    };
    look.await.map_err(|error| refused(&error, queue))
}

impl RabbitMqBackend {
    /// Gives up where the broker does not answer for as long as a publish may take.
    pub(crate) async fn in_time<T>(&self, asking: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            answered = asking => answered,
            late = self.link().patience() => Err(late),
        }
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
        let levels = (0..LEVELS).map(|level| delay_level_name(queue, level));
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
            let wait = Wait { config: Arc::new(queue.clone()), delay, granularity, may_be_longer: true };
            self.holds().hold(&message::put(&queue.name, message)?, &wait, self.link().patience()).await
        })
    }
}
