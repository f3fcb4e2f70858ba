//! Parsing of `#[queues(…)]` and `#[queue(…)]` attributes.

use queuey_syntax::queue::MAX_SHARDS;
use syn::{Data, DeriveInput, Lit, Path, Variant};

use crate::{
    duration::{self, Millis},
    errors::Errors,
    keys::{Key, Keys, UnknownKeys},
    paths,
    priority::Priority,
    retry::Retry,
};

/// The `max_priority` of a queue without that key, as the runtime has it.
const DEFAULT_MAX_PRIORITY: u8 = 10;

const AUTO_OR_NUMBER: &str = "\"auto\", or a number from 1 to 65535 without quotes";

/// A type that derives `Queues`, with its parsed keys. `queues` is empty for a struct or union.
pub(super) struct QueueSet<'a> {
    pub(super) item: &'a DeriveInput,
    pub(super) prefix: Key<String>,
    pub(super) drains_prefix: Key<String>,
    pub(super) runtime: Key<Path>,
    pub(super) queues: Vec<Queue<'a>>,
}

/// A variant with its parsed keys. The runtime supplies defaults for absent keys.
pub(super) struct Queue<'a> {
    pub(super) variant: &'a Variant,
    pub(super) name: Key<String>,
    /// `None` stands for `"auto"`.
    pub(super) prefetch: Key<Option<u16>>,
    pub(super) concurrency: Key<u32>,
    pub(super) durable: Key<bool>,
    pub(super) message_ttl: Key<Millis>,
    pub(super) max_priority: Key<u8>,
    pub(super) priority: Key<Priority>,
    pub(super) kind: Key<&'static str>,
    pub(super) redelivery_limit: Key<u32>,
    pub(super) dead_letter_expired: Key<bool>,
    pub(super) dead_letter_queue: Key<String>,
    pub(super) dead_letter_exchange: Key<String>,
    pub(super) dead_letter_key: Key<String>,
    pub(super) ack_timeout: Key<Millis>,
    pub(super) max_deferrals: Key<u32>,
    pub(super) rate: Key<String>,
    pub(super) rate_over: Key<&'static str>,
    pub(super) retry: Key<Retry>,
    pub(super) retry_keeps_priority: Key<bool>,
    pub(super) deferral_keeps_priority: Key<bool>,
    pub(super) start_within: Key<Millis>,
    pub(super) drains: Key<String>,
    pub(super) shards: Key<u16>,
    pub(super) drains_shards: Key<u16>,
    pub(super) on_retry: Key<&'static str>,
    pub(super) unknown: UnknownKeys,
}

impl<'a> QueueSet<'a> {
    pub(super) fn parse(item: &'a DeriveInput, errors: &mut Errors) -> Self {
        let mut keys = Keys::from_attributes(&item.attrs, "queues", &[], errors);
        let prefix = keys.take("prefix", |value| value.queue_name());
        let drains_prefix = keys.take("drains_prefix", |value| value.queue_name());
        // This key only spells the default.
        keys.take("defaults", |value| value.one_of(&["production"]));
        let runtime = keys.take("crate", paths::read_crate_path);
        keys.finish();
        let queues = match &item.data {
            Data::Enum(data) => data.variants.iter().map(|variant| Queue::parse(variant, errors)).collect(),
            _ => Vec::new(),
        };
        QueueSet { item, prefix, drains_prefix, runtime, queues }
    }

    /// Returns the highest priority that the jobs of a queue can have.
    pub(super) fn highest_priority(&self, queue: &Queue<'_>) -> u8 {
        if !queue.shards.is_absent() {
            return 0;
        }
        queue.max_priority.value().copied().unwrap_or(DEFAULT_MAX_PRIORITY)
    }
}

impl<'a> Queue<'a> {
    fn parse(variant: &'a Variant, errors: &mut Errors) -> Self {
        let mut keys = Keys::from_attributes(&variant.attrs, "queue", &[], errors);
        Queue {
            variant,
            name: keys.take("name", |value| value.queue_name()),
            // 0 is excluded, because it means unlimited in AMQP.
            prefetch: keys.take("prefetch", |value| match value.literal("") {
                Ok(Lit::Str(_)) => value.text(AUTO_OR_NUMBER, |text| (text == "auto").then_some(None)),
                _ if value.path("").is_ok() => Err(value.expected_error(AUTO_OR_NUMBER)),
                _ => value.integer_in(1..=u16::MAX).map(Some),
            }),
            concurrency: keys.take("concurrency", |value| {
                value.integer_in(1..=u32::MAX).map_err(|error| {
                    value.advise_if_computed(error, "call `WorkerBuilder::queue_concurrency` instead")
                })
            }),
            durable: keys.take("durable", |value| value.boolean()),
            message_ttl: keys.take("message_ttl", duration::read),
            max_priority: keys.take("max_priority", |value| value.integer_in(0..=u8::MAX)),
            priority: keys.take("priority", Priority::read),
            kind: keys.take("kind", |value| value.one_of(&["classic", "quorum"])),
            redelivery_limit: keys.take("redelivery_limit", |value| value.integer_in(0..=u32::MAX)),
            dead_letter_expired: keys.take("dead_letter_expired", |value| value.boolean()),
            dead_letter_queue: keys.take("dead_letter_queue", |value| value.string()),
            dead_letter_exchange: keys.take("dead_letter_exchange", |value| value.string()),
            dead_letter_key: keys.take("dead_letter_key", |value| value.string()),
            ack_timeout: keys.take("ack_timeout", duration::read),
            max_deferrals: keys.take("max_deferrals", |value| value.integer_in(0..=u32::MAX)),
            rate: keys.take("rate", |value| {
                value.rate().map_err(|error| {
                    value.advise_if_computed(error, "call `WorkerBuilder::queue_rate` instead")
                })
            }),
            rate_over: keys.take("rate_over", |value| value.one_of(&["each worker", "all workers"])),
            retry: keys.take_list("retry", Retry::parse),
            retry_keeps_priority: keys.take("retry_keeps_priority", |value| value.boolean()),
            deferral_keeps_priority: keys.take("deferral_keeps_priority", |value| value.boolean()),
            start_within: keys.take("start_within", duration::read),
            drains: keys.take("drains", |value| value.string()),
            shards: keys.take("shards", |value| value.integer_in(1..=MAX_SHARDS)),
            drains_shards: keys.take("drains_shards", |value| value.integer_in(1..=MAX_SHARDS)),
            on_retry: keys.take("on_retry", |value| value.one_of(&["wait", "overtake"])),
            unknown: keys.finish(),
        }
    }
}
