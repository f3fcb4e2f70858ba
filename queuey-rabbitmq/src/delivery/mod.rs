//! Deliveries of jobs, and their settlement on the broker.
//!
//! To settle a delivery is to ack, requeue or reject it. A retry, deferral, dead letter or copy first
//! publishes a *successor*. The original is acked only after the broker has confirmed the successor.
//!
//! # Settlements that fail
//!
//! [`transience`] classifies the error of a failed publish. The cases are:
//!
//! - **Lost publish connection, broker alarm, missing confirm.** The publish is retried. The connection
//!   reports the problem once, as `ConnectionLost` or `Blocked`, and in `Health::connected` or
//!   `Health::blocked`.
//! - **Full or missing queue, broker limit, missing permission.** The publish is retried with pauses of up to
//!   5 s until an operator fixes the cause. Each job logs one warning. The queue appears in
//!   `Health::held_up`, and reports `SettlingHeldUp` and `SettlingResumed` once.
//! - **Hold queue with other arguments.** The job uses the hold queue of the next longer delay.
//! - **Successor that can never be published**, such as an oversized one. The delivery returns to the worker,
//!   which dead-letters it as `undeliverable`.
//! - **Failed copy of a redelivery.** The worker runs the original, and the redelivery goes uncounted.
//! - **Lost consumer channel.** The settlement fails, and the broker redelivers the message.
//!   [`recently_settled`] detects the duplicate if the successor was already confirmed.
//! - **Publish connection given up** by the reconnect policy (`GaveUp`, `Health::given_up`). The worker
//!   stops, and its deliveries are requeued.
//!
//! Retries end after about half of the ack timeout. The delivery is then requeued, and its job runs again.
//! Other jobs keep running during the retries: the worker frees the slot before it settles, and
//! [`slow_settlements`] keeps the prefetch from filling up.

use std::time::Duration;

use queuey_core::{BoxFuture, Delivery, Envelope, Result, SettleError, Settlement, backend::now_ms};

mod transience;
mod slow_settlements;
mod recently_settled;
mod services;
mod source;
mod ack_handle;
mod malformed;
mod chain;
mod early;

pub(crate) use ack_handle::{AckHandle, SettleFailure};
pub(crate) use malformed::dead_letter_malformed;
pub(crate) use recently_settled::MessageKey;
pub(crate) use services::{SettleServices, Successor};
pub(crate) use source::{Acks, ConsumeTarget, DeliverySource};
pub(crate) use transience::Transience;

use crate::{
    amqp::{acks::AckMethod, message::Message},
    delay::DelayRequest,
    error::failure,
    message::{Death, ReceivedHeaders},
};

/// A received job and the handle that settles it.
pub(crate) struct RabbitMqDelivery {
    ack_handle: AckHandle,
    envelope: Envelope,
    headers: ReceivedHeaders,
}

impl RabbitMqDelivery {
    pub(crate) fn new(ack_handle: AckHandle, envelope: Envelope, mut headers: ReceivedHeaders) -> Self {
        let source = ack_handle.source();
        // Only quorum queues count deliveries. On a classic queue, the header comes from the publisher.
        if let Some(counts_deliveries) = source.counts_deliveries {
            headers.delivery_count = counts_deliveries.then_some(headers.delivery_count.unwrap_or(0));
        }
        RabbitMqDelivery { ack_handle, envelope, headers }
    }

    /// Requeues a delivery that never reached the worker, without waiting for the write.
    pub(crate) fn requeue_now(self) {
        self.ack_handle.requeue_now();
    }

    /// Carries out a settlement on the broker.
    async fn apply(&self, settlement: Settlement) -> Result<(), SettleFailure> {
        let options = &self.ack_handle.source().services.context.options;
        match settlement {
            Settlement::Ack | Settlement::Discard => self.ack_handle.ack(),
            Settlement::Requeue => self.ack_handle.settle(AckMethod::NackRequeue).await,
            Settlement::Retry { next, delay: Duration::ZERO } | Settlement::Rejoin { next } => {
                self.ack_handle.publish_then_ack(Successor::Immediate(self.encode(&next)?)).await
            }
            Settlement::Retry { next, delay } => {
                self.publish_delayed(self.encode(&next)?, delay, options.retry_granularity).await
            }
            Settlement::Defer { next, delay } => {
                self.publish_delayed(self.encode(&next)?, delay, options.deferred_granularity).await
            }
            Settlement::Redeliver { next } => {
                let top = self.ack_handle.source().config.deferral_priority();
                let successor = Successor::Immediate(self.redelivery_copy(&next)?.with_priority(top));
                self.ack_handle.try_publish_then_ack(successor).await
            }
            Settlement::DeadLetter { cause, reason } => {
                self.publish_dead_letter(cause.as_str(), &reason).await
            }
            Settlement::Continue(continuation) => {
                let is_move = continuation.is_move();
                let next = chain::next_in_chain(*continuation, options).map_err(SettleFailure::Permanent)?;
                if is_move {
                    self.ack_handle.try_publish_then_ack(next).await
                } else {
                    self.ack_handle.publish_then_ack(next).await
                }
            }
            other => Err(SettleFailure::Permanent(failure(format!(
                "this version of the backend does not support the settlement: {other:?}"
            )))),
        }
    }

    /// Replaces the delivery with a message of the next higher priority.
    async fn publish_ahead(&self, next: &Envelope) -> Result<(), SettleFailure> {
        let message = self.encode(next)?.with_priority(next.priority.saturating_add(1));
        self.ack_handle.publish_then_ack(Successor::Immediate(message)).await
    }

    /// Returns the error of a failed settlement, with this delivery if another settlement may succeed.
    fn into_error(self: Box<Self>, failure: SettleFailure) -> SettleError {
        match failure {
            SettleFailure::Lost(error) => SettleError { error, delivery: None },
            SettleFailure::Permanent(error) => SettleError { error, delivery: Some(self) },
        }
    }

    /// Replaces the delivery with a message that reaches the same queue after `delay`.
    async fn publish_delayed(
        &self,
        message: Message,
        delay: Duration,
        granularity: Duration,
    ) -> Result<(), SettleFailure> {
        let config = self.ack_handle.source().config.clone();
        // A slightly longer delay is better than a blocked settlement.
        let request = DelayRequest { config, delay, granularity, may_be_longer: true };
        self.ack_handle.publish_then_ack(Successor::Delayed(message, request)).await
    }

    /// Moves the job to its dead-letter queue, or rejects it with `DeadLetterMode::Reject`.
    async fn publish_dead_letter(&self, cause: &str, reason: &str) -> Result<(), SettleFailure> {
        let source = self.ack_handle.source();
        let route = &source.services.dead_route(&source.config);
        if route.is_rejected {
            return self.ack_handle.settle(AckMethod::Reject).await;
        }
        let death = Death { queue: &source.config.name, route, cause, reason, detail: None };
        let message = Message::dead_letter(&self.envelope, &death).map_err(SettleFailure::Permanent)?;
        self.ack_handle.publish_then_ack(Successor::DeadLetter(message)).await
    }

    /// Encodes the job that replaces this delivery. The message goes to the subscription's queue, regardless
    /// of the queue named in the envelope.
    fn encode(&self, next: &Envelope) -> Result<Message, SettleFailure> {
        let config = &self.ack_handle.source().config;
        let message = Message::job(next, &config.name, config.durable).map_err(SettleFailure::Permanent)?;
        Ok(message.with_attempt(self.envelope.attempt))
    }

    /// Encodes the copy that replaces a redelivery. The copy keeps the nonce only if its redelivery count is
    /// higher, because its [`MessageKey`] must differ from the original's.
    fn redelivery_copy(&self, next: &Envelope) -> Result<Message, SettleFailure> {
        let message = self.encode(next)?;
        Ok(match self.ack_handle.key() {
            Some(key) if next.redeliveries > key.redeliveries => message.with_nonce(key.nonce),
            _ => message,
        })
    }
}

impl Delivery for RabbitMqDelivery {
    fn envelope(&self) -> &Envelope {
        &self.envelope
    }

    fn redelivered(&self) -> bool {
        // The broker also flags a job that a worker of 0.1.1 has retried in place.
        self.headers.redelivered && (self.headers.counters.is_none() || self.delivery_count() != Some(0))
    }

    fn delivery_count(&self) -> Option<u32> {
        let before_return = self.headers.counters.as_ref().map_or(0, |counters| counters.delivery_count);
        self.headers.delivery_count.map(|count| count.saturating_sub(before_return))
    }

    fn overdue(&self) -> Option<Duration> {
        let not_before_ms = Some(self.headers.not_before_ms).filter(|ms| *ms > 0);
        let due_ms = not_before_ms.max(self.headers.available_at_ms)?;
        Some(Duration::from_millis(now_ms().saturating_sub(due_ms)))
    }

    fn settle(self: Box<Self>, settlement: Settlement) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move {
            let settled = match settlement {
                Settlement::Ack => self.ack_handle.ack(),
                // Boxed, so that the future of a successful job stays small.
                _ => Box::pin(self.apply(settlement)).await,
            };
            settled.map_err(|failure| self.into_error(failure))
        })
    }

    fn return_to_place(self: Box<Self>, next: Envelope) -> BoxFuture<'static, Result<(), SettleError>> {
        Box::pin(async move { self.publish_ahead(&next).await.map_err(|failure| self.into_error(failure)) })
    }

    fn settle_locally(&mut self, settlement: Settlement) {
        if let Some(next) = settlement.into_next() {
            self.envelope = next;
        }
    }

    fn payload_mut(&mut self) -> Option<&mut Box<serde_json::value::RawValue>> {
        Some(&mut self.envelope.payload)
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        self.ack_handle.lost()
    }

    fn is_lost(&self) -> bool {
        self.ack_handle.is_lost()
    }
}
