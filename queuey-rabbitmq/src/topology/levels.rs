//! Delay levels: a fixed set of replicated queues that can delay a job by any number of seconds.
//!
//! A classic hold queue forwards a due job once, and drops it if the target quorum queue has no leader at
//! that moment. A quorum queue can keep the job until the target confirms it. But a redeclare doesn't reset
//! the expiry of a quorum queue, so one temporary queue per delay is impossible. Instead, 25 permanent levels
//! cover all delays up to a year. Each work queue has its own levels, because a job that can't be forwarded
//! blocks the jobs behind it.
//!
//! A delay is a sum of powers of two. Each power is a level: a topic exchange, and a quorum queue of the same
//! name with a TTL of that many seconds. The routing key selects the levels to wait at, highest first:
//!
//! ```text
//! 5 s = 1.0.1:   q.delay.02 ──1──► wait 4 s ──► q.delay.01 ──0──► q.delay.00 ──1──► wait 1 s ──► q
//! ```

use std::time::Duration;

use lapin::{
    ExchangeKind,
    options::{ExchangeBindOptions, ExchangeDeclareOptions, QueueBindOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{QueueConfig, QueueKind, Result};

use super::{
    arguments::{keyed_level_spec, level_queue_spec},
    names::delay_level_name,
    queue_declare::{DeclareError, declare_passive, declare_queue, local_refusal},
    shard_routes::declare_shard_routes,
};
use crate::{
    amqp::{channels::Channel, message::short_name},
    options::{Holds, RabbitMqOptions},
};

/// Maximum number of delay levels per queue.
pub(crate) const LEVEL_COUNT: u8 = 25;

/// Longest delay that the levels support: 388 days.
pub(crate) const MAX_LEVEL_DELAY: Duration = Duration::from_secs((1 << LEVEL_COUNT) - 1);

/// Returns `true` if the queue is configured to use delay levels instead of hold queues.
pub(crate) fn has_levels(config: &QueueConfig, options: &RabbitMqOptions) -> bool {
    config.kind == QueueKind::Quorum || options.holds == Holds::Replicated
}

/// A delay in seconds, read as a bit mask. If bit `n` is set, the job waits 2^n seconds in delay level `n`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LevelRoute(u32);

impl LevelRoute {
    /// Route for a delay of one second, which uses only level 0.
    pub(crate) const SHORTEST: LevelRoute = LevelRoute(1);

    /// Route that waits in every level.
    pub(crate) const LONGEST: LevelRoute = LevelRoute((1 << LEVEL_COUNT) - 1);

    /// Returns the route for `delay`, rounded up to whole seconds, at least 1. `None` above
    /// [`MAX_LEVEL_DELAY`].
    pub(crate) fn of(delay: Duration) -> Option<Self> {
        let seconds = delay.as_nanos().div_ceil(1_000_000_000).max(1);
        let seconds = u32::try_from(seconds).ok()?;
        (seconds < 1 << LEVEL_COUNT).then_some(LevelRoute(seconds))
    }

    pub(crate) fn seconds(self) -> u32 {
        self.0
    }

    /// Returns the highest level, at which the route starts.
    pub(crate) fn highest(self) -> u8 {
        let highest = self.0.checked_ilog2().unwrap_or_default();
        u8::try_from(highest).unwrap_or_default()
    }

    /// Returns the longest route of one level that is at most as long as this route, and avoids the levels in the bit
    /// mask `refused`. Returns [`Self::SHORTEST`] if there is none.
    pub(crate) fn highest_level_except(self, refused: u32) -> Self {
        let level = (1..=self.highest()).rev().find(|level| refused >> level & 1 == 0);
        LevelRoute(1 << level.unwrap_or(0))
    }

    /// Returns true if a message with this delay waits in the queue of delay level `level`.
    fn waits_at(self, level: u8) -> bool {
        self.0 >> level & 1 == 1
    }

    /// Returns the routing key: `1` (wait) or `0` (skip) for each level, highest first.
    pub(crate) fn key(self) -> String {
        let words: Vec<_> =
            (0..=self.highest()).rev().map(|level| if self.waits_at(level) { "1" } else { "0" }).collect();
        words.join(".")
    }
}

/// Returns the topic pattern for messages that wait at `level`, or skip it if `waits` is false. The pattern
/// counts words from the end, because routing keys vary in length.
pub(super) fn binding_key(waits: bool, level: u8) -> String {
    format!("#.{}{}", u8::from(waits), ".*".repeat(level.into()))
}

/// The level exchanges and level queues that are known to exist for one work queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Levels {
    /// Number of declared exchanges, counted from level 0.
    exchanges: u8,
    /// Bit mask of the levels whose queue is declared.
    queues: u32,
    /// True if the route into the shards is declared.
    pub(crate) has_shard_routes: bool,
    /// True if the user may not declare the levels, and uses those of an operator.
    pub(crate) is_premade: bool,
}

impl Levels {
    /// Returns `true` if all exchanges and queues of `route` are declared.
    pub(crate) fn covers(self, route: LevelRoute) -> bool {
        route.highest() < self.exchanges && route.0 & !self.queues == 0
    }

    /// Declares the missing exchanges and queues of `route`, lowest first, so that each level's target
    /// exists.
    ///
    /// # Errors
    ///
    /// Fails at the first failed declare or bind. `self` keeps the progress up to that point.
    pub(crate) async fn declare_for(
        &mut self,
        channel: &Channel,
        queue: &str,
        route: LevelRoute,
    ) -> Result<(), DeclareError> {
        for level in 0..=route.highest() {
            if level >= self.exchanges {
                declare_level_exchange(channel, queue, level).await?;
                self.exchanges = level + 1;
            }
            if route.waits_at(level) && self.queues >> level & 1 == 0 {
                declare_level_queue(channel, queue, level).await?;
                self.queues |= 1 << level;
            }
        }
        Ok(())
    }

    /// Checks that an operator has declared the queues of `route`, and the route into the shards if `has_shards`.
    /// Each queue is declared after the exchanges that it needs.
    pub(crate) async fn verify(
        &mut self,
        channel: &Channel,
        queue: &str,
        route: LevelRoute,
        has_shards: bool,
    ) -> Result<(), DeclareError> {
        let unknown =
            (0..LEVEL_COUNT).filter(|level| route.waits_at(*level) && self.queues >> level & 1 == 0);
        for level in Vec::from_iter(unknown) {
            declare_passive(channel, &level_queue_spec(queue, level).map_err(local_refusal)?).await?;
        }
        if has_shards && !self.has_shard_routes {
            declare_passive(channel, &keyed_level_spec(queue).map_err(local_refusal)?).await?;
        }
        self.exchanges = self.exchanges.max(route.highest() + 1);
        self.queues |= route.0;
        self.has_shard_routes |= has_shards;
        self.is_premade = true;
        Ok(())
    }

    /// Returns `true` if the broker still has all queues of these levels.
    pub(crate) async fn exist(self, channel: &Channel, queue: &str) -> bool {
        Levels::default().verify(channel, queue, LevelRoute(self.queues), self.has_shard_routes).await.is_ok()
    }

    /// Declares the route into the shards of `config` if it is missing, and level 0, which that route needs.
    pub(crate) async fn declare_for_shards(
        &mut self,
        channel: &Channel,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        if !self.has_shard_routes {
            self.declare_for(channel, &config.name, LevelRoute::SHORTEST).await?;
            declare_shard_routes(channel, config).await?;
            self.has_shard_routes = true;
        }
        Ok(())
    }
}

/// Declares the exchange of a level. Routes messages that skip the level to the next lower exchange, or from
/// level 0 to the work queue.
pub(crate) async fn declare_level_exchange(
    channel: &Channel,
    queue: &str,
    level: u8,
) -> Result<(), DeclareError> {
    let name = level_name(queue, level)?;
    let options = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
    let to_declare_error = |error| DeclareError::of(error, name.as_str());
    channel
        .exchange_declare(name.clone(), ExchangeKind::Topic, options, FieldTable::default())
        .await
        .map_err(to_declare_error)?;
    let key = binding_key(false, level).into();
    let none = FieldTable::default();
    let bound = match level.checked_sub(1) {
        Some(next) => {
            let next = level_name(queue, next)?;
            channel.exchange_bind(next, name.clone(), key, ExchangeBindOptions::default(), none).await
        }
        None => {
            let queue = short_name(queue).map_err(local_refusal)?;
            channel.queue_bind(queue, name.clone(), key, QueueBindOptions::default(), none).await
        }
    };
    bound.map_err(to_declare_error)
}

async fn declare_level_queue(channel: &Channel, queue: &str, level: u8) -> Result<(), DeclareError> {
    let spec = level_queue_spec(queue, level).map_err(local_refusal)?;
    declare_queue(channel, &spec).await?;
    let name = spec.name.clone();
    let key = binding_key(true, level).into();
    let bound = channel
        .queue_bind(name.clone(), name.clone(), key, QueueBindOptions::default(), FieldTable::default())
        .await;
    bound.map_err(|error| DeclareError::of(error, name.as_str()))
}

/// Returns the name that a delay level's queue and exchange share. Fails if the name is too long.
fn level_name(queue: &str, level: u8) -> Result<ShortString, DeclareError> {
    short_name(&delay_level_name(queue, level)).map_err(local_refusal)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Matches a routing key against a binding key like the broker: `#` is any number of words, `*` is one.
    fn matches(binding_key: &str, key: &str) -> bool {
        let binding_key: Vec<_> = binding_key.split('.').skip(1).collect();
        let words: Vec<_> = key.split('.').collect();
        let Some(before) = words.len().checked_sub(binding_key.len()) else { return false };
        binding_key.iter().zip(&words[before..]).all(|(wanted, word)| *wanted == "*" || wanted == word)
    }

    /// Returns the total delay in seconds of a message that follows the bindings.
    fn total_delay(route: LevelRoute) -> u64 {
        let key = route.key();
        let mut seconds = 0;
        for level in (0..=route.highest()).rev() {
            let waits = matches(&binding_key(true, level), &key);
            assert_ne!(waits, matches(&binding_key(false, level), &key), "{key} has one way at {level}");
            seconds += if waits { 1 << level } else { 0 };
        }
        seconds
    }

    #[test]
    fn a_delay_is_rounded_up_to_seconds_and_has_a_maximum() {
        let ms = Duration::from_millis;
        for (delay, route) in [
            (ms(0), Some((1, "1"))),
            (ms(1_000), Some((1, "1"))),
            (ms(1_001), Some((2, "1.0"))),
            (ms(4_999), Some((5, "1.0.1"))),
            (MAX_LEVEL_DELAY, Some((33_554_431, "1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1.1"))),
            (MAX_LEVEL_DELAY + ms(1), None),
            (Duration::MAX, None),
        ] {
            let found = LevelRoute::of(delay).map(|route| (route.seconds(), route.key()));
            assert_eq!(found, route.map(|(seconds, key)| (seconds, key.to_owned())), "{delay:?}");
        }
    }

    #[test]
    fn a_route_is_covered_when_all_its_levels_are_declared() {
        let route = LevelRoute(0b101);
        for (exchanges, queues, open) in
            [(3, 0b101, true), (3, 0b111, true), (2, 0b101, false), (3, 0b100, false)]
        {
            assert_eq!(Levels { exchanges, queues, ..Levels::default() }.covers(route), open);
        }
        assert!(!Levels::default().covers(LevelRoute(1)));
    }

    proptest! {
        #[test]
        fn the_levels_of_a_route_add_up_to_the_rounded_delay(ms in 0..33_554_431_000_u64) {
            let delay = Duration::from_millis(ms);
            let route = LevelRoute::of(delay).expect("short enough");
            prop_assert_eq!(total_delay(route), u64::from(route.seconds()));
            prop_assert!(Duration::from_secs(total_delay(route)) >= delay);
            prop_assert!(total_delay(route) <= 1 || Duration::from_secs(total_delay(route) - 1) < delay);
        }
    }
}
