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
    wake_set: WakeSet,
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
    pub(super) was_alone_on_channel: bool,
}

impl PublishWindow {
    /// `task` is woken when there is something to look at.
    pub(super) fn new(task: &Arc<AtomicWaker>) -> Self {
        let (publishes, wake_set) = (ConfirmTracker::new(), WakeSet::new(task));
        PublishWindow {
            publishes,
            confirms: Vec::new(),
            wake_set,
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
        let index = self.publishes.push(Publish { request, since, _large });
        match self.confirms.get_mut(index) {
            Some((confirming, wake_handle)) => {
                confirming.set(publishing);
                wake_handle.mark_woken();
            }
            None => {
                let wake_handle = self.wake_set.wake_handle(index);
                wake_handle.mark_woken();
                self.confirms.push((ReusableBoxFuture::new(publishing), wake_handle));
            }
        }
    }

    /// Looks at the confirms that were woken, and answers the callers for whom it is certain what to. Gives what is settled
    /// to `settled`; true where there was anything to look at.
    pub(super) fn poll_confirms(&mut self, mut settled: impl FnMut(Footprint)) -> bool {
        let mut any = false;
        loop {
            self.wake_set.take(&mut self.woken);
            if self.woken.is_empty() {
                break;
            }
            any = true;
            let mut woken = std::mem::take(&mut self.woken);
            woken.drain(..).for_each(|index| self.poll_confirm(index));
            self.woken = woken;
        }
        if any {
            self.publishes.report_outcomes(report_outcome, |_, publish| settled(publish.request.footprint()));
        }
        any
    }

    fn poll_confirm(&mut self, index: usize) {
        let (confirming, wake_handle) = &mut self.confirms[index];
        wake_handle.rearm();
        if self.publishes.pending_mut(index).is_none() {
            return;
        }
        let polled = match confirming.poll(&mut Context::from_waker(&wake_handle.waker)) {
            Poll::Pending => ConfirmPoll::Pending,
            Poll::Ready(Ok(confirmation)) => {
                self.refused |= !confirmation.is_ack();
                ConfirmPoll::Confirmed { acked: confirmation.is_ack(), returned: confirmation.take_message() }
            }
            Poll::Ready(Err(error)) => {
                // What is published while a channel dies is only told that it is closed.
                if self.error.as_ref().is_none_or(|known| is_broker_error(&error) && !is_broker_error(known))
                {
                    self.error = Some(error);
                }
                ConfirmPoll::Lost
            }
        };
        self.publishes
            .record_poll(index, polled, |publish, returned| publish.request.message.matches_return(returned));
    }

    /// Whether the broker has refused a message since this was asked last.
    pub(super) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.refused)
    }

    /// Whether nothing is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.publishes.pending() == 0
    }

    /// Whether the channel died.
    pub(super) fn is_broken(&self) -> bool {
        self.error.is_some()
    }

    /// For how long the oldest confirm has been waited for.
    pub(super) fn longest_wait(&mut self, now: Instant) -> Duration {
        let oldest = self.publishes.all_pending().map(|publish| publish.since).min();
        oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Begins to wait anew for all that is under way.
    pub(super) fn restart_timers(&mut self, now: Instant) {
        self.publishes.all_pending().for_each(|publish| publish.since = now);
    }

    /// The queues whose confirms have been waited for as long.
    pub(super) fn late_queues(&mut self, now: Instant, wait: Duration) -> HashSet<ShortString> {
        let late = self
            .publishes
            .all_pending()
            .filter(|publish| now.saturating_duration_since(publish.since) >= wait);
        late.map(|publish| publish.request.message.queue().clone()).collect()
    }

    /// How many were written so lately that their connection may break of them.
    pub(super) fn count_recent(&mut self, now: Instant) -> usize {
        let is_recent =
            |publish: &&mut Publish| now.saturating_duration_since(publish.since) < ATTRIBUTION_PERIOD;
        self.publishes.all_in_doubt().filter(is_recent).count()
    }

    /// The requests that have no confirm.
    pub(super) fn requests(&mut self) -> impl Iterator<Item = &PublishRequest> {
        self.publishes.all_pending().map(|publish| &publish.request)
    }

    /// Ends it; the channel must be given up where it is not idle.
    pub(super) fn finish(self) -> UnconfirmedPublishes {
        let mut in_doubt: Vec<_> =
            self.publishes.finish(report_outcome).map(|publish| publish.request).collect();
        let was_alone_on_channel = in_doubt.len() == 1;
        in_doubt.retain(|request| !request.is_finished());
        in_doubt.iter_mut().for_each(|request| request.in_doubt = true);
        UnconfirmedPublishes { in_doubt, error: self.error, was_alone_on_channel }
    }
}

fn report_outcome(publish: &mut Publish, outcome: PublishOutcome) {
    let request = &publish.request;
    match outcome {
        PublishOutcome::Arrived => request.complete(Ok(())),
        PublishOutcome::Returned => request.complete(Err(request.message.unroutable())),
        PublishOutcome::Refused => {
            request.fail(Error::Refused { queue: request.message.queue().to_string() });
        }
        PublishOutcome::Unknown => {}
    }
}

/// Whether the broker gave the reason.
fn is_broker_error(error: &lapin::Error) -> bool {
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
    state: Arc<WakeState>,
    waker: Waker,
}

struct WakeState {
    index: usize,
    is_listed: AtomicBool,
    shared: Arc<WokenList>,
}

impl WakeSet {
    fn new(task: &Arc<AtomicWaker>) -> Self {
        WakeSet(Arc::new(WokenList { woken: Mutex::default(), task: task.clone() }))
    }

    /// The alarm of a place, for as many publishes as there are in it, one after the other.
    fn wake_handle(&self, index: usize) -> WakeHandle {
        let state = Arc::new(WakeState { index, is_listed: AtomicBool::new(false), shared: self.0.clone() });
        WakeHandle { waker: state.clone().into(), state }
    }

    /// Moves the places that were woken into `into`, which is empty.
    fn take(&self, into: &mut Vec<usize>) {
        std::mem::swap(&mut *self.0.woken.lock().unwrap_or_else(PoisonError::into_inner), into);
    }
}

impl WakeHandle {
    /// Lists the place, as if it was woken.
    fn mark_woken(&self) {
        self.state.mark_woken();
    }

    /// What wakes the place from now on lists it again. Called before the look, so that nothing is missed.
    fn rearm(&self) {
        self.state.is_listed.store(false, SeqCst);
    }
}

impl WakeState {
    fn mark_woken(&self) {
        if !self.is_listed.swap(true, SeqCst) {
            self.shared.woken.lock().unwrap_or_else(PoisonError::into_inner).push(self.index);
            self.shared.task.wake();
        }
    }
}

impl Wake for WakeState {
    fn wake(self: Arc<Self>) {
        self.mark_woken();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.mark_woken();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_listed_once_until_it_is_looked_at() {
        let wake_set = WakeSet::new(&Arc::default());
        let (first, second) = (wake_set.wake_handle(0), wake_set.wake_handle(1));
        let mut woken = Vec::new();
        second.waker.wake_by_ref();
        first.waker.wake_by_ref();
        second.waker.wake_by_ref();
        wake_set.take(&mut woken);
        assert_eq!(woken, [1, 0]);
        woken.clear();
        first.waker.wake_by_ref();
        second.rearm();
        second.waker.wake_by_ref();
        wake_set.take(&mut woken);
        assert_eq!(woken, [1], "the first was not looked at since");
    }
}
