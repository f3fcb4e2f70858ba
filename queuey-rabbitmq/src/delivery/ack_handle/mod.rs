//! The handle that settles one delivery, or requeues it when dropped unsettled.

use std::{
    sync::{
        Arc,
        atomic::{
            AtomicBool,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Instant,
};

use queuey_core::{BoxFuture, Error, Result};

mod successor;

use super::{recently_settled::MessageKey, source::DeliverySource};
use crate::{
    amqp::acks::{AckMethod, sleep_until},
    error::failure,
    topology::consumer_timeout,
};

/// Failure to settle a delivery.
pub(crate) enum SettleFailure {
    /// This process no longer owns the delivery. The broker redelivers the message.
    Lost(Error),
    /// This settlement has failed for good, but the delivery can still be settled in another way.
    Permanent(Error),
}

/// Shared handle for settling one delivery. Dropping the last clone requeues an unsettled delivery.
#[derive(Clone)]
pub(crate) struct AckHandle(Arc<AckState>);

/// State shared by the clones of an [`AckHandle`].
struct AckState {
    source: Arc<DeliverySource>,
    tag: u64,
    /// Key for detecting a redelivery of this message. `None` if the message has no `x-nonce` header.
    key: Option<MessageKey>,
    received: Instant,
    settled: AtomicBool,
}

impl AckHandle {
    pub(crate) fn new(source: Arc<DeliverySource>, tag: u64, key: Option<MessageKey>) -> Self {
        source.in_flight.fetch_add(1, Relaxed);
        let received = Instant::now();
        let settled = AtomicBool::new(false);
        AckHandle(Arc::new(AckState { source, tag, key, received, settled }))
    }

    /// Returns the key by which the message is recognized, or `None` if it has no nonce.
    pub(crate) fn key(&self) -> Option<MessageKey> {
        self.0.key
    }

    pub(crate) fn source(&self) -> &Arc<DeliverySource> {
        &self.0.source
    }

    /// Resolves when the delivery is lost: its channel is gone, or the broker's ack timeout has requeued it.
    pub(crate) fn lost(&self) -> BoxFuture<'static, ()> {
        let lost = self.0.source.lost.clone();
        let cancelled = self.0.source.cancelled.clone();
        let ack_deadline = self.0.ack_deadline();
        Box::pin(async move {
            let timed_out = async {
                cancelled.cancelled().await;
                sleep_until(ack_deadline.map(Into::into)).await;
            };
            tokio::select! {
                () = lost.cancelled() => {}
                () = timed_out => {}
            }
        })
    }

    /// Acks, nacks or rejects the delivery, and waits for the write. Fails if the delivery is lost.
    pub(crate) async fn settle(&self, end: AckMethod) -> Result<(), SettleFailure> {
        self.0.settled.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.send(self.0.tag, end).await {
            return Err(self.0.lost_error());
        }
        Ok(())
    }

    /// Queues an ack without waiting for the write. Fails if the delivery is lost.
    ///
    /// If the channel closes before the write, the broker redelivers the message. This process then
    /// recognizes and acks it. Another process runs the job again.
    pub(crate) fn ack(&self) -> Result<(), SettleFailure> {
        self.0.settled.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.send_now(self.0.tag, AckMethod::Ack) {
            return Err(self.0.lost_error());
        }
        self.0.remember();
        Ok(())
    }

    /// Returns `true` if the delivery can no longer be settled, so that the broker redelivers it.
    pub(crate) fn is_lost(&self) -> bool {
        self.0.is_lost()
    }

    /// Queues a nack with requeue, without waiting for the write.
    pub(crate) fn requeue_now(&self) {
        self.0.settled.store(true, SeqCst);
        self.0.source.acks.send_now(self.0.tag, AckMethod::NackRequeue);
    }
}

impl AckState {
    /// Records the message as settled, to detect its redelivery. Returns false if the message has no key.
    fn remember(&self) -> bool {
        let Some(key) = self.key else { return false };
        self.source.recently_settled.remember(key);
        true
    }

    /// Returns the time at which the broker requeues the delivery, or `None` if it is unknown. The broker
    /// only signals this by cancelling the consumer, and silently accepts a late ack.
    fn ack_deadline(&self) -> Option<Instant> {
        self.received.checked_add(consumer_timeout(&self.source.config)?)
    }

    fn is_lost(&self) -> bool {
        let timed_out = self.ack_deadline().is_some_and(|ack_deadline| ack_deadline <= Instant::now());
        self.source.lost.is_cancelled() || (timed_out && self.source.cancelled.is_cancelled())
    }

    fn lost_error(&self) -> SettleFailure {
        SettleFailure::Lost(if self.source.services.context.closed.is_cancelled() {
            Error::ShutDown
        } else if self.is_lost() {
            failure("the connection or channel of the delivery is closed")
        } else {
            failure("the settlement took too long")
        })
    }
}

impl Drop for AckState {
    fn drop(&mut self) {
        self.source.in_flight.fetch_sub(1, Relaxed);
        if !self.settled.load(SeqCst) {
            self.source.acks.send_now(self.tag, AckMethod::RejectRequeue);
        }
    }
}
