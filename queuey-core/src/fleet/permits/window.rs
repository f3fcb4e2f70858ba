//! The sliding window of one limit, and the delays of the jobs that exceed the limit.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use super::message::LEASE;
use crate::Rate;

/// Longest deferral, as a power of two in seconds. Delays are powers of two, because each needs a delay queue.
const MAX_DELAY_EXPONENT: u32 = 12;

/// Longest deferral in seconds, unless a key has very many jobs. A higher rate applies to them within this time.
const USUAL_MAX_DELAY: u64 = 256;

/// Number of a key's jobs per second that may return only to be deferred again, before the delays grow further.
const MAX_RETURNS_PER_SECOND: u64 = 10;

/// Maximum time for which a queue's unused rate accumulates. It makes up for late requests.
pub(super) const MAX_CATCH_UP: Duration = Duration::from_millis(100);

/// Shortest time over which the use of a key's permits is compared with its deferred jobs.
const MIN_REVIEW_TIME: Duration = Duration::from_secs(4);

/// Maximum number of starts in any `period`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Quota {
    pub(super) count: usize,
    pub(super) period: Duration,
}

impl Quota {
    /// Returns the quota of the rate's whole period, which allows bursts.
    pub(super) fn whole(rate: Rate) -> Self {
        Quota { count: rate.count.get() as usize, period: Duration::from_secs(rate.seconds) }
    }

    /// Returns the smallest quota of the rate that lasts at least a second.
    pub(super) fn smallest(rate: Rate) -> Self {
        let count = u64::from(rate.count.get()).div_ceil(rate.seconds) as usize;
        Quota { count, period: rate.duration_of(count) }
    }
}

/// The permits of one limit that are in use.
#[derive(Default)]
pub(super) struct Window {
    /// Number of permits whose use is still unreported.
    pub(super) leased: usize,
    /// Number of permits in the shares of workers.
    pub(super) shared: usize,
    /// Times at which the used permits are free again, in ascending order.
    used: VecDeque<Instant>,
    /// Number of deferred jobs, by the second of their return and their priority.
    returning: BTreeMap<(u64, u8), usize>,
    /// Time of the last review of `returning`, and the number of permits granted since.
    review: Option<(Instant, usize)>,
}

impl Window {
    /// Returns `None` if a permit is free, otherwise the earliest time at which a permit may be free.
    pub(super) fn full_until(&mut self, quota: Quota, now: Instant) -> Option<Instant> {
        // Later times come from a former leader's wrong clock, or from a former rate.
        let latest = now + LEASE + quota.period;
        self.used.iter_mut().rev().take_while(|at| **at > latest).for_each(|at| *at = latest);
        self.used.drain(..self.freed_by(now));
        let excess = (self.single() + self.shared).checked_sub(quota.count)?;
        Some(self.used.get(excess).copied().unwrap_or(now + quota.period))
    }

    /// Returns the number of permits in use outside the shares.
    pub(super) fn single(&self) -> usize {
        self.leased + self.used.len()
    }

    /// Counts a new permit as leased.
    pub(super) fn lease(&mut self) {
        self.leased += 1;
        self.review = self.review.map(|(since, granted)| (since, granted + 1));
    }

    /// Frees `count` permits that were counted as used until `free_at`.
    pub(super) fn give_back(&mut self, count: usize, free_at: Instant) {
        let end = self.freed_by(free_at);
        self.used.drain(end.saturating_sub(count)..end);
    }

    /// Counts `count` permits as used until `free_at`.
    pub(super) fn add_used(&mut self, count: usize, free_at: Instant) {
        let first = self.freed_by(free_at);
        (first..first + count).for_each(|at| self.used.insert(at, free_at));
    }

    /// Chooses the delay in seconds for a job that finds the window full. `second` is `now` in whole seconds.
    ///
    /// A job gets a delay if, with twice that delay, a permit would be free before a job returns for it. The
    /// number of a job's deferrals therefore grows only with the logarithm of its wait, up to [`USUAL_MAX_DELAY`].
    pub(super) fn defer(&mut self, quota: Quota, priority: u8, now: Instant, second: u64) -> u64 {
        self.review(quota, now);
        let is_needed = |delay: &u64| {
            let returning = self.returning.range((second + 1, 0)..=(second + delay, u8::MAX));
            let jobs: usize =
                returning.filter(|((_, other), _)| *other >= priority).map(|(_, jobs)| jobs).sum();
            let (horizon, period) = (2 * delay - 1, quota.period.as_secs());
            let rest = Duration::from_secs(horizon % period) + Duration::from_millis(999);
            let permits = quota
                .count
                .saturating_mul((horizon / period) as usize)
                .saturating_add(self.freed_by(now + rest));
            jobs < permits || *delay >= USUAL_MAX_DELAY && (jobs as u64) < delay * MAX_RETURNS_PER_SECOND
        };
        let delay = (0..MAX_DELAY_EXPONENT).map(|exponent| 1 << exponent).find(is_needed);
        let delay = delay.unwrap_or(1 << MAX_DELAY_EXPONENT);
        *self.returning.entry((second + delay, priority)).or_default() += 1;
        delay
    }

    /// Forgets the past, and returns the number of remaining entries.
    pub(super) fn sweep(&mut self, now: Instant, second: u64) -> usize {
        self.used.drain(..self.freed_by(now));
        self.returning.retain(|(at, _), _| *at > second);
        self.single() + self.shared + self.returning.len()
    }

    /// Forgets the deferred jobs if at most half of the permits were used. Such jobs were purged or cancelled.
    fn review(&mut self, quota: Quota, now: Instant) {
        let (since, granted) = *self.review.get_or_insert((now, 0));
        if now - since >= MIN_REVIEW_TIME.max(2 * quota.period) {
            let periods = (now - since).div_duration_f64(quota.period) as usize;
            if granted <= quota.count.saturating_mul(periods) / 2 {
                self.returning.clear();
            }
            self.review = Some((now, 0));
        }
    }

    fn freed_by(&self, time: Instant) -> usize {
        self.used.partition_point(|at| *at <= time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_very_long_backlog_is_deferred_for_more_than_five_minutes() {
        let (mut window, now) = (Window::default(), Instant::now());
        let quota = Quota::whole("10/m".parse().unwrap());
        let delays: Vec<u64> = (0..50_000).map(|_| window.defer(quota, 0, now, 0)).collect();
        assert_eq!(delays[..1_000].iter().max(), Some(&256));
        assert_eq!(delays.last(), Some(&4_096));
    }
}
