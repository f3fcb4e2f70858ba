//! The task that alone writes to the channels: it carries out what the [`channel_scheduler`](super::channel_scheduler) says.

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

/// How often it is looked at who has waited for too long.
const TIMEOUT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often a channel is replaced on which the broker refuses messages. Some versions go on with that for ever, once a queue has
/// lost its leader while the channel published there first (seen on 3.10).
const MIN_REPLACEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// How often in a row the task looks for more before others of the runtime have their turn.
const MAX_ROUNDS_PER_POLL: usize = 32;

/// A channel with confirms, and the connection it is on.
#[derive(Clone)]
struct ConfirmChannel {
    channel: Channel,
    live: Arc<LiveConnection>,
    /// Another channel may do better.
    needs_replacement: bool,
}

impl ConfirmChannel {
    fn is_usable(&self) -> bool {
        let LiveConnection { lost, replaced, .. } = &*self.live;
        !self.needs_replacement
            && self.channel.status().connected()
            && !lost.is_cancelled()
            && !replaced.is_cancelled()
    }
}

type OpenChannelFuture = Pin<Box<dyn Future<Output = Result<ConfirmChannel>> + Send>>;

/// A place for a channel, over all the channels that it has.
struct ChannelSlot {
    current: Option<ConfirmChannel>,
    opening: Option<OpenChannelFuture>,
    window: PublishWindow,
    /// When its channel was replaced for refusing messages.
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

    /// Has another channel take the place of one on which messages are refused, now and then.
    fn request_replacement(&mut self, now: Instant) {
        let is_time = |before: Instant| now.saturating_duration_since(before) >= MIN_REPLACEMENT_INTERVAL;
        if let Some(current) = &mut self.current
            && self.replaced_at.is_none_or(is_time)
        {
            (current.needs_replacement, self.replaced_at) = (true, Some(now));
        }
    }

    /// How it stands while the link takes messages, or does not.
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
            // What is under way has to come to its end before there can be another channel.
            () if !self.window.is_idle() => ChannelStatus::Busy,
            () => ChannelStatus::Closed,
        }
    }

    /// Takes the channel that was opened, unless another one still has something under way.
    fn install(&mut self, new: ConfirmChannel) {
        let is_same = self.current.as_ref().is_some_and(|old| old.channel.ptr_eq(&new.channel));
        if is_same || self.window.is_idle() {
            self.current = Some(new);
        }
    }
}

/// Publishes what is asked for, as far as there is room.
pub(super) struct PublishWriter {
    connection: ConnectionHandle,
    request_queue: Arc<RequestQueue>,
    scheduler: ChannelScheduler<PublishRequest>,
    /// By their number in the schedule.
    slots: Vec<ChannelSlot>,
    publish_timer: PublishTimeout,
    tick: Interval,
    /// Until when nobody tries to write, and what the broker said.
    forbidden: Option<(Instant, Refusal)>,
    /// The connection that broke last, and whether a message was alone on it.
    broken: Option<(Weak<LiveConnection>, bool)>,
    /// Kept for their allocations.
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

    /// Writes until nobody can ask any more.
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

    /// Nothing more can be done at this moment.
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

    /// Looks at the confirms; true where there were any.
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

    /// True where a channel was opened, or never will be.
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

    /// Writes what waits and has room; true where there was any.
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

    fn publish(&mut self, index: usize, request: PublishRequest, now: Instant) {
        let ChannelSlot { current, window, .. } = &mut self.slots[index];
        match current {
            Some(on) if request.mark_sent() => window.publish(&on.live, &on.channel, request, now),
            // Nobody waits for it any more.
            _ => self.scheduler.on_confirm(index, &request.footprint()),
        }
    }
}

impl Drop for PublishWriter {
    /// Without its task nobody would answer.
    fn drop(&mut self) {
        self.request_queue.close();
    }
}

/// The channel at hand where it is good, else a new one; waits for a connection that takes messages.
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
            // The connection broke under it; wait for the next one.
            Err(error) => {
                debug!(error = describe(&error), "no channel to publish on");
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
