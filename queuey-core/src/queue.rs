//! Queue sets and queue configurations.

use std::{fmt::Debug, hash::Hash, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{rate::Rate, retry::RetryPolicy};

/// The priorities of a queue that names no other number of them.
pub const DEFAULT_MAX_PRIORITY: u8 = 10;

/// The longest delay that a job can be held for on every backend: half of what 32 bits of milliseconds hold (24d 20h 31m 23.647s).
/// RabbitMQ holds those of a quorum queue for up to 388 days.
pub const MAX_DELAY: Duration = Duration::from_millis((u32::MAX / 2) as u64);

mod keys;
mod validate;
mod name;
mod sets;

pub use name::QueueName;
pub use sets::QueueSets;
pub use validate::{PAUSE_MARKER_SUFFIX, QueueSuffixes, SCHEDULE_QUEUE_SUFFIX, validate_queues};

/// A fixed set of queues, usually an enum with `#[derive(Queues)]`.
///
/// It can be implemented by hand; then `name()` must be what `config().name` is, and different for each queue.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no queue set",
    label = "expected an enum of queues",
    note = "put `#[derive(Queues)]` on a fieldless enum"
)]
pub trait QueueSet: Copy + Eq + Hash + Debug + Send + Sync + 'static {
    /// Every queue of the set, in the order of their declaration.
    fn all() -> &'static [Self];

    /// The queue's name on the broker.
    fn name(&self) -> &'static str;

    /// How the queue is declared, and the defaults of its jobs.
    fn config(&self) -> QueueConfig;

    /// The queue with this name on the broker.
    fn from_name(name: &str) -> Option<Self>;
}

/// How the broker keeps a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum QueueKind {
    /// On one node, with as many priorities as asked for.
    #[default]
    Classic,
    /// Replicated, always durable, with the priorities the broker gives it.
    Quorum,
}

/// How a queue is declared, and the defaults of its jobs.
///
/// ```
/// # extern crate queuey_core as queuey;
/// use std::time::Duration;
/// use queuey::{QueueConfig, RetryPolicy};
///
/// let emails = QueueConfig::new("myapp.emails")
///     .prefetch(50)
///     .retry(RetryPolicy::fixed(5, Duration::from_secs(30)));
/// assert_eq!(emails.max_priority, Some(10));
/// ```
///
/// In serde form durations are strings (`"30s"`), missing keys have their defaults, and unknown keys are refused.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct QueueConfig {
    /// The name on the broker.
    pub name: String,
    /// Unsettled deliveries per consumer, 1 to 65535. Default: 16.
    pub prefetch: u16,
    /// Whether queue and messages outlive the broker's restart. Default: true.
    pub durable: bool,
    /// How long a job may wait before the broker drops it, at most 2^32 - 1 ms. Default: none.
    pub message_ttl: Option<Duration>,
    /// The highest priority; `None` is a queue without priorities. Default: 10, and none on a quorum queue.
    pub max_priority: Option<u8>,
    /// How the broker keeps the queue. Default: classic.
    pub kind: QueueKind,
    /// How often a delivery may come back unsettled before its job is dead-lettered; `None` is no limit.
    /// Default: 20.
    pub redelivery_limit: Option<u32>,
    /// Whether what the broker drops (TTL, rejects) is kept as a dead letter. Default: false.
    pub dead_letter_expired: bool,
    /// How long a delivery may stay unsettled, on a quorum queue. Default: the broker's own, 30 min.
    pub ack_timeout: Option<Duration>,
    /// How often a job may defer itself before it is dead-lettered. Default: no limit.
    pub max_deferrals: Option<u32>,
    /// How many of its jobs a process starts in a time, at most. Default: no limit.
    pub rate: Option<Rate>,
    /// The retry policy of jobs that name none. Default: no retry.
    pub retry: RetryPolicy,
    /// The queue that this one takes the place of: workers work it off as well, while it is there. Default: none.
    pub drains: Option<String>,
}

impl QueueConfig {
    /// A durable classic queue with all defaults.
    pub fn new(name: impl Into<String>) -> Self {
        QueueConfig {
            name: name.into(),
            prefetch: 16,
            durable: true,
            message_ttl: None,
            max_priority: Some(DEFAULT_MAX_PRIORITY),
            kind: QueueKind::Classic,
            redelivery_limit: Some(20),
            dead_letter_expired: false,
            ack_timeout: None,
            max_deferrals: None,
            rate: None,
            retry: RetryPolicy::none(),
            drains: None,
        }
    }

    /// Sets how many unsettled deliveries a consumer may hold, 1 to 65535.
    #[must_use]
    pub fn prefetch(self, prefetch: u16) -> Self {
        Self { prefetch, ..self }
    }

    /// Sets whether queue and messages outlive the broker's restart.
    #[must_use]
    pub fn durable(self, durable: bool) -> Self {
        Self { durable, ..self }
    }

    /// Sets how long a job may wait before the broker drops it.
    #[must_use]
    pub fn message_ttl(self, ttl: Duration) -> Self {
        Self { message_ttl: Some(ttl), ..self }
    }

    /// Sets the highest priority; 0 makes a queue without priorities.
    #[must_use]
    pub fn max_priority(self, max: u8) -> Self {
        Self { max_priority: (max > 0).then_some(max), ..self }
    }

    /// Sets how the broker keeps the queue; [`QueueKind::Quorum`] clears the priority.
    #[must_use]
    pub fn kind(self, kind: QueueKind) -> Self {
        let max_priority = if kind == QueueKind::Quorum { None } else { self.max_priority };
        Self { kind, max_priority, ..self }
    }

    /// Sets how often a delivery may come back unsettled; 0 is no limit, for classic queues only.
    #[must_use]
    pub fn redelivery_limit(self, limit: u32) -> Self {
        Self { redelivery_limit: (limit > 0).then_some(limit), ..self }
    }

    /// Sets whether what the broker drops is kept as a dead letter.
    #[must_use]
    pub fn dead_letter_expired(self, keep: bool) -> Self {
        Self { dead_letter_expired: keep, ..self }
    }

    /// Sets how long a delivery may stay unsettled, on a quorum queue.
    #[must_use]
    pub fn ack_timeout(self, timeout: Duration) -> Self {
        Self { ack_timeout: Some(timeout), ..self }
    }

    /// Sets how often a job may defer itself.
    #[must_use]
    pub fn max_deferrals(self, max: u32) -> Self {
        Self { max_deferrals: Some(max), ..self }
    }

    /// Sets how many jobs each process starts in a time, at most. Those of a tenth of a second may start at once.
    #[must_use]
    pub fn rate(self, rate: Rate) -> Self {
        Self { rate: Some(rate), ..self }
    }

    /// Sets the retry policy of jobs that name none.
    #[must_use]
    pub fn retry(self, policy: RetryPolicy) -> Self {
        Self { retry: policy, ..self }
    }

    /// Sets the queue that this one takes the place of. Workers consume it beside this one, as it was declared, and never make it;
    /// whatever becomes of its jobs goes to this queue.
    #[must_use]
    pub fn drains(self, queue: impl Into<String>) -> Self {
        Self { drains: Some(queue.into()), ..self }
    }

    /// The priority a deferral comes back with: the highest there is, 10 on a quorum queue, 0 on a queue
    /// without priorities.
    pub fn deferral_priority(&self) -> u8 {
        match self.kind {
            QueueKind::Quorum => DEFAULT_MAX_PRIORITY,
            QueueKind::Classic => self.max_priority.unwrap_or(0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_means_none_where_the_attribute_says_so() {
        let config = QueueConfig::new("q").max_priority(0).redelivery_limit(0);
        assert_eq!((config.max_priority, config.redelivery_limit), (None, None));
        assert_eq!(QueueConfig::new("q").kind(QueueKind::Quorum).max_priority, None);
    }

    #[test]
    fn a_deferral_has_the_highest_priority_there_is() {
        assert_eq!(QueueConfig::new("q").deferral_priority(), 10);
        assert_eq!(QueueConfig::new("q").max_priority(3).deferral_priority(), 3);
        assert_eq!(QueueConfig::new("q").max_priority(0).deferral_priority(), 0);
        assert_eq!(QueueConfig::new("q").kind(QueueKind::Quorum).deferral_priority(), 10);
    }

    #[test]
    fn the_serde_form_keeps_every_key() {
        let config = QueueConfig::new("q")
            .prefetch(3)
            .durable(false)
            .message_ttl(Duration::from_millis(1500))
            .max_priority(0)
            .redelivery_limit(0)
            .dead_letter_expired(true)
            .max_deferrals(7)
            .rate("100/m".parse().unwrap())
            .retry(RetryPolicy::exponential(4));
        let text = serde_json::to_string(&config).unwrap();
        assert!(text.contains(r#""message_ttl":"1s 500ms""#), "{text}");
        assert_eq!(serde_json::from_str::<QueueConfig>(&text).unwrap(), config);
        assert_eq!(serde_json::from_str::<QueueConfig>(r#"{"name":"q"}"#).unwrap(), QueueConfig::new("q"));
        let quorum = r#"{"name":"q","kind":"quorum"}"#;
        assert_eq!(
            serde_json::from_str::<QueueConfig>(quorum).unwrap(),
            QueueConfig::new("q").kind(QueueKind::Quorum)
        );
    }

    #[test]
    fn a_mistake_in_a_configuration_says_where_it_belongs() {
        // N09
        let read = |text: &str| serde_json::from_str::<QueueConfig>(text).unwrap_err().to_string();
        for (text, said) in [
            (
                r#"{"name":"q","prefech":1}"#,
                "queue `q`: `prefech`: it is unknown; the keys are name, prefetch,",
            ),
            (
                r#"{"name":"q","prefetch":"5"}"#,
                "queue `q`: `prefetch`: invalid type: string \"5\", expected u16 at",
            ),
            (
                r#"{"name":"q","retry":{"delay":"5 sec"}}"#,
                "queue `q`: `retry`: `delay`: `5 sec` is no duration:",
            ),
            (
                r#"{"name":"q","retry":{"backoff":"fixed"}}"#,
                "queue `q`: `retry`: backoff \"fixed\" needs a `delay` at line 1 column",
            ),
            (
                r#"{"retry":{"max_attempts":0},"name":"q"}"#,
                "`retry`: `max_attempts` counts the first run too",
            ),
            (r#"{"name":"q","name":"r"}"#, "queue `q`: `name`: it is there twice"),
            ("{}", "a queue needs a `name`"),
            ("5", "invalid type: integer `5`, expected the keys of a queue"),
        ] {
            let why = read(text);
            assert!(why.starts_with(said), "{why}");
        }
    }
}
