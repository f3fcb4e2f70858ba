//! Decides at which due time a poll starts. Pure: the time is an argument.
//!
//! A poll usually starts at the beginning. While an old snapshot keeps many dead rows there, most polls start at the *position*
//! instead: the oldest row that the previous poll has found, or shortly before that poll. A row is due from its insert, so only
//! a *full* poll finds the rows of a longer transaction.

use std::time::Duration;

use queuey_core::store::sql_millis as millis;
use tokio::time::Instant;

use crate::table::outbox::dead_rows::{DeadRows, MANY};

/// Time between the insert and the commit of a row within which each poll finds the row.
const MARGIN_MS: i64 = 1_000;

/// Time between two full polls for each dead row. That is about fifty times what reading the row takes.
const INTERVAL_PER_DEAD_ROW: Duration = Duration::from_micros(10);

/// Limits of the time between two full polls.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_INTERVAL: Duration = Duration::from_secs(10);

/// Number of polls after which the dead rows are counted again, while they are few. They slow only a relay that polls often.
const POLLS_PER_COUNT: u32 = 30;

/// The position of a relay's main task.
#[derive(Default)]
pub(super) struct Position {
    /// `None` while each poll is a full one.
    burden: Option<Burden>,
    due_at: Option<i64>,
    full_poll_at: Option<Instant>,
    /// True if a poll since the last full one may have missed rows.
    may_have_missed: bool,
    polls_until_count: u32,
}

/// The result of a count that has found many dead rows.
#[derive(Clone, Copy)]
struct Burden {
    interval: Duration,
    /// The time of the count, by the database's clock and by this one.
    database_time: i64,
    counted_at: Instant,
}

impl Position {
    /// Returns `true` while the polls must pass or skip many dead rows.
    pub(super) fn is_burdened(&self) -> bool {
        self.burden.is_some()
    }

    pub(super) fn needs_count(&self) -> bool {
        self.burden.is_some() || self.polls_until_count == 0
    }

    /// Notes a count. Returns `true` if the polls start at the position from now on.
    pub(super) fn on_count(&mut self, dead: &DeadRows, now: Instant) -> bool {
        let interval = INTERVAL_PER_DEAD_ROW.saturating_mul(dead.count.try_into().unwrap_or(u32::MAX));
        let interval = interval.clamp(MIN_INTERVAL, MAX_INTERVAL);
        self.polls_until_count = POLLS_PER_COUNT;
        self.burden =
            (dead.count >= MANY).then_some(Burden { interval, database_time: dead.now, counted_at: now });
        self.burden.is_some()
    }

    /// Returns the due time at which a poll starts, or `None` for a full poll.
    pub(super) fn start(&self, now: Instant) -> Option<i64> {
        let is_full = self.next_full_poll().is_none_or(|at| now >= at);
        if is_full { None } else { self.due_at }
    }

    /// Notes a poll that has begun at `polled_at` and read `from` a due time, with the due time of its oldest row.
    pub(super) fn on_poll(&mut self, from: Option<i64>, oldest: Option<i64>, polled_at: Instant) {
        self.may_have_missed = from.is_some();
        self.polls_until_count = self.polls_until_count.saturating_sub(1);
        if from.is_none() {
            self.full_poll_at = Some(polled_at);
        }
        self.due_at = self.burden.map(|burden| {
            let time = burden.database_time + millis(polled_at - burden.counted_at)
                - millis(burden.counted_at - polled_at);
            oldest.unwrap_or(i64::MAX).min(time - MARGIN_MS)
        });
    }

    /// Returns the longest pause before the next poll. A notification may have been for a row before the position.
    pub(super) fn pause(&self, now: Instant) -> Duration {
        if self.may_have_missed {
            self.next_full_poll().map_or(Duration::ZERO, |at| at - now)
        } else {
            Duration::MAX
        }
    }

    fn next_full_poll(&self) -> Option<Instant> {
        Some(self.full_poll_at? + self.burden?.interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polls_start_at_the_position_only_behind_many_dead_rows_and_between_full_polls() {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let poll = |position: &mut Position, ms, oldest| {
            let from = position.start(at(ms));
            position.on_poll(from, oldest, at(ms));
            from
        };
        let position = &mut Position::default();
        position.on_count(&DeadRows { count: MANY - 1, now: 50_000 }, at(0));
        assert_eq!([poll(position, 0, None), poll(position, 10, None)], [None, None]);
        assert_eq!(position.pause(at(10)), Duration::MAX);
        for _ in 2..POLLS_PER_COUNT {
            assert!(!position.needs_count());
            poll(position, 10, None);
        }
        assert!(position.needs_count());

        position.on_count(&DeadRows { count: 200_000, now: 50_100 }, at(100));
        assert_eq!(poll(position, 100, Some(7)), None);
        assert_eq!(poll(position, 200, None), Some(7));
        assert_eq!(poll(position, 300, Some(50_250)), Some(49_201));
        assert_eq!(position.pause(at(400)), Duration::from_millis(1_700));
        assert_eq!([poll(position, 2_099, None), poll(position, 2_100, None)], [Some(49_301), None]);
        assert_eq!(position.pause(at(2_100)), Duration::MAX);
    }
}
