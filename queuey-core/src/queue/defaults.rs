//! The defaults of a queue.

use std::time::Duration;

use super::{OnRetry, QueueConfig, QueueKind};
use crate::{Backoff, RetryPolicy};

const MAX_ATTEMPTS: u32 = 40;

/// The longest delay is below the time for which a retry may wait in a shard.
const BACKOFF: Backoff =
    Backoff::Exponential { base: Duration::from_secs(2), factor: 2.0, max: Duration::from_secs(600) };

/// Full jitter would halve the time that the retries last.
const JITTER: f64 = 0.2;

const MAX_DEFERRALS: u32 = 1_000;

impl QueueConfig {
    /// Creates the configuration of a queue with the defaults: a quorum queue with an automatic prefetch, 40 attempts
    /// in about five hours, retries that keep their priority, and at most 1,000 deferrals.
    ///
    /// A worker limits an attempt to a third of the [`ack_timeout`](Self::ack_timeout()), which is 10 minutes by default.
    pub fn new(name: impl Into<String>) -> Self {
        QueueConfig {
            name: name.into(),
            prefetch: 16,
            auto_prefetch: true,
            concurrency: None,
            durable: true,
            message_ttl: None,
            max_priority: None,
            kind: QueueKind::Quorum,
            redelivery_limit: Some(20),
            dead_letter_expired: None,
            dead_letter_queue: None,
            dead_letter_exchange: None,
            dead_letter_key: None,
            ack_timeout: None,
            max_deferrals: Some(MAX_DEFERRALS),
            rate: None,
            rate_over: None,
            retry: RetryPolicy::new(MAX_ATTEMPTS, BACKOFF).jitter(JITTER),
            drains: None,
            shards: None,
            drains_shards: None,
            on_retry: OnRetry::Wait,
            retry_keeps_priority: true,
            deferral_keeps_priority: false,
            start_within: None,
        }
    }

    /// Another spelling of [`new`](Self::new).
    pub fn production(name: impl Into<String>) -> Self {
        Self::new(name)
    }

    /// Shortens the longest delay of a policy that has only `give_up_after`, if this queue needs that.
    pub(crate) fn retry_until_age(&self, mut policy: RetryPolicy) -> RetryPolicy {
        // The delays grow to their maximum, but a retry may wait in a shard for only half of the ack timeout.
        if let Backoff::Exponential { max, .. } = &mut policy.backoff
            && let Some(ack_timeout) = self.ack_timeout
            && self.shards.is_some()
        {
            *max = (ack_timeout / 2).min(*max);
        }
        policy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_without_keys_is_replicated_and_retries() {
        assert_eq!(
            serde_json::to_value(QueueConfig::new("q")).unwrap(),
            serde_json::json!({
                "name": "q", "prefetch": "auto", "durable": true, "max_priority": 0,
                "kind": "quorum", "redelivery_limit": 20, "max_deferrals": 1000,
                "retry": {
                    "max_attempts": 40, "backoff": "exponential", "base": "2s", "factor": 2.0, "max": "10m",
                    "jitter": 0.2,
                },
            })
        );
    }

    #[test]
    fn the_retries_outlast_four_hours_with_the_shortest_jitter() {
        let total: Duration = QueueConfig::new("q").retry.schedule().into_iter().sum();
        assert!(total.mul_f64(1.0 - JITTER) > Duration::from_secs(4 * 3_600), "{total:?}");
    }

    #[test]
    fn a_key_in_a_file_wins_over_the_defaults() {
        let read = |text: &str| serde_json::from_str::<QueueConfig>(text).unwrap();
        assert_eq!(read(r#"{"name":"q","defaults":"production"}"#), QueueConfig::new("q"));
        assert_eq!(QueueConfig::production("q"), QueueConfig::new("q"));
        let changed = QueueConfig::new("q").kind(QueueKind::Classic).retry_keeps_priority(false);
        assert_eq!(changed.max_priority, Some(10));
        let text = r#"{"name":"q","kind":"classic","retry_keeps_priority":false}"#;
        assert_eq!(read(text), changed);
        assert_eq!(read(&serde_json::to_string(&changed).unwrap()), changed);
    }
}
