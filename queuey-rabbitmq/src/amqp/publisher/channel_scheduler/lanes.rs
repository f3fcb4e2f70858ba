//! Lanes: channels reserved for queues that confirm late, so that those queues delay no others.

use std::{
    collections::{HashSet, VecDeque},
    time::{Duration, Instant},
};

use lapin::types::ShortString;

use super::{Batch, ChannelScheduler, ChannelState, Publishable, Role};

/// Maximum number of lanes: channels reserved for slow queues. Further slow queues use the shared channels.
const MAX_LANES: usize = 16;

impl<T: Publishable> ChannelScheduler<T> {
    /// Records that `queues` confirm late on a channel, and reserves the channel for them as a lane. Returns
    /// false if the channel is already reserved, or [`MAX_LANES`] is reached.
    pub(crate) fn on_late_confirms(
        &mut self,
        index: usize,
        queues: &HashSet<ShortString>,
        now: Instant,
    ) -> bool {
        let channel = &mut self.channels[index];
        (channel.late, channel.last_late_at) = (true, now);
        let lanes = self.channels.iter().filter(|channel| channel.role == Role::Lane).count();
        let role = self.channels[index].role;
        // A suspect would have caused its error by now, so the isolation can end.
        self.is_isolating &= role != Role::Probe;
        if role == Role::Lane || lanes >= MAX_LANES {
            return false;
        }
        self.channels[index].role = Role::Lane;
        for queue in queues {
            self.lanes.entry(queue.clone()).or_insert(index);
        }
        self.add_channel(role, now);
        // Move messages for the late queues into the lane, and all other messages out of it.
        let assigned = std::mem::take(&mut self.channels[index].assigned);
        let waiting = std::mem::take(&mut self.waiting);
        let others = self.sort_into_lanes(assigned);
        self.waiting.extend((!others.is_empty()).then_some(Batch::Many(others)));
        waiting.into_iter().for_each(|batch| self.push(batch));
        true
    }

    fn add_channel(&mut self, role: Role, now: Instant) {
        let channel = ChannelState::new(role, now);
        match self.channels.iter().position(|channel| channel.role == Role::Unused) {
            Some(place) => self.channels[place] = channel,
            None => self.channels.push(channel),
        }
    }

    /// Assigns messages to the lanes of their queues, and returns the messages without a lane.
    pub(super) fn sort_into_lanes(&mut self, messages: VecDeque<T>) -> VecDeque<T> {
        let mut others = VecDeque::new();
        for message in messages {
            match self.lanes.get(message.queue()) {
                Some(lane) => self.channels[*lane].assigned.push_back(message),
                None => others.push_back(message),
            }
        }
        others
    }

    /// Closes the lanes that had no late confirm for `cooldown`.
    pub(crate) fn tick(&mut self, now: Instant, cooldown: Duration) {
        for index in 0..self.channels.len() {
            let channel = &self.channels[index];
            if channel.role == Role::Lane && now.saturating_duration_since(channel.last_late_at) >= cooldown {
                self.close_lane(index);
            }
        }
    }

    /// Routes new messages for the lane's queues to ordinary channels again. Frees the channel if it is idle.
    pub(super) fn close_lane(&mut self, index: usize) {
        self.lanes.retain(|_, lane| *lane != index);
        if self.channels[index].is_idle() {
            self.channels[index].role = Role::Unused;
        }
    }
}
