//! Implementation of [`Operate`]: inspecting queues and moving their messages.

use std::{sync::Arc, time::Duration};

use lapin::options::QueuePurgeOptions;
use queuey_core::{
    BoxFuture, Error, QueueConfig, Result,
    operate::{ConfirmedLevels, Inspected, Level, Message, Operate, Reading, Replayed, address_to_shards},
    recurring::Firing,
};
use queuey_syntax::auxiliary::Auxiliary;

mod republish;
mod delete;
mod levels;

use super::{RabbitMqBackend, Shared};
use crate::{
    amqp::message::short_name,
    browse::{DelayBrowser, level, message, operator_error},
    control::set_marker,
    delay::DelayRequest,
    error::{describe, failure},
    schedules::dismiss,
    topology::{DeclareError, LEVEL_COUNT, LevelRoute, Levels, delay_level_name},
};
use delete::delete;

impl Operate for RabbitMqBackend {
    fn connect_again<'a>(&'a self, purpose: &'a str) -> BoxFuture<'a, Result<Arc<dyn Operate>>> {
        Box::pin(async { Ok(Arc::new(self.open_dependent(purpose).await?) as _) })
    }

    fn dead_letter_queue(&self, queue: &str) -> String {
        self.0.context.topology.dead_queue(queue)
    }

    fn name_dead_letter_queues(&self, queues: &[QueueConfig]) {
        for queue in queues {
            self.0.context.topology.name_dead_queue(queue);
        }
    }

    fn broker_name(&self) -> Option<String> {
        let addresses = &self.0.dialler.addresses;
        let hosts = Vec::from_iter(addresses.iter().map(|address| address.display_host())).join(", ");
        Some(format!("RabbitMQ at {hosts}, virtual host {}", addresses.first()?.vhost))
    }

    fn broker_version(&self) -> BoxFuture<'_, Result<Option<(u32, u32)>>> {
        Box::pin(
            self.with_timeout(
                async move { Ok(self.0.consume_connection().await?.live().await?.node_version()) },
            ),
        )
    }

    fn level<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Level>> {
        // During a broker alarm the publish connection is blocked for queries too.
        Box::pin(self.with_timeout(async move {
            level(&self.0.consume_connection().await?.live().await?, &short_name(queue)?).await
        }))
    }

    fn confirmed_levels(&self) -> Box<dyn ConfirmedLevels + '_> {
        Box::new(levels::Levels::new(self))
    }

    fn read<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move { Ok(Box::new(self.open_browser(queue).await?) as Box<dyn Reading>) })
    }

    fn dismiss_schedule<'a>(&'a self, queue: &'a str, record: &'a Firing) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_publish_timeout(dismiss(&self.0.services.connection, queue, record)))
    }

    fn delay_queues(&self, queue: &str) -> Vec<String> {
        let levels = (0..LEVEL_COUNT).rev().map(|level| delay_level_name(queue, level));
        levels.chain([Auxiliary::KeyedLevel.name(queue)]).collect()
    }

    fn read_delayed<'a>(
        &'a self,
        delay_queue: &'a str,
        delivery_limit: Option<i64>,
    ) -> BoxFuture<'a, Result<Box<dyn Reading>>> {
        Box::pin(async move {
            let queue = short_name(delay_queue)?;
            let live = self.0.dialler.named("scan").dial().await?;
            let version = live.node_version();
            Ok(Box::new(DelayBrowser::open(live, queue, version, delivery_limit).await?) as Box<dyn Reading>)
        })
    }

    fn replay<'a>(&'a self, jobs: &'a [Replayed]) -> BoxFuture<'a, Vec<Result<()>>> {
        let Shared { context, services, .. } = &*self.0;
        let encode =
            |job: &Replayed| message::replayed(job, context.topology.is_durable(&job.envelope.queue));
        Box::pin(async move {
            let jobs: Vec<_> = address_to_shards(self, jobs).await.into_iter().zip(jobs).collect();
            let route = |(for_shard, job): &(Option<Replayed>, &Replayed)| match for_shard {
                Some(job) => encode(job)?.routed_to_shard(&job.envelope),
                None => encode(job),
            };
            let mut results = services.publisher.publish_many(&jobs, route).await;
            for ((for_shard, job), result) in jobs.iter().zip(&mut results) {
                // The shard was deleted. The queue's workers know where the job belongs.
                if matches!(result, Err(Error::Unroutable { .. })) && for_shard.is_some() {
                    *result = async { services.publisher.publish(encode(job)?).await }.await;
                }
            }
            results
        })
    }

    fn put<'a>(&'a self, queue: &'a str, messages: &'a [Message]) -> BoxFuture<'a, Vec<Result<()>>> {
        let encode = move |message: &Message| message::put(queue, message);
        Box::pin(self.0.services.publisher.publish_many(messages, encode))
    }

    fn purge<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>> {
        Box::pin(self.with_publish_timeout(async move {
            let live = self.0.services.connection.live().await?;
            let queue = short_name(queue)?;
            let purge = async {
                let channel = live.channel().await?;
                let purged = channel.queue_purge(queue.clone(), QueuePurgeOptions::default()).await?;
                channel.close().await;
                Ok(purged.into())
            };
            purge.await.map_err(|error| operator_error(&error, &queue))
        }))
    }

    fn inspect<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<Vec<Inspected>>> {
        Box::pin(self.with_publish_timeout(async move {
            let topology = &self.0.context.topology;
            topology.check(std::slice::from_ref(queue))?;
            let live = self.0.services.connection.live().await?;
            let mut inspected = Vec::new();
            for spec in topology.work_and_dead_specs(queue)? {
                let level = match level(&live, &spec.name).await {
                    Ok(level) => Some(level),
                    Err(Error::NoQueue(_)) => None,
                    Err(error) => return Err(error),
                };
                let asked = topology.differences(&live.channels, &spec);
                let compared = if level.is_some() { asked.await } else { Ok((spec.wanted(), None)) };
                let (differences, drawback) = compared.map_err(|error| match error {
                    DeclareError::Refused { error: error @ Error::AccessRefused { .. }, .. } => error,
                    error => failure(error.why()),
                })?;
                inspected
                    .push(Inspected::new(spec.name.as_str(), level, differences).with_drawback(drawback));
            }
            Ok(inspected)
        }))
    }

    fn declare_delays<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_publish_timeout(async move {
            let live = self.0.services.connection.ready().await?;
            let mut levels = Levels::default();
            let declaring = async {
                let channel = live.channel().await.map_err(DeclareError::Lost)?;
                levels.declare_for(&channel, &queue.name, LevelRoute::LONGEST).await?;
                if queue.shards.is_some() {
                    levels.declare_for_shards(&channel, queue).await?;
                }
                Ok(())
            };
            declaring.await.map_err(|error: DeclareError| error.into_error(|lost| failure(describe(&lost))))
        }))
    }

    fn set_marker<'a>(&'a self, queue: &'a str, is_paused: bool) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_publish_timeout(set_marker(&self.0.services.connection, queue, is_paused)))
    }

    fn companions(&self, queue: &str) -> Vec<String> {
        use Auxiliary::*;
        let others = Auxiliary::KINDS.into_iter().filter(|kind| match kind {
            KeyedLevel | Schedules => true,
            // These are listed below, expire, belong to a queue set, or have their own step in `retire`.
            Level(_) | Hold(_) | Permits | RunLock(_) | Scan | NextScan | PauseMarker | ControlLog
            | CancelLog | FormerNames => false,
            CancelPacks | SlowLink | DeadLetters | Shard(..) | ShardState | ShardCounts | Intake(_) => false,
        });
        let levels = (0..LEVEL_COUNT).map(|level| delay_level_name(queue, level));
        levels.chain(others.rev().map(|kind| kind.name(queue))).collect()
    }

    fn delete<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { delete(&self.0.dialler.named("delete"), short_name(queue)?).await })
    }

    fn put_after<'a>(
        &'a self,
        queue: &'a QueueConfig,
        message: &'a Message,
        delay: Duration,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let granularity = self.0.context.options.retry_granularity;
            let wait =
                DelayRequest { config: Arc::new(queue.clone()), delay, granularity, may_be_longer: true };
            let services = &self.0.services;
            let message = message::put(&queue.name, message)?;
            services.delay_queues.publish(&message, &wait, services.connection.caller_timeout()).await
        })
    }
}
