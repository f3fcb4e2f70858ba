//! The arguments of a queue that a broker refuses to change.

use std::time::Duration;

use super::{QueueConfig, QueueKind, QueueSuffixes};

impl QueueConfig {
    /// Returns the queue's argument `x-max-priority`. A quorum queue has none, because only queuey limits its priorities.
    #[doc(hidden)]
    pub fn max_priority_argument(&self) -> Option<u8> {
        if self.kind == QueueKind::Classic { self.max_priority } else { None }
    }

    /// Returns `true` if a new queue gets a route for its expired and rejected messages.
    #[doc(hidden)]
    pub fn keeps_expired(&self) -> bool {
        self.kind == QueueKind::Quorum || self.dead_letter_expired.unwrap_or(self.message_ttl.is_some())
    }

    /// Returns `true` if an existing queue must have that route too.
    #[doc(hidden)]
    pub fn requires_dead_route(&self) -> bool {
        self.kind == QueueKind::Quorum || self.dead_letter_expired == Some(true)
    }
}

/// Returns the arguments that an existing queue must have, in a fixed order.
pub(crate) fn fixed_arguments(config: &QueueConfig) -> [(&'static str, String); 8] {
    let quorum = config.kind == QueueKind::Quorum;
    let or_none = |value: Option<String>| value.unwrap_or_else(|| "none".to_owned());
    let millis = |duration: Option<Duration>| or_none(duration.map(|value| value.as_millis().to_string()));
    let is_routed = config.requires_dead_route();
    let own = || format!("{}{}", config.name, QueueSuffixes::DEFAULT.dead);
    let dead = is_routed.then(|| config.dead_letter_route().map_or_else(own, |(_, key)| key.to_owned()));
    let exchange = if is_routed { config.dead_letter_exchange.clone() } else { None };
    let limit = if quorum { config.redelivery_limit } else { None };
    let limit = limit.map(|limit| limit.saturating_mul(2).to_string());
    [
        ("x-queue-type", config.kind.as_str().to_owned()),
        ("durable", config.durable.to_string()),
        ("x-max-priority", or_none(config.max_priority_argument().map(|max| max.to_string()))),
        ("x-message-ttl", millis(config.message_ttl)),
        ("x-dead-letter-exchange", or_none(exchange)),
        ("x-dead-letter-routing-key", or_none(dead)),
        ("x-delivery-limit", or_none(limit)),
        ("x-consumer-timeout", millis(config.ack_timeout)),
    ]
}
