//! A publish request: its message, the reply that caller and writer share, and its timeout.

use std::{
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};

use lapin::types::ShortString;
use queuey_core::{Error, Result};

use super::{
    channel_scheduler::{Isolation, Publishable},
    load::Footprint,
};
use crate::amqp::message::Message;

/// Progress of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The message has certainly not been sent.
    Queued,
    /// The message may have reached the broker.
    Sent,
    /// The request has its result, or the caller has stopped waiting.
    Finished,
}

/// State shared by a [`PublishRequest`] and its [`PublishFuture`].
struct ReplyState {
    stage: Stage,
    answer: Option<Result<()>>,
    waker: Option<Waker>,
}

/// Shared handle to the stage and the result of a single publish.
type SharedReply = Arc<Mutex<ReplyState>>;

/// The writer's side of a publish: the message, and the means to reply to the caller.
pub(super) struct PublishRequest {
    pub(super) message: Arc<Message>,
    /// True if the writer enforces [`PublishTimeout`] for this request.
    pub(super) has_timeout: bool,
    /// Start of the timeout. `None` without a timeout, or before the writer has accepted the request.
    pub(super) wait_start: Option<WaitStart>,
    /// Level of isolation from other publishes. The level increases when the message is suspected of causing
    /// a channel or connection error.
    pub(super) isolation: Isolation,
    /// Number of connections that broke with only this message in flight.
    pub(super) connection_losses: u32,
    /// True if an earlier publish of the message went unconfirmed, so the message may be in its queue.
    pub(super) in_doubt: bool,
    reply: SharedReply,
}

/// The caller's side of a publish. Dropping it cancels the request, but a sent message may still arrive.
pub(super) struct PublishFuture(SharedReply);

/// Creates a request and the future for its result. With `has_timeout`, the writer enforces the timeouts.
pub(super) fn new_request(message: Message, has_timeout: bool) -> (PublishRequest, PublishFuture) {
    let reply = SharedReply::new(Mutex::new(ReplyState { stage: Stage::Queued, answer: None, waker: None }));
    let future = PublishFuture(reply.clone());
    let request = PublishRequest {
        message: Arc::new(message),
        has_timeout,
        wait_start: None,
        isolation: Isolation::None,
        connection_losses: 0,
        in_doubt: false,
        reply,
    };
    (request, future)
}

fn lock(reply: &SharedReply) -> MutexGuard<'_, ReplyState> {
    reply.lock().unwrap_or_else(PoisonError::into_inner)
}

impl PublishRequest {
    /// Marks the request as sent. Returns false if the request is finished and must be skipped.
    pub(super) fn mark_sent(&self) -> bool {
        let mut shared = lock(&self.reply);
        if shared.stage == Stage::Queued {
            shared.stage = Stage::Sent;
        }
        shared.stage == Stage::Sent
    }

    /// Returns true if the request has its result or was cancelled.
    pub(super) fn is_finished(&self) -> bool {
        lock(&self.reply).stage == Stage::Finished
    }

    /// Sends the result to the caller, unless the request is already finished.
    pub(super) fn complete(&self, result: Result<()>) {
        let mut shared = lock(&self.reply);
        if shared.stage == Stage::Finished {
            return;
        }
        (shared.stage, shared.answer) = (Stage::Finished, Some(result));
        let waker = shared.waker.take();
        drop(shared);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Fails the request with `error`, or with [`Error::Unconfirmed`] if an earlier publish may have arrived.
    pub(super) fn fail(&self, error: Error) {
        let in_doubt = Error::Unconfirmed { job_id: self.message.id };
        self.complete(Err(if self.in_doubt { in_doubt } else { error }));
    }
}

impl Drop for PublishRequest {
    /// Fails an unfinished request, which is dropped only if the writer has stopped.
    fn drop(&mut self) {
        self.fail(Error::ShutDown);
    }
}

impl Publishable for PublishRequest {
    fn queue(&self) -> &ShortString {
        self.message.queue()
    }

    fn footprint(&self) -> Footprint {
        let Message { id, body, .. } = &*self.message;
        Footprint { id: *id, bytes: body.len(), is_foreign: self.message.is_foreign() }
    }

    fn isolation(&self) -> Isolation {
        self.isolation
    }
}

impl PublishFuture {
    /// Cancels a queued request. Returns false if the request is already sent or finished.
    pub(super) fn try_cancel(&self) -> bool {
        let mut shared = lock(&self.0);
        let was_waiting = shared.stage == Stage::Queued;
        if was_waiting {
            shared.stage = Stage::Finished;
        }
        was_waiting
    }

    /// Takes the result without waiting. `None` if there is no result yet.
    pub(super) fn take(&self) -> Option<Result<()>> {
        lock(&self.0).answer.take()
    }
}

impl Future for PublishFuture {
    type Output = Result<()>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        let mut shared = lock(&self.0);
        if let Some(answer) = shared.answer.take() {
            return Poll::Ready(answer);
        }
        if !shared.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            shared.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

impl Drop for PublishFuture {
    fn drop(&mut self) {
        lock(&self.0).stage = Stage::Finished;
    }
}

/// Start of a request's timeout, as recorded by [`PublishTimeout::start`].
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitStart {
    at: Instant,
    /// Total time up to `at` in which the broker accepted publishes. `publish_timeout` counts from this
    /// value.
    unblocked_time: Duration,
}

/// Clock for the timeouts of requests. `publish_timeout` counts only while the broker accepts publishes;
/// `blocked_timeout` limits each period in which the broker blocks publishers.
#[derive(Debug, Clone)]
pub(super) struct PublishTimeout {
    publish_timeout: Duration,
    blocked_timeout: Option<Duration>,
    unblocked_time: Duration,
    blocked_since: Option<Instant>,
    updated_at: Instant,
}

impl PublishTimeout {
    pub(super) fn new(publish_timeout: Duration, blocked_timeout: Option<Duration>, now: Instant) -> Self {
        PublishTimeout {
            publish_timeout,
            blocked_timeout,
            unblocked_time: Duration::ZERO,
            blocked_since: None,
            updated_at: now,
        }
    }

    /// Advances the clock to `now`, and records whether the broker blocks publishers.
    pub(super) fn update(&mut self, now: Instant, blocked: bool) {
        if self.blocked_since.is_none() {
            self.unblocked_time += now.saturating_duration_since(self.updated_at);
        }
        self.updated_at = now;
        self.blocked_since = blocked.then(|| self.blocked_since.unwrap_or(now));
    }

    /// Starts the timeout of a request.
    pub(super) fn start(&self, now: Instant) -> WaitStart {
        WaitStart { at: now, unblocked_time: self.unblocked_time }
    }

    /// Returns true if the request had timed out at the last `update`.
    pub(super) fn has_expired(&self, wait_start: WaitStart) -> bool {
        match self.blocked_since {
            Some(since) => self.blocked_timeout.is_some_and(|limit| {
                self.updated_at.saturating_duration_since(since.max(wait_start.at)) >= limit
            }),
            None => self.unblocked_time.saturating_sub(wait_start.unblocked_time) >= self.publish_timeout,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use queuey_core::Envelope;

    fn future() -> (PublishRequest, PublishFuture) {
        let envelope = Envelope::raw("job", "q", Default::default());
        new_request(Message::job(&envelope, "q", true).expect("a message"), false)
    }

    #[test]
    fn a_cancelled_request_is_never_sent() {
        let (request, future) = future();
        assert!(future.try_cancel());
        assert!(!request.mark_sent() && request.is_finished());
    }

    #[test]
    fn a_sent_request_cannot_be_cancelled() {
        let (request, future) = future();
        assert!(request.mark_sent());
        assert!(!future.try_cancel());
        assert!(request.mark_sent(), "it may be written again after a loss");
    }

    #[test]
    fn dropping_the_future_cancels_the_request() {
        for written in [false, true] {
            let (request, future) = future();
            assert!(!written || request.mark_sent());
            drop(future);
            assert!(request.is_finished() && !request.mark_sent());
        }
    }

    #[test]
    fn a_request_in_doubt_fails_as_unconfirmed() {
        for in_doubt in [false, true] {
            let (mut request, future) = future();
            request.in_doubt = in_doubt;
            request.fail(Error::NotConnected);
            let answer = future.take().expect("an answer");
            assert_eq!(matches!(answer, Err(Error::Unconfirmed { .. })), in_doubt, "{answer:?}");
        }
    }

    #[test]
    fn the_first_result_wins_and_a_dropped_request_fails() {
        let (request, future) = future();
        request.complete(Ok(()));
        request.complete(Err(Error::NotConnected));
        assert!(future.take().expect("an answer").is_ok());
        let (request, future) = self::future();
        drop(request);
        assert!(matches!(future.take(), Some(Err(Error::ShutDown))));
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn blocked_and_unblocked_time_have_separate_timeouts() {
        let start = Instant::now();
        let mut publish_timer = PublishTimeout::new(10 * SECOND, Some(5 * SECOND), start);
        let first = publish_timer.start(start);
        publish_timer.update(start + 9 * SECOND, true);
        assert!(!publish_timer.has_expired(first));
        publish_timer.update(start + 13 * SECOND, false);
        assert!(!publish_timer.has_expired(first), "four seconds of alarm are not too long");
        publish_timer.update(start + 14 * SECOND, true);
        let second = publish_timer.start(start + 16 * SECOND);
        publish_timer.update(start + 19 * SECOND, true);
        assert!(publish_timer.has_expired(first) && !publish_timer.has_expired(second));
        publish_timer.update(start + 21 * SECOND, true);
        assert!(publish_timer.has_expired(second));
    }

    #[test]
    fn the_blocked_timeout_can_be_unlimited_or_zero() {
        let start = Instant::now();
        for (timeout, over) in [(None, false), (Some(Duration::ZERO), true)] {
            let mut publish_timer = PublishTimeout::new(SECOND, timeout, start);
            publish_timer.update(start, true);
            let wait_start = publish_timer.start(start);
            publish_timer.update(start + Duration::from_secs(3600), true);
            assert_eq!(publish_timer.has_expired(wait_start), over);
        }
    }
}
