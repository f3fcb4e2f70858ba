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

/// How far a request has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Queued,
    Sent,
    /// It was answered, or nobody waits for the answer.
    Finished,
}

/// What both sides see.
struct ReplyState {
    stage: Stage,
    answer: Option<Result<()>>,
    waker: Option<Waker>,
}

type SharedReply = Arc<Mutex<ReplyState>>;

/// The writer's side.
pub(super) struct PublishRequest {
    pub(super) message: Arc<Message>,
    /// Whether the writer is to see to it that the caller does not wait for too long.
    pub(super) is_limited: bool,
    /// Since when it waits, where that is so.
    pub(super) began: Option<WaitStart>,
    /// A channel died with it, and it may be why.
    pub(super) suspicion: Isolation,
    /// How many connections it has been alone on when they broke.
    pub(super) breaks: u32,
    /// It was written before, and may be there, whatever becomes of it now.
    pub(super) in_doubt: bool,
    slip: SharedReply,
}

/// The caller's side: the answer, once it is there. Dropped, it gives the request up, unless that was handed over already.
pub(super) struct PublishFuture(SharedReply);

/// Asks for a message to be published. Where the caller's patience `is_limited`, the writer sees to it.
pub(super) fn ask(message: Message, is_limited: bool) -> (PublishRequest, PublishFuture) {
    let slip = SharedReply::new(Mutex::new(ReplyState { stage: Stage::Queued, answer: None, waker: None }));
    let asked = PublishFuture(slip.clone());
    let request = PublishRequest {
        message: Arc::new(message),
        is_limited,
        began: None,
        suspicion: Isolation::None,
        breaks: 0,
        in_doubt: false,
        slip,
    };
    (request, asked)
}

fn lock(slip: &SharedReply) -> MutexGuard<'_, ReplyState> {
    slip.lock().unwrap_or_else(PoisonError::into_inner)
}

impl PublishRequest {
    /// Claims the request for the wire; from then on the message may be there. False where nobody waits for it any more.
    pub(super) fn hand_over(&self) -> bool {
        let mut shared = lock(&self.slip);
        if shared.stage == Stage::Queued {
            shared.stage = Stage::Sent;
        }
        shared.stage == Stage::Sent
    }

    /// Whether nobody waits for the answer any more.
    pub(super) fn is_over(&self) -> bool {
        lock(&self.slip).stage == Stage::Finished
    }

    /// Answers the caller; only the first answer counts.
    pub(super) fn answer(&self, result: Result<()>) {
        let mut shared = lock(&self.slip);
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

    /// Answers the caller that the message was not sent or not taken now. Where it was written before, that leaves it in
    /// doubt.
    pub(super) fn fail(&self, error: Error) {
        let in_doubt = Error::Unconfirmed { job_id: self.message.job_id };
        self.answer(Err(if self.in_doubt { in_doubt } else { error }));
    }
}

impl Drop for PublishRequest {
    /// The writer is gone, and the backend with it.
    fn drop(&mut self) {
        self.fail(Error::ShutDown);
    }
}

impl Publishable for PublishRequest {
    fn queue(&self) -> &ShortString {
        self.message.queue()
    }

    fn cargo(&self) -> Footprint {
        let Message { job_id, body, .. } = &*self.message;
        Footprint { job_id: *job_id, bytes: body.len(), is_foreign: self.message.is_foreign() }
    }

    fn suspicion(&self) -> Isolation {
        self.suspicion
    }
}

impl PublishFuture {
    /// Takes the request back. False where it was handed over, so that the message may be there.
    pub(super) fn give_up(&self) -> bool {
        let mut shared = lock(&self.0);
        let was_waiting = shared.stage == Stage::Queued;
        if was_waiting {
            shared.stage = Stage::Finished;
        }
        was_waiting
    }

    /// The answer, where it is there.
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

/// Since when a caller waits.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitStart {
    at: Instant,
    /// For how long the broker had taken messages by then.
    open_for: Duration,
}

/// Clock for the timeouts of requests. `publish_timeout` counts only while the broker accepts publishes;
/// `blocked_timeout` limits each period in which the broker blocks publishers.
#[derive(Debug, Clone)]
pub(super) struct PublishTimeout {
    publish_timeout: Duration,
    blocked_timeout: Option<Duration>,
    open_for: Duration,
    blocked_since: Option<Instant>,
    told: Instant,
}

impl PublishTimeout {
    pub(super) fn new(publish_timeout: Duration, blocked_timeout: Option<Duration>, now: Instant) -> Self {
        PublishTimeout {
            publish_timeout,
            blocked_timeout,
            open_for: Duration::ZERO,
            blocked_since: None,
            told: now,
        }
    }

    /// Takes in whether the broker takes no messages at present.
    pub(super) fn tell(&mut self, now: Instant, blocked: bool) {
        if self.blocked_since.is_none() {
            self.open_for += now.saturating_duration_since(self.told);
        }
        self.told = now;
        self.blocked_since = blocked.then(|| self.blocked_since.unwrap_or(now));
    }

    /// A caller begins to wait.
    pub(super) fn begin(&self, now: Instant) -> WaitStart {
        WaitStart { at: now, open_for: self.open_for }
    }

    /// Whether a caller has waited for long enough.
    pub(super) fn is_over(&self, began: WaitStart) -> bool {
        match self.blocked_since {
            Some(since) => self
                .blocked_timeout
                .is_some_and(|limit| self.told.saturating_duration_since(since.max(began.at)) >= limit),
            None => self.open_for.saturating_sub(began.open_for) >= self.publish_timeout,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use queuey_core::Envelope;

    fn asked() -> (PublishRequest, PublishFuture) {
        let envelope = Envelope::raw("job", "q", Default::default());
        ask(Message::job(&envelope, "q", true).expect("a message"), false)
    }

    #[test]
    fn what_was_taken_back_is_never_written() {
        let (request, asked) = asked();
        assert!(asked.give_up());
        assert!(!request.hand_over() && request.is_over());
    }

    #[test]
    fn what_was_handed_over_can_not_be_taken_back() {
        let (request, asked) = asked();
        assert!(request.hand_over());
        assert!(!asked.give_up());
        assert!(request.hand_over(), "it may be written again after a loss");
    }

    #[test]
    fn a_caller_that_goes_away_takes_its_request_back() {
        for written in [false, true] {
            let (request, asked) = asked();
            assert!(!written || request.hand_over());
            drop(asked);
            assert!(request.is_over() && !request.hand_over());
        }
    }

    #[test]
    fn what_was_written_before_is_never_said_not_to_be_there() {
        for in_doubt in [false, true] {
            let (mut request, asked) = asked();
            request.in_doubt = in_doubt;
            request.fail(Error::NotConnected);
            let answer = asked.take().expect("an answer");
            assert_eq!(matches!(answer, Err(Error::Unconfirmed { .. })), in_doubt, "{answer:?}");
        }
    }

    #[test]
    fn the_first_answer_counts_and_a_request_that_is_dropped_has_one() {
        let (request, asked) = asked();
        request.answer(Ok(()));
        request.answer(Err(Error::NotConnected));
        assert!(asked.take().expect("an answer").is_ok());
        let (request, asked) = self::asked();
        drop(request);
        assert!(matches!(asked.take(), Some(Err(Error::ShutDown))));
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_the_time_in_which_the_broker_takes_messages_counts_and_an_alarm_has_its_own() {
        let start = Instant::now();
        let mut patience = PublishTimeout::new(10 * SECOND, Some(5 * SECOND), start);
        let first = patience.begin(start);
        patience.tell(start + 9 * SECOND, true);
        assert!(!patience.is_over(first));
        patience.tell(start + 13 * SECOND, false);
        assert!(!patience.is_over(first), "four seconds of alarm are not too long");
        patience.tell(start + 14 * SECOND, true);
        let second = patience.begin(start + 16 * SECOND);
        patience.tell(start + 19 * SECOND, true);
        assert!(patience.is_over(first) && !patience.is_over(second));
        patience.tell(start + 21 * SECOND, true);
        assert!(patience.is_over(second));
    }

    #[test]
    fn an_alarm_can_be_waited_out_or_end_a_call_at_once() {
        let start = Instant::now();
        for (timeout, over) in [(None, false), (Some(Duration::ZERO), true)] {
            let mut patience = PublishTimeout::new(SECOND, timeout, start);
            patience.tell(start, true);
            let began = patience.begin(start);
            patience.tell(start + Duration::from_secs(3600), true);
            assert_eq!(patience.is_over(began), over);
        }
    }
}
