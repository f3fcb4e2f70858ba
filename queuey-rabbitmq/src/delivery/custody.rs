//! The claim on one delivery: it is ended once, its successor first, or goes back when it is dropped.

use std::{
    future::Future,
    pin::pin,
    sync::{
        Arc,
        atomic::{
            AtomicBool,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::{Duration, Instant},
};

use queuey_core::{BoxFuture, Error, Result};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, debug, info};

use super::{desk::Successor, outlook::Outlook, settled::MessageKey, source::Source};
use crate::{
    amqp::acks::End,
    error::{failure, with_sources},
    message::warn_of,
    topology::{ACK_TIMEOUT, consumer_timeout},
};

/// How long a successor is tried for at least, however late the delivery is settled.
const LEAST_TRIED: Duration = Duration::from_secs(30);

/// How long a settlement may go on that nobody waits for any more.
const GRACE: Duration = Duration::from_secs(2);

/// Wait for the confirm of a successor after the delivery is lost. The confirm may be on its way over the other connection.
const CONFIRM_GRACE: Duration = Duration::from_millis(200);

/// A settlement that takes longer leaves its place in the prefetch to others, as far as there is room for that.
const LATE: Duration = Duration::from_secs(1);

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// Why a delivery could not be ended as it should.
pub(crate) enum Failed {
    /// It is out of our hands: the broker hands it out again.
    Lost(Error),
    /// This can never succeed; something else may.
    Never(Error),
}

/// The claim on a delivery. A clone is the same claim; when the last is gone and nobody has ended the delivery, it goes
/// back.
#[derive(Clone)]
pub(crate) struct Custody(Arc<Claim>);

struct Claim {
    source: Arc<Source>,
    tag: u64,
    /// `None` for a message without a nonce, which can't be recognized when it comes again.
    key: Option<MessageKey>,
    received: Instant,
    ended: AtomicBool,
}

impl Custody {
    pub(crate) fn new(source: Arc<Source>, tag: u64, key: Option<MessageKey>) -> Self {
        source.in_hand.fetch_add(1, Relaxed);
        let (received, ended) = (Instant::now(), AtomicBool::new(false));
        Custody(Arc::new(Claim { source, tag, key, received, ended }))
    }

    /// Returns the key by which the message is recognized, or `None` if it has no nonce.
    pub(crate) fn key(&self) -> Option<MessageKey> {
        self.0.key
    }

    pub(crate) fn source(&self) -> &Arc<Source> {
        &self.0.source
    }

    /// Resolves when the broker hands the delivery out again, whatever is done with it.
    pub(crate) fn lost(&self) -> BoxFuture<'static, ()> {
        let (lost, cancelled) = (self.0.source.lost.clone(), self.0.source.cancelled.clone());
        let overdue = self.0.overdue();
        Box::pin(async move {
            let timed_out = async {
                cancelled.cancelled().await;
                at(overdue).await;
            };
            tokio::select! {
                () = lost.cancelled() => {}
                () = timed_out => {}
            }
        })
    }

    /// Ends the delivery.
    pub(crate) async fn end(&self, end: End) -> Result<(), Failed> {
        self.0.ended.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.end(self.0.tag, end).await {
            return Err(self.0.loss());
        }
        Ok(())
    }

    /// Acknowledges the delivery with the next frame. A job that is done has nothing to wait for: if the channel dies before the
    /// frame is through, the message comes again, and this process acknowledges it. Another process runs it again.
    pub(crate) fn acknowledge(&self) -> Result<(), Failed> {
        self.0.ended.store(true, SeqCst);
        if self.0.is_lost() || !self.0.source.acks.end_now(self.0.tag, End::Ack) {
            return Err(self.0.loss());
        }
        self.0.remember();
        Ok(())
    }

    /// Acknowledges the delivery after the broker has confirmed its successor. If the acknowledgement can't be written, the message
    /// comes again; `Ok` says that this process acknowledges it then.
    async fn acknowledge_succeeded(&self) -> Result<(), Failed> {
        let is_remembered = self.0.remember();
        match self.end(End::Ack).await {
            Err(_) if is_remembered => Ok(()),
            ended => ended,
        }
    }

    /// Whether the broker hands the delivery out again, whatever is done with it.
    pub(crate) fn is_lost(&self) -> bool {
        self.0.is_lost()
    }

    /// Hands the delivery back without waiting for it.
    pub(crate) fn hand_back_now(&self) {
        self.0.ended.store(true, SeqCst);
        self.0.source.acks.end_now(self.0.tag, End::HandBack);
    }

    /// Publishes what takes the delivery's place, and ends it; without patience, for the delivery can be run instead.
    pub(crate) async fn succeed_once(&self, successor: Successor) -> Result<(), Failed> {
        let custody = self.clone();
        self.see_through(|abandoned| async move { custody.carry_once(&successor, abandoned).await }).await
    }

    /// Publishes what takes the delivery's place, as often as it takes while the delivery lives, and ends it.
    pub(crate) async fn succeed(&self, successor: Successor) -> Result<(), Failed> {
        let custody = self.clone();
        self.see_through(|abandoned| async move { custody.carry(&successor, abandoned).await }).await
    }

    async fn carry_once(self, successor: &Successor, abandoned: CancellationToken) -> Result<(), Failed> {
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

    async fn carry(self, successor: &Successor, abandoned: CancellationToken) -> Result<(), Failed> {
        if self.is_lost() {
            return Err(self.0.loss());
        }
        let half = self.0.source.config.ack_timeout.unwrap_or(ACK_TIMEOUT) / 2;
        // None where the limit is beyond all clocks.
        let deadline = self
            .0
            .received
            .checked_add(half)
            .map(|half_time| half_time.max(Instant::now() + LEAST_TRIED.min(half)));
        let published = tokio::select! {
            biased;
            published = persist_beside(&self.0.source, successor) => published,
            () = self.lost_for_good() => return Err(self.0.loss()),
            () = at(deadline) => return Err(self.hand_back(successor).await),
            () = grace(abandoned) => return Err(self.0.loss()),
        };
        self.after_publish(published).await
    }

    /// Acknowledges the delivery if its successor was published. If not, the delivery may be settled in another way, unless it is lost.
    async fn after_publish(&self, published: Result<()>) -> Result<(), Failed> {
        match published {
            Ok(()) => self.acknowledge_succeeded().await,
            Err(_) if self.is_lost() => Err(self.0.loss()),
            Err(error) => Err(Failed::Never(error)),
        }
    }

    /// Resolves when the delivery is lost and the confirm of its successor has had time to come.
    async fn lost_for_good(&self) {
        self.lost().await;
        tokio::time::sleep(CONFIRM_GRACE).await;
    }

    /// Runs a settlement in a task of its own, so that a worker that is cut off does not part a successor that is confirmed
    /// from the acknowledgement of its original.
    async fn see_through<F>(&self, start: impl FnOnce(CancellationToken) -> F) -> Result<(), Failed>
    where
        F: Future<Output = Result<(), Failed>> + Send + 'static,
    {
        let abandoned = CancellationToken::new();
        let _guard = abandoned.clone().drop_guard();
        let settling = self.0.source.settling.spawn(start(abandoned).in_current_span());
        settling.await.unwrap_or(Err(Failed::Lost(Error::ShutDown)))
    }

    async fn hand_back(&self, successor: &Successor) -> Failed {
        warn_of!(
            successor.message(),
            &self.0.source.config.name,
            "a delivery could not be settled in half the time the broker gives: handed back"
        );
        match self.end(End::HandBack).await {
            Ok(()) => self.0.loss(),
            Err(failed) => failed,
        }
    }
}

/// Resolves a while after nobody waits for a settlement any more.
async fn grace(abandoned: CancellationToken) {
    abandoned.cancelled().await;
    tokio::time::sleep(GRACE).await;
}

async fn at(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time.into()).await,
        None => std::future::pending().await,
    }
}

impl Claim {
    /// Remembers that the message is settled. Returns false if it can't be recognized.
    fn remember(&self) -> bool {
        self.key.inspect(|key| self.source.settled.remember(*key)).is_some()
    }

    /// When the broker takes the delivery back by itself, where that is known. It says so by ending the subscription,
    /// and takes a late acknowledgement without a word.
    fn overdue(&self) -> Option<Instant> {
        self.received.checked_add(consumer_timeout(&self.source.config)?)
    }

    fn is_lost(&self) -> bool {
        let timed_out = self.overdue().is_some_and(|overdue| overdue <= Instant::now());
        self.source.lost.is_cancelled() || (timed_out && self.source.cancelled.is_cancelled())
    }

    fn loss(&self) -> Failed {
        Failed::Lost(if self.source.desk.context.closed.is_cancelled() {
            Error::ShutDown
        } else if self.is_lost() {
            failure("the connection or the channel that it came over is gone")
        } else {
            failure("it took too long")
        })
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.source.in_hand.fetch_sub(1, Relaxed);
        if !self.ended.load(SeqCst) {
            self.source.acks.end_now(self.tag, End::GiveUp);
        }
    }
}

/// Publishes until it works or never can. When that takes its time, the subscription is told.
async fn persist_beside(source: &Source, successor: &Successor) -> Result<()> {
    let mut persisting = pin!(persist(source, successor));
    match tokio::time::timeout(LATE, persisting.as_mut()).await {
        Ok(published) => published,
        Err(_) => {
            let _late = source.late.enter();
            persisting.await
        }
    }
}

/// Publishes until it works or never can. Each publish is waited for as long as its connection lives, so that an alarm
/// leaves no row of copies.
async fn persist(source: &Source, successor: &Successor) -> Result<()> {
    let (queue, mut pause) = (source.config.name.as_str(), FIRST_PAUSE);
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
        let outlook = Outlook::of(&error);
        if outlook == Outlook::Never {
            return Err(error);
        }
        let said = with_sources(&error);
        // An operator may have mended the one, and meet the next.
        waits = (outlook == Outlook::Operator).then(|| source.desk.held_up.wait(queue, &said)).or(waits);
        if !std::mem::replace(&mut troubled, true) {
            match outlook {
                Outlook::Operator => {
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
        if matches!((successor, &error), (Successor::Dead(_), Error::Unroutable { .. })) {
            source.desk.make_dead_queue(queue).await;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}
