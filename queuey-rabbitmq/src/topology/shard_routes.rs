//! The route from the delay levels into the shards of an ordered queue.
//!
//! The routing key of a job with a key starts with its shard, which the levels ignore. Its last word is `k0`
//! or `k1` instead of `0` or `1`. The queue `q.delay.00` replaces the routing key, so these jobs wait their
//! last second in the queue `q.delay.000`. The exchange of that name is bound to the current shards.
//!
//! ```text
//! 3 s = s8.5.1.k1:   q.delay.01 ──1──► wait 2 s ──► q.delay.00 ──k1──► wait 1 s ──► q.delay.000 ──► q.s8.5
//! ```
//!
//! A job whose shard is unbound goes to the alternate exchange, and through the queue `q.delay.00` to `q`. This
//! takes one more second. A binding to `q` would be faster, but it would be missing once a program without
//! shards has recreated `q`.

use lapin::{
    ExchangeKind,
    options::{ExchangeBindOptions, ExchangeDeclareOptions, QueueBindOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{Envelope, QueueConfig};

use super::{
    arguments::keyed_level_spec,
    names::{delay_level_name, keyed_level_name, unbound_shards_exchange_name},
    queue_declare::{DeclareError, declare_queue, local_refusal},
};
use crate::amqp::{channels::Channel, message::short_name};

/// Key of the binding from the exchange `q.delay.00` to the queue `q.delay.000`.
pub(super) const KEYED_LEVEL_BINDING: &str = "#.k1";

/// The shard of a delayed job, as the first words of a routing key, such as `s8.5`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShardRoute(String);

impl ShardRoute {
    /// Returns the route of a job. `None` if the job has no key, or another number of shards than `config`.
    pub(crate) fn of(job: &Envelope, config: &QueueConfig) -> Option<Self> {
        let prefix = format!("s{}.", config.shards?);
        Some(Self::to(&job.shard()?, &config.name)).filter(|route| route.0.starts_with(&prefix))
    }

    fn to(shard: &str, queue: &str) -> Self {
        ShardRoute(shard.strip_prefix(queue).unwrap_or(shard).trim_start_matches('.').to_owned())
    }

    /// Returns the routing key that waits as long as `level_key`, and ends in this shard.
    pub(crate) fn key(&self, level_key: &str) -> String {
        let (higher, lowest) = level_key.split_at(level_key.len().saturating_sub(1));
        format!("{}.{higher}k{lowest}", self.0)
    }

    fn binding_key(&self) -> ShortString {
        format!("{}.#", self.0).into()
    }
}

/// Declares the route into the shards of `config`. The exchange and the queue of level 0 must exist.
///
/// The broker warns of a queue whose dead-letter exchange is missing. The bindings to level 0 come last, so
/// that their targets are complete.
pub(super) async fn declare_shard_routes(
    channel: &Channel,
    config: &QueueConfig,
) -> Result<(), DeclareError> {
    let spec = keyed_level_spec(&config.name).map_err(local_refusal)?;
    let keyed = &spec.name;
    let lowest = checked(&delay_level_name(&config.name, 0))?;
    let failed = |error| DeclareError::of(error, keyed.as_str());
    let unbound = checked(&unbound_shards_exchange_name(keyed.as_str()))?;
    declare_exchanges(channel, keyed, &unbound, &lowest).await.map_err(failed)?;
    declare_queue(channel, &spec).await?;
    bind_shards(channel, keyed, config).await?;
    bind_queue(channel, keyed, &lowest, KEYED_LEVEL_BINDING.into()).await.map_err(failed)?;
    let options = ExchangeBindOptions::default();
    let none = FieldTable::default();
    channel.exchange_bind(keyed.clone(), lowest, "#.k0".into(), options, none).await.map_err(failed)
}

/// Binds the shards of `config` instead of those of the `former` numbers. Does nothing if no job was delayed
/// so far, or if the user may not use the delay levels.
pub(crate) async fn switch_shard_routes(
    channel: &Channel,
    config: &QueueConfig,
    former: &[u16],
) -> Result<(), DeclareError> {
    let keyed = checked(&keyed_level_name(&config.name))?;
    let failed = |error| DeclareError::of(error, keyed.as_str());
    let passive = ExchangeDeclareOptions { passive: true, ..ExchangeDeclareOptions::default() };
    let found = channel.exchange_declare(keyed.clone(), ExchangeKind::Topic, passive, FieldTable::default());
    match found.await.map_err(failed) {
        Err(DeclareError::Refused { .. }) => return Ok(()),
        found => found?,
    }
    for shard in former.iter().flat_map(|count| config.clone().shards(*count).shard_names()) {
        let key = ShardRoute::to(&shard, &config.name).binding_key();
        channel
            .queue_unbind(checked(&shard)?, keyed.clone(), key, FieldTable::default())
            .await
            .map_err(failed)?;
    }
    bind_shards(channel, &keyed, config).await
}

/// Declares the exchange `keyed` with the alternate exchange `unbound`, which leads to the queue `lowest`.
async fn declare_exchanges(
    channel: &Channel,
    keyed: &ShortString,
    unbound: &ShortString,
    lowest: &ShortString,
) -> lapin::Result<()> {
    let durable = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
    channel.exchange_declare(unbound.clone(), ExchangeKind::Fanout, durable, FieldTable::default()).await?;
    bind_queue(channel, lowest, unbound, ShortString::default()).await?;
    let mut arguments = FieldTable::default();
    arguments.insert("alternate-exchange".into(), AMQPValue::LongString(unbound.as_str().into()));
    channel.exchange_declare(keyed.clone(), ExchangeKind::Topic, durable, arguments).await
}

async fn bind_shards(
    channel: &Channel,
    keyed: &ShortString,
    config: &QueueConfig,
) -> Result<(), DeclareError> {
    for shard in config.shard_names() {
        let key = ShardRoute::to(&shard, &config.name).binding_key();
        let bound = bind_queue(channel, &checked(&shard)?, keyed, key).await;
        bound.map_err(|error| DeclareError::of(error, &shard))?;
    }
    Ok(())
}

async fn bind_queue(
    channel: &Channel,
    queue: &ShortString,
    exchange: &ShortString,
    key: ShortString,
) -> lapin::Result<()> {
    channel
        .queue_bind(queue.clone(), exchange.clone(), key, QueueBindOptions::default(), FieldTable::default())
        .await
}

fn checked(name: &str) -> Result<ShortString, DeclareError> {
    short_name(name).map_err(local_refusal)
}
