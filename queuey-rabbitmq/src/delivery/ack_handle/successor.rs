//! Settlements that replace a delivery: publish the successor, wait for its confirm, then ack the original.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use queuey_core::{Error, Result, backend::RetryPause};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, debug, info};

use super::{AckHandle, SettleFailure};
use crate::{
    amqp::acks::{AckMethod, sleep_until},
    delivery::{
        services::Successor,
        source::{Acks, DeliverySource},
        transience::Transience,
    },
    error::format_error_chain,
    message::warn_about_message,
    topology::DEFAULT_ACK_TIMEOUT,
};

/// Minimum time to retry the publish of a [`Successor`], even after a long job. Capped at half of the ack
/// timeout.
const MIN_RETRY_PERIOD: Duration = Duration::from_secs(30);

/// Time for which a settlement continues after its caller has dropped the future.
const ABANDONED_GRACE: Duration = Duration::from_secs(2);

/// Time to wait for a successor's confirm after the delivery is lost. Confirms use the other connection.
const CONFIRM_GRACE: Duration = Duration::from_millis(200);

/// Duration after which a settlement counts as slow, which can make the subscription add a channel.
const SLOW_SETTLEMENT_THRESHOLD: Duration = Duration::from_secs(1);

/// Pause after a failed publish of a successor.
const RETRY_PAUSE: RetryPause = RetryPause::new(Duration::from_millis(100), Duration::from_secs(5));

impl AckHandle {
    /// Publishes the message that replaces this delivery, such as a retry or dead letter, then acks the
    /// delivery. Retries the publish until the error is permanent or the delivery is lost. After about half
    /// of the ack timeout, requeues the delivery instead.
    pub(crate) async fn publish_then_ack(&self, successor: Successor) -> Result<(), SettleFailure> {
        self.spawn_settlement(|abandoned| self.clone().run_with_retry(successor, abandoned)).await
    }

    /// Publishes `successor` once, then acks the original. Fails fast, because the caller can run or defer the
    /// original instead.
    pub(crate) async fn try_publish_then_ack(&self, successor: Successor) -> Result<(), SettleFailure> {
        self.spawn_settlement(|abandoned| self.clone().run_once(successor, abandoned)).await
    }

    /// Runs `publish_then_ack` inside its task.
    async fn run_with_retry(
        self,
        successor: Successor,
        abandoned: CancellationToken,
    ) -> Result<(), SettleFailure> {
        self.wait_for_cancel(&successor).await;
        if self.is_lost() {
            return Err(self.0.lost_error());
        }
        let half = self.0.source.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT) / 2;
        // `None` if the deadline overflows `Instant`.
        let half_time = self.0.received.checked_add(half);
        let deadline =
            half_time.map(|half_time| half_time.max(Instant::now() + MIN_RETRY_PERIOD.min(half)).into());
        let published = tokio::select! {
            biased;
            published = publish_tracking_slow(&self.0.source, &successor) => published,
            () = self.lost_after_grace() => return Err(self.0.lost_error()),
            () = sleep_until(deadline) => return Err(self.requeue_after_timeout(&successor).await),
            () = abandoned_after_grace(abandoned) => return Err(self.0.lost_error()),
        };
        self.after_publish(published).await
    }

    /// Runs `try_publish_then_ack` inside its task.
    async fn run_once(self, successor: Successor, abandoned: CancellationToken) -> Result<(), SettleFailure> {
        let services = &self.0.source.services;
        let publishing = async {
            services.probe_for_alarm().await;
            self.wait_for_cancel(&successor).await;
            if self.is_lost() {
                // The broker redelivers the message, so a copy would be a duplicate.
                return Err(Error::NotConnected);
            }
            services.publish(&successor, services.republish_timeout()).await
        };
        let published = tokio::select! {
            biased;
            published = publishing => published,
            () = self.lost_after_grace() => return Err(self.0.lost_error()),
            () = abandoned_after_grace(abandoned) => return Err(self.0.lost_error()),
        };
        self.after_publish(published).await
    }

    /// Keeps a successor without a delay from reaching a consumer that is being cancelled.
    async fn wait_for_cancel(&self, successor: &Successor) {
        if let (Successor::Immediate(_), Acks::Channel(acks)) = (successor, &self.0.source.acks) {
            acks.signals().wait_if_stopping().await;
        }
    }

    /// Acks the delivery if the publish of its replacement succeeded. Otherwise fails with `Lost` if the
    /// delivery is lost, or with `Permanent` if it can still be settled.
    async fn after_publish(&self, published: Result<()>) -> Result<(), SettleFailure> {
        match published {
            Ok(()) => self.ack_replaced().await,
            Err(_) if self.is_lost() => Err(self.0.lost_error()),
            Err(error) => Err(SettleFailure::Permanent(error)),
        }
    }

    /// Acks the delivery after its successor is confirmed. A failed ack is still `Ok` if the message has a
    /// nonce, because this process then recognizes and acks the redelivery.
    async fn ack_replaced(&self) -> Result<(), SettleFailure> {
        let is_remembered = self.0.remember();
        match self.settle(AckMethod::Ack).await {
            Err(_) if is_remembered => Ok(()),
            settled => settled,
        }
    }

    /// Waits until the delivery is lost, and then for [`CONFIRM_GRACE`], so that a pending publish can still
    /// be confirmed.
    async fn lost_after_grace(&self) {
        self.lost().await;
        tokio::time::sleep(CONFIRM_GRACE).await;
    }

    /// Runs a settlement in its own task, so that aborting a worker can't separate a confirmed successor from
    /// the ack of its original. The token passed to `start` fires when this future is dropped.
    async fn spawn_settlement<F>(
        &self,
        start: impl FnOnce(CancellationToken) -> F,
    ) -> Result<(), SettleFailure>
    where
        F: Future<Output = Result<(), SettleFailure>> + Send + 'static,
    {
        let abandoned = CancellationToken::new();
        let _guard = abandoned.clone().drop_guard();
        let settle_tasks = self.0.source.settle_tasks.spawn(start(abandoned).in_current_span());
        settle_tasks.await.unwrap_or(Err(SettleFailure::Lost(Error::ShutDown)))
    }

    async fn requeue_after_timeout(&self, successor: &Successor) -> SettleFailure {
        warn_about_message!(
            successor.message(),
            &self.0.source.config.name,
            "cannot settle a delivery within half of the ack timeout; requeuing it"
        );
        match self.settle(AckMethod::NackRequeue).await {
            Ok(()) => self.0.lost_error(),
            Err(failed) => failed,
        }
    }
}

/// Resolves `ABANDONED_GRACE` after the caller has stopped waiting for the settlement.
async fn abandoned_after_grace(abandoned: CancellationToken) {
    abandoned.cancelled().await;
    tokio::time::sleep(ABANDONED_GRACE).await;
}

/// Publishes with retries, and counts the settlement as slow after `SLOW_SETTLEMENT_THRESHOLD`.
async fn publish_tracking_slow(source: &DeliverySource, successor: &Successor) -> Result<()> {
    let mut publishing = pin!(publish_with_retry(source, successor));
    match tokio::time::timeout(SLOW_SETTLEMENT_THRESHOLD, publishing.as_mut()).await {
        Ok(published) => published,
        Err(_) => {
            let _slow = source.slow_settlements.enter();
            publishing.await
        }
    }
}

/// Publishes `successor` until it is confirmed or fails permanently. An attempt has no timeout, because
/// retrying during a broker alarm would pile up duplicates.
async fn publish_with_retry(source: &DeliverySource, successor: &Successor) -> Result<()> {
    let queue = source.config.name.as_str();
    let mut pause = RETRY_PAUSE;
    let mut has_failed = false;
    let mut blocked_guard = None;
    loop {
        let error = match source.services.publish(successor, std::future::pending()).await {
            Ok(()) => {
                if has_failed {
                    info!(queue = source.config.name, "settlement succeeded after retries");
                }
                return Ok(());
            }
            Err(error) => error,
        };
        let transience = Transience::of(&error);
        if transience == Transience::Permanent {
            return Err(error);
        }
        let description = format_error_chain(&error);
        // Update the reason: after an operator fixes one problem, the next attempt may hit another.
        if transience == Transience::NeedsOperator {
            blocked_guard.replace(source.services.blocked_settlements.enter(queue, &description));
        }
        if !has_failed {
            has_failed = true;
            match transience {
                Transience::NeedsOperator => {
                    warn_about_message!(
                        successor.message(),
                        queue,
                        error = description,
                        "a delivery can't be settled now; retrying"
                    );
                }
                // The connection logs its own problems, once for all deliveries.
                _ => debug!(queue, error = description, "a delivery can't be settled now; retrying"),
            }
        }
        if matches!((successor, &error), (Successor::DeadLetter(_), Error::Unroutable { .. })) {
            source.services.recreate_dead_queue(queue).await;
        }
        tokio::time::sleep(pause.next_pause()).await;
    }
}
