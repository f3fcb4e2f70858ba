//! Consumes intake queues. They have a connection of their own, because a message of another client may break it.

use std::{sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt};
use lapin::{Consumer, options::BasicAckOptions, types::FieldTable};
use queuey_core::{
    BoxFuture, Error, Result,
    backend::{INTAKE_PREFETCH, Intake, IntakeConsumer, IntakeTransport},
    events::{self, ExchangeKind},
};
use tokio::time::timeout;

use super::RabbitMqBackend;
use crate::{
    amqp::{channels::Channel, connection::Side, message::Message},
    error::{describe, failure},
    message::{Death, read_foreign},
    topology::{DeclareError, declare_exchange, declare_intake},
};

/// Maximum number of messages in a group. The broker delivers the next group while a worker moves this one.
const MAX_GROUP: usize = INTAKE_PREFETCH as usize / 2;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

fn to_error(error: DeclareError) -> Error {
    error.into_error(|lost| failure(describe(&lost)))
}

impl IntakeTransport for RabbitMqBackend {
    fn declare_exchange<'a>(&'a self, name: &'a str, kind: ExchangeKind) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_timeout(async move {
            let live = self.0.services.connection.ready().await?;
            let mut channel = live.channels.take_spare();
            declare_exchange(&mut channel, &live.channels, name, kind).await.map_err(to_error)?;
            live.channels.keep_spare(channel);
            Ok(())
        }))
    }

    fn declare_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.with_timeout(async {
            let side = self.0.intakes.get().await?;
            declare_intake(&side.live.channels, intake, self.0.context.options.topology)
                .await
                .map_err(to_error)
        }))
    }

    fn consume_intake<'a>(&'a self, intake: &'a Intake) -> BoxFuture<'a, Result<Box<dyn IntakeConsumer>>> {
        Box::pin(self.with_timeout(async {
            let side = self.0.intakes.get().await?;
            let failed = |error| to_error(DeclareError::of(error, &intake.name));
            let channel = side.live.channel().await.map_err(failed)?;
            let consuming = channel.consume(&intake.name, "", INTAKE_PREFETCH, FieldTable::default());
            let (consumer, queue) = (consuming.await.map_err(failed)?, intake.name.clone());
            Ok(Box::new(Subscription { queue, consumer, channel, side, last_tag: None })
                as Box<dyn IntakeConsumer>)
        }))
    }

    fn dead_letter_message<'a>(
        &'a self,
        intake: &'a Intake,
        message: &'a events::Message,
        reason: &'a str,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (queue, services) = (&intake.queue.name, &self.0.services);
            let (route, detail) = (&services.dead_route(&intake.queue), Some(reason));
            let death =
                Death { queue, route, cause: "malformed", reason: "no job can hold the message", detail };
            services.publisher.publish(Message::malformed(message.into(), &death)?).await
        })
    }
}

struct Subscription {
    queue: String,
    consumer: Consumer,
    channel: Channel,
    side: Arc<Side>,
    /// Tag of the last message that was returned and awaits its ack.
    last_tag: Option<u64>,
}

impl IntakeConsumer for Subscription {
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<events::Message>>> {
        Box::pin(async {
            let mut next = self.side.live.lost.run_until_cancelled(self.consumer.next()).await;
            let mut messages = Vec::new();
            loop {
                let why = match next {
                    Some(Some(Ok(delivery))) => {
                        self.last_tag = Some(delivery.delivery_tag);
                        messages.push(read_foreign(delivery));
                        next = if messages.len() < MAX_GROUP {
                            self.consumer.next().now_or_never()
                        } else {
                            None
                        };
                        continue;
                    }
                    None if !messages.is_empty() => return Ok(messages),
                    Some(Some(Err(error))) => describe(&error),
                    Some(None) => "the broker has cancelled it".to_owned(),
                    None => "the connection is lost".to_owned(),
                };
                return Err(failure(format!("the consumer of queue `{}` has ended: {why}", self.queue)));
            }
        })
    }

    fn ack(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let Some(tag) = self.last_tag.take() else { return };
            let acking = self.channel.basic_ack(tag, BasicAckOptions { multiple: true });
            self.side.live.lost.run_until_cancelled(acking).await;
        })
    }

    fn is_lost(&self) -> bool {
        self.side.live.lost.is_cancelled() || !self.channel.status().connected()
    }

    fn close(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // After a cancel, the broker would activate the next consumer before it requeues this one's messages.
            let _ =
                timeout(CLOSE_TIMEOUT, self.side.live.lost.run_until_cancelled(self.channel.close())).await;
            drop(self);
        })
    }
}
