//! Settlements that replace a delivery: publish the successor, wait for its confirm, then ack the original.

use std::{
    future::Future,
    pin::pin,
    time::{Duration, Instant},
};

use queuey_core::{Error, Result};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, debug, info};

use super::{AckHandle, SettleFailure, at};
use crate::{
    amqp::acks::AckMethod,
    delivery::{services::Successor, source::DeliverySource, transience::Transience},
    error::with_sources,
    message::warn_of,
    topology::DEFAULT_ACK_TIMEOUT,
};

/// How long a successor is tried for at least, however late the delivery is settled.
const MIN_RETRY_PERIOD: Duration = Duration::from_secs(30);

/// How long a settlement may go on that nobody waits for any more.
const ABANDONED_GRACE: Duration = Duration::from_secs(2);

/// Wait for the confirm of a successor after the delivery is lost. The confirm may be on its way over the other connection.
const CONFIRM_GRACE: Duration = Duration::from_millis(200);

/// A settlement that takes longer leaves its place in the prefetch to others, as far as there is room for that.
const SLOW_SETTLEMENT_THRESHOLD: Duration = Duration::from_secs(1);

const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(100);

const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

impl AckHandle {
    /// Publishes what takes the delivery's place, as often as it takes while the delivery lives, and ends it.
    pub(crate) async fn succeed(&self, successor: Successor) -> Result<(), SettleFailure> {
        let custody = self.clone();
        self.see_through(|abandoned| async move { custody.carry(&successor, abandoned).await }).await
    }

    /// Publishes what takes the delivery's place, and ends it; without patience, for the delivery can be run instead.
    pub(crate) async fn succeed_once(&self, successor: Successor) -> Result<(), SettleFailure> {
        let custody = self.clone();
        self.see_through(|abandoned| async move { custody.carry_once(&successor, abandoned).await }).await
    }

    async fn carry(self, successor: &Successor, abandoned: CancellationToken) -> Result<(), SettleFailure> {
        if self.is_lost() {
            return Err(self.0.loss());
        }
        let half = self.0.source.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT) / 2;
        // None where the limit is beyond all clocks.
        let deadline = self
            .0
            .received
            .checked_add(half)
            .map(|half_time| half_time.max(Instant::now() + MIN_RETRY_PERIOD.min(half)));
        let published = tokio::select! {
            biased;
            published = persist_beside(&self.0.source, successor) => published,
            () = self.lost_for_good() => return Err(self.0.loss()),
            () = at(deadline) => return Err(self.hand_back(successor).await),
            () = grace(abandoned) => return Err(self.0.loss()),
        };
        self.after_publish(published).await
    }

    async fn carry_once(
        self,
        successor: &Successor,
        abandoned: CancellationToken,
    ) -> Result<(), SettleFailure> {
        let desk = &self.0.source.desk;
        let publishing = async {
            desk.provoke().await;
            if self.is_lost() {
                // The broker delivers the message again: a copy would be one more.
                return Err(Error::NotConnected);
            }
            desk.publish(successor, desk.patience_for_a_copy()).await
        };
        let published = tokio::select! {
            biased;
            published = publishing => published,
            () = self.lost_for_good() => return Err(self.0.loss()),
            () = grace(abandoned) => return Err(self.0.loss()),
        };
        self.after_publish(published).await
    }

    /// Acknowledges the delivery if its successor was published. If not, the delivery may be settled in another way, unless it is lost.
    async fn after_publish(&self, published: Result<()>) -> Result<(), SettleFailure> {
        match published {
            Ok(()) => self.acknowledge_succeeded().await,
            Err(_) if self.is_lost() => Err(self.0.loss()),
            Err(error) => Err(SettleFailure::Permanent(error)),
        }
    }

    /// Acknowledges the delivery after the broker has confirmed its successor. If the acknowledgement can't be written, the message
    /// comes again; `Ok` says that this process acknowledges it then.
    async fn acknowledge_succeeded(&self) -> Result<(), SettleFailure> {
        let is_remembered = self.0.remember();
        match self.end(AckMethod::Ack).await {
            Err(_) if is_remembered => Ok(()),
            ended => ended,
        }
    }

    /// Resolves when the delivery is lost and the confirm of its successor has had time to come.
    async fn lost_for_good(&self) {
        self.lost().await;
        tokio::time::sleep(CONFIRM_GRACE).await;
    }

    /// Runs a settlement in a task of its own, so that a worker that is cut off does not part a successor that is confirmed
    /// from the acknowledgement of its original.
    async fn see_through<F>(&self, start: impl FnOnce(CancellationToken) -> F) -> Result<(), SettleFailure>
    where
        F: Future<Output = Result<(), SettleFailure>> + Send + 'static,
    {
        let abandoned = CancellationToken::new();
        let _guard = abandoned.clone().drop_guard();
        let settling = self.0.source.settling.spawn(start(abandoned).in_current_span());
        settling.await.unwrap_or(Err(SettleFailure::Lost(Error::ShutDown)))
    }

    async fn hand_back(&self, successor: &Successor) -> SettleFailure {
        warn_of!(
            successor.message(),
            &self.0.source.config.name,
            "a delivery could not be settled in half the time the broker gives: handed back"
        );
        match self.end(AckMethod::NackRequeue).await {
            Ok(()) => self.0.loss(),
            Err(failed) => failed,
        }
    }
}

/// Resolves a while after nobody waits for a settlement any more.
async fn grace(abandoned: CancellationToken) {
    abandoned.cancelled().await;
    tokio::time::sleep(ABANDONED_GRACE).await;
}

/// Publishes until it works or never can. When that takes its time, the subscription is told.
async fn persist_beside(source: &DeliverySource, successor: &Successor) -> Result<()> {
    let mut persisting = pin!(persist(source, successor));
    match tokio::time::timeout(SLOW_SETTLEMENT_THRESHOLD, persisting.as_mut()).await {
        Ok(published) => published,
        Err(_) => {
            let _late = source.late.enter();
            persisting.await
        }
    }
}

/// Publishes until it works or never can. Each publish is waited for as long as its connection lives, so that an alarm
/// leaves no row of copies.
async fn persist(source: &DeliverySource, successor: &Successor) -> Result<()> {
    let (queue, mut pause) = (source.config.name.as_str(), FIRST_RETRY_PAUSE);
    let (mut troubled, mut waits) = (false, None);
    loop {
        let error = match source.desk.publish(successor, std::future::pending()).await {
            Ok(()) => {
                if troubled {
                    info!(queue = source.config.name, "a delivery is settled after trouble");
                }
                return Ok(());
            }
            Err(error) => error,
        };
        let outlook = Transience::of(&error);
        if outlook == Transience::Permanent {
            return Err(error);
        }
        let said = with_sources(&error);
        // An operator may have mended the one, and meet the next.
        waits =
            (outlook == Transience::NeedsOperator).then(|| source.desk.held_up.wait(queue, &said)).or(waits);
        if !std::mem::replace(&mut troubled, true) {
            match outlook {
                Transience::NeedsOperator => {
                    warn_of!(
                        successor.message(),
                        queue,
                        error = said,
                        "a delivery can't be settled now: trying on"
                    );
                }
                // That the connection is troubled is said once, for all.
                _ => debug!(queue, error = said, "a delivery can't be settled now: trying on"),
            }
        }
        if matches!((successor, &error), (Successor::DeadLetter(_), Error::Unroutable { .. })) {
            source.desk.make_dead_queue(queue).await;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_RETRY_PAUSE);
    }
}
