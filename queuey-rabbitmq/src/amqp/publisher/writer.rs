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
    error::{Refusal, once_more, said},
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
    is_worn: bool,
}

impl ConfirmChannel {
    fn is_good(&self) -> bool {
        let LiveConnection { lost, replaced, .. } = &*self.live;
        !self.is_worn && self.channel.status().connected() && !lost.is_cancelled() && !replaced.is_cancelled()
    }
}

type OpenChannelFuture = Pin<Box<dyn Future<Output = Result<ConfirmChannel>> + Send>>;

/// A place for a channel, over all the channels that it has.
struct ChannelSlot {
    open: Option<ConfirmChannel>,
    opening: Option<OpenChannelFuture>,
    window: PublishWindow,
    /// When its channel was replaced for refusing messages.
    renewed: Option<Instant>,
}

impl ChannelSlot {
    fn new(intake: &RequestQueue) -> Self {
        ChannelSlot { open: None, opening: None, window: PublishWindow::new(&intake.task), renewed: None }
    }

    /// Has another channel take the place of one on which messages are refused, now and then.
    fn renew(&mut self, now: Instant) {
        let is_time = |before: Instant| now.saturating_duration_since(before) >= MIN_REPLACEMENT_INTERVAL;
        if let Some(open) = &mut self.open
            && self.renewed.is_none_or(is_time)
        {
            (open.is_worn, self.renewed) = (true, Some(now));
        }
    }

    /// How it stands while the link takes messages, or does not.
    fn standing(&self, takes_messages: bool) -> ChannelStatus {
        let is_good = || self.open.as_ref().is_some_and(ConfirmChannel::is_good);
        match () {
            () if self.opening.is_some() => ChannelStatus::Busy,
            () if !self.window.is_broken() && is_good() => {
                if takes_messages {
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
    fn opened(&mut self, new: ConfirmChannel) {
        let is_same = self.open.as_ref().is_some_and(|old| old.channel.is(&new.channel));
        if is_same || self.window.is_idle() {
            self.open = Some(new);
        }
    }
}

/// Publishes what is asked for, as far as there is room.
pub(super) struct PublishWriter {
    link: ConnectionHandle,
    intake: Arc<RequestQueue>,
    schedule: ChannelScheduler<PublishRequest>,
    /// By their number in the schedule.
    lines: Vec<ChannelSlot>,
    patience: PublishTimeout,
    tick: Interval,
    /// Until when nobody tries to write, and what the broker said.
    forbidden: Option<(Instant, Refusal)>,
    /// The connection that broke last, and whether a message was alone on it.
    broken: Option<(Weak<LiveConnection>, bool)>,
    /// Kept for their allocations.
    rows: Vec<Batch<PublishRequest>>,
    standings: Vec<ChannelStatus>,
}

impl PublishWriter {
    pub(super) fn new(link: ConnectionHandle, intake: Arc<RequestQueue>, channels: u16) -> Self {
        let mut tick = tokio::time::interval(TIMEOUT_POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let now = Instant::now();
        let (publish_timeout, blocked_timeout) = link.timeouts();
        PublishWriter {
            link,
            intake,
            schedule: ChannelScheduler::new(channels.into(), now),
            lines: Vec::new(),
            patience: PublishTimeout::new(publish_timeout, blocked_timeout, now),
            tick,
            forbidden: None,
            broken: None,
            rows: Vec::new(),
            standings: Vec::new(),
        }
    }

    /// Writes until nobody can ask any more.
    pub(super) async fn write_all(mut self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.intake.task.register(cx.waker());
        for _ in 0..MAX_ROUNDS_PER_POLL {
            let now = Instant::now();
            self.take_in(now);
            let looked = self.look(now);
            let opened = self.poll_openings(cx);
            let written = self.write(now);
            if !(looked || opened || written) {
                return self.rest(cx, now);
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Nothing more can be done at this moment.
    fn rest(&mut self, cx: &mut Context<'_>, now: Instant) -> Poll<()> {
        if self.schedule.is_idle() {
            if self.intake.is_closed() {
                return Poll::Ready(());
            }
            if !self.schedule.has_lanes() {
                return Poll::Pending;
            }
        }
        while self.tick.poll_tick(cx).is_ready() {
            self.look_at_the_clock(now);
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    fn take_in(&mut self, now: Instant) {
        self.intake.take(&mut self.rows);
        if self.rows.is_empty() {
            return;
        }
        self.patience.tell(now, self.link.is_blocked());
        self.forbidden.take_if(|(until, _)| *until <= now);
        for mut row in self.rows.drain(..) {
            for request in row.iter_mut() {
                request.began = request.is_limited.then(|| self.patience.begin(now));
                if let Some((_, refusal)) = &self.forbidden {
                    request.answer(Err(refusal.access_refused()));
                }
            }
            if self.forbidden.is_none() {
                self.schedule.ask(row);
            }
        }
    }

    /// Looks at the confirms; true where there were any.
    fn look(&mut self, now: Instant) -> bool {
        let mut any = false;
        for at in 0..self.lines.len() {
            let (schedule, line) = (&mut self.schedule, &mut self.lines[at]);
            any |= line.window.look(|cargo| schedule.confirmed(at, &cargo));
            if line.window.take_refused() {
                line.renew(now);
            }
            if line.window.is_broken() && line.window.is_idle() {
                self.bury(at, now);
            }
            if self.schedule.is_over(at) {
                self.lines[at].open = None;
            }
        }
        any
    }

    /// True where a channel was opened, or never will be.
    fn poll_openings(&mut self, cx: &mut Context<'_>) -> bool {
        let mut any = false;
        for at in 0..self.lines.len() {
            let line = &mut self.lines[at];
            let Some(opening) = &mut line.opening else { continue };
            let Poll::Ready(opened) = opening.as_mut().poll(cx) else { continue };
            (line.opening, any) = (None, true);
            match opened {
                Ok(open) => line.opened(open),
                Err(error) => self.schedule.forget(|request| {
                    request.fail(once_more(&error));
                    true
                }),
            }
        }
        any
    }

    /// Writes what waits and has room; true where there was any.
    fn write(&mut self, now: Instant) -> bool {
        if !self.schedule.has_waiting() {
            return false;
        }
        self.lines.resize_with(self.schedule.channels(), || ChannelSlot::new(&self.intake));
        let takes_messages = self.link.is_open();
        self.standings.clear();
        self.standings.extend(self.lines.iter().map(|line| line.standing(takes_messages)));
        self.schedule.begin();
        let mut any = false;
        while let Some(step) = self.schedule.next(now, |at| self.standings[at]) {
            any = true;
            match step {
                Step::Write(at, request) => self.publish(at, request, now),
                Step::Open(at) => {
                    self.lines[at].opening =
                        Some(Box::pin(open(self.link.clone(), self.lines[at].open.clone())));
                    self.standings[at] = ChannelStatus::Busy;
                }
            }
        }
        any
    }

    fn publish(&mut self, at: usize, request: PublishRequest, now: Instant) {
        let ChannelSlot { open, window, .. } = &mut self.lines[at];
        match open {
            Some(on) if request.hand_over() => window.publish(&on.live, &on.channel, request, now),
            // Nobody waits for it any more.
            _ => self.schedule.confirmed(at, &request.cargo()),
        }
    }
}

impl Drop for PublishWriter {
    /// Without its task nobody would answer.
    fn drop(&mut self) {
        self.intake.end();
    }
}

/// The channel at hand where it is good, else a new one; waits for a connection that takes messages.
async fn open(link: ConnectionHandle, at_hand: Option<ConfirmChannel>) -> Result<ConfirmChannel> {
    loop {
        let live = link.ready().await?;
        if let Some(open) = at_hand.as_ref().filter(|open| open.is_good()) {
            return Ok(open.clone());
        }
        match with_confirms(&live).await {
            Ok(channel) => return Ok(ConfirmChannel { channel, live, is_worn: false }),
            // The connection broke under it; wait for the next one.
            Err(error) => {
                debug!(error = said(&error), "no channel to publish on");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn with_confirms(live: &LiveConnection) -> lapin::Result<Channel> {
    let channel = live.channel().await?;
    channel.confirm_select(ConfirmSelectOptions::default()).await?;
    Ok(channel)
}
