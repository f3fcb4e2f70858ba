//! Failure handling of the writer: closed channels, late confirms and publish timeouts.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use queuey_core::Error;
use tracing::warn;

use super::{ChannelSlot, ConfirmChannel, PublishWriter};
use crate::{
    amqp::publisher::{
        channel_failure::{Attribution, blame},
        request::PublishRequest,
        window::PublishWindow,
    },
    error::once_more,
};

/// A confirm that takes longer than this is late.
const LATE_CONFIRM_THRESHOLD: Duration = Duration::from_secs(1);

/// How long nobody tries to write after the broker has said that nobody may.
const ACCESS_REFUSED_PAUSE: Duration = Duration::from_millis(500);

impl PublishWriter {
    /// A channel died, and nothing more will be heard of what was under way.
    pub(super) fn bury(&mut self, at: usize, now: Instant) {
        let alone = self.was_alone(at, now);
        let Attribution { again, forbidden } = blame(self.take_window(at).end(), alone);
        self.schedule.died(at, again);
        if let Some(refusal) = forbidden {
            warn!(said = refusal.text, "the broker lets this user publish nothing");
            self.schedule.forget(|request| {
                request.fail(refusal.access_refused());
                true
            });
            self.forbidden = Some((now + ACCESS_REFUSED_PAUSE, refusal));
        }
    }

    /// Whether a message was alone on the connection of this line when that broke. All of its lines die at once, and are
    /// buried one after the other: what the first of them saw holds.
    fn was_alone(&mut self, at: usize, now: Instant) -> bool {
        let Some(ConfirmChannel { live, .. }) = self.lines[at].open.clone() else { return false };
        if let Some((_, alone)) =
            self.broken.as_ref().filter(|(broken, _)| broken.as_ptr() == Arc::as_ptr(&live))
        {
            return *alone;
        }
        let on_it =
            |line: &&mut ChannelSlot| line.open.as_ref().is_some_and(|open| Arc::ptr_eq(&open.live, &live));
        let young: usize = self.lines.iter_mut().filter(on_it).map(|line| line.window.young(now)).sum();
        if !live.is_connected() {
            self.broken = Some((Arc::downgrade(&live), young == 1));
        }
        young == 1
    }

    /// Takes what is under way, and gives its channel up: no other window may be on it.
    fn take_window(&mut self, at: usize) -> PublishWindow {
        let line = std::mem::replace(&mut self.lines[at], ChannelSlot::new(&self.intake));
        line.window
    }

    pub(super) fn look_at_the_clock(&mut self, now: Instant) {
        self.patience.tell(now, self.link.is_blocked());
        self.give_up();
        let (takes_messages, timeout) = (self.link.is_open(), self.link.timeouts().0);
        for at in 0..self.lines.len() {
            let ChannelSlot { open, window, .. } = &mut self.lines[at];
            // A connection that was replaced ends once nobody holds it.
            open.take_if(|open| window.is_idle() && !open.is_good());
            if !takes_messages {
                // Another channel would be no better.
                window.wait_anew(now);
                continue;
            }
            let (waited, late) = (window.longest_wait(now), LATE_CONFIRM_THRESHOLD.min(timeout));
            if waited < late {
                continue;
            }
            let queues = window.late_queues(now, late);
            if self.schedule.late(at, &queues, now) {
                let queues: Vec<_> = queues.iter().map(lapin::types::ShortString::as_str).collect();
                warn!(
                    ?queues,
                    "publishes were not confirmed for a second: these queues have a channel of their own now"
                );
            } else if waited >= timeout {
                // A confirm will not come any more.
                let left = self.take_window(at).end();
                self.schedule.died(at, left.in_doubt);
            }
        }
        self.schedule.tick(now, timeout);
    }

    /// Answers those who have waited for long enough, and forgets those who wait no more.
    fn give_up(&mut self) {
        let (patience, reason) = (&self.patience, self.link.reason());
        let is_over = |request: &PublishRequest| request.began.is_some_and(|began| patience.is_over(began));
        self.schedule.forget(|request| {
            if is_over(request) {
                request.fail(once_more(&reason));
            }
            request.is_over()
        });
        let under_way = self.lines.iter_mut().flat_map(|line| line.window.requests());
        for request in under_way.filter(|request| is_over(request)) {
            request.answer(Err(Error::Unconfirmed { job_id: request.message.job_id }));
        }
    }
}
