//! The in-flight publishes of one channel: written in order, confirmed in any order.
//!
//! Hundreds of publishes may be in flight, so each has its own waker, and only the woken ones are polled.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Poll, Wake, Waker},
    time::{Duration, Instant},
};

use futures_util::task::AtomicWaker;
use lapin::{Confirmation, options::BasicPublishOptions, types::ShortString};
use queuey_core::Error;
use tokio_util::sync::ReusableBoxFuture;

use super::{
    channel_scheduler::{ATTRIBUTION_PERIOD, Publishable},
    confirms::{ConfirmPoll, ConfirmTracker, PublishOutcome},
    load::{Footprint, LARGE_BODY_BYTES},
    request::PublishRequest,
};
use crate::amqp::{channels::Channel, connection::LiveConnection, message::Message};

/// A publish until its confirm, in a box that is used again: it takes a kilobyte, for each message.
type ConfirmFuture = ReusableBoxFuture<'static, lapin::Result<Confirmation>>;

struct Publish {
    request: PublishRequest,
    since: Instant,
    /// Keeps the connection from being taken for silent while a large body is written. `None` for a small one.
    _large: Option<Arc<()>>,
}

/// The publishes under way on one channel.
pub(super) struct PublishWindow {
    publishes: ConfirmTracker<Publish>,
    /// By the places of the publishes.
    confirms: Vec<(ConfirmFuture, WakeHandle)>,
    awake: WakeSet,
    woken: Vec<usize>,
    /// What the channel died of.
    error: Option<lapin::Error>,
    /// The broker has refused a message.
    refused: bool,
}

/// What a window is left with.
pub(super) struct UnconfirmedPublishes {
    /// They may have arrived; their callers wait.
    pub(super) in_doubt: Vec<PublishRequest>,
    /// What the channel died of, where it did.
    pub(super) error: Option<lapin::Error>,
    /// Whether no other message was under way on the channel.
    pub(super) sole: bool,
}

impl PublishWindow {
    /// `task` is woken when there is something to look at.
    pub(super) fn new(task: &Arc<AtomicWaker>) -> Self {
        let (publishes, awake) = (ConfirmTracker::new(), WakeSet::new(task));
        PublishWindow {
            publishes,
            confirms: Vec::new(),
            awake,
            woken: Vec::new(),
            error: None,
            refused: false,
        }
    }

    /// Publishes a request with the next look, after those before it. Nothing is waited for: else each message would cost a
    /// write to the socket.
    pub(super) fn publish(
        &mut self,
        live: &LiveConnection,
        channel: &Channel,
        request: PublishRequest,
        since: Instant,
    ) {
        let publishing = publish(channel.clone(), request.message.clone());
        let _large = (request.message.body.len() > LARGE_BODY_BYTES).then(|| live.large_publishes.clone());
        let place = self.publishes.push(Publish { request, since, _large });
        match self.confirms.get_mut(place) {
            Some((confirming, alarm)) => {
                confirming.set(publishing);
                alarm.ring();
            }
            None => {
                let alarm = self.awake.alarm(place);
                alarm.ring();
                self.confirms.push((ReusableBoxFuture::new(publishing), alarm));
            }
        }
    }

    /// Looks at the confirms that were woken, and answers the callers for whom it is certain what to. Gives what is settled
    /// to `settled`; true where there was anything to look at.
    pub(super) fn look(&mut self, mut settled: impl FnMut(Footprint)) -> bool {
        let mut any = false;
        loop {
            self.awake.take(&mut self.woken);
            if self.woken.is_empty() {
                break;
            }
            any = true;
            let mut woken = std::mem::take(&mut self.woken);
            woken.drain(..).for_each(|place| self.look_at(place));
            self.woken = woken;
        }
        if any {
            self.publishes.tell(tell, |_, publish| settled(publish.request.cargo()));
        }
        any
    }

    fn look_at(&mut self, place: usize) {
        let (confirming, alarm) = &mut self.confirms[place];
        alarm.set();
        if self.publishes.at(place).is_none() {
            return;
        }
        let seen = match confirming.poll(&mut Context::from_waker(&alarm.waker)) {
            Poll::Pending => ConfirmPoll::Pending,
            Poll::Ready(Ok(confirmation)) => {
                self.refused |= !confirmation.is_ack();
                ConfirmPoll::Confirmed { acked: confirmation.is_ack(), returned: confirmation.take_message() }
            }
            Poll::Ready(Err(error)) => {
                // What is published while a channel dies is only told that it is closed.
                if self.error.as_ref().is_none_or(|known| is_reason(&error) && !is_reason(known)) {
                    self.error = Some(error);
                }
                ConfirmPoll::Lost
            }
        };
        self.publishes.see(place, seen, |publish, returned| publish.request.message.is(returned));
    }

    /// Whether the broker has refused a message since this was asked last.
    pub(super) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.refused)
    }

    /// Whether nothing is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.publishes.open() == 0
    }

    /// Whether the channel died.
    pub(super) fn is_broken(&self) -> bool {
        self.error.is_some()
    }

    /// For how long the oldest confirm has been waited for.
    pub(super) fn longest_wait(&mut self, now: Instant) -> Duration {
        let oldest = self.publishes.all_open().map(|publish| publish.since).min();
        oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Begins to wait anew for all that is under way.
    pub(super) fn wait_anew(&mut self, now: Instant) {
        self.publishes.all_open().for_each(|publish| publish.since = now);
    }

    /// The queues whose confirms have been waited for as long.
    pub(super) fn late_queues(&mut self, now: Instant, wait: Duration) -> HashSet<ShortString> {
        let late =
            self.publishes.all_open().filter(|publish| now.saturating_duration_since(publish.since) >= wait);
        late.map(|publish| publish.request.message.queue().clone()).collect()
    }

    /// How many were written so lately that their connection may break of them.
    pub(super) fn young(&mut self, now: Instant) -> usize {
        let is_young =
            |publish: &&mut Publish| now.saturating_duration_since(publish.since) < ATTRIBUTION_PERIOD;
        self.publishes.all_in_doubt().filter(is_young).count()
    }

    /// The requests that have no confirm.
    pub(super) fn requests(&mut self) -> impl Iterator<Item = &PublishRequest> {
        self.publishes.all_open().map(|publish| &publish.request)
    }

    /// Ends it; the channel must be given up where it is not idle.
    pub(super) fn end(self) -> UnconfirmedPublishes {
        let mut in_doubt: Vec<_> = self.publishes.end(tell).map(|publish| publish.request).collect();
        let sole = in_doubt.len() == 1;
        in_doubt.retain(|request| !request.is_over());
        in_doubt.iter_mut().for_each(|request| request.in_doubt = true);
        UnconfirmedPublishes { in_doubt, error: self.error, sole }
    }
}

fn tell(publish: &mut Publish, verdict: PublishOutcome) {
    let request = &publish.request;
    match verdict {
        PublishOutcome::Arrived => request.answer(Ok(())),
        PublishOutcome::Returned => request.answer(Err(request.message.unroutable())),
        PublishOutcome::Refused => {
            request.fail(Error::Refused { queue: request.message.queue().to_string() })
        }
        PublishOutcome::Unknown => {}
    }
}

/// Whether the broker gave the reason.
fn is_reason(error: &lapin::Error) -> bool {
    matches!(error.kind(), lapin::ErrorKind::ProtocolError(_))
}

async fn publish(channel: Channel, message: Arc<Message>) -> lapin::Result<Confirmation> {
    let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let (exchange, key) = (message.exchange.clone(), message.key.clone());
    let properties = message.properties.clone();
    channel.basic_publish(exchange, key, options, &message.body, properties).await?.await
}

/// The places of a window whose publishes were woken, in the order of that.
#[derive(Clone)]
struct WakeSet(Arc<WokenList>);

struct WokenList {
    woken: Mutex<Vec<usize>>,
    /// The task that looks.
    task: Arc<AtomicWaker>,
}

/// Wakes the task for one place, which is listed once however often that happens.
struct WakeHandle {
    bell: Arc<WakeState>,
    waker: Waker,
}

struct WakeState {
    place: usize,
    is_listed: AtomicBool,
    shared: Arc<WokenList>,
}

impl WakeSet {
    fn new(task: &Arc<AtomicWaker>) -> Self {
        WakeSet(Arc::new(WokenList { woken: Mutex::default(), task: task.clone() }))
    }

    /// The alarm of a place, for as many publishes as there are in it, one after the other.
    fn alarm(&self, place: usize) -> WakeHandle {
        let bell = Arc::new(WakeState { place, is_listed: AtomicBool::new(false), shared: self.0.clone() });
        WakeHandle { waker: bell.clone().into(), bell }
    }

    /// Moves the places that were woken into `into`, which is empty.
    fn take(&self, into: &mut Vec<usize>) {
        std::mem::swap(&mut *self.0.woken.lock().unwrap_or_else(PoisonError::into_inner), into);
    }
}

impl WakeHandle {
    /// Lists the place, as if it was woken.
    fn ring(&self) {
        self.bell.ring();
    }

    /// What wakes the place from now on lists it again. Called before the look, so that nothing is missed.
    fn set(&self) {
        self.bell.is_listed.store(false, SeqCst);
    }
}

impl WakeState {
    fn ring(&self) {
        if !self.is_listed.swap(true, SeqCst) {
            self.shared.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.place);
            self.shared.task.wake();
        }
    }
}

impl Wake for WakeState {
    fn wake(self: Arc<Self>) {
        self.ring();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.ring();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_listed_once_until_it_is_looked_at() {
        let awake = WakeSet::new(&Arc::default());
        let (first, second) = (awake.alarm(0), awake.alarm(1));
        let mut woken = Vec::new();
        second.waker.wake_by_ref();
        first.waker.wake_by_ref();
        second.waker.wake_by_ref();
        awake.take(&mut woken);
        assert_eq!(woken, [1, 0]);
        woken.clear();
        first.waker.wake_by_ref();
        second.set();
        second.waker.wake_by_ref();
        awake.take(&mut woken);
        assert_eq!(woken, [1], "the first was not looked at since");
    }
}
