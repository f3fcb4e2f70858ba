//! The claim on one delivery: it is ended once, its successor first, or goes back when it is dropped.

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
use crate::{amqp::acks::AckMethod, error::failure, topology::consumer_timeout};

/// Why a delivery could not be ended as it should.
pub(crate) enum SettleFailure {
    /// It is out of our hands: the broker hands it out again.
    Lost(Error),
    /// This can never succeed; something else may.
    Permanent(Error),
}

/// The claim on a delivery. A clone is the same claim; when the last is gone and nobody has ended the delivery, it goes
/// back.
#[derive(Clone)]
pub(crate) struct AckHandle(Arc<AckState>);

struct AckState {
    source: Arc<DeliverySource>,
    tag: u64,
    /// `None` for a message without a nonce, which can't be recognized when it comes again.
    key: Option<MessageKey>,
    received: Instant,
    settled: AtomicBool,
}

impl AckHandle {
    pub(crate) fn new(source: Arc<DeliverySource>, tag: u64, key: Option<MessageKey>) -> Self {
        source.in_flight.fetch_add(1, Relaxed);
        let (received, settled) = (Instant::now(), AtomicBool::new(false));
        AckHandle(Arc::new(AckState { source, tag, key, received, settled }))
    }

    /// Returns the key by which the message is recognized, or `None` if it has no nonce.
    pub(crate) fn key(&self) -> Option<MessageKey> {
        self.0.key
    }

    pub(crate) fn source(&self) -> &Arc<DeliverySource> {
        &self.0.source
    }

    /// Resolves when the broker hands the delivery out again, whatever is done with it.
    pub(crate) fn lost(&self) -> BoxFuture<'static, ()> {
        let (lost, cancelled) = (self.0.source.lost.clone(), self.0.source.cancelled.clone());
        let ack_deadline = self.0.ack_deadline();
        Box::pin(async move {
            let timed_out = async {
                cancelled.cancelled().await;
                sleep_until(ack_deadline).await;
            };
            tokio::select! {
                () = lost.cancelled() => {}
                () = timed_out => {}
            }
        })
    }

    /// Ends the delivery.
    pub(crate) async fn settle(&self, end: AckMethod) -> Result<(), SettleFailure> {
        self.0.settled.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.send(self.0.tag, end).await {
            return Err(self.0.lost_error());
        }
        Ok(())
    }

    /// Acknowledges the delivery with the next frame. A job that is done has nothing to wait for: if the channel dies before the
    /// frame is through, the message comes again, and this process acknowledges it. Another process runs it again.
    pub(crate) fn ack(&self) -> Result<(), SettleFailure> {
        self.0.settled.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.send_now(self.0.tag, AckMethod::Ack) {
            return Err(self.0.lost_error());
        }
        self.0.remember();
        Ok(())
    }

    /// Whether the broker hands the delivery out again, whatever is done with it.
    pub(crate) fn is_lost(&self) -> bool {
        self.0.is_lost()
    }

    /// Hands the delivery back without waiting for it.
    pub(crate) fn requeue_now(&self) {
        self.0.settled.store(true, SeqCst);
        self.0.source.acks.send_now(self.0.tag, AckMethod::NackRequeue);
    }
}

async fn sleep_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time.into()).await,
        None => std::future::pending().await,
    }
}

impl AckState {
    /// Remembers that the message is settled. Returns false if it can't be recognized.
    fn remember(&self) -> bool {
        self.key.inspect(|key| self.source.recently_settled.remember(*key)).is_some()
    }

    /// When the broker takes the delivery back by itself, where that is known. It says so by ending the subscription,
    /// and takes a late acknowledgement without a word.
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
            failure("the connection or the channel that it came over is gone")
        } else {
            failure("it took too long")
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
