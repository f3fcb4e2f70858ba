//! Rates, and the rate limiter of workers and replays.
//!
//! The limiter takes the current time as an argument. Existing rate-limiting crates have their own clocks,
//! which don't follow tokio's paused clock in tests.

use std::{fmt, num::NonZeroU32, str::FromStr, time::Duration};

use queuey_syntax::rate::{format_period, parse};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use tokio::time::Instant;

/// A number of jobs in a period of up to a day: `50/s`, `100/m`, `100/15m`, `10/h` or `10000/d`.
///
/// The leader of a shared rate tracks about a million starts within their periods, and beyond that the queue waits. A job above
/// its key's rate is delayed by whole seconds, so a third of a rate with a period of a few seconds can stay unused. A redelivered
/// job runs without a permit if the broker refuses the copy that counts its redelivery.
///
/// ```
/// let rate: queuey::queue_settings::Rate = "100/m".parse()?;
/// assert_eq!(rate.to_string(), "100/m");
/// # Ok::<(), String>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rate {
    pub(crate) count: NonZeroU32,
    pub(crate) seconds: u64,
}

/// The workers whose starts count towards a queue's [`rate`](crate::QueueConfig::rate()).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RateOver {
    /// Each worker may start jobs at the whole rate.
    #[default]
    #[serde(rename = "each worker")]
    EachWorker,
    /// All workers of the queue share the rate.
    ///
    /// On RabbitMQ, the shared rates use one more connection, whose name ends in `(rates)`. A busy worker
    /// that is far from the leader renews a share of the rate and paces itself. On the memory backend, all
    /// workers of one backend share the rate.
    #[serde(rename = "all workers")]
    AllWorkers,
}

impl Rate {
    /// Creates a rate of `count` jobs per second.
    pub const fn per_second(count: NonZeroU32) -> Self {
        Rate { count, seconds: 1 }
    }

    /// Returns the burst size: the number of jobs allowed in 100 ms, clamped to `1..=max`.
    ///
    /// # Panics
    ///
    /// Panics if `max` is 0.
    pub fn batch(self, max: usize) -> usize {
        let tenth = f64::from(self.count.get()) / self.seconds as f64 / 10.0;
        (tenth as usize).clamp(1, max)
    }

    /// Returns the time that `count` jobs take at this rate.
    pub(crate) fn duration_of(self, count: usize) -> Duration {
        Duration::from_secs(self.seconds).mul_f64(count as f64 / f64::from(self.count.get()))
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("`{text}` is not a rate; write `50/s`, `100/m` or `10/h`");
        parse(text).map(|(count, seconds)| Rate { count, seconds }).ok_or_else(invalid)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.count, format_period(self.seconds))
    }
}

impl Serialize for Rate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Rate {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// A limiter that spaces operations according to a [`Rate`]. Unused quota doesn't accumulate beyond one
/// burst.
#[derive(Debug, Clone)]
pub struct RateLimiter {
    rate: Rate,
    /// Time by which an operation may start early. It compensates for imprecise timers.
    burst_tolerance: Duration,
    /// Time until which the recorded operations have used up the quota.
    busy_until: Instant,
}

impl RateLimiter {
    /// Creates a limiter that never lets an operation start early.
    pub fn without_burst(rate: Rate, now: Instant) -> Self {
        RateLimiter { rate, burst_tolerance: Duration::ZERO, busy_until: now }
    }

    /// Creates a limiter that allows the quota of 100 ms in one burst, for callers that record single
    /// operations.
    pub fn with_burst(rate: Rate, now: Instant) -> Self {
        RateLimiter { rate, burst_tolerance: rate.duration_of(rate.batch(usize::MAX) - 1), busy_until: now }
    }

    /// Returns the earliest start time of the next operation, which may be in the past.
    pub fn next_allowed(&self) -> Instant {
        self.busy_until.checked_sub(self.burst_tolerance).unwrap_or(self.busy_until)
    }

    /// Records that `count` operations start at `now`.
    pub fn record(&mut self, count: usize, now: Instant) {
        self.busy_until = self.busy_until.max(now) + self.rate.duration_of(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_period_of_up_to_a_day_is_printed_in_its_longest_unit() {
        for (text, printed) in
            [("10000/d", "10000/d"), ("100 / 15 min", "100/15m"), ("5/60s", "5/m"), ("5/90s", "5/90s")]
        {
            assert_eq!(text.parse::<Rate>().unwrap().to_string(), printed);
        }
    }

    #[test]
    fn a_rate_is_parsed_or_rejected_with_an_example() {
        for (text, batch, of_ten, written) in [
            ("50/s", 5, 200, "50/s"),
            ("7000/s", 256, 1, "7000/s"),
            ("120 / min", 1, 5_000, "120/m"),
            ("10/h", 1, 3_600_000, "10/h"),
        ] {
            let rate: Rate = text.parse().unwrap();
            assert_eq!((rate.batch(256), rate.duration_of(10).as_millis()), (batch, of_ten), "{text}");
            assert_eq!(rate.to_string(), written);
        }
        for text in ["", "50", "0/s", "-1/s", "1/w", "1/2d", "1/0s", "1/5", "x/s"] {
            assert!(text.parse::<Rate>().unwrap_err().contains("`50/s`"), "{text}");
        }
    }

    proptest! {
        #[test]
        fn starts_never_exceed_the_rate_plus_one_burst(
            count in 1..5_000_u32, steps in prop::collection::vec(0..200_u64, 1..200),
        ) {
            let rate = Rate::per_second(NonZeroU32::new(count).unwrap());
            let start = Instant::now();
            let (mut limiter, mut now, mut starts) = (RateLimiter::with_burst(rate, start), start, Vec::new());
            for step in steps {
                now += Duration::from_millis(step);
                while limiter.next_allowed() <= now {
                    limiter.record(1, now);
                    starts.push(now);
                }
            }
            let burst = rate.batch(usize::MAX);
            for (number, from) in starts.iter().enumerate() {
                let max = now.duration_since(*from).as_secs_f64() * f64::from(count) + burst as f64 + 0.001;
                prop_assert!((starts.len() - number) as f64 <= max, "{} since {from:?}, {max}", starts.len() - number);
            }
        }
    }
}
