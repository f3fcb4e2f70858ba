//! Declares and consumes intake queues. They have connections of their own, which read at the pace of their consumers.
//!
//! A queue that one worker at a time consumes has the short heartbeat, because a frozen worker would stall it. A plain source has
//! the configured heartbeat, because each lost connection repeats messages.

use lapin::types::FieldTable;
use queuey_core::{
    __private::Spill,
    BoxFuture, Error, Result,
    backend::{BindFailure, INTAKE_PREFETCH, Intake, IntakeConsumer, IntakeOwner, IntakeTransport, Lock},
    events::{self, Binding, ExchangeKind},
};
use tokio::sync::OnceCell;
use tracing::info;

use super::{RabbitMqBackend, kinds::type_from_refusal};
use crate::{
    amqp::{
        barrier::Barrier,
        connection::{LiveConnection, SideConnection},
        message::{Message, short_name},
    },
    amqp1::QueueFacts,
    consumer::intake::IntakeSubscription,
    error::{describe, failure},
    message::Death,
    topology::{DeclareError, declare_exchange, declare_intake, is_fanout, shard_consumer_arguments},
};

/// Size of the bodies that wait in memory, for all intake queues together.
pub(super) const BODY_BUDGET: usize = 8 << 20;

/// Prefetch of an intake queue whose bodies must all stay in memory. It never changes while a worker runs, because a smaller
/// prefetch can reorder the messages that a larger one has returned.
const PREFETCH_WITHOUT_FILES: u16 = 16;

async fn prefetch() -> u16 {
    static PREFETCH: OnceCell<u16> = OnceCell::const_new();
    let choosing = PREFETCH.get_or_init(|| async {
        if Spill::can_create_file().await {
            return INTAKE_PREFETCH;
        }
        info!(
            "events and sources get a prefetch of {PREFETCH_WITHOUT_FILES}; to move them faster, set TMPDIR to a writable folder"
        );
        PREFETCH_WITHOUT_FILES
    });
    *choosing.await
}

fn to_error(error: DeclareError) -> Error {
    error.into_error(|lost| failure(describe(&lost)))
}

impl RabbitMqBackend {
    /// Returns the connection of an intake queue, as far as its worker's own settings tell.
    fn connection_of(&self, intake: &Intake) -> &SideConnection {
        let has_one_consumer = intake.owner == IntakeOwner::Subscription
            || intake.is_locked
            || intake.arguments.get("x-single-active-consumer").is_some_and(|value| value == true);
        if has_one_consumer { &self.0.intakes } else { &self.0.plain_sources }
    }

    /// Returns the settings of an intake queue, and fails for a stream.
    async fn inspect_intake(&self, live: &LiveConnection, intake: &Intake) -> Result<QueueFacts> {
        if intake.owner == IntakeOwner::Subscription && !intake.is_former {
            let kind = intake.queue.kind.as_str().to_owned();
            return Ok(QueueFacts { kind, has_single_active_consumer: true });
        }
        let names = std::slice::from_ref(&intake.name);
        let facts =
            match self.0.services.amqp1.queue_facts(live, names, self.0.question_timeout()).await.pop() {
                Some((_, facts)) => facts,
                // AMQP 0-9-1 reveals no arguments. The cautious guess keeps a frozen worker from stalling the queue.
                None => {
                    let kind = type_from_refusal(live, &intake.name).await?.unwrap_or("classic");
                    QueueFacts { kind: kind.to_owned(), has_single_active_consumer: true }
                }
            };
        if facts.kind == "stream" {
            let why = "it is a stream, from which each worker would read only the messages that arrive while it runs; \
                       bind a queue to its exchange instead";
            return Err(Error::InvalidQueue { name: intake.name.clone(), why: why.to_owned() });
        }
        Ok(facts)
    }
}

impl IntakeTransport for RabbitMqBackend {
    fn declare_exchange<'a>(&'a self, name: &'a str, kind: ExchangeKind) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_publish_timeout(async move {
            let live = self.0.services.connection.ready().await?;
            let mut channel = live.channels.take_idle();
            declare_exchange(&mut channel, &live.channels, &self.0.context.topology, name, kind)
                .await
                .map_err(to_error)?;
            live.channels.keep_idle(channel);
            Ok(())
        }))
    }

    fn try_bindings<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Vec<BindFailure>>> {
        Box::pin(self.with_timeout(async {
            let side = self.connection_of(intake).get().await?;
            declare_intake(&side.live.channels, intake, &self.0.context.topology).await.map_err(to_error)
        }))
    }

    fn check_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_timeout(async {
            if intake.owner != IntakeOwner::Subscription {
                self.inspect_intake(&self.connection_of(intake).get().await?.live, intake).await?;
            }
            Ok(())
        }))
    }

    fn is_fanout<'a>(
        &'a self,
        exchange: &'a str,
        expected: ExchangeKind,
    ) -> BoxFuture<'a, Result<Option<bool>>> {
        Box::pin(self.with_timeout(async move {
            let side = self.0.intakes.get().await?;
            let name = short_name(exchange)?;
            let asking = async { is_fanout(&side.live.channel().await?, &name, expected).await };
            asking.await.map_err(|error| failure(describe(&error)))
        }))
    }

    fn unbind<'a>(&'a self, queue: &'a str, binding: &'a Binding) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_timeout(async move {
            let side = self.0.intakes.get().await?;
            let failed = |error| to_error(DeclareError::of(error, queue));
            let channel = side.live.channel().await.map_err(failed)?;
            let exchange = short_name(&binding.exchange)?;
            let unbinding = channel.queue_unbind(
                short_name(queue)?,
                exchange,
                short_name(&binding.key)?,
                FieldTable::default(),
            );
            unbinding.await.map_err(failed)?;
            channel.close().await;
            Ok(())
        }))
    }

    fn turn_to_lock<'a>(
        &'a self,
        intake: &'a Intake,
        lock: &'a str,
        has_waited: bool,
    ) -> BoxFuture<'a, Option<Lock>> {
        Box::pin(self.0.turn_to_lock(intake, lock, has_waited))
    }

    fn consume_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Box<dyn IntakeConsumer>>> {
        Box::pin(self.with_timeout(async {
            let mut side = self.connection_of(intake).get().await?;
            let facts = self.inspect_intake(&side.live, intake).await?;
            if facts.has_single_active_consumer {
                side = self.0.intakes.get().await?;
            }
            let failed = |error| to_error(DeclareError::of(error, &intake.name));
            // The broker's ack timeout would reorder the messages, as it would those of a shard.
            let arguments =
                if facts.kind == "quorum" { shard_consumer_arguments() } else { FieldTable::default() };
            side.live.pace.enable();
            let channel = side.live.channel().await.map_err(failed)?;
            let consumer =
                channel.consume(&intake.name, "", prefetch().await, arguments).await.map_err(failed)?;
            channel.set_barrier(Some(match intake.owner {
                IntakeOwner::Subscription => Barrier::WaitingConsumer(short_name(&intake.name)?),
                // If the order matters, the lock of the source keeps the next consumer away.
                _ => Barrier::Cancel(consumer.tag()),
            }));
            let tag = consumer.tag();
            let mut subscription =
                IntakeSubscription::new(&intake.name, consumer, channel, side, &self.0.intake_bodies);
            // Only a source may have a low delivery limit. An older broker counts a nack too, and loses the order.
            if intake.owner != IntakeOwner::Subscription
                && facts.kind == "quorum"
                && !self.0.counts_requeues()
            {
                subscription.nack_at_close(tag);
            }
            Ok(Box::new(subscription) as Box<dyn IntakeConsumer>)
        }))
    }

    fn dead_letter_message<'a>(
        &'a self,
        intake: &'a Intake,
        message: &'a events::Message,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let queue = &intake.queue.name;
            let services = &self.0.services;
            let route = &services.dead_route(&intake.queue);
            let detail = Some(reason);
            let death =
                Death { queue, route, cause: "malformed", reason: "no job can hold the message", detail };
            services.publisher.publish(Message::malformed(message.into(), &death)?).await
        })
    }
}
