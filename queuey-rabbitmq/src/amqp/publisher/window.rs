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

/// Future that publishes a message and waits for its confirm. It takes a kilobyte, so its box is reused.
type ConfirmFuture = ReusableBoxFuture<'static, lapin::Result<Confirmation>>;

/// An in-flight request, and the time since which it waits for its confirm.
struct Publish {
    request: PublishRequest,
    since: Instant,
    /// Suspends the liveness probe while a large body is in flight. `None` for a small body.
    _large: Option<Arc<()>>,
}

/// The in-flight publishes of one channel.
pub(super) struct PublishWindow {
    publishes: ConfirmTracker<Publish>,
    /// Future and waker for each slot of `publishes`.
    confirms: Vec<(ConfirmFuture, WakeHandle)>,
    wake_set: WakeSet,
    woken: Vec<usize>,
    /// The error that closed the channel, if any.
    error: Option<lapin::Error>,
    /// True if the broker nacked a message since the last `take_refused`.
    refused: bool,
}

/// Publishes without a certain outcome when their channel was closed or abandoned.
pub(super) struct UnconfirmedPublishes {
    /// Requests that may have arrived, and whose callers still wait.
    pub(super) in_doubt: Vec<PublishRequest>,
    /// The error that closed the channel. `None` if the channel was abandoned without an error.
    pub(super) error: Option<lapin::Error>,
    /// True if exactly one message was in flight on the channel.
    pub(super) was_alone_on_channel: bool,
}

impl PublishWindow {
    /// Creates an empty window that wakes `task` when a confirm needs polling.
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

    /// Adds a request, which the next `poll_confirms` publishes in order. Awaiting each publish here would
    /// cost one socket write per message.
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

    /// Polls the woken confirms, and completes the requests whose outcome is certain. Calls `settled` for
    /// each publish that leaves the window. Returns true if any confirm was woken.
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
                // Prefer the broker's error: a publish on a closing channel only fails with "closed".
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

    /// Returns true if the broker nacked a message since the last call.
    pub(super) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.refused)
    }

    /// Returns true if no confirm is pending.
    pub(super) fn is_idle(&self) -> bool {
        self.publishes.pending() == 0
    }

    /// Returns true if a publish failed with a channel or connection error.
    pub(super) fn is_broken(&self) -> bool {
        self.error.is_some()
    }

    /// Returns the age of the oldest pending confirm, or zero if none is pending.
    pub(super) fn longest_wait(&mut self, now: Instant) -> Duration {
        let oldest = self.publishes.all_pending().map(|publish| publish.since).min();
        oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }

    /// Resets the age of all pending confirms.
    pub(super) fn restart_timers(&mut self, now: Instant) {
        self.publishes.all_pending().for_each(|publish| publish.since = now);
    }

    /// Returns the queues with a confirm that has been pending for at least `wait`.
    pub(super) fn late_queues(&mut self, now: Instant, wait: Duration) -> HashSet<ShortString> {
        let late = self
            .publishes
            .all_pending()
            .filter(|publish| now.saturating_duration_since(publish.since) >= wait);
        late.map(|publish| publish.request.message.queue().clone()).collect()
    }

    /// Counts the unconfirmed publishes that are recent enough to have caused a connection error.
    pub(super) fn count_recent(&mut self, now: Instant) -> usize {
        let is_recent =
            |publish: &&mut Publish| now.saturating_duration_since(publish.since) < ATTRIBUTION_PERIOD;
        self.publishes.all_in_doubt().filter(is_recent).count()
    }

    /// Returns the requests whose confirm is pending.
    pub(super) fn requests(&mut self) -> impl Iterator<Item = &PublishRequest> {
        self.publishes.all_pending().map(|publish| &publish.request)
    }

    /// Completes the requests with a certain outcome, and returns the others. Unless the window was idle, its
    /// channel must be discarded.
    pub(super) fn finish(self) -> UnconfirmedPublishes {
        let mut in_doubt: Vec<_> =
            self.publishes.finish(report_outcome).map(|publish| publish.request).collect();
        let was_alone_on_channel = in_doubt.len() == 1;
        in_doubt.retain(|request| !request.is_finished());
        in_doubt.iter_mut().for_each(|request| request.in_doubt = true);
        UnconfirmedPublishes { in_doubt, error: self.error, was_alone_on_channel }
    }
}

/// Completes the request. With an unknown outcome, the request stays open for republishing.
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

/// Returns true if the broker sent the error.
fn is_broker_error(error: &lapin::Error) -> bool {
    matches!(error.kind(), lapin::ErrorKind::ProtocolError(_))
}

async fn publish(channel: Channel, message: Arc<Message>) -> lapin::Result<Confirmation> {
    let options = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    let (exchange, key) = (message.exchange.clone(), message.key.clone());
    let properties = message.properties.clone();
    channel.basic_publish(exchange, key, options, &message.body, properties).await?.await
}

/// Indexes of the woken slots of a window, in wake order.
#[derive(Clone)]
struct WakeSet(Arc<WokenList>);

/// State shared by a [`WakeSet`] and the wakers of its slots.
struct WokenList {
    woken: Mutex<Vec<usize>>,
    /// Waker of the task that polls the window.
    task: Arc<AtomicWaker>,
}

/// Waker of one slot. Adds the slot to the [`WakeSet`] at most once between two polls.
struct WakeHandle {
    state: Arc<WakeState>,
    waker: Waker,
}

/// State of one slot's waker. `is_listed` keeps the slot from being added to the [`WakeSet`] twice.
struct WakeState {
    index: usize,
    is_listed: AtomicBool,
    shared: Arc<WokenList>,
}

impl WakeSet {
    fn new(task: &Arc<AtomicWaker>) -> Self {
        WakeSet(Arc::new(WokenList { woken: Mutex::default(), task: task.clone() }))
    }

    /// Creates the waker of a slot. All successive publishes in the slot use it.
    fn wake_handle(&self, index: usize) -> WakeHandle {
        let state = Arc::new(WakeState { index, is_listed: AtomicBool::new(false), shared: self.0.clone() });
        WakeHandle { waker: state.clone().into(), state }
    }

    /// Moves the woken indexes into `into`, which must be empty.
    fn take(&self, into: &mut Vec<usize>) {
        std::mem::swap(&mut *self.0.woken.lock().unwrap_or_else(PoisonError::into_inner), into);
    }
}

impl WakeHandle {
    /// Schedules the slot for polling.
    fn mark_woken(&self) {
        self.state.mark_woken();
    }

    /// Lets the next wake add the slot again. Call this before polling, so that no wake is missed.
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
    fn a_slot_is_listed_once_until_it_is_rearmed() {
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
