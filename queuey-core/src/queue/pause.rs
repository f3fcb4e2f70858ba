//! Pauses of a queue and their sources. No I/O; times are milliseconds since the Unix epoch.
//!
//! A pause comes from the worker's handle, a rate-limited job or the [control log](crate::control). The
//! worker's scheduler then skips the queue, as it does when the queue's rate is used up. The worker also
//! cancels its consumer with `Backend::consume_until`. It republishes the
//! unstarted jobs, because the broker would count a requeue as a redelivery.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::{clock, duration::format_short};

/// A pause of a queue, with its end, author and reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pause {
    /// End of the pause in milliseconds since the Unix epoch. `None` if it lasts until the queue is resumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Jitter in milliseconds: each worker resumes at a different time, up to this long after the end.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub spread_ms: u64,
    /// Author of the pause. May be empty.
    #[serde(default)]
    pub by: String,
    /// Reason for the pause. May be empty.
    #[serde(default)]
    pub why: String,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Pause {
    /// Creates a pause that lasts until the queue is resumed.
    pub fn new(by: impl Into<String>, why: impl Into<String>) -> Self {
        Pause { until_ms: None, spread_ms: 0, by: by.into(), why: why.into() }
    }

    /// Sets the end, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn until_ms(self, until_ms: u64) -> Self {
        Pause { until_ms: Some(until_ms), ..self }
    }

    /// Sets the resume jitter to a tenth of `length`, the duration of the pause. Default: no jitter.
    #[must_use]
    pub fn spread(self, length: Duration) -> Self {
        Pause { spread_ms: clock::millis(length / 10), ..self }
    }

    /// Returns the end of the pause. `None` if the pause is indefinite or its end is out of range.
    pub fn until(&self) -> Option<SystemTime> {
        UNIX_EPOCH.checked_add(Duration::from_millis(self.until_ms?))
    }

    /// Returns true if the pause is still active at `now_ms`.
    pub fn lasts(&self, now_ms: u64) -> bool {
        self.until_ms.is_none_or(|until| until > now_ms)
    }

    /// Returns true if this pause ends with or after `other`.
    pub fn outlasts(&self, other: &Pause) -> bool {
        match (self.until_ms, other.until_ms) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(own), Some(other)) => own >= other,
        }
    }

    /// Formats the pause with its remaining time: `paused for 5m by ana@host: the provider is down`.
    pub fn told(&self, now_ms: u64) -> String {
        let left = |until: u64| {
            format!(
                " for {}",
                format_short(Duration::from_secs(until.saturating_sub(now_ms).div_ceil(1_000)))
            )
        };
        let by = if self.by.is_empty() { String::new() } else { format!(" by {}", self.by) };
        let why = if self.why.is_empty() { String::new() } else { format!(": {}", self.why) };
        format!("paused{}{by}{why}", self.until_ms.map_or(String::new(), left))
    }
}

/// Origin of a pause. Each source pauses and resumes independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PauseSource {
    /// The application, through the worker's handle.
    Application,
    /// A job that was [rate limited](crate::JobError::rate_limited).
    RateLimit,
    /// A pause that the control log applies to all workers.
    Control,
    /// A marker queue, which applies to all workers that poll for it.
    Marker,
}

/// The pause of each source for one queue. The queue is paused while any of them is active.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PauseRequests([Option<Pause>; 4]);

impl PauseRequests {
    pub(crate) fn set(&mut self, source: PauseSource, pause: Option<Pause>) {
        self.0[source as usize] = pause;
    }

    /// Returns the pause of `source`, or `None` if it has no active pause.
    pub(crate) fn active_from(&self, source: PauseSource, now_ms: u64) -> Option<&Pause> {
        self.0[source as usize].as_ref().filter(|pause| pause.lasts(now_ms))
    }

    /// Returns the active pause that ends last, or `None` if the queue isn't paused.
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
        assert_eq!(Pause::new("", "").until_ms(593_572).told(0), "paused for 9m 54s");
    }

    fn pause() -> impl Strategy<Value = Option<Pause>> {
        let timed = prop::option::of(0..100_u64);
        prop::option::of(timed.prop_map(|until_ms| Pause { until_ms, ..Pause::new("", "") }))
    }

    proptest! {
        #[test]
        fn a_queue_is_paused_exactly_while_any_pause_is_active(
            wants in prop::array::uniform4(pause()), now in 0..120_u64,
        ) {
            let mut requests = PauseRequests::default();
            for (source, pause) in [PauseSource::Application, PauseSource::RateLimit, PauseSource::Control, PauseSource::Marker].into_iter().zip(wants.clone()) {
                requests.set(source, pause);
            }
            let wanted = wants.iter().flatten().any(|pause| pause.until_ms.is_none_or(|until| until > now));
            prop_assert_eq!(requests.longest_active(now).is_some(), wanted);
            if let Some(until) = requests.longest_active(now).and_then(|pause| pause.until_ms) {
                // All pauses have ended when the longest ends.
                prop_assert!(requests.longest_active(until).is_none());
            }
        }
    }
}
