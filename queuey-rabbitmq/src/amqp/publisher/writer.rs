//! The only task that writes to the publishing channels. It executes the steps of the
//! [`channel_scheduler`](super::channel_scheduler).

use std::{
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
    time::{Duration, Instant},
};

use lapin::options::ConfirmSelectOptions;
use queuey_core::Result;
use tokio::time::{Interval, MissedTickBehavior};
use tracing::debug;

mod recovery;

use super::{
    channel_scheduler::{Batch, ChannelScheduler, ChannelStatus, Publishable, Step},
    request::{PublishRequest, PublishTimeout},
    request_queue::RequestQueue,
    window::PublishWindow,
};
use crate::{
    amqp::{
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection},
    },
    error::{Refusal, clone_reason, describe},
};

/// Interval for checking request timeouts and late confirms.
const TIMEOUT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Minimum time between two replacements of a channel after a nack. RabbitMQ 3.10 may nack forever on a
/// channel whose first publish to a queue happened while that queue lost its leader.
const MIN_REPLACEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of rounds of work before the writer yields to other tasks.
const MAX_ROUNDS_PER_POLL: usize = 32;

/// A channel in confirm mode, and its connection.
#[derive(Clone)]
struct ConfirmChannel {
    channel: Channel,
    live: Arc<LiveConnection>,
    /// True if the broker nacked a publish here. See [`MIN_REPLACEMENT_INTERVAL`].
    needs_replacement: bool,
}

impl ConfirmChannel {
    /// Returns true if the channel is open on the current connection and needs no replacement.
    fn is_usable(&self) -> bool {
        let LiveConnection { lost, replaced, .. } = &*self.live;
        !self.needs_replacement
            && self.channel.status().connected()
            && !lost.is_cancelled()
            && !replaced.is_cancelled()
    }
}

type OpenChannelFuture = Pin<Box<dyn Future<Output = Result<ConfirmChannel>> + Send>>;

/// One of the writer's channels with its in-flight publishes. The AMQP channel is opened on demand.
struct ChannelSlot {
    current: Option<ConfirmChannel>,
    opening: Option<OpenChannelFuture>,
    window: PublishWindow,
    /// Last time that a nack caused a replacement of the channel.
    replaced_at: Option<Instant>,
}

impl ChannelSlot {
    fn new(request_queue: &RequestQueue) -> Self {
        ChannelSlot {
            current: None,
            opening: None,
            window: PublishWindow::new(&request_queue.task),
            replaced_at: None,
        }
    }

    /// Marks the channel for replacement after a nack, at most once per [`MIN_REPLACEMENT_INTERVAL`].
    fn request_replacement(&mut self, now: Instant) {
        let is_time = |before: Instant| now.saturating_duration_since(before) >= MIN_REPLACEMENT_INTERVAL;
        if let Some(current) = &mut self.current
            && self.replaced_at.is_none_or(is_time)
        {
            (current.needs_replacement, self.replaced_at) = (true, Some(now));
        }
    }

    /// Returns the status for the scheduler. `accepts_publishes` is the state of the connection.
    fn status(&self, accepts_publishes: bool) -> ChannelStatus {
        let is_usable = || self.current.as_ref().is_some_and(ConfirmChannel::is_usable);
        match () {
            () if self.opening.is_some() => ChannelStatus::Busy,
            () if !self.window.is_broken() && is_usable() => {
                if accepts_publishes {
                    ChannelStatus::Open
                } else {
                    ChannelStatus::Closed
                }
            }
            // Pending confirms must resolve before the channel is replaced.
            () if !self.window.is_idle() => ChannelStatus::Busy,
            () => ChannelStatus::Closed,
        }
    }

    /// Makes `new` the current channel, unless a different channel still has publishes in flight.
    fn install(&mut self, new: ConfirmChannel) {
        let is_same = self.current.as_ref().is_some_and(|old| old.channel.ptr_eq(&new.channel));
        if is_same || self.window.is_idle() {
            self.current = Some(new);
        }
    }
}

/// State of the task that publishes queued requests and waits for their confirms.
pub(super) struct PublishWriter {
    connection: ConnectionHandle,
    request_queue: Arc<RequestQueue>,
    scheduler: ChannelScheduler<PublishRequest>,
    /// One slot per channel index of the scheduler.
    slots: Vec<ChannelSlot>,
    publish_timer: PublishTimeout,
    tick: Interval,
    /// Time until which new requests fail after an `ACCESS_REFUSED`, and the broker's refusal.
    forbidden: Option<(Instant, Refusal)>,
    /// The connection that broke last, and the cached result of `was_alone` for it.
    broken: Option<(Weak<LiveConnection>, bool)>,
    /// Scratch buffer, like `statuses`; kept to reuse the allocation.
    batches: Vec<Batch<PublishRequest>>,
    statuses: Vec<ChannelStatus>,
}

impl PublishWriter {
    pub(super) fn new(connection: ConnectionHandle, request_queue: Arc<RequestQueue>, channels: u16) -> Self {
        let mut tick = tokio::time::interval(TIMEOUT_POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let now = Instant::now();
        let (publish_timeout, blocked_timeout) = connection.timeouts();
        PublishWriter {
            connection,
            request_queue,
            scheduler: ChannelScheduler::new(channels.into(), now),
            slots: Vec::new(),
            publish_timer: PublishTimeout::new(publish_timeout, blocked_timeout, now),
            tick,
            forbidden: None,
            broken: None,
            batches: Vec::new(),
            statuses: Vec::new(),
        }
    }

    /// Runs until all publishers are dropped and all requests are done.
    pub(super) async fn run(mut self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.request_queue.task.register(cx.waker());
        for _ in 0..MAX_ROUNDS_PER_POLL {
            let now = Instant::now();
            self.accept_requests(now);
            let polled = self.poll_confirms(now);
            let opened = self.poll_openings(cx);
            let written = self.write(now);
            if !(polled || opened || written) {
                return self.poll_idle(cx, now);
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Polls the timer while there are requests, or channels reserved for slow queues. Returns `Ready` when
    /// the writer should exit.
    fn poll_idle(&mut self, cx: &mut Context<'_>, now: Instant) -> Poll<()> {
        if self.scheduler.is_idle() {
            if self.request_queue.is_closed() {
                return Poll::Ready(());
            }
            if !self.scheduler.has_lanes() {
                return Poll::Pending;
            }
        }
        while self.tick.poll_tick(cx).is_ready() {
            self.on_timer(now);
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Moves new requests to the scheduler and starts their timeouts. Fails them while `forbidden` is set.
    fn accept_requests(&mut self, now: Instant) {
        self.request_queue.take(&mut self.batches);
        if self.batches.is_empty() {
            return;
        }
        self.publish_timer.update(now, self.connection.is_blocked());
        self.forbidden.take_if(|(until, _)| *until <= now);
        for mut batch in self.batches.drain(..) {
            for request in batch.iter_mut() {
                request.wait_start = request.has_timeout.then(|| self.publish_timer.start(now));
                if let Some((_, refusal)) = &self.forbidden {
                    request.complete(Err(refusal.access_refused()));
                }
            }
            if self.forbidden.is_none() {
                self.scheduler.push(batch);
            }
        }
    }

    /// Polls the confirms of all channels, and handles nacks and closed channels. Returns true on progress.
    fn poll_confirms(&mut self, now: Instant) -> bool {
        let mut any = false;
        for index in 0..self.slots.len() {
            let (scheduler, slot) = (&mut self.scheduler, &mut self.slots[index]);
            any |= slot.window.poll_confirms(|footprint| scheduler.on_confirm(index, &footprint));
            if slot.window.take_refused() {
                slot.request_replacement(now);
            }
            if slot.window.is_broken() && slot.window.is_idle() {
                self.on_channel_closed(index, now);
            }
            if self.scheduler.is_unused(index) {
                self.slots[index].current = None;
            }
        }
        any
    }

    /// Polls the channels that are being opened, and returns true if any attempt finished. An error is
    /// permanent, and fails all waiting requests.
    fn poll_openings(&mut self, cx: &mut Context<'_>) -> bool {
        let mut any = false;
        for index in 0..self.slots.len() {
            let slot = &mut self.slots[index];
            let Some(opening) = &mut slot.opening else { continue };
            let Poll::Ready(opened) = opening.as_mut().poll(cx) else { continue };
            (slot.opening, any) = (None, true);
            match opened {
                Ok(current) => slot.install(current),
                Err(error) => self.scheduler.remove_waiting(|request| {
                    request.fail(clone_reason(&error));
                    true
                }),
            }
        }
        any
    }

    /// Executes the scheduler's steps. Returns true if there was at least one step.
    fn write(&mut self, now: Instant) -> bool {
        if !self.scheduler.has_waiting() {
            return false;
        }
        self.slots.resize_with(self.scheduler.channel_count(), || ChannelSlot::new(&self.request_queue));
        let accepts_publishes = self.connection.accepts_publishes();
        self.statuses.clear();
        self.statuses.extend(self.slots.iter().map(|slot| slot.status(accepts_publishes)));
        self.scheduler.begin_round();
        let mut any = false;
        while let Some(step) = self.scheduler.next(now, |index| self.statuses[index]) {
            any = true;
            match step {
                Step::Write(index, request) => self.publish(index, request, now),
                Step::Open(index) => {
                    self.slots[index].opening = Some(Box::pin(open_channel(
                        self.connection.clone(),
                        self.slots[index].current.clone(),
                    )));
                    self.statuses[index] = ChannelStatus::Busy;
                }
            }
        }
        any
    }

    /// Publishes the request on channel `index`. Only releases the request's capacity if the request is
    /// finished or the slot has no channel.
    fn publish(&mut self, index: usize, request: PublishRequest, now: Instant) {
        let ChannelSlot { current, window, .. } = &mut self.slots[index];
        match current {
            Some(on) if request.mark_sent() => window.publish(&on.live, &on.channel, request, now),
            // The request is already finished, so release its capacity.
            _ => self.scheduler.on_confirm(index, &request.footprint()),
        }
    }
}

impl Drop for PublishWriter {
    /// Fails queued and future requests, whose callers would otherwise wait forever.
    fn drop(&mut self) {
        self.request_queue.close();
    }
}

/// Waits until the connection accepts publishes. Returns `existing` if it is usable, otherwise a new channel.
/// Fails only if the connection is permanently closed.
async fn open_channel(
    connection: ConnectionHandle,
    existing: Option<ConfirmChannel>,
) -> Result<ConfirmChannel> {
    loop {
        let live = connection.ready().await?;
        if let Some(current) = existing.as_ref().filter(|current| current.is_usable()) {
            return Ok(current.clone());
        }
        match open_with_confirms(&live).await {
            Ok(channel) => return Ok(ConfirmChannel { channel, live, needs_replacement: false }),
            // The connection probably broke; wait for the next connection.
            Err(error) => {
                debug!(error = describe(&error), "cannot open a channel for publishing; retrying");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn open_with_confirms(live: &LiveConnection) -> lapin::Result<Channel> {
    let channel = live.channel().await?;
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    Ok(channel)
}
