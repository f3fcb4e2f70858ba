//! Storage and limits for delayed messages.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use tokio::time::Instant;

use crate::{Error, Result};

/// Delayed messages of a queue, ordered by due time and then by insertion.
pub(super) struct DelayQueue<T> {
    delayed: BTreeMap<Position, T>,
}

/// Due time and insertion number of a delayed message. Positions of different queues are comparable.
pub(super) type Position = (Instant, u64);

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// Delay of a deferral that asks for zero.
const ZERO_DEFERRAL_DELAY: Duration = Duration::from_secs(1);

/// The longest delay in RabbitMQ's delay levels: 388 days, which is 25 bits of seconds.
const MAX_LEVELS_DELAY: Duration = Duration::from_secs((1 << 25) - 1);

/// Replaces a zero delay, because a deferred job must always wait.
pub(super) fn deferral_delay(delay: Duration) -> Duration {
    if delay.is_zero() { ZERO_DEFERRAL_DELAY } else { delay }
}

/// Returns the end of a delay that begins now.
///
/// # Errors
///
/// [`Error::DelayTooLong`] if RabbitMQ can't delay a job that long.
pub(super) fn due_after(delay: Duration) -> Result<Instant> {
    if delay > MAX_LEVELS_DELAY {
        return Err(Error::DelayTooLong { delay, max: MAX_LEVELS_DELAY });
    }
    Ok(Instant::now() + delay)
}

impl<T> Default for DelayQueue<T> {
    fn default() -> Self {
        DelayQueue { delayed: BTreeMap::new() }
    }
}

impl<T> DelayQueue<T> {
    pub(super) fn insert(&mut self, due: Instant, item: T) {
        self.delayed.insert((due, NEXT_NUMBER.fetch_add(1, Relaxed)), item);
    }

    pub(super) fn insert_at(&mut self, position: Position, item: T) {
        self.delayed.insert(position, item);
    }

    /// Removes the items that `is_wanted` accepts, and returns them with their positions.
    pub(super) fn extract(&mut self, is_wanted: impl Fn(&T) -> bool) -> Self {
        let (delayed, kept) =
            std::mem::take(&mut self.delayed).into_iter().partition(|(_, item)| is_wanted(item));
        self.delayed = kept;
        DelayQueue { delayed }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.delayed.extend(other.delayed);
    }

    /// Removes the earliest item and returns it with its due time. Returns `None` if no item is due.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(Instant, T)> {
        let first = self.delayed.first_entry().filter(|first| first.key().0 <= now)?;
        let ((due, _), item) = first.remove_entry();
        Some((due, item))
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.delayed.first_key_value().map(|((due, _), _)| *due)
    }

    /// Makes all items due earlier, but not before `now`.
    pub(super) fn advance(&mut self, by: Duration, now: Instant) {
        let advance =
            |((due, number), item): (Position, T)| ((now + (due - now).saturating_sub(by), number), item);
        self.delayed = std::mem::take(&mut self.delayed).into_iter().map(advance).collect();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.delayed.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Position, &T)> {
        self.delayed.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_quorum_queue_holds_jobs_longer_than_a_classic_one() {
        let month = Duration::from_secs(30 * 86_400);
        assert!(due_after(12 * month).is_ok());
        assert!(due_after(13 * month).is_err());
    }
}
