//! Decides how long a job waits for the lock of its unique key, in its worker and on the broker. Pure.
//!
//! Most transactions are short, so a job first waits in its worker. After one such wait has failed, a transaction may
//! have locked many keys for long. Single jobs then probe whether waiting works again, and all others leave at once.

use std::time::Duration;

use tokio::time::Instant;

/// Time between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Limits of the delay of a job whose key stays locked.
const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(32);

/// Time between the returns of two such jobs. Jobs that return faster than the workers pass them on would fill their queue.
const RETURN_GAP: Duration = Duration::from_millis(40);

/// The results of the waits of one store, or of a single layer.
#[derive(Default)]
pub(super) struct Patience {
    /// `None` unless the latest wait has failed.
    next_probe: Option<Instant>,
    /// Time until which the postponed jobs use up the pace of [`RETURN_GAP`].
    booked_until: Option<Instant>,
}

impl Patience {
    /// Returns `true` if a job may wait for its key now.
    pub(super) fn allows_wait(&mut self, now: Instant) -> bool {
        let Some(next_probe) = &mut self.next_probe else { return true };
        let is_due = now >= *next_probe;
        if is_due {
            *next_probe = now + PROBE_INTERVAL;
        }
        is_due
    }

    pub(super) fn record_wait(&mut self, has_succeeded: bool, now: Instant) {
        self.next_probe = (!has_succeeded).then(|| now + PROBE_INTERVAL);
    }

    /// Returns the time for which the next job leaves its queue. It is a power of two, because each delay may need a queue of its own.
    pub(super) fn next_delay(&mut self, now: Instant) -> Duration {
        let booked = self.booked_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        let booked = (booked + RETURN_GAP).min(MAX_DELAY);
        self.booked_until = Some(now + booked);
        Duration::from_secs(booked.max(MIN_DELAY).as_secs().next_power_of_two())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_failed_wait_only_probes_wait_until_one_succeeds() {
        let mut patience = Patience::default();
        let now = Instant::now();
        assert!(patience.allows_wait(now) && patience.allows_wait(now));
        patience.record_wait(false, now);
        let allowed =
            [0, 4, 5, 5, 10].map(|seconds| patience.allows_wait(now + Duration::from_secs(seconds)));
        assert_eq!(allowed, [false, false, true, false, true]);
        patience.record_wait(true, now);
        assert!(patience.allows_wait(now) && patience.allows_wait(now));
    }

    #[test]
    fn the_delay_grows_with_the_number_of_postponed_jobs_and_shrinks_after_them() {
        let mut patience = Patience::default();
        let now = Instant::now();
        let delays = Vec::from_iter((0..2_000).map(|_| patience.next_delay(now).as_secs()));
        assert_eq!([0, 48, 49, 199, 1_999].map(|job| delays[job]), [1, 1, 2, 8, 32]);
        assert_eq!(patience.next_delay(now + MAX_DELAY), MIN_DELAY);
    }
}
