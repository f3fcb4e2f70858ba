//! Decides which message is published next, and on which channel. No I/O or locks; time is an argument.
//!
//! Ordinary channels share the load. If a queue confirms late, its channel becomes a *lane*, which is
//! reserved for that queue, and a new channel serves the other queues. A *suspect* is a message that may have
//! caused a channel or connection error. Suspects are republished one at a time on the *probe* channel.

use std::{
    collections::{HashMap, VecDeque},
    time::{Duration, Instant},
};

use lapin::types::ShortString;

mod lanes;

use super::load::{ChannelLoad, Footprint};

/// Maximum age of a publish that may have caused a connection error. The broker raises such errors at once.
pub(super) const ATTRIBUTION_PERIOD: Duration = Duration::from_secs(1);

/// The messages of one publish call.
#[derive(Debug)]
pub(super) enum Batch<T> {
    One(T),
    /// Messages that must be published in order.
    Many(VecDeque<T>),
}

impl<T> Batch<T> {
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let (one, many) = match self {
            Batch::One(one) => (Some(one), None),
            Batch::Many(many) => (None, Some(many.iter_mut())),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }
}

/// The properties of a message that the scheduler needs.
pub(super) trait Publishable {
    fn queue(&self) -> &ShortString;
    /// Returns the properties that decide whether the message can share a channel.
    fn footprint(&self) -> Footprint;
    /// Returns whether the message must be alone on its channel or connection after an error.
    fn isolation(&self) -> Isolation;
}

/// Separation from other publishes for a *suspect*: a message that may have closed its channel or connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Isolation {
    None,
    /// The message may have closed its channel, and is published alone on a channel.
    Channel,
    /// The message may have closed its connection, and is published alone on the connection.
    Connection,
}

/// Availability of a channel, as reported by the writer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChannelStatus {
    Open,
    /// The channel needs a [`Step::Open`], which also waits while the broker blocks publishers.
    Closed,
    /// The channel is being opened, or must drain before it is replaced.
    Busy,
}

/// The writer's next action, with the index of the channel.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<T> {
    Write(usize, T),
    Open(usize),
}

/// Assigns waiting messages to channels, and tracks the load of each channel.
#[derive(Debug)]
pub(super) struct ChannelScheduler<T> {
    /// Batches not yet assigned to a channel, oldest first.
    waiting: VecDeque<Batch<T>>,
    /// Messages to republish in isolation.
    suspects: VecDeque<T>,
    channels: Vec<ChannelState<T>>,
    /// Map from the name of a queue with slow confirms to the index of its reserved channel in `channels`.
    lanes: HashMap<ShortString, usize>,
    /// Index of the shared channel that is tried first until the next `begin_round`.
    preferred_channel: usize,
    /// True while a message with [`Isolation::Connection`] is in flight. All other publishes wait.
    is_isolating: bool,
    /// Time of the last publish.
    written: Instant,
}

/// Purpose of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Ordinary,
    /// Republishes messages that may have caused a channel or connection error, one at a time.
    Probe,
    /// Reserved for queues that confirm late.
    Lane,
    /// A channel that is no longer needed. Its index can be reused.
    Unused,
}

#[derive(Debug)]
struct ChannelState<T> {
    role: Role,
    /// Messages waiting to be published on this channel, in order.
    assigned: VecDeque<T>,
    load: ChannelLoad,
    /// True if a confirm was late since the channel last drained.
    late: bool,
    /// Last time that a confirm was late.
    last_late_at: Instant,
}

impl<T> ChannelState<T> {
    fn new(role: Role, now: Instant) -> Self {
        ChannelState {
            role,
            assigned: VecDeque::new(),
            load: ChannelLoad::default(),
            late: false,
            last_late_at: now,
        }
    }

    fn is_idle(&self) -> bool {
        self.assigned.is_empty() && self.load.messages() == 0
    }

    /// Returns true if this is an ordinary channel that can take another batch.
    fn is_free(&self) -> bool {
        self.role == Role::Ordinary && self.assigned.is_empty() && self.load.has_room()
    }
}

impl<T: Publishable> ChannelScheduler<T> {
    pub(super) fn new(ordinary: usize, now: Instant) -> Self {
        let roles = std::iter::once(Role::Probe).chain(std::iter::repeat_n(Role::Ordinary, ordinary.max(1)));
        ChannelScheduler {
            waiting: VecDeque::new(),
            suspects: VecDeque::new(),
            channels: roles.map(|role| ChannelState::new(role, now)).collect(),
            lanes: HashMap::new(),
            preferred_channel: 1,
            is_isolating: false,
            written: now,
        }
    }

    /// Queues a batch. Messages for a slow queue go to its reserved channel (lane), if it has one.
    pub(super) fn push(&mut self, batch: Batch<T>) {
        match batch {
            Batch::One(message) => match self.lanes.get(message.queue()) {
                Some(lane) => self.channels[*lane].assigned.push_back(message),
                None => self.waiting.push_back(Batch::One(message)),
            },
            Batch::Many(messages) if self.lanes.is_empty() => self.waiting.push_back(Batch::Many(messages)),
            Batch::Many(messages) => {
                let others = self.sort_into_lanes(messages);
                self.waiting.extend((!others.is_empty()).then_some(Batch::Many(others)));
            }
        }
    }

    /// Returns the number of channel indexes, including unused indexes.
    pub(super) fn channel_count(&self) -> usize {
        self.channels.len()
    }

    /// Returns true if the channel is no longer needed and can be closed.
    pub(super) fn is_unused(&self, channel: usize) -> bool {
        self.channels[channel].role == Role::Unused
    }

    /// Returns true if no message is waiting or in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.suspects.is_empty() && self.channels.iter().all(ChannelState::is_idle)
    }

    /// Returns true if a message is waiting to be published.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
            || !self.suspects.is_empty()
            || self.channels.iter().any(|channel| !channel.assigned.is_empty())
    }

    /// Returns true if any channel is reserved for queues that confirm late.
    pub(super) fn has_lanes(&self) -> bool {
        self.channels.iter().any(|channel| channel.role == Role::Lane)
    }

    /// Starts a round of publishes, preferring the ordinary channel with the fewest messages in flight.
    pub(super) fn begin_round(&mut self) {
        let load = |channel: usize| self.channels[channel].load.messages();
        let ordinary = (0..self.channels.len()).filter(|index| self.channels[*index].role == Role::Ordinary);
        self.preferred_channel = ordinary
            .min_by_key(|index| (load(*index), *index != self.preferred_channel))
            .unwrap_or(self.preferred_channel);
    }

    /// Returns the next step, or `None` if nothing can be done now.
    ///
    /// Messages that may have caused a channel or connection error go first. Messages already assigned to a
    /// channel follow, and then unassigned batches.
    pub(super) fn next(&mut self, now: Instant, status: impl Fn(usize) -> ChannelStatus) -> Option<Step<T>> {
        let wants_connection =
            self.suspects.front().is_some_and(|next| next.isolation() == Isolation::Connection);
        if self.is_isolating || (wants_connection && !self.is_quiet(now)) {
            return None;
        }
        let step = self.next_suspect(now, &status);
        if step.is_some() || wants_connection {
            return step;
        }
        let step = (0..self.channels.len()).find_map(|index| self.next_assigned(index, now, &status));
        step.or_else(|| self.next_waiting(now, &status))
    }

    /// Returns true if no in-flight publish can still cause a connection error.
    fn is_quiet(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.written) >= ATTRIBUTION_PERIOD
            || self.channels.iter().all(|channel| channel.load.messages() == 0)
    }

    /// Returns the step that republishes the next message in isolation. `None` if there is no such message,
    /// or the [`Role::Probe`] channel is busy.
    fn next_suspect(&mut self, now: Instant, status: &impl Fn(usize) -> ChannelStatus) -> Option<Step<T>> {
        let suspect = self.suspects.front()?;
        let probe = self.channels.iter().position(|channel| channel.role == Role::Probe)?;
        match status(probe) {
            ChannelStatus::Open if self.channels[probe].load.messages() == 0 => {
                self.channels[probe].load.add(&suspect.footprint());
                self.is_isolating = suspect.isolation() == Isolation::Connection;
                self.written = now;
                self.suspects.pop_front().map(|suspect| Step::Write(probe, suspect))
            }
            ChannelStatus::Closed => Some(Step::Open(probe)),
            _ => None,
        }
    }

    /// Returns the step for the first message assigned to a channel. `None` if there is no such message, or
    /// the channel is full or busy.
    fn next_assigned(
        &mut self,
        index: usize,
        now: Instant,
        status: &impl Fn(usize) -> ChannelStatus,
    ) -> Option<Step<T>> {
        let channel = &mut self.channels[index];
        let footprint = channel.assigned.front()?.footprint();
        match status(index) {
            ChannelStatus::Open if channel.load.fits(&footprint) => {
                channel.load.add(&footprint);
                self.written = now;
                channel.assigned.pop_front().map(|message| Step::Write(index, message))
            }
            ChannelStatus::Closed => Some(Step::Open(index)),
            _ => None,
        }
    }

    /// Assigns waiting batches to free channels until one channel yields a step.
    fn next_waiting(&mut self, now: Instant, status: &impl Fn(usize) -> ChannelStatus) -> Option<Step<T>> {
        while !self.waiting.is_empty() {
            let channel = self.free_channel(status)?;
            if status(channel) == ChannelStatus::Closed {
                return Some(Step::Open(channel));
            }
            match self.waiting.pop_front()? {
                Batch::One(message) => self.channels[channel].assigned.push_back(message),
                Batch::Many(messages) => self.channels[channel].assigned = messages,
            }
            if let Some(step) = self.next_assigned(channel, now, status) {
                return Some(step);
            }
        }
        None
    }

    /// Returns the ordinary channel for the next batch. `None` if all are full or busy.
    fn free_channel(&self, status: &impl Fn(usize) -> ChannelStatus) -> Option<usize> {
        let mut in_turn = (self.preferred_channel..self.channels.len()).chain(0..self.preferred_channel);
        in_turn.find(|index| self.channels[*index].is_free() && status(*index) != ChannelStatus::Busy)
    }

    /// Releases the capacity of a message that was confirmed or skipped.
    pub(super) fn on_confirm(&mut self, index: usize, footprint: &Footprint) {
        self.channels[index].load.remove(footprint);
        if self.channels[index].load.messages() == 0 {
            self.on_drained(index);
        }
    }

    /// Handles a channel with nothing left in flight. For [`Role::Probe`], other publishes resume. A
    /// [`Role::Lane`] channel is freed if its confirms were on time and no messages wait for it.
    fn on_drained(&mut self, index: usize) {
        let channel = &mut self.channels[index];
        let was_late = std::mem::take(&mut channel.late);
        match channel.role {
            Role::Probe => self.is_isolating = false,
            Role::Lane if !was_late && channel.assigned.is_empty() => self.close_lane(index),
            _ => {}
        }
    }

    /// Queues the unconfirmed messages of a closed channel again, in order and ahead of waiting messages.
    /// Messages that may have caused the close are queued for republishing in isolation.
    pub(super) fn on_channel_closed(&mut self, index: usize, in_doubt: Vec<T>) {
        self.channels[index].load = ChannelLoad::default();
        let is_lane = self.channels[index].role == Role::Lane;
        let mut others = VecDeque::new();
        for message in in_doubt.into_iter().rev() {
            match self.lanes.get(message.queue()) {
                _ if message.isolation() != Isolation::None => self.suspects.push_front(message),
                // The rest of the batch may be waiting in the lane.
                Some(lane) => self.channels[*lane].assigned.push_front(message),
                None if is_lane => others.push_front(message),
                None => self.channels[index].assigned.push_front(message),
            }
        }
        if !others.is_empty() {
            self.waiting.push_front(Batch::Many(others));
        }
        self.on_drained(index);
    }

    /// Removes the waiting messages for which `is_over` returns true.
    pub(super) fn remove_waiting(&mut self, is_over: impl Fn(&T) -> bool) {
        self.suspects.retain(|message| !is_over(message));
        self.waiting.retain_mut(|batch| match batch {
            Batch::One(message) => !is_over(message),
            Batch::Many(messages) => {
                messages.retain(|message| !is_over(message));
                !messages.is_empty()
            }
        });
        for index in 0..self.channels.len() {
            let had_some = !self.channels[index].assigned.is_empty();
            self.channels[index].assigned.retain(|message| !is_over(message));
            if had_some && self.channels[index].is_idle() {
                self.on_drained(index);
            }
        }
    }
}

#[cfg(test)]
mod tests;
