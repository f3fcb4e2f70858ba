//! Serialization of [`QueueConfig`] for configuration files.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{OnRetry, Prefetch, QueueConfig, QueueKind};
use crate::{Rate, RateOver, config_keys::config_keys, duration::ConfigDuration, retry::ConfigRetry};

/// Value of the key `defaults`, which only spells the default.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Defaults {
    Production,
}

config_keys! {
    "the keys of a queue",
    /// The serde form of a [`QueueConfig`].
    struct Keys {
        name: Option<String>,
        defaults: Option<Defaults>,
        prefetch: Option<Prefetch>,
        concurrency: Option<usize>,
        durable: Option<bool>,
        message_ttl: Option<ConfigDuration>,
        max_priority: Option<u8>,
        kind: Option<QueueKind>,
        redelivery_limit: Option<u32>,
        dead_letter_expired: Option<bool>,
        dead_letter_queue: Option<String>,
        dead_letter_exchange: Option<String>,
        dead_letter_key: Option<String>,
        ack_timeout: Option<ConfigDuration>,
        max_deferrals: Option<u32>,
        rate: Option<Rate>,
        rate_over: Option<RateOver>,
        retry: Option<ConfigRetry>,
        retry_keeps_priority: Option<bool>,
        deferral_keeps_priority: Option<bool>,
        start_within: Option<ConfigDuration>,
        drains: Option<String>,
        shards: Option<u16>,
        drains_shards: Option<u16>,
        on_retry: Option<OnRetry>,
    }
}

impl Keys {
    fn error_prefix(&self) -> String {
        self.name.as_ref().map(|name| format!("queue `{name}`: ")).unwrap_or_default()
    }
}

impl<'de> Deserialize<'de> for QueueConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = Keys::deserialize(deserializer)?;
        let Some(name) = keys.name else { return Err(de::Error::custom("a queue needs a `name`")) };
        let config = QueueConfig::new(name);
        if keys.retry.as_ref().is_some_and(|retry| !retry.has_limit) {
            return Err(de::Error::custom(format_args!(
                "queue `{}`: `retry` replaces the whole default policy, so it needs `max_attempts` or `give_up_after`",
                config.name
            )));
        }
        let config = keys.kind.into_iter().fold(config, QueueConfig::kind);
        let config = keys.prefetch.into_iter().fold(config, QueueConfig::with_prefetch);
        Ok(QueueConfig {
            concurrency: keys.concurrency,
            durable: keys.durable.unwrap_or(config.durable),
            message_ttl: keys.message_ttl.map(|key| key.0),
            max_priority: keys.max_priority.map_or(config.max_priority, |max| (max > 0).then_some(max)),
            redelivery_limit: keys.redelivery_limit.map_or(config.redelivery_limit, |n| (n > 0).then_some(n)),
            dead_letter_expired: keys.dead_letter_expired,
            dead_letter_queue: keys.dead_letter_queue,
            dead_letter_exchange: keys.dead_letter_exchange,
            dead_letter_key: keys.dead_letter_key,
            ack_timeout: keys.ack_timeout.map(|key| key.0),
            max_deferrals: keys.max_deferrals.or(config.max_deferrals),
            rate: keys.rate,
            rate_over: keys.rate_over,
            retry: keys.retry.map_or(config.retry, |retry| retry.policy),
            retry_keeps_priority: keys.retry_keeps_priority.unwrap_or(config.retry_keeps_priority),
            deferral_keeps_priority: keys.deferral_keeps_priority.unwrap_or(config.deferral_keeps_priority),
            start_within: keys.start_within.map(|key| key.0),
            drains: keys.drains,
            shards: keys.shards,
            drains_shards: keys.drains_shards,
            on_retry: keys.on_retry.unwrap_or_default(),
            ..config
        })
    }
}

impl Serialize for QueueConfig {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let config = self.clone();
        let keys = Keys {
            name: Some(config.name),
            defaults: None,
            prefetch: Some(if config.auto_prefetch { Prefetch::Auto } else { config.prefetch.into() }),
            concurrency: config.concurrency,
            durable: Some(config.durable),
            message_ttl: config.message_ttl.map(ConfigDuration),
            max_priority: Some(config.max_priority.unwrap_or(0)),
            kind: Some(config.kind),
            redelivery_limit: Some(config.redelivery_limit.unwrap_or(0)),
            dead_letter_expired: config.dead_letter_expired,
            dead_letter_queue: config.dead_letter_queue,
            dead_letter_exchange: config.dead_letter_exchange,
            dead_letter_key: config.dead_letter_key,
            ack_timeout: config.ack_timeout.map(ConfigDuration),
            max_deferrals: config.max_deferrals,
            rate: config.rate,
            rate_over: config.rate_over,
            retry: Some(ConfigRetry { policy: config.retry, has_limit: true }),
            retry_keeps_priority: (!config.retry_keeps_priority).then_some(false),
            deferral_keeps_priority: config.deferral_keeps_priority.then_some(true),
            start_within: config.start_within.map(ConfigDuration),
            drains: config.drains,
            shards: config.shards,
            drains_shards: config.drains_shards,
            on_retry: config.shards.map(|_| config.on_retry),
        };
        keys.serialize(serializer)
    }
}
