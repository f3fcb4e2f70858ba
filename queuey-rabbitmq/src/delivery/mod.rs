//! A delivery of a job, and how each settlement is carried out: the successor first, then the acknowledgement.

use std::time::Duration;

use lapin::message::Delivery as Received;
use queuey_core::{__private::now_ms, BoxFuture, Delivery, Envelope, Result, SettleError, Settlement};

mod transience;
mod slow_settlements;
mod recently_settled;
mod services;
mod source;
mod ack_handle;
mod malformed;

pub(crate) use ack_handle::{AckHandle, SettleFailure};
pub(crate) use malformed::put_aside;
pub(crate) use recently_settled::MessageKey;
pub(crate) use services::{SettleServices, Successor};
pub(crate) use source::{ConsumeTarget, DeliverySource};

use crate::{
    amqp::{acks::AckMethod, message::Message},
    delay::DelayRequest,
    error::failure,
    message::{Death, available_at_ms, delivery_count},
    options::DeadLetters,
};

/// A job in the hands of a worker.
pub(crate) struct RabbitMqDelivery {
    custody: AckHandle,
    envelope: Envelope,
    redelivered: bool,
    delivery_count: Option<u32>,
    /// When it was to come back from where it was held.
    available_at_ms: Option<u64>,
}

impl RabbitMqDelivery {
    pub(crate) fn new(custody: AckHandle, envelope: Envelope, received: &Received) -> Self {
        // Only a quorum queue counts; on a classic one the header may be anybody's.
        let told = delivery_count(&received.properties);
        let delivery_count = match custody.source().counts {
            Some(counts) => counts.then_some(told.unwrap_or(0)),
            None => told,
        };
        let available_at_ms = available_at_ms(&received.properties);
        let redelivered = received.redelivered;
        RabbitMqDelivery { custody, envelope, redelivered, delivery_count, available_at_ms }
    }

    /// Hands a delivery back that no worker has seen.
    pub(crate) fn hand_back_now(self) {
        self.custody.hand_back_now();
    }

    async fn carry_out(&self, settlement: Settlement) -> Result<(), SettleFailure> {
        match settlement {
            Settlement::Ack | Settlement::Discard => self.custody.acknowledge(),
            Settlement::Requeue => self.custody.end(AckMethod::NackRequeue).await,
            Settlement::Retry { next, delay } if delay.is_zero() => {
                let successor = Successor::Immediate(self.message(&next)?);
                self.custody.succeed(successor).await
            }
            Settlement::Retry { next, delay } => {
                let granularity = self.custody.source().desk.context.options.retry_granularity;
                self.hold(&next, self.wait(delay, granularity)).await
            }
            Settlement::Defer { next, delay } => {
                let granularity = self.custody.source().desk.context.options.deferred_granularity;
                self.hold(&next, self.wait(delay, granularity)).await
            }
            Settlement::Redeliver { next } => {
                let top = self.custody.source().config.deferral_priority();
                let successor = Successor::Immediate(self.copy(&next)?.at_priority(top));
                self.custody.succeed_once(successor).await
            }
            Settlement::Rejoin { next } => {
                self.custody.succeed(Successor::Immediate(self.message(&next)?)).await
            }
            Settlement::DeadLetter { cause, reason } => self.bury(cause.as_str(), &reason).await,
            other => Err(SettleFailure::Permanent(failure(format!(
                "this version does not know how to settle a delivery like this: {other:?}"
            )))),
        }
    }

    fn wait(&self, delay: Duration, granularity: Duration) -> DelayRequest {
        // A little longer is better than not at all.
        DelayRequest { config: self.custody.source().config.clone(), delay, granularity, may_be_longer: true }
    }

    async fn hold(&self, next: &Envelope, wait: DelayRequest) -> Result<(), SettleFailure> {
        let successor = Successor::Delayed(self.message(next)?, wait);
        self.custody.succeed(successor).await
    }

    async fn bury(&self, cause: &str, reason: &str) -> Result<(), SettleFailure> {
        let desk = &self.custody.source().desk;
        if desk.context.options.dead_letters == DeadLetters::Reject {
            return self.custody.end(AckMethod::Reject).await;
        }
        let queue = self.custody.source().config.name.as_str();
        let dead_queue = &desk.dead_queue(queue);
        let death = Death { queue, dead_queue, cause, reason, detail: None };
        let successor =
            Successor::DeadLetter(Message::dead(&self.envelope, &death).map_err(SettleFailure::Permanent)?);
        self.custody.succeed(successor).await
    }

    /// What is published for a delivery goes to the queue it was consumed from, whatever its body says.
    fn message(&self, next: &Envelope) -> Result<Message, SettleFailure> {
        let config = &self.custody.source().config;
        let message = Message::job(next, &config.name, config.durable).map_err(SettleFailure::Permanent)?;
        Ok(message.after(self.envelope.attempt))
    }

    /// Makes what takes the place of a redelivery. It keeps the nonce if it has a higher count: the two keys must differ.
    fn copy(&self, next: &Envelope) -> Result<Message, SettleFailure> {
        let message = self.message(next)?;
        Ok(match self.custody.key() {
            Some(key) if next.redeliveries > self.envelope.redeliveries => message.with_nonce(key.nonce),
            _ => message,
        })
    }
}

impl Delivery for RabbitMqDelivery {
    fn envelope(&self) -> &Envelope {
        &self.envelope
    }

    fn redelivered(&self) -> bool {
        self.redelivered
    }

    fn delivery_count(&self) -> Option<u32> {
        self.delivery_count
    }

    fn overdue(&self) -> Option<Duration> {
        self.available_at_ms.map(|due| Duration::from_millis(now_ms().saturating_sub(due)))
    }

    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            match self.carry_out(settlement).await {
                Ok(()) => Ok(()),
                Err(SettleFailure::Lost(error)) => Err(SettleError { error, delivery: None }),
                Err(SettleFailure::Permanent(error)) => Err(SettleError { error, delivery: Some(self) }),
            }
        })
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        self.custody.lost()
    }

    fn is_lost(&self) -> bool {
        self.custody.is_lost()
    }
}
