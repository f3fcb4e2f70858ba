//! The task that publishes the requests for one queue in order, and enforces their timeouts.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use queuey_core::{Error, Result};
use tokio::{
    runtime::Handle,
    time::{Interval, MissedTickBehavior},
};
use tracing::warn;

use super::{
    channel_failure::{Attribution, attribute_failure, names},
    pool::{ChannelLease, ChannelPool},
    request::{Isolation, PublishRequest},
    request_queue::{RequestQueue, Routes},
    window::{Confirm, LARGE_BODY_BYTES, PublishWindow},
};
use crate::{
    amqp::{
        message::{Purpose, job_id},
        new_queues::NewQueues,
    },
    error::{Refusal, clone_reason},
};

/// Interval for checking request timeouts and late confirms.
const TIMEOUT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Age at which a pending confirm is late, and its writer releases its permit. A message that closes the
/// connection would have done so by then.
const LATE_CONFIRM_THRESHOLD: Duration = Duration::from_secs(1);

/// State of a writer task.
pub(super) struct Writer {
    requests: Arc<RequestQueue>,
    pool: Arc<ChannelPool>,
    new_queues: NewQueues,
    /// Requests to publish next, in order.
    waiting: VecDeque<PublishRequest>,
    window: PublishWindow,
    timer: Interval,
}

impl Writer {
    pub(super) fn new(
        requests: Arc<RequestQueue>,
        pool: Arc<ChannelPool>,
        new_queues: NewQueues,
        runtime: &Handle,
    ) -> Self {
        let _entered = runtime.enter();
        let mut timer = tokio::time::interval(TIMEOUT_POLL_INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Writer {
            requests,
            pool,
            new_queues,
            waiting: VecDeque::new(),
            window: PublishWindow::default(),
            timer,
        }
    }

    /// Publishes requests until the timer finds the writer idle.
    pub(super) async fn run(mut self, routes: Arc<Routes>) {
        let pool = self.pool.clone();
        loop {
            self.requests.take(&mut self.waiting);
            if self.waiting.is_empty() {
                tokio::select! {
                    biased;
                    () = self.requests.pushed.notified() => {}
                    _ = self.timer.tick() => if routes.remove_unused(&self.requests) { return },
                }
                continue;
            }
            match self.lease(&pool).await {
                Ok(lease) => self.publish_on(lease).await,
                Err(error) => self.fail_waiting(|| clone_reason(&error)),
            }
        }
    }

    /// Waits until a new queue can keep messages, and for a channel for the next request. Requests may time out meanwhile.
    async fn lease<'a>(&mut self, pool: &'a ChannelPool) -> Result<ChannelLease<'a>> {
        let exclusive = self.waiting.front().is_some_and(|next| next.isolation == Isolation::Connection);
        let requests = self.requests.clone();
        let new_queues = self.new_queues.clone();
        let mut leasing = pin!(async {
            // The channel comes first, because it measures a round trip. A node opens its very first channel slowly.
            let lease = pool.lease(exclusive).await?;
            let timeout = pool.connection.timeouts().publish;
            let Some(safe_from) = new_queues.safe_from(requests.destination.as_str(), timeout) else {
                return Ok(lease);
            };
            pool.release(lease, false);
            tokio::time::sleep_until(safe_from.into()).await;
            pool.lease(exclusive).await
        });
        loop {
            tokio::select! {
                biased;
                lease = &mut leasing => return lease,
                _ = self.timer.tick() => self.expire_requests(),
            }
        }
    }

    /// Publishes on one channel until no confirm is pending, or the confirms count as lost.
    async fn publish_on(&mut self, mut lease: ChannelLease<'_>) {
        let first = self.waiting.front().map(|first| first.message.clone());
        let event = first.filter(|first| matches!(first.purpose, Purpose::Event | Purpose::OptionalEvent));
        let exchange = event.as_ref().map_or("", |event| event.exchange.as_str());
        if let Some(refusal) = self.pool.recent_refusal(exchange) {
            self.fail_forbidden(exchange, &refusal);
        }
        if !self.waiting.is_empty() {
            self.fill_window(&lease);
        }
        while self.window.has_pending() {
            tokio::select! {
                biased;
                _ = self.timer.tick() => {
                    self.expire_requests();
                    if !self.check_confirms(&mut lease) {
                        break;
                    }
                }
                () = poll_fn(|cx| self.window.poll_confirms(cx)) => {}
                // Other callers that are ready run first, so that their messages share a socket write.
                () = self.requests.pushed.notified(), if self.waiting.is_empty() => {
                    tokio::task::yield_now().await;
                }
            }
            self.requests.take(&mut self.waiting);
            if !self.waiting.is_empty() && self.pool.may_extend(&lease) {
                self.fill_window(&lease);
            }
        }
        self.end_lease(lease, exchange);
    }

    /// Publishes waiting requests while they fit into the window.
    fn fill_window(&mut self, lease: &ChannelLease<'_>) {
        self.requests.take(&mut self.waiting);
        let now = Instant::now();
        let may_send =
            |next: &PublishRequest| next.isolation != Isolation::Connection || lease.is_exclusive();
        while self.waiting.front().is_some_and(|next| may_send(next) && self.window.fits(next)) {
            let Some(request) = self.waiting.pop_front() else { break };
            if !request.claim() {
                continue;
            }
            let channel = lease.channel.clone();
            let message = request.message.clone();
            // The liveness probe is suspended while a large body is in flight.
            let large = (message.body.len() > LARGE_BODY_BYTES).then(|| lease.live.large_publishes.clone());
            self.window.push(request, now, async move {
                let is_mandatory = matches!(message.purpose, Purpose::Queue | Purpose::Event);
                let confirmation = channel.publish(&message, is_mandatory).await?;
                drop(large);
                let acked = confirmation.is_ack();
                let returned = confirmation.take_message().map(|returned| job_id(&returned.properties));
                Ok(Confirm { acked, returned })
            });
        }
    }

    /// Releases the permit if a confirm is late. Returns false if a confirm has timed out.
    fn check_confirms(&mut self, lease: &mut ChannelLease<'_>) -> bool {
        let now = Instant::now();
        if !self.pool.connection.accepts_publishes() {
            // The whole connection is blocked or down, so another channel wouldn't help.
            self.window.restart_timers(now);
            return true;
        }
        let waited = self.window.longest_wait(now);
        if waited >= LATE_CONFIRM_THRESHOLD && lease.permit.take().is_some() {
            let queues = [self.requests.destination.as_str()];
            warn!(
                ?queues,
                "publishes were not confirmed for a second: these queues have a channel of their own now"
            );
        }
        waited < self.pool.connection.timeouts().publish
    }

    /// Releases the channel if all its publishes were confirmed. Otherwise closes the channel,
    /// and fails the unconfirmed requests or queues them again. `exchange` is empty unless they are events.
    fn end_lease(&mut self, lease: ChannelLease<'_>, exchange: &str) {
        let nacked = self.window.has_nack();
        let Some(unconfirmed) = self.window.finish() else {
            self.pool.release(lease, nacked);
            return;
        };
        if !exchange.is_empty()
            && let Some(refusal) =
                unconfirmed.error.as_ref().and_then(Refusal::of).filter(Refusal::is_forbidden)
        {
            self.pool.forbid(exchange, refusal);
        }
        let Attribution { to_republish, forbidden } = attribute_failure(unconfirmed, lease.is_exclusive());
        for request in to_republish.into_iter().rev() {
            self.waiting.push_front(request);
        }
        if let Some(refusal) = forbidden {
            warn!(said = refusal.text, "this user may not publish; check its write permission on the broker");
            self.fail_waiting(|| refusal.access_refused());
            self.pool.forbid("", refusal);
        }
    }

    /// Fails the requests that have timed out, and drops cancelled requests.
    fn expire_requests(&mut self) {
        self.requests.take(&mut self.waiting);
        let connection = &self.pool.connection;
        let now = Instant::now();
        let is_blocked = connection.is_blocked();
        let timeouts = connection.timeouts();
        self.waiting.retain_mut(|request| {
            if request.limit.advance(now, is_blocked, timeouts) {
                request.fail(connection.timeout_reason());
            }
            !request.is_finished()
        });
        for request in self.window.requests() {
            if request.limit.advance(now, is_blocked, timeouts) {
                request.complete(Err(Error::Unconfirmed { job_id: request.message.id }));
            }
        }
    }

    /// Fails the waiting requests that a recent refusal covers. An empty `exchange` covers all.
    fn fail_forbidden(&mut self, exchange: &str, refusal: &Refusal) {
        self.waiting.retain_mut(|request| {
            if exchange.is_empty() || names(refusal, request) {
                request.fail(refusal.access_refused());
            }
            !request.is_finished()
        });
    }

    fn fail_waiting(&mut self, error: impl Fn() -> Error) {
        for mut request in self.waiting.drain(..) {
            request.fail(error());
        }
    }
}

impl Drop for Writer {
    /// Fails queued and future requests if the runtime ends. Their callers would otherwise wait forever.
    fn drop(&mut self) {
        self.requests.close();
    }
}
