//! How much is under way on a channel, and what fits beside it. Pure.

use std::collections::HashSet;

use uuid::Uuid;

/// The most messages under way. The broker lets a channel have 400 messages that a queue has not taken, grants the next
/// 200 when it has 200 of them, and then reads no more from the whole connection: what is under way to a queue that takes
/// nothing must stay below that, or no other channel gets through.
pub(super) const MAX_IN_FLIGHT_MESSAGES: usize = 200;

/// The most bytes under way, bodies only.
const MAX_IN_FLIGHT_BYTES: usize = 1024 * 1024;

/// A body above this has the channel for itself.
pub(super) const LARGE_BODY_BYTES: usize = 64 * 1024;

/// What matters of a message to those beside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Footprint {
    pub(super) id: Uuid,
    pub(super) bytes: usize,
    /// It is no job, so that the broker may find anything wrong with it.
    pub(super) is_foreign: bool,
}

/// How much is under way, and of what.
#[derive(Debug, Default)]
pub(super) struct ChannelLoad {
    messages: usize,
    bytes: usize,
    /// Two copies of a job are not under way at once: the return of one could not be told from that of the other.
    ids: HashSet<Uuid>,
    /// Nothing may be beside what is under way.
    closed: bool,
}

impl Footprint {
    fn needs_own_channel(&self) -> bool {
        self.is_foreign || self.bytes > LARGE_BODY_BYTES
    }
}

impl ChannelLoad {
    /// Whether there is room for a message.
    pub(super) fn fits(&self, footprint: &Footprint) -> bool {
        let beside = || {
            self.has_room()
                && !footprint.needs_own_channel()
                && self.bytes + footprint.bytes <= MAX_IN_FLIGHT_BYTES
                && !self.ids.contains(&footprint.id)
        };
        self.messages == 0 || beside()
    }

    pub(super) fn add(&mut self, footprint: &Footprint) {
        self.ids.insert(footprint.id);
        self.messages += 1;
        self.bytes += footprint.bytes;
        self.closed |= footprint.needs_own_channel();
    }

    pub(super) fn remove(&mut self, footprint: &Footprint) {
        self.ids.remove(&footprint.id);
        self.messages -= 1;
        self.bytes -= footprint.bytes;
        self.closed &= self.messages > 0;
    }

    /// Whether a small message would find room.
    pub(super) fn has_room(&self) -> bool {
        !self.closed && self.messages < MAX_IN_FLIGHT_MESSAGES
    }

    pub(super) fn messages(&self) -> usize {
        self.messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn footprint(bytes: usize) -> Footprint {
        Footprint { id: Uuid::now_v7(), bytes, is_foreign: false }
    }

    /// How many find room at a time, where all that is under way is confirmed before there are more.
    fn sizes(all: impl IntoIterator<Item = Footprint>) -> Vec<usize> {
        let mut all = all.into_iter().peekable();
        let mut sizes = Vec::new();
        while all.peek().is_some() {
            let mut load = ChannelLoad::default();
            while let Some(footprint) = all.next_if(|footprint| load.fits(footprint)) {
                load.add(&footprint);
            }
            sizes.push(load.messages);
        }
        sizes
    }

    #[test]
    fn what_is_under_way_is_bounded_in_number_and_in_bytes() {
        assert_eq!(sizes((0..500).map(|_| footprint(0))), [200, 200, 100]);
        assert_eq!(sizes((0..40).map(|_| footprint(60_000))), [17, 17, 6]);
    }

    #[test]
    fn a_large_message_and_one_that_is_no_job_go_alone() {
        assert_eq!(sizes([0, 0, 70_000, 0, 2_000_000, 70_000].map(footprint)), [2, 1, 1, 1, 1]);
        let foreign = Footprint { is_foreign: true, ..footprint(0) };
        assert_eq!(sizes([footprint(0), foreign, footprint(0), footprint(0)]), [1, 1, 2]);
    }

    #[test]
    fn two_copies_of_a_job_are_not_under_way_at_once() {
        let twin = footprint(0);
        assert_eq!(sizes([footprint(0), twin, footprint(0), twin, footprint(0)]), [3, 2]);
    }

    #[test]
    fn what_is_confirmed_leaves_its_room() {
        let (mut load, all) = (ChannelLoad::default(), [70_000, 0, 0].map(footprint));
        load.add(&all[0]);
        assert!(!load.has_room() && !load.fits(&all[1]));
        load.remove(&all[0]);
        load.add(&all[1]);
        assert!(load.has_room() && load.fits(&all[2]) && !load.fits(&all[1]) && !load.fits(&all[0]));
        load.remove(&all[1]);
        assert_eq!((load.messages, load.bytes, load.ids.len(), load.closed), (0, 0, 0, false));
    }
}
