//! Policies that decide when to reconnect or resubscribe.

use std::{fmt, time::Duration};

use queuey_core::{Backoff, Error, Jitter, RetryDecision, RetryPolicy};

/// Default delay after the first failure.
const FIRST_DELAY: Duration = Duration::from_millis(500);

/// Maximum delay of the default backoff.
const MAX_DELAY: Duration = Duration::from_secs(30);

/// Maximum delay before resubscribing. It is short so that a recreated queue is consumed again soon.
const MAX_CONSUMER_DELAY: Duration = Duration::from_secs(5);

/// The resource that an [`Attempt`] tried to restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Rebuilding {
    /// A connection to the broker.
    Connection,
    /// A subscription to a queue, on an open connection.
    Consumer,
}

/// An attempt that failed, as a [`ReconnectPolicy`] sees it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attempt<'a> {
    /// Number of consecutive failures, including this one.
    pub failures: u32,
    /// Error message of this attempt.
    pub error: &'a str,
    /// The resource that the attempt tried to restore.
    pub rebuilding: Rebuilding,
}

impl<'a> Attempt<'a> {
    /// Creates a failed attempt, for testing a custom [`ReconnectPolicy`].
    pub fn new(failures: u32, error: &'a str, rebuilding: Rebuilding) -> Self {
        Attempt { failures, error, rebuilding }
    }
}

/// Decides how long to wait before a lost connection or subscription is tried again.
///
/// The first attempt after a loss is immediate. The failure count resets after ten seconds of uptime.
///
/// ```
/// use std::time::Duration;
/// use queuey::{RabbitMqOptions, rabbitmq_settings::{Attempt, Rebuilding, ReconnectPolicy}};
///
/// /// Gives up if the broker refuses the login, so that an operator notices.
/// #[derive(Debug)]
/// struct UntilRefused;
///
/// impl ReconnectPolicy for UntilRefused {
///     fn next_delay(&self, attempt: Attempt<'_>) -> Option<Duration> {
///         let refused = attempt.error.contains("refused the login");
///         (!refused).then(|| Duration::from_secs(1) * attempt.failures.min(30))
///     }
/// }
///
/// let options = RabbitMqOptions::default().reconnect_with(UntilRefused);
/// assert!(format!("{options:?}").contains("UntilRefused"));
///
/// let after = |error| UntilRefused.next_delay(Attempt::new(2, error, Rebuilding::Connection));
/// assert_eq!(after("connection reset"), Some(Duration::from_secs(2)));
/// assert_eq!(after("the broker at mq:5672 refused the login"), None);
/// ```
pub trait ReconnectPolicy: fmt::Debug + Send + Sync + 'static {
    /// Returns the delay before the next attempt, or `None` to give up permanently.
    fn next_delay(&self, attempt: Attempt<'_>) -> Option<Duration>;
}

/// A [`ReconnectPolicy`] with a [`Backoff`], jitter and an optional limit on attempts.
///
/// The delay before resubscribing on an open connection is at most five seconds.
///
/// ```
/// use std::time::Duration;
/// use queuey::queue_settings::Backoff;
/// use queuey::rabbitmq_settings::BackoffPolicy;
///
/// let policy = BackoffPolicy::new(Backoff::Fixed(Duration::from_secs(5))).max_attempts(100);
/// ```
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct BackoffPolicy {
    /// Delays between attempts. Default: 500 ms, doubling up to 30 s.
    pub backoff: Backoff,
    /// Number of consecutive failures after which the policy gives up. Default: `None`, which is unlimited.
    pub max_attempts: Option<u32>,
}

impl Default for BackoffPolicy {
    fn default() -> Self {
        BackoffPolicy::new(Backoff::Exponential { base: FIRST_DELAY, factor: 2.0, max: MAX_DELAY })
    }
}

impl BackoffPolicy {
    /// Creates a policy with this backoff and unlimited attempts.
    pub fn new(backoff: Backoff) -> Self {
        BackoffPolicy { backoff, max_attempts: None }
    }

    /// Gives up after this many failures in a row.
    #[must_use]
    pub fn max_attempts(self, attempts: u32) -> Self {
        BackoffPolicy { max_attempts: Some(attempts), ..self }
    }

    /// Returns the next delay, or `None` after `max_attempts`. The random `chance` (0 to 1) scales the delay
    /// to between 50 and 100 %, so that workers reconnect at different times.
    fn decide(&self, failures: u32, chance: f64) -> Option<Duration> {
        if self.max_attempts.is_some_and(|max| failures >= max) {
            return None;
        }
        let policy = RetryPolicy::new(u32::MAX, self.backoff.clone()).jitter(Jitter::None);
        let wait = match policy.decide(failures, Duration::ZERO) {
            RetryDecision::Retry { delay } => delay,
            RetryDecision::GiveUp => MAX_DELAY,
        };
        let chance = if chance.is_nan() { 1.0 } else { chance.clamp(0.0, 1.0) };
        Some(wait.mul_f64(0.5 + chance / 2.0))
    }
}

impl ReconnectPolicy for BackoffPolicy {
    fn next_delay(&self, attempt: Attempt<'_>) -> Option<Duration> {
        let wait = self.decide(attempt.failures, fastrand::f64())?;
        Some(match attempt.rebuilding {
            Rebuilding::Connection => wait,
            Rebuilding::Consumer => wait.min(MAX_CONSUMER_DELAY),
        })
    }
}

/// A connection or consumer that the backend has stopped trying to restore, and the reason.
#[derive(Debug, Clone)]
pub(crate) struct GivenUp {
    pub(crate) what: String,
    pub(crate) why: String,
}

impl GivenUp {
    /// Describes the failure. `reason` is the last error, and `attempts` is `None` if reconnecting is off.
    pub(crate) fn new(what: String, attempts: Option<u32>, reason: &str) -> Self {
        let why = match attempts {
            None => format!("reconnecting is off (`reconnect(None)`), and it was lost: {reason}"),
            Some(attempts) => format!("the reconnect policy ended it after {attempts} attempts: {reason}"),
        };
        GivenUp { what, why }
    }
}

impl fmt::Display for GivenUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} was given up: {}", self.what, self.why)
    }
}

impl From<GivenUp> for Error {
    fn from(GivenUp { what, why }: GivenUp) -> Self {
        Error::GaveUp { what, why }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_waits_double_up_to_thirty_seconds() {
        let policy = BackoffPolicy::default();
        let waits: Vec<_> = (1..=8).map(|n| policy.decide(n, 1.0).expect("for ever").as_millis()).collect();
        assert_eq!(waits, [500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
        assert_eq!(policy.decide(1, 0.0), Some(Duration::from_millis(250)));
    }

    #[test]
    fn it_gives_up_after_its_attempts() {
        let policy = BackoffPolicy::default().max_attempts(3);
        assert!(policy.decide(2, 0.5).is_some());
        assert_eq!(policy.decide(3, 0.5), None);
    }

    proptest! {
        #[test]
        fn no_number_makes_it_panic_or_wait_too_long(failures in 0..=u32::MAX, chance in prop::num::f64::ANY) {
            let wait = BackoffPolicy::default().decide(failures, chance);
            prop_assert!(wait.is_some_and(|wait| wait <= MAX_DELAY));
        }
    }
}
