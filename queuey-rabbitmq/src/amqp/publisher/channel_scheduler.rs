//! Which message goes on which channel next. Pure: time is an argument.
//!
//! The ordinary channels take turns. A channel on which a queue does not confirm in time becomes the lane of that queue, with
//! all that waits for it, and another one takes its place, so that it holds up no other queue. What a channel may have died
//! of is written again on a channel of its own, one at a time.

use std::{
    collections::{HashMap, VecDeque},
    time::{Duration, Instant},
};

use lapin::types::ShortString;

mod lanes;

use super::load::{ChannelLoad, Footprint};

/// What a connection breaks of, it breaks of at once: what was written this long ago is not to blame.
pub(super) const ATTRIBUTION_PERIOD: Duration = Duration::from_secs(1);

/// What is passed to the writer at a time.
#[derive(Debug)]
pub(super) enum Batch<T> {
    One(T),
    /// Those of one call, which keep their order.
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

/// What is to be known of a message that is sent.
pub(super) trait Publishable {
    fn queue(&self) -> &ShortString;
    fn footprint(&self) -> Footprint;
    fn isolation(&self) -> Isolation;
}

/// What a message may be to blame for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Isolation {
    None,
    /// The end of its channel: it is written with nothing else on the channel.
    Channel,
    /// The end of its connection: it is written with nothing else on the connection.
    Connection,
}

/// How a channel stands, as the one who writes knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChannelStatus {
    Open,
    /// It has to be opened first.
    Closed,
    /// It is being opened, or has to come to its end first.
    Busy,
}

/// What is to be done next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<T> {
    Write(usize, T),
    Open(usize),
}

/// What waits to be written, and what is under way.
#[derive(Debug)]
pub(super) struct ChannelScheduler<T> {
    /// Calls that no channel has taken, in their order.
    waiting: VecDeque<Batch<T>>,
    /// What may be to blame for the end of a channel.
    suspects: VecDeque<T>,
    channels: Vec<ChannelState<T>>,
    /// The channel of each queue that confirms late.
    lanes: HashMap<ShortString, usize>,
    /// The ordinary channel whose turn it is.
    preferred_channel: usize,
    /// Whether what is under way must have nothing beside it on the connection.
    is_isolating: bool,
    /// When something was written for the last time.
    written: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Ordinary,
    /// For suspects.
    Probe,
    /// For queues that confirm late.
    Lane,
    /// For none: its place can be used again.
    Unused,
}

#[derive(Debug)]
struct ChannelState<T> {
    role: Role,
    /// What it has taken and not written: that keeps its order.
    assigned: VecDeque<T>,
    load: ChannelLoad,
    /// Whether a confirm was late since nothing was under way.
    late: bool,
    /// When a confirm was late for the last time.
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

    /// Whether it can take another call.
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

    /// A call wants its messages to be written.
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

    /// How many channels there are, and have been.
    pub(super) fn channel_count(&self) -> usize {
        self.channels.len()
    }

    /// Whether nothing is to be done on a channel any more, so that it can be closed.
    pub(super) fn is_unused(&self, channel: usize) -> bool {
        self.channels[channel].role == Role::Unused
    }

    /// Whether nothing waits and nothing is under way.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.suspects.is_empty() && self.channels.iter().all(ChannelState::is_idle)
    }

    /// Whether anything waits to be written.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
            || !self.suspects.is_empty()
            || self.channels.iter().any(|channel| !channel.assigned.is_empty())
    }

    /// Whether a channel is the lane of a queue.
    pub(super) fn has_lanes(&self) -> bool {
        self.channels.iter().any(|channel| channel.role == Role::Lane)
    }

    /// Begins to write what has come together: on the ordinary channel with the least under way.
    pub(super) fn begin_round(&mut self) {
        let load = |channel: usize| self.channels[channel].load.messages();
        let ordinary = (0..self.channels.len()).filter(|index| self.channels[*index].role == Role::Ordinary);
        self.preferred_channel = ordinary
            .min_by_key(|index| (load(*index), *index != self.preferred_channel))
            .unwrap_or(self.preferred_channel);
    }

    /// What is to be done next; nothing where all that waits has to wait on.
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

    /// Whether nothing is under way that a connection could still break of.
    fn is_quiet(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.written) >= ATTRIBUTION_PERIOD
            || self.channels.iter().all(|channel| channel.load.messages() == 0)
    }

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

    /// What a channel has taken, where it fits beside what is under way.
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

    /// The ordinary channel that takes the next call. While it is being opened, that is another one.
    fn free_channel(&self, status: &impl Fn(usize) -> ChannelStatus) -> Option<usize> {
        let mut in_turn = (self.preferred_channel..self.channels.len()).chain(0..self.preferred_channel);
        in_turn.find(|index| self.channels[*index].is_free() && status(*index) != ChannelStatus::Busy)
    }

    /// A message has its confirm.
    pub(super) fn on_confirm(&mut self, index: usize, footprint: &Footprint) {
        self.channels[index].load.remove(footprint);
        if self.channels[index].load.messages() == 0 {
            self.on_drained(index);
        }
    }

    /// Nothing is under way on a channel any more.
    fn on_drained(&mut self, index: usize) {
        let channel = &mut self.channels[index];
        let was_late = std::mem::take(&mut channel.late);
        match channel.role {
            Role::Probe => self.is_isolating = false,
            Role::Lane if !was_late && channel.assigned.is_empty() => self.close_lane(index),
            _ => {}
        }
    }

    /// A channel came to its end with these in doubt, which are to be written again: first, in their order, and suspects one
    /// at a time.
    pub(super) fn on_channel_closed(&mut self, index: usize, in_doubt: Vec<T>) {
        self.channels[index].load = ChannelLoad::default();
        let is_lane = self.channels[index].role == Role::Lane;
        let mut others = VecDeque::new();
        for message in in_doubt.into_iter().rev() {
            match self.lanes.get(message.queue()) {
                _ if message.isolation() != Isolation::None => self.suspects.push_front(message),
                // What is left of its call may be there.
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

    /// Forgets what waits and is over.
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
