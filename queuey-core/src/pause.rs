//! A queue that is paused: until when, by whom and why. Pure: times are milliseconds since the Unix epoch.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::{clock, duration::format_short};

/// Why a queue is paused, and for how long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pause {
    /// When it ends, in milliseconds since the Unix epoch. `None`: when somebody resumes the queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Workers go on within so many milliseconds after that, each at another time.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub spread_ms: u64,
    /// Who has paused it.
    #[serde(default)]
    pub by: String,
    /// Why.
    #[serde(default)]
    pub why: String,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde wants it so")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Pause {
    /// One that lasts until somebody resumes the queue.
    pub fn new(by: impl Into<String>, why: impl Into<String>) -> Self {
        Pause { until_ms: None, spread_ms: 0, by: by.into(), why: why.into() }
    }

    /// The same until this time.
    #[must_use]
    pub fn until_ms(self, until_ms: u64) -> Self {
        Pause { until_ms: Some(until_ms), ..self }
    }

    /// The same, after which workers go on within a tenth of `length`, each at another time.
    #[must_use]
    pub fn spread(self, length: Duration) -> Self {
        Pause { spread_ms: clock::millis(length / 10), ..self }
    }

    /// When it ends, if that is known.
    pub fn until(&self) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_millis(self.until_ms?))
    }

    /// Whether it is not over yet.
    pub fn lasts(&self, now_ms: u64) -> bool {
        self.until_ms.is_none_or(|until| until > now_ms)
    }

    /// Whether it ends no earlier than `other`.
    pub fn outlasts(&self, other: &Pause) -> bool {
        match (self.until_ms, other.until_ms) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(own), Some(other)) => own >= other,
        }
    }

    /// In words: `paused for 5m by ana@host: the provider is down`.
    pub fn told(&self, now_ms: u64) -> String {
        let left = |until: u64| {
            format!(" for {}", format_short(Duration::from_millis(until.saturating_sub(now_ms))))
        };
        let by = if self.by.is_empty() { String::new() } else { format!(" by {}", self.by) };
        let why = if self.why.is_empty() { String::new() } else { format!(": {}", self.why) };
        format!("paused{}{by}{why}", self.until_ms.map_or(String::new(), left))
    }
}

/// Who can pause a queue of a worker, each without the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PauseSource {
    /// The application, by the handle of the worker.
    Application,
    /// A job that was [rate limited](crate::JobError::rate_limited).
    RateLimit,
    /// Whoever tells all workers.
    Control,
}

/// What is asked of one queue. It is paused as long as anybody wants it to be.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PauseRequests([Option<Pause>; 3]);

impl PauseRequests {
    pub(crate) fn set(&mut self, source: PauseSource, pause: Option<Pause>) {
        self.0[source as usize] = pause;
    }

    /// What one of them wants, if that is not over.
    pub(crate) fn active_from(&self, source: PauseSource, now_ms: u64) -> Option<&Pause> {
        self.0[source as usize].as_ref().filter(|pause| pause.lasts(now_ms))
    }

    /// The pause that lasts the longest.
    pub(crate) fn longest_active(&self, now_ms: u64) -> Option<&Pause> {
        let lasting = self.0.iter().flatten().filter(|pause| pause.lasts(now_ms));
        lasting.reduce(|longest, other| if longest.outlasts(other) { longest } else { other })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_pause_reads_as_a_sentence() {
        let pause = Pause::new("ana@host", "the provider is down");
        assert_eq!(pause.told(0), "paused by ana@host: the provider is down");
        assert_eq!(Pause::new("", "").until_ms(300_000).told(0), "paused for 5m");
    }

    fn pause() -> impl Strategy<Value = Option<Pause>> {
        let timed = prop::option::of(0..100_u64);
        prop::option::of(timed.prop_map(|until_ms| Pause { until_ms, ..Pause::new("", "") }))
    }

    proptest! {
        #[test]
        fn a_queue_is_paused_exactly_while_anybody_wants_it(
            wants in prop::array::uniform3(pause()), now in 0..120_u64,
        ) {
            let mut requests = PauseRequests::default();
            for (source, pause) in [PauseSource::Application, PauseSource::RateLimit, PauseSource::Control].into_iter().zip(wants.clone()) {
                requests.set(source, pause);
            }
            let wanted = wants.iter().flatten().any(|pause| pause.until_ms.is_none_or(|until| until > now));
            prop_assert_eq!(requests.longest_active(now).is_some(), wanted);
            if let Some(until) = requests.longest_active(now).and_then(|pause| pause.until_ms) {
                // It ends at once for all of them.
                prop_assert!(requests.longest_active(until).is_none());
            }
        }
    }
}
