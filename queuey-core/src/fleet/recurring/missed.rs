//! Catching up on missed scheduled runs. No I/O.

use std::time::Duration;

use super::recurrence::Recurrence;
use crate::clock;

/// Maximum number of missed runs that [`Missed::All`] fires.
const MAX_CATCH_UP_RUNS: usize = 100;

/// Maximum lateness of a run under [`Missed::Skip`]. Long enough for another worker to take over.
const SKIP_GRACE: Duration = Duration::from_secs(60);

/// Policy for scheduled runs that were due while no worker could fire them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Missed {
    /// Skips missed runs. The latest run still fires if it is at most a minute late.
    Skip,
    /// Fires only the latest missed run. This is the default.
    #[default]
    Latest,
    /// Fires the missed runs in order, at most the last 100.
    All,
}

/// A schedule's settings for missed runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CatchUp {
    pub(crate) missed: Missed,
    /// Maximum lateness of a run. `None` means no limit.
    pub(crate) within: Option<Duration>,
}

/// Decision to fire the run with a given due time, or to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Due {
    Fire(u64),
    /// Wait until the next run is due. `None` if there is no further run.
    Wait(Option<u64>),
}

impl CatchUp {
    /// Returns the run to fire now or the time to wait for, given that all runs up to `last` are done.
    ///
    /// `lag` is added to the allowed lateness, in milliseconds. It covers a previous leader whose time zone
    /// data made runs due later.
    pub(crate) fn due(self, rule: &Recurrence, last: u64, lag: u64, now: u64) -> Due {
        let (max_runs, within) = match self.missed {
            Missed::Skip => (1, Some(SKIP_GRACE)),
            Missed::Latest => (1, self.within),
            Missed::All => (MAX_CATCH_UP_RUNS, self.within),
        };
        let oldest = within.map_or(0, |within| now.saturating_sub(clock::millis(within).saturating_add(lag)));
        // The lateness limit is inclusive.
        let floor = last.max(oldest.saturating_sub(1));
        match oldest_of_recent_runs(rule, floor, now, max_runs) {
            Some(tick) => Due::Fire(tick),
            None => Due::Wait(rule.next_after(floor.max(now))),
        }
    }
}

/// Returns the oldest of the last `max_runs` runs in `(after, now]`, if any. The search window doubles
/// backwards from `now`, so that a long outage is as cheap as a short one.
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
    fn missed_runs_are_caught_up_according_to_the_policy() {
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
        // An hourly run is ten minutes late, which is too late for `Skip`.
        let hour = 60 * minute;
        assert_eq!(fired(Missed::Skip, None, hour, 0, hour + 10 * minute).0, [0; 0]);
        // A year without a worker.
        let year = 366 * 24 * hour;
        let (ticks, _) = fired(Missed::All, None, 100, 0, year);
        assert_eq!((ticks.len(), ticks[0], ticks[99]), (100, year - 9_900, year));
    }

    proptest! {
        #[test]
        fn all_fires_the_last_100_in_order(every in 1..5_000_u64, last in 0..100_000_u64, ahead in 0..1_000_000_u64) {
            let now = last + ahead;
            let (ticks, _) = fired(Missed::All, None, every, last, now);
            let first = (last / every + 1).max((now / every + 1).saturating_sub(100));
            prop_assert_eq!(ticks, (first..=now / every).map(|tick| tick * every).collect::<Vec<_>>());
            let (latest, _) = fired(Missed::Latest, None, every, last, now);
            prop_assert_eq!(latest, Some(now / every * every).filter(|tick| *tick > last).into_iter().collect::<Vec<_>>());
        }
    }
}
