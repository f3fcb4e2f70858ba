//! Remembers the messages that this process has settled, to detect duplicates.
//!
//! If an ack is lost with its connection, the broker redelivers the original, although the job is done or its
//! successor is already queued. Running or copying the original would duplicate the job, and each further
//! connection loss would multiply the copies.
//!
//! So each message carries a random nonce, which a redelivery copy shares with its original. A message whose
//! nonce and redelivery count were already settled is acked without running. The job id can't replace the
//! nonce, because two enqueues may use the same id.

use std::collections::VecDeque;

use parking_lot::Mutex;
use queuey_core::Envelope;

use crate::message::ReceivedHeaders;

/// Maximum number of remembered messages per queue. The oldest are forgotten.
const MAX_REMEMBERED: usize = 16_384;

/// Deduplication key of a message: its random `x-nonce` header and its redelivery count. Each enqueue gets a
/// new nonce. A job that is republished to raise its redelivery count keeps the nonce.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct MessageKey {
    pub(crate) nonce: i64,
    pub(crate) redeliveries: u32,
}

impl MessageKey {
    /// Builds the key from the message's nonce and redelivery count. Returns `None` if the nonce is missing.
    pub(crate) fn of(headers: &ReceivedHeaders, envelope: &Envelope) -> Option<Self> {
        Some(MessageKey { nonce: headers.nonce?, redeliveries: envelope.redeliveries })
    }
}

/// The keys of the messages of one queue that were settled last.
#[derive(Debug, Default)]
pub(crate) struct RecentlySettled {
    acked: Mutex<VecDeque<MessageKey>>,
}

impl RecentlySettled {
    /// Remembers a message that is done, or whose replacement the broker has confirmed.
    pub(super) fn remember(&self, key: MessageKey) {
        let mut keys = self.acked.lock();
        if keys.len() == MAX_REMEMBERED {
            keys.pop_front();
        }
        keys.push_back(key);
    }

    /// Returns `true` if a delivery is a duplicate: this message or a later copy of it was already settled.
    pub(crate) fn contains(&self, key: MessageKey, redelivered: bool) -> bool {
        // An operator may publish an old message once more. Its first delivery is always run.
        let may_be_left_over = redelivered || key.redeliveries > 0;
        let covers = |recently_settled: &MessageKey| {
            recently_settled.nonce == key.nonce && recently_settled.redeliveries >= key.redeliveries
        };
        may_be_left_over && self.acked.lock().iter().any(covers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn key(nonce: i64, redeliveries: u32) -> MessageKey {
        MessageKey { nonce, redeliveries }
    }

    #[test]
    fn a_settled_message_covers_its_originals_and_twins_but_no_later_copy_and_no_other_enqueue() {
        let recently_settled = RecentlySettled::default();
        assert!(!recently_settled.contains(key(1, 1), true));
        recently_settled.remember(key(1, 1));
        let table = [
            (key(1, 0), true, true),
            (key(1, 1), true, true),
            (key(1, 1), false, true),
            (key(1, 2), true, false),
            (key(1, 0), false, false),
            (key(2, 0), true, false),
        ];
        for (key, redelivered, expected) in table {
            assert_eq!(recently_settled.contains(key, redelivered), expected, "{key:?} {redelivered}");
        }
    }

    #[test]
    fn the_oldest_messages_are_forgotten() {
        let recently_settled = RecentlySettled::default();
        (0..=MAX_REMEMBERED as i64).for_each(|nonce| recently_settled.remember(key(nonce, 0)));
        assert_eq!(recently_settled.acked.lock().len(), MAX_REMEMBERED);
        assert!(!recently_settled.contains(key(0, 0), true) && recently_settled.contains(key(1, 0), true));
    }
}
