//! Decides how long a job waits for the lock of its unique key, in its worker and on the broker. Pure.
//!
//! Most transactions are short, so a job first waits in its worker. After one such wait has failed, a transaction may
//! have locked many keys for long. Single jobs then probe whether waiting works again, and all others leave at once.

use std::time::Duration;

use tokio::time::Instant;

/// Time between two probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Limits of the delay of a job whose key stays locked.
const MIN_DELAY_SECONDS: u64 = 1;
const MAX_DELAY_SECONDS: u64 = 8;

/// Age of such a job, as a multiple of its delay.
const AGE_PER_DELAY: u64 = 8;

/// The results of one layer's waits.
#[derive(Default)]
pub(super) struct Patience {
    /// `None` unless the latest wait has failed.
    next_probe: Option<Instant>,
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
}

/// Returns the time for which a job leaves its queue. It is a power of two, because each delay may need a queue of its own.
pub(super) fn delay_at(age: Duration) -> Duration {
    let seconds = (age.as_secs() / AGE_PER_DELAY).clamp(MIN_DELAY_SECONDS, MAX_DELAY_SECONDS);
    Duration::from_secs(1 << seconds.ilog2())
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
    fn the_delay_grows_with_the_age() {
        let delays = [0, 15, 16, 31, 32, 86_400].map(|age| delay_at(Duration::from_secs(age)).as_secs());
        assert_eq!(delays, [1, 1, 2, 2, 4, 8]);
    }
}
