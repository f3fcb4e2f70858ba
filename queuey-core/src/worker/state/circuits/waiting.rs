//! The jobs that one circuit has turned away. They return after a delay, and may be turned away again.

use std::time::Duration;

use tokio::time::Instant;

/// Longest delay of a job in a small backlog. It bounds the time from the end of a pause to the next try.
const MAX_USUAL_DELAY: Duration = Duration::from_secs(32);

/// Time between the returns of two jobs in a large backlog. Faster returns would crowd out other types.
const RETURN_GAP: Duration = Duration::from_millis(10);

/// Longest delay of a job in a large backlog.
const MAX_DELAY: Duration = Duration::from_secs(512);

pub(super) struct WaitingJobs {
    /// Time until which the jobs use up the pace of [`RETURN_GAP`].
    booked_until: Instant,
    oldest: Option<Oldest>,
}

/// The job that has waited longest. It counts only until its return, because another worker may then run it.
#[derive(Clone, Copy)]
struct Oldest {
    since_ms: u64,
    returns_at: Instant,
}

impl WaitingJobs {
    pub(super) fn new(now: Instant) -> Self {
        WaitingJobs { booked_until: now, oldest: None }
    }

    /// Adds a job that has waited from `since_ms` on, and returns its delay.
    pub(super) fn add(&mut self, since_ms: u64, pause: Duration, now: Instant, coin: bool) -> Duration {
        let booked = MAX_DELAY.min(self.booked_until.saturating_duration_since(now) + RETURN_GAP);
        self.booked_until = now + booked;
        let usual = pause.min(MAX_USUAL_DELAY);
        let longest = usual.max(booked);
        // The jobs of a burst should not all return together.
        let delay = round_down(if coin { longest / 2 } else { longest });
        if self.oldest_since_ms(now).is_none_or(|oldest_ms| since_ms <= oldest_ms) {
            self.oldest = Some(Oldest { since_ms, returns_at: now + delay });
        }
        delay
    }

    pub(super) fn oldest_since_ms(&self, now: Instant) -> Option<u64> {
        self.oldest.filter(|oldest| now < oldest.returns_at).map(|oldest| oldest.since_ms)
    }
}

/// Rounds down to a power of two of seconds, and to at least one second, because each delay may need its own delay queue.
fn round_down(delay: Duration) -> Duration {
    let exponent = delay.as_secs().max(1).ilog2();
    Duration::from_secs(1 << exponent)
}
