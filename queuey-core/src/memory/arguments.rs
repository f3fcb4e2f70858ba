//! Comparison of a queue with a new declaration, by the arguments that RabbitMQ compares.

use std::time::Duration;

use super::queue::MemoryQueue;
use crate::{
    QueueConfig, QueueKind, Result,
    error::{Difference, queue_mismatch_error},
    queue::QueueSuffixes,
};

impl MemoryQueue {
    /// Checks that a broker would accept `config` as a redeclaration of this queue.
    ///
    /// # Errors
    ///
    /// [`Error::QueueMismatch`](crate::Error::QueueMismatch) with all differing arguments.
    pub(super) fn check_equivalent(&self, config: &QueueConfig) -> Result<()> {
        let differing = self.differences(config);
        if differing.is_empty() { Ok(()) } else { Err(queue_mismatch_error(&config.name, &differing)) }
    }

    /// Returns the arguments in which this queue differs from `config`.
    pub(super) fn differences(&self, config: &QueueConfig) -> Vec<Difference> {
        let both = arguments(self.config()).into_iter().zip(arguments(config));
        both.filter(|(found, wanted)| found != wanted)
            .map(|((argument, found), (_, wanted))| Difference {
                argument: argument.to_owned(),
                found: Some(found),
                wanted,
            })
            .collect()
    }
}

/// Returns the arguments that RabbitMQ compares on a redeclaration, in a fixed order.
fn arguments(config: &QueueConfig) -> [(&'static str, String); 7] {
    let quorum = config.kind == QueueKind::Quorum;
    let or_none = |value: Option<String>| value.unwrap_or_else(|| "none".to_owned());
    let millis = |duration: Option<Duration>| or_none(duration.map(|value| value.as_millis().to_string()));
    let dead = (config.dead_letter_expired || quorum)
        .then(|| format!("{}{}", config.name, QueueSuffixes::DEFAULT.dead));
    let limit = config.redelivery_limit.filter(|_| quorum).map(|limit| limit.saturating_mul(2).to_string());
    [
        ("x-queue-type", if quorum { "quorum" } else { "classic" }.to_owned()),
        ("durable", config.durable.to_string()),
        ("x-max-priority", or_none(config.max_priority.map(|max| max.to_string()))),
        ("x-message-ttl", millis(config.message_ttl)),
        ("x-dead-letter-routing-key", or_none(dead)),
        ("x-delivery-limit", or_none(limit)),
        ("x-consumer-timeout", millis(config.ack_timeout)),
    ]
}
