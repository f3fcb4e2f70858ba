//! Limits for the unconfirmed publishes of one channel. No I/O.

use std::collections::HashSet;

use uuid::Uuid;

/// Maximum number of unconfirmed messages on a channel.
///
/// The broker gives a channel credit for 400 messages to a queue, and renews it in steps of 200. Without
/// credit, the broker stops reading the whole connection. With a higher limit, one stalled queue could block
/// all channels.
pub(super) const MAX_IN_FLIGHT_MESSAGES: usize = 200;

/// Maximum total body size of the unconfirmed messages on a channel.
const MAX_IN_FLIGHT_BYTES: usize = 1024 * 1024;

/// Body size above which a message must be alone on its channel.
pub(super) const LARGE_BODY_BYTES: usize = 64 * 1024;

/// The properties of a message that decide whether it can share a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Footprint {
    pub(super) id: Uuid,
    pub(super) bytes: usize,
    /// True if the message isn't a job. The broker may close the channel because of such a message.
    pub(super) is_foreign: bool,
}

/// Count, size and ids of the unconfirmed messages on a channel.
#[derive(Debug, Default)]
pub(super) struct ChannelLoad {
    messages: usize,
    bytes: usize,
    /// Job ids in flight. A second copy of a job must wait, because their returns would look identical.
    ids: HashSet<Uuid>,
    /// True while a message is in flight that must be alone on the channel.
    closed: bool,
}

impl Footprint {
    /// Returns true for a large message or one that isn't a job. Such a message must be the only unconfirmed
    /// publish on its channel.
    fn needs_own_channel(&self) -> bool {
        self.is_foreign || self.bytes > LARGE_BODY_BYTES
    }
}

impl ChannelLoad {
    /// Returns true if the message can be published now. Any message fits on an empty channel.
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

    /// Returns true if the channel can be shared and is below its message limit.
    pub(super) fn has_room(&self) -> bool {
        !self.closed && self.messages < MAX_IN_FLIGHT_MESSAGES
    }

    /// Returns the number of unconfirmed messages.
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

    /// Returns the sizes of the groups that fit on a channel, if each group is confirmed before the next.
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
    fn in_flight_messages_are_limited_by_count_and_bytes() {
        assert_eq!(sizes((0..500).map(|_| footprint(0))), [200, 200, 100]);
        assert_eq!(sizes((0..40).map(|_| footprint(60_000))), [17, 17, 6]);
    }

    #[test]
    fn large_and_foreign_messages_are_published_alone() {
        assert_eq!(sizes([0, 0, 70_000, 0, 2_000_000, 70_000].map(footprint)), [2, 1, 1, 1, 1]);
        let foreign = Footprint { is_foreign: true, ..footprint(0) };
        assert_eq!(sizes([footprint(0), foreign, footprint(0), footprint(0)]), [1, 1, 2]);
    }

    #[test]
    fn two_copies_of_a_job_are_not_in_flight_at_once() {
        let twin = footprint(0);
        assert_eq!(sizes([footprint(0), twin, footprint(0), twin, footprint(0)]), [3, 2]);
    }

    #[test]
    fn a_confirm_frees_capacity() {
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
