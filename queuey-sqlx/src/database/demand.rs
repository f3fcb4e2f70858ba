//! Finds the connections that a pool has not needed for its `idle_timeout`. Pure: the time is an argument.
//!
//! sqlx uses its idle connections in turn. One poll a second therefore keeps all of them from ever reaching that timeout.

use std::{mem, time::Duration};

use tokio::time::Instant;

/// Number of connections that stay open. The start and the end of a job each use one.
const MIN_KEPT: u32 = 2;

/// The state and the settings of a pool.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    /// Number of connections, including those that are being opened.
    pub(super) open: u32,
    pub(super) idle: u32,
    pub(super) min_connections: u32,
    pub(super) idle_timeout: Option<Duration>,
}

/// The demand for connections during the current period.
#[derive(Default)]
pub(super) struct Demand {
    /// `None` before the first sample.
    since: Option<Instant>,
    peak: u32,
}

impl Demand {
    /// Notes a sample, and returns the number of connections to close. `in_upkeep` of the busy connections don't count as
    /// demand, because upkeep can wait for its turn.
    pub(super) fn sample(&mut self, usage: Usage, in_upkeep: u32, now: Instant) -> u32 {
        let Some(period) = usage.idle_timeout else { return 0 };
        self.peak = self.peak.max(usage.open.saturating_sub(usage.idle + in_upkeep));
        if now - *self.since.get_or_insert(now) < period {
            return 0;
        }
        self.since = Some(now);
        let needed = mem::take(&mut self.peak).max(usage.min_connections).max(MIN_KEPT);
        usage.open.saturating_sub(needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_keeps_the_peak_of_a_period_without_its_upkeep() {
        let began = Instant::now();
        let mut demand = Demand::default();
        let mut sample = |seconds, open, busy, in_upkeep| {
            let idle_timeout = Some(Duration::from_secs(30));
            let usage = Usage { open, idle: open - busy, min_connections: 0, idle_timeout };
            demand.sample(usage, in_upkeep, began + Duration::from_secs(seconds))
        };
        assert_eq!([sample(0, 10, 1, 0), sample(10, 10, 7, 1), sample(29, 10, 1, 1)], [0; 3]);
        assert_eq!(sample(30, 10, 1, 1), 4);
        assert_eq!([sample(40, 6, 4, 4), sample(60, 6, 1, 1), sample(90, 2, 1, 1)], [0, 4, 0]);
    }
}
