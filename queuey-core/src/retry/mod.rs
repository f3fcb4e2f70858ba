//! Retry policies: attempt limits, backoff and jitter.
//!
//! This file has the only implementation of the backoff formula. [`RetryPolicy::decide_with`] takes the job's
//! age and the random number as arguments, so it is deterministic.

use std::time::Duration;

mod keys;

pub(crate) use keys::ConfigRetry;
pub use keys::RetryKeys;

const DEFAULT_ATTEMPTS: u32 = 3;
const DEFAULT_BASE_DELAY: Duration = Duration::from_millis(queuey_syntax::retry::DEFAULT_BASE_MS);
const DEFAULT_FACTOR: f64 = 2.0;
const DEFAULT_MAX_DELAY: Duration = Duration::from_secs(5 * 60);

/// Minimum delay before jitter, so that a failing job doesn't spin. [`Backoff::None`] is exempt.
const MIN_DELAY: Duration = Duration::from_nanos(1);

/// Maximum number of delays that [`RetryPolicy::schedule`] returns.
const MAX_LISTED_DELAYS: u32 = 1_000;

/// The maximum number of attempts of a job, and the delays between them. Default: one attempt, no retries.
///
/// On RabbitMQ, each delay is rounded up to `retry_granularity` (1 s by default) after jitter and `max` are
/// applied.
///
/// ```
/// use std::time::Duration;
/// use queuey::{RetryPolicy, queue_settings::Backoff};
///
/// let policy = RetryPolicy::exponential(4).jitter(false);
/// assert_eq!(policy.schedule(), [1, 2, 4].map(Duration::from_secs));
/// ```
///
/// With serde, the keys are those of the `retry(...)` attribute, and durations are strings:
/// `{"max_attempts":5,"backoff":"exponential","base":"1s","max":"5m","jitter":true}`. Deserialization
/// validates the keys like the attribute does. Delays that are too long for the queue are rejected later,
/// when the worker is built.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct RetryPolicy {
    /// Maximum number of attempts, including the first. 0 is treated as 1.
    pub max_attempts: u32,
    /// Delays between attempts.
    pub backoff: Backoff,
    /// Random variation of each delay.
    pub jitter: Jitter,
    /// Age from which a failed job is no longer retried. `None` means no limit.
    pub give_up_after: Option<Duration>,
}

/// The delays between attempts, before jitter.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Backoff {
    /// No delay.
    None,
    /// The same delay before each retry.
    Fixed(Duration),
    /// A delay of `min(max, base · factor^(k-1))` before the k-th retry.
    Exponential {
        /// Delay before the first retry.
        base: Duration,
        /// Multiplier from one delay to the next. Zero, negative values and NaN are treated as 1.
        factor: f64,
        /// Maximum delay, including jitter.
        max: Duration,
    },
    /// One delay per retry. The last delay repeats, and an empty list means 1 s.
    Steps(Vec<Duration>),
}

impl Backoff {
    /// Returns the default exponential backoff: 1 s, doubling up to 5 min.
    pub fn exponential() -> Self {
        Backoff::Exponential { base: DEFAULT_BASE_DELAY, factor: DEFAULT_FACTOR, max: DEFAULT_MAX_DELAY }
    }

    /// Returns the delay after the `k`-th failure, before jitter. `k` starts at 1.
    fn delay_after(&self, k: u32) -> Duration {
        match self {
            Backoff::None => Duration::ZERO,
            Backoff::Fixed(delay) => (*delay).max(MIN_DELAY),
            Backoff::Exponential { base, factor, max } => {
                let factor = if *factor > 0.0 { *factor } else { 1.0 };
                scale(*base, factor.powf(f64::from(k.saturating_sub(1)))).min(*max).max(MIN_DELAY)
            }
            Backoff::Steps(steps) => {
                let index = (k.saturating_sub(1) as usize).min(steps.len().saturating_sub(1));
                steps.get(index).copied().unwrap_or(DEFAULT_BASE_DELAY).max(MIN_DELAY)
            }
        }
    }

    /// Returns the cap that applies to a delay after jitter.
    fn max_delay(&self) -> Duration {
        match self {
            Backoff::Exponential { max, .. } => (*max).max(MIN_DELAY),
            _ => Duration::MAX,
        }
    }
}

/// Random variation of retry delays, so that jobs that failed together retry at different times.
///
/// Full jitter is described in "Exponential Backoff And Jitter", AWS Architecture Blog, 2015.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
#[non_exhaustive]
pub enum Jitter {
    /// No variation.
    #[default]
    None,
    /// A uniformly random delay between zero and the backoff delay.
    Full,
    /// The backoff delay, plus or minus up to this fraction. The fraction is clamped to `0..=1`, and NaN is
    /// treated as 0.
    Proportional(f64),
}

impl Jitter {
    /// Applies the jitter to `wait`. `random` is uniform in `[0, 1)`.
    fn apply(self, wait: Duration, random: f64) -> Duration {
        match self {
            Jitter::None => wait,
            Jitter::Full => scale(wait, random).min(wait),
            Jitter::Proportional(fraction) => {
                let fraction = if fraction.is_nan() { 0.0 } else { fraction.clamp(0.0, 1.0) };
                scale(wait, 1.0 + fraction * (2.0 * random - 1.0)).max(MIN_DELAY.min(wait))
            }
        }
    }
}

impl From<bool> for Jitter {
    fn from(on: bool) -> Self {
        if on { Jitter::Full } else { Jitter::None }
    }
}

impl From<f64> for Jitter {
    fn from(fraction: f64) -> Self {
        Jitter::Proportional(fraction)
    }
}

/// The decision of a [`RetryPolicy`] after a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryDecision {
    /// Retry the job after a delay.
    Retry {
        /// Minimum time until the next attempt, including jitter.
        delay: Duration,
    },
    /// Dead-letter the job, because it has no attempts left or is too old.
    GiveUp,
}

impl RetryPolicy {
    /// Creates a policy with one attempt and no retries.
    pub fn none() -> Self {
        Self::new(1, Backoff::None)
    }

    /// Creates a policy with a fixed delay and no jitter. `max_attempts` includes the first attempt.
    pub fn fixed(max_attempts: u32, delay: Duration) -> Self {
        Self::new(max_attempts, Backoff::Fixed(delay))
    }

    /// Creates a policy whose delays double from 1 s up to 5 min, with full jitter. `max_attempts` includes
    /// the first attempt.
    pub fn exponential(max_attempts: u32) -> Self {
        Self::new(max_attempts, Backoff::exponential())
    }

    /// Creates a policy with the listed delays and no jitter. The last delay repeats. `max_attempts` includes
    /// the first attempt.
    pub fn steps(max_attempts: u32, delays: impl Into<Vec<Duration>>) -> Self {
        Self::new(max_attempts, Backoff::Steps(delays.into()))
    }

    /// Creates a policy with the given backoff. Exponential backoff gets full jitter, and any other gets
    /// none. `max_attempts` includes the first attempt.
    pub fn new(max_attempts: u32, backoff: Backoff) -> Self {
        let jitter = Jitter::from(matches!(backoff, Backoff::Exponential { .. }));
        RetryPolicy { max_attempts: max_attempts.max(1), backoff, jitter, give_up_after: None }
    }

    /// Sets the jitter: `true` for full, `false` for none, `0.2` for 20 % more or less.
    #[must_use]
    pub fn jitter(mut self, jitter: impl Into<Jitter>) -> Self {
        self.jitter = jitter.into();
        self
    }

    /// Stops retrying a job that fails at this [age](crate::Envelope::age) or later. Default: no limit.
    #[must_use]
    pub fn give_up_after(mut self, age: Duration) -> Self {
        self.give_up_after = Some(age);
        self
    }

    /// Decides whether to retry a job of this age, and picks the delay. `failed_attempt` starts at 1.
    pub fn decide(&self, failed_attempt: u32, age: Duration) -> RetryDecision {
        self.decide_with(failed_attempt, age, fastrand::f64())
    }

    /// Decides like [`decide`](Self::decide), but uses `random`, a number in `[0, 1)`, for the jitter.
    pub fn decide_with(&self, failed_attempt: u32, age: Duration, random: f64) -> RetryDecision {
        if failed_attempt >= self.max_attempts || self.is_too_old(age) {
            return RetryDecision::GiveUp;
        }
        let wait = self.backoff.delay_after(failed_attempt);
        RetryDecision::Retry { delay: self.jitter.apply(wait, random).min(self.backoff.max_delay()) }
    }

    /// Returns the delay before each retry, without jitter. Lists at most the first 1,000.
    pub fn schedule(&self) -> Vec<Duration> {
        let waits = self.max_attempts.saturating_sub(1).min(MAX_LISTED_DELAYS);
        (1..=waits).map(|k| self.backoff.delay_after(k)).collect()
    }

    pub(crate) fn is_too_old(&self, age: Duration) -> bool {
        self.give_up_after.is_some_and(|limit| age >= limit)
    }

    /// Returns the longest delay that this policy can produce, including jitter. Every backoff except `Steps`
    /// is monotonic, so its first and last delay are enough.
    pub(crate) fn longest_wait(&self) -> Duration {
        let retries = self.max_attempts.saturating_sub(1);
        let longest = match &self.backoff {
            _ if retries == 0 => return Duration::ZERO,
            Backoff::Steps(steps) => steps
                .iter()
                .take(retries as usize)
                .copied()
                .max()
                .unwrap_or(DEFAULT_BASE_DELAY)
                .max(MIN_DELAY),
            other => other.delay_after(1).max(other.delay_after(retries)),
        };
        match self.jitter {
            Jitter::Proportional(_) => self.jitter.apply(longest, 1.0).min(self.backoff.max_delay()),
            Jitter::None | Jitter::Full => longest,
        }
    }
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self::none()
    }
}

/// Multiplies a duration, saturating at `Duration::MAX`. Rounds up, so that a retry is never early.
fn scale(duration: Duration, by: f64) -> Duration {
    if by == 1.0 {
        return duration;
    }
    // 0 · ∞ is NaN. A zero duration must stay zero.
    let nanos = (duration.as_nanos() as f64 * by).ceil();
    if nanos.is_nan() {
        return Duration::ZERO;
    }
    if nanos >= Duration::MAX.as_nanos() as f64 {
        return Duration::MAX;
    }
    let nanos = nanos as u128;
    Duration::new((nanos / 1_000_000_000) as u64, (nanos % 1_000_000_000) as u32)
}

#[cfg(test)]
mod tests;
