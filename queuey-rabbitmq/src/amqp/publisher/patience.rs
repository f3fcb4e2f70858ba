//! How long a caller waits: `publish_timeout` of the time in which the broker takes messages, or `blocked_timeout` at one
//! stretch in which it does not. Pure.

use std::time::{Duration, Instant};

/// Since when a caller waits.
#[derive(Debug, Clone, Copy)]
pub(super) struct Began {
    at: Instant,
    /// For how long the broker had taken messages by then.
    open_for: Duration,
}

/// The time in which the broker takes messages, and in which it does not.
#[derive(Debug, Clone)]
pub(super) struct Patience {
    publish_timeout: Duration,
    blocked_timeout: Option<Duration>,
    open_for: Duration,
    blocked_since: Option<Instant>,
    told: Instant,
}

impl Patience {
    pub(super) fn new(publish_timeout: Duration, blocked_timeout: Option<Duration>, now: Instant) -> Self {
        Patience {
            publish_timeout,
            blocked_timeout,
            open_for: Duration::ZERO,
            blocked_since: None,
            told: now,
        }
    }

    /// Takes in whether the broker takes no messages at present.
    pub(super) fn tell(&mut self, now: Instant, blocked: bool) {
        if self.blocked_since.is_none() {
            self.open_for += now.saturating_duration_since(self.told);
        }
        self.told = now;
        self.blocked_since = blocked.then(|| self.blocked_since.unwrap_or(now));
    }

    /// A caller begins to wait.
    pub(super) fn begin(&self, now: Instant) -> Began {
        Began { at: now, open_for: self.open_for }
    }

    /// Whether a caller has waited for long enough.
    pub(super) fn is_over(&self, began: Began) -> bool {
        match self.blocked_since {
            Some(since) => self
                .blocked_timeout
                .is_some_and(|limit| self.told.saturating_duration_since(since.max(began.at)) >= limit),
            None => self.open_for.saturating_sub(began.open_for) >= self.publish_timeout,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_the_time_in_which_the_broker_takes_messages_counts_and_an_alarm_has_its_own() {
        let start = Instant::now();
        let mut patience = Patience::new(10 * SECOND, Some(5 * SECOND), start);
        let first = patience.begin(start);
        patience.tell(start + 9 * SECOND, true);
        assert!(!patience.is_over(first));
        patience.tell(start + 13 * SECOND, false);
        assert!(!patience.is_over(first), "four seconds of alarm are not too long");
        patience.tell(start + 14 * SECOND, true);
        let second = patience.begin(start + 16 * SECOND);
        patience.tell(start + 19 * SECOND, true);
        assert!(patience.is_over(first) && !patience.is_over(second));
        patience.tell(start + 21 * SECOND, true);
        assert!(patience.is_over(second));
    }

    #[test]
    fn an_alarm_can_be_waited_out_or_end_a_call_at_once() {
        let start = Instant::now();
        for (timeout, over) in [(None, false), (Some(Duration::ZERO), true)] {
            let mut patience = Patience::new(SECOND, timeout, start);
            patience.tell(start, true);
            let began = patience.begin(start);
            patience.tell(start + Duration::from_secs(3600), true);
            assert_eq!(patience.is_over(began), over);
        }
    }
}
