//! Decides the prefetch of a scan's consumers, and the reach of its acks. No I/O.

/// Maximum number of successive consumers in a scan. The broker requeues in order for at most 32 consumers.
pub(super) const MAX_WINDOWS: usize = 30;

/// Prefetch of a scan's first consumer: enough for most queues, and small enough for large messages.
pub(super) const FIRST_WINDOW_SIZE: u16 = 1_000;

/// Prefetch of the first consumers if each prefetched job gains a redelivery. A scan that stops at its first job then
/// spares all others.
pub(super) const CAUTIOUS_WINDOW_SIZES: [u16; 5] = [1, 9, 40, 200, FIRST_WINDOW_SIZE];

/// Target for the memory of the messages that each consumer after the first prefetches.
pub(crate) const MAX_WINDOW_BYTES: u64 = 32 * 1024 * 1024;

/// Approximate memory of a prefetched dead letter besides its body: properties, headers and lapin's `Delivery`.
const MESSAGE_OVERHEAD_BYTES: u64 = 2_048;

/// Returns the prefetch of the next consumer, after `windows` consumers and with `unread` messages to go.
///
/// A queue that is too long for the remaining windows gets larger ones, of which only the bodies meet the target.
pub(super) fn next_window_size(windows: usize, unread: u64, average_body_bytes: u64) -> u16 {
    let within_target = MAX_WINDOW_BYTES / (average_body_bytes + MESSAGE_OVERHEAD_BYTES);
    let needed = unread.div_ceil(MAX_WINDOWS.saturating_sub(windows).max(1) as u64);
    let size = within_target.max(needed).min(MAX_WINDOW_BYTES / average_body_bytes.max(1));
    u16::try_from(size).unwrap_or(u16::MAX).max(FIRST_WINDOW_SIZE)
}

/// Returns how many of the first delivery tags follow `last` without a gap.
pub(super) fn count_following(last: u64, tags: &[u64]) -> usize {
    (last + 1..).zip(tags).take_while(|(next, tag)| next == *tag).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of messages that a scan misses, and the size of its largest window.
    fn scan(messages: u64, body_bytes: u64) -> (u64, u16) {
        let first = (messages.saturating_sub(FIRST_WINDOW_SIZE.into()), FIRST_WINDOW_SIZE);
        (1..MAX_WINDOWS).fold(first, |(unread, largest), windows| {
            let size = next_window_size(windows, unread, body_bytes);
            (unread.saturating_sub(size.into()), largest.max(size))
        })
    }

    #[test]
    fn a_common_ack_passes_no_kept_message() {
        let batches: [(u64, &[u64]); 5] =
            [(0, &[1, 2, 3]), (3, &[4, 5, 7]), (5, &[8, 9]), (0, &[2, 1]), (0, &[])];
        assert_eq!(batches.map(|(last, tags)| count_following(last, tags)), [3, 2, 0, 0, 0]);
    }

    #[test]
    fn a_window_of_small_messages_counts_their_headers() {
        assert_eq!(scan(100_000, 0), (0, 16_384));
        assert_eq!(scan(400_000, 256), (0, 14_563));
    }

    #[test]
    fn a_long_queue_gets_the_windows_that_it_needs() {
        assert_eq!(scan(1_000_000, 256), (0, 34_449));
        assert_eq!(scan(1_901_515, 256), (0, u16::MAX));
        assert_eq!(scan(2_000_000, 256), (98_485, u16::MAX));
    }

    #[test]
    fn large_bodies_limit_a_window_even_if_the_queue_is_long() {
        assert_eq!(scan(1_000_000, 16 * 1_024).1, 2_048);
        assert_eq!(scan(1_000_000, 1_024 * 1_024).1, FIRST_WINDOW_SIZE);
    }
}
