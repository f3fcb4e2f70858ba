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
        channel_failure::{Attribution, attribute_failure},
        request::PublishRequest,
        window::PublishWindow,
    },
    error::clone_reason,
};

/// Age at which a pending confirm is late, and its channel is reserved for the slow queue.
const LATE_CONFIRM_THRESHOLD: Duration = Duration::from_secs(1);

/// Time for which new requests fail immediately after the broker denied the permission to publish.
const ACCESS_REFUSED_PAUSE: Duration = Duration::from_millis(500);

impl PublishWriter {
    /// Fails or reschedules the unconfirmed publishes of a closed channel.
    pub(super) fn on_channel_closed(&mut self, index: usize, now: Instant) {
        let alone = self.was_alone(index, now);
        let Attribution { to_republish, forbidden } =
            attribute_failure(self.take_window(index).finish(), alone);
        self.scheduler.on_channel_closed(index, to_republish);
        if let Some(refusal) = forbidden {
            warn!(said = refusal.text, "this user may not publish; check its write permission on the broker");
            self.scheduler.remove_waiting(|request| {
                request.fail(refusal.access_refused());
                true
            });
            self.forbidden = Some((now + ACCESS_REFUSED_PAUSE, refusal));
        }
    }

    /// Returns true if the connection of slot `index` had exactly one recent publish in flight. The result is
    /// cached for a broken connection, because its channels fail together but are cleared one by one.
    fn was_alone(&mut self, index: usize, now: Instant) -> bool {
        let Some(ConfirmChannel { live, .. }) = self.slots[index].current.clone() else { return false };
        if let Some((_, alone)) =
            self.broken.as_ref().filter(|(broken, _)| broken.as_ptr() == Arc::as_ptr(&live))
        {
            return *alone;
        }
        let on_it = |slot: &&mut ChannelSlot| {
            slot.current.as_ref().is_some_and(|current| Arc::ptr_eq(&current.live, &live))
        };
        let count_recent: usize =
            self.slots.iter_mut().filter(on_it).map(|slot| slot.window.count_recent(now)).sum();
        if !live.is_connected() {
            self.broken = Some((Arc::downgrade(&live), count_recent == 1));
        }
        count_recent == 1
    }

    /// Takes the in-flight publishes of a slot. Also drops the channel, because one [`PublishWindow`] must
    /// track all publishes of a channel.
    fn take_window(&mut self, index: usize) -> PublishWindow {
        let slot = std::mem::replace(&mut self.slots[index], ChannelSlot::new(&self.request_queue));
        slot.window
    }

    /// Expires requests, reserves channels for slow queues, and abandons channels whose confirms timed out.
    pub(super) fn on_timer(&mut self, now: Instant) {
        self.publish_timer.update(now, self.connection.is_blocked());
        self.expire_requests();
        let (accepts_publishes, timeout) =
            (self.connection.accepts_publishes(), self.connection.timeouts().0);
        for index in 0..self.slots.len() {
            let ChannelSlot { current, window, .. } = &mut self.slots[index];
            // A replaced connection closes only after its channels are dropped.
            current.take_if(|current| window.is_idle() && !current.is_usable());
            if !accepts_publishes {
                // The whole connection is blocked or down, so another channel wouldn't help.
                window.restart_timers(now);
                continue;
            }
            let (waited, late) = (window.longest_wait(now), LATE_CONFIRM_THRESHOLD.min(timeout));
            if waited < late {
                continue;
            }
            let queues = window.late_queues(now, late);
            if self.scheduler.on_late_confirms(index, &queues, now) {
                let queues: Vec<_> = queues.iter().map(lapin::types::ShortString::as_str).collect();
                warn!(
                    ?queues,
                    "publishes were not confirmed for a second: these queues have a channel of their own now"
                );
            } else if waited >= timeout {
                // Treat the confirms as lost, and republish on a new channel.
                let left = self.take_window(index).finish();
                self.scheduler.on_channel_closed(index, left.in_doubt);
            }
        }
        self.scheduler.tick(now, timeout);
    }

    /// Fails the requests that have timed out, and removes cancelled requests from the scheduler.
    fn expire_requests(&mut self) {
        let (publish_timer, reason) = (&self.publish_timer, self.connection.timeout_reason());
        let is_over = |request: &PublishRequest| {
            request.wait_start.is_some_and(|wait_start| publish_timer.has_expired(wait_start))
        };
        self.scheduler.remove_waiting(|request| {
            if is_over(request) {
                request.fail(clone_reason(&reason));
            }
            request.is_finished()
        });
        let in_flight = self.slots.iter_mut().flat_map(|slot| slot.window.requests());
        for request in in_flight.filter(|request| is_over(request)) {
            request.complete(Err(Error::Unconfirmed { job_id: request.message.id }));
        }
    }
}
