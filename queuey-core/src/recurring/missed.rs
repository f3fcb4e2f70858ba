//! What becomes of ticks that nobody fired in time. Pure.

use std::time::Duration;

use super::recurrence::Recurrence;
use crate::clock;

/// How many missed ticks are made up for with [`Missed::All`].
const MAX_CATCH_UP_RUNS: usize = 100;

/// With [`Missed::Skip`] a tick still counts as fired in time after this long: as long as another worker may need to take over.
const SKIP_GRACE: Duration = Duration::from_secs(60);

/// What becomes of the ticks that no worker was there to fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Missed {
    /// They are left out, but for one within the last minute.
    Skip,
    /// The latest of them is fired, the others are left out.
    #[default]
    Latest,
    /// All are fired, one after the other: the last hundred at most.
    All,
}

/// What is made up for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CatchUp {
    pub(crate) missed: Missed,
    /// How late a tick may be fired.
    pub(crate) within: Option<Duration>,
}

/// What a schedule has to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    Fire(u64),
    /// Nothing before this instant, where there is one.
    Wait(Option<u64>),
}

impl CatchUp {
    /// The tick to fire now, given the last one that was. If the leader before this one fires later by `lag` milliseconds, a tick may be
    /// late by as much more.
    pub(crate) fn due(self, rule: &Recurrence, last: u64, lag: u64, now: u64) -> Due {
        let (max_runs, within) = match self.missed {
            Missed::Skip => (1, Some(SKIP_GRACE)),
            Missed::Latest => (1, self.within),
            Missed::All => (MAX_CATCH_UP_RUNS, self.within),
        };
        let oldest = within.map_or(0, |within| now.saturating_sub(clock::millis(within).saturating_add(lag)));
        // A tick that is as late as allowed still counts.
        let floor = last.max(oldest.saturating_sub(1));
        match oldest_of_recent_runs(rule, floor, now, max_runs) {
            Some(tick) => Due::Fire(tick),
            None => Due::Wait(rule.next_after(floor.max(now))),
        }
    }
}

/// The first of the last `most` ticks after one instant and up to another. It looks back ever farther, so that a long time
/// without a worker costs no more than a short one.
fn oldest_of_recent_runs(rule: &Recurrence, after: u64, now: u64, max_runs: usize) -> Option<u64> {
    let mut lookback_ms = 1_000;
    loop {
        let from = after.max(now.saturating_sub(lookback_ms));
        let ticks = std::iter::successors(rule.next_after(from), |tick| rule.next_after(*tick));
        let ticks: Vec<u64> = ticks.take_while(|tick| *tick <= now).collect();
        if from == after || ticks.len() >= max_runs {
            return ticks.get(ticks.len().saturating_sub(max_runs)).copied();
        }
        lookback_ms = lookback_ms.saturating_mul(2);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn fired(
        missed: Missed,
        within: Option<u64>,
        every: u64,
        last: u64,
        now: u64,
    ) -> (Vec<u64>, Option<u64>) {
        let (catch_up, rule) =
            (CatchUp { missed, within: within.map(Duration::from_millis) }, Recurrence::Every(every));
        let (mut last, mut fired) = (last, Vec::new());
        loop {
            match catch_up.due(&rule, last, 0, now) {
                Due::Fire(tick) => fired.push(tick),
                Due::Wait(until) => return (fired, until),
            }
            last = *fired.last().unwrap();
        }
    }

    #[test]
    fn what_was_missed_is_made_up_for_as_asked() {
        let minute = 60_000;
        for (missed, within, last, now, expected) in [
            // In time.
            (Missed::Latest, None, 0, minute, vec![minute]),
            (Missed::Latest, None, minute, 2 * minute - 1, vec![]),
            // Ten were missed.
            (Missed::Skip, None, 0, 10 * minute + 1, vec![10 * minute]),
            (Missed::Latest, None, 0, 10 * minute + 1, vec![10 * minute]),
            (Missed::All, None, 7 * minute, 10 * minute, vec![8 * minute, 9 * minute, 10 * minute]),
            (Missed::All, Some(minute), 0, 10 * minute, vec![9 * minute, 10 * minute]),
            (Missed::Latest, Some(10), 0, 10 * minute + 11, vec![]),
            (Missed::Latest, Some(10), 0, 10 * minute + 10, vec![10 * minute]),
            // A clock that was set back fires nothing again.
            (Missed::All, None, 10 * minute, 5 * minute, vec![]),
        ] {
            let (ticks, until) = fired(missed, within, minute, last, now);
            assert_eq!(ticks, expected, "{missed:?} {within:?} {last} {now}");
            assert_eq!(until, Some((last.max(now) / minute + 1) * minute));
        }
        // Ten minutes were missed of a schedule that comes round each hour: too late for one that skips.
        let hour = 60 * minute;
        assert_eq!(fired(Missed::Skip, None, hour, 0, hour + 10 * minute).0, [0; 0]);
        // A year without a worker.
        let year = 366 * 24 * hour;
        let (ticks, _) = fired(Missed::All, None, 100, 0, year);
        assert_eq!((ticks.len(), ticks[0], ticks[99]), (100, year - 9_900, year));
    }

    proptest! {
        #[test]
        fn all_are_the_last_hundred_in_order(every in 1..5_000_u64, last in 0..100_000_u64, ahead in 0..1_000_000_u64) {
            let now = last + ahead;
            let (ticks, _) = fired(Missed::All, None, every, last, now);
            let first = (last / every + 1).max((now / every + 1).saturating_sub(100));
            prop_assert_eq!(ticks, (first..=now / every).map(|tick| tick * every).collect::<Vec<_>>());
            let (latest, _) = fired(Missed::Latest, None, every, last, now);
            prop_assert_eq!(latest, Some(now / every * every).filter(|tick| *tick > last).into_iter().collect::<Vec<_>>());
        }
    }
}
