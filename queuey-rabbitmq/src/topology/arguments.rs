//! Arguments for declaring and consuming each kind of queue.

use std::time::Duration;

use lapin::{
    options::QueueDeclareOptions,
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    QueueConfig, QueueKind, Result,
    backend::{shard_counts_name, shard_state_name},
    cancel::CANCEL_RETENTION,
    operate::Difference,
    permits::PERMIT_QUEUE_SUFFIX,
};

use super::names::{
    dead_queue_name, deferred_queue_name, delay_level_name, keyed_level_name, schedule_queue_name,
};
use crate::{
    amqp::message::short_name,
    options::{DeadLetterMode, RabbitMqOptions},
};

/// Queue argument for the queue type: `classic`, `quorum` or `stream`.
pub const ARG_QUEUE_TYPE: &str = "x-queue-type";
/// Queue argument for the time after which a message expires, in milliseconds.
pub const ARG_MESSAGE_TTL: &str = "x-message-ttl";
/// Queue argument for the time after which the broker deletes an unused queue, in milliseconds.
pub const ARG_EXPIRES: &str = "x-expires";
/// Queue argument for the highest message priority.
pub const ARG_MAX_PRIORITY: &str = "x-max-priority";
/// Queue argument for the dead-letter exchange. queuey uses the default exchange, except between delay
/// levels.
pub const ARG_DEAD_LETTER_EXCHANGE: &str = "x-dead-letter-exchange";
/// Queue argument for the routing key of expired and rejected messages.
pub const ARG_DEAD_LETTER_ROUTING_KEY: &str = "x-dead-letter-routing-key";
/// Queue argument for the maximum number of redeliveries in a quorum queue.
pub const ARG_DELIVERY_LIMIT: &str = "x-delivery-limit";
/// Queue and consumer argument for the acknowledgement timeout of a quorum queue, in milliseconds.
pub const ARG_CONSUMER_TIMEOUT: &str = "x-consumer-timeout";

/// Queue argument for the behaviour of a full queue.
pub const ARG_OVERFLOW: &str = "x-overflow";
/// Queue argument that can make a quorum queue keep a dead-lettered message until the target confirms it.
pub const ARG_DEAD_LETTER_STRATEGY: &str = "x-dead-letter-strategy";

/// Queue argument that makes the broker deliver to only one consumer at a time.
pub const ARG_SINGLE_ACTIVE_CONSUMER: &str = "x-single-active-consumer";

/// Queue argument for the maximum size of a queue, in bytes.
pub const ARG_MAX_LENGTH_BYTES: &str = "x-max-length-bytes";
/// Queue argument for the segment size of a stream, in bytes. A stream discards whole segments.
pub const ARG_SEGMENT_BYTES: &str = "x-stream-max-segment-size-bytes";

/// RabbitMQ's default acknowledgement timeout, assumed for a queue without `ack_timeout`.
pub(crate) const DEFAULT_ACK_TIMEOUT: Duration = Duration::from_secs(30 * 60);

/// Acknowledgement timeout of a job on RabbitMQ 4.3 if its queue has no `ack_timeout`.
///
/// The argument of a consumer overrides the node's own limit, which the operator may have raised for long
/// jobs. So this timeout is long.
const DEFAULT_CONSUMER_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Ratio of `x-delivery-limit` to `redelivery_limit`. The broker's limit catches redeliveries that workers
/// miss.
const DELIVERY_LIMIT_FACTOR: u32 = 2;

/// Name, durability and arguments with which a queue is declared.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct QueueSpec {
    pub(crate) name: ShortString,
    pub(crate) durable: bool,
    pub(crate) arguments: FieldTable,
    /// Alternative that is accepted if the queue already exists with those arguments.
    pub(crate) fallback: Option<Box<QueueSpec>>,
    /// Warning to log if an existing queue matches this fallback spec. `None` if the spec needs no warning.
    pub(crate) drawback: Option<&'static str>,
    /// Dead-letter queue to declare if an existing queue matches this fallback spec. The broker would
    /// otherwise drop rejected messages. `None` if the spec needs no extra queue.
    pub(crate) dead_queue: Option<Box<QueueSpec>>,
}

/// Warning for a work queue that an older version declared with `DeadLetterMode::Reject`.
const KEEPS_OLD_ROUTE: &str = "an older version declared this queue with a route for dead letters, which overrides your dead-letter policy: rejected jobs go to the dead-letter queue of this queue. Give the queue a new name to make your policy apply";

/// Warning for a classic queue with a `message_ttl` that exists without a route for dead letters.
const DROPS_EXPIRED_JOBS: &str = "this queue exists without a route for dead letters, so the broker deletes the jobs that exceed its `message_ttl`, unless a policy routes them: to keep them, give the queue a new name and set `drains` to this one; to accept that, set `dead_letter_expired = false`";

/// Warning for a quorum queue whose dead-letter queue is classic.
const DEAD_LETTERS_ON_ONE_NODE: &str = "its dead letters are in a classic queue, which is on one node and is not replicated: see docs/operating/classic-queues.md";

impl QueueSpec {
    fn new(name: &str, durable: bool, kind: QueueKind) -> Result<Self> {
        Self::of_type(name, durable, kind.as_str())
    }

    fn of_type(name: &str, durable: bool, queue_type: &str) -> Result<Self> {
        let name = short_name(name)?;
        let spec = QueueSpec {
            name,
            durable,
            arguments: FieldTable::default(),
            fallback: None,
            drawback: None,
            dead_queue: None,
        };
        Ok(spec.with(ARG_QUEUE_TYPE, text(queue_type)))
    }

    /// Returns a copy with an argument, or `durable`, set to `value` in the notation of the broker's errors.
    /// The value `none` removes the argument.
    pub(super) fn with_value(&self, argument: &str, value: &str) -> Self {
        let mut spec = self.clone();
        if argument == "durable" {
            return QueueSpec { durable: value == "true", ..spec };
        }
        let mut arguments = spec.arguments.inner().clone();
        arguments.remove(argument);
        spec.arguments = arguments.into();
        match (value, value.parse()) {
            ("none", _) => spec,
            ("true" | "false", _) => spec.with(argument, AMQPValue::Boolean(value == "true")),
            (_, Ok(number)) => spec.with(argument, AMQPValue::LongLongInt(number)),
            (_, Err(_)) => spec.with(argument, text(value)),
        }
    }

    fn with(mut self, argument: &str, value: AMQPValue) -> Self {
        self.arguments.insert(argument.into(), value);
        self
    }

    /// Routes expired and rejected messages to the queue `to`.
    fn dead_lettering_to(self, to: &str) -> Self {
        self.with(ARG_DEAD_LETTER_EXCHANGE, text("")).with(ARG_DEAD_LETTER_ROUTING_KEY, text(to))
    }

    /// Returns the value of an argument, or of `durable`, in the notation of the broker's errors.
    pub(crate) fn value_of(&self, argument: &str) -> String {
        match (argument, self.arguments.inner().get(argument)) {
            ("durable", _) => self.durable.to_string(),
            (_, None) => "none".to_owned(),
            (_, Some(AMQPValue::LongString(text))) => text.to_string(),
            (_, Some(AMQPValue::LongInt(number))) => number.to_string(),
            (_, Some(AMQPValue::LongLongInt(number))) => number.to_string(),
            (_, Some(AMQPValue::Boolean(is))) => is.to_string(),
            (_, Some(other)) => format!("{other:?}"),
        }
    }

    pub(crate) fn is_quorum(&self) -> bool {
        self.value_of(ARG_QUEUE_TYPE) == "quorum"
    }

    /// Lists all arguments as differences, to describe a missing queue.
    pub(crate) fn wanted(&self) -> Vec<Difference> {
        let names = self.arguments.inner().keys().map(ShortString::as_str);
        let wanted = |argument: &str| Difference {
            argument: argument.to_owned(),
            found: None,
            wanted: self.value_of(argument),
        };
        names.map(wanted).collect()
    }

    /// Returns the declare options. All flags except `durable` are off.
    pub(crate) fn options(&self) -> QueueDeclareOptions {
        QueueDeclareOptions { durable: self.durable, ..QueueDeclareOptions::default() }
    }
}

/// Returns the arguments of a consumer of a schedule queue.
///
/// After an ack timeout, RabbitMQ 4.3 redelivers to another consumer and leaves the channel open, so two
/// workers would briefly lead. The argument sets the timeout that the leader assumes when it republishes its
/// firings. Older versions ignore the argument and close the channel.
pub(crate) fn schedule_consumer_arguments(config: &QueueConfig) -> FieldTable {
    let mut arguments = FieldTable::default();
    if config.kind == QueueKind::Quorum {
        arguments
            .insert(ARG_CONSUMER_TIMEOUT.into(), millis(config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT)));
    }
    arguments
}

/// Returns the `x-consumer-timeout` (ack timeout) for a consumer of jobs. `None` for a classic queue.
pub(crate) fn consumer_timeout(config: &QueueConfig) -> Option<Duration> {
    (config.kind == QueueKind::Quorum).then(|| config.ack_timeout.unwrap_or(DEFAULT_CONSUMER_TIMEOUT))
}

/// Returns the arguments of a consumer of jobs.
///
/// RabbitMQ 4.3 accepts a late acknowledgement without an error, so the worker must know the timeout. The
/// argument of the consumer overrides policies and the node's setting. Older versions ignore the argument,
/// and close the channel when an acknowledgement is late.
pub(crate) fn job_consumer_arguments(config: &QueueConfig) -> FieldTable {
    let mut arguments = FieldTable::default();
    if let Some(timeout) = consumer_timeout(config) {
        arguments.insert(ARG_CONSUMER_TIMEOUT.into(), millis(timeout));
    }
    arguments
}

/// Returns the arguments of a consumer of a shard.
///
/// After an ack timeout, RabbitMQ 4.3 returns one message, and activates the next consumer while the others are
/// still unacknowledged. That reorders the shard, so the worker applies `ack_timeout` itself. The broker's timeout
/// can't be turned off, so it is as long as its timers allow.
pub(crate) fn shard_consumer_arguments() -> FieldTable {
    let mut arguments = FieldTable::default();
    arguments.insert(ARG_CONSUMER_TIMEOUT.into(), AMQPValue::LongLongInt(u32::MAX.into()));
    arguments
}

/// Returns the spec of the queue that workers consume.
pub(crate) fn work_queue_spec(config: &QueueConfig, options: &RabbitMqOptions) -> Result<QueueSpec> {
    let mut spec = QueueSpec::new(&config.name, config.durable, config.kind)?;
    if let Some(ttl) = config.message_ttl {
        spec = spec.with(ARG_MESSAGE_TTL, millis(ttl));
    }
    if let Some(max) = config.max_priority_argument() {
        spec = spec.with(ARG_MAX_PRIORITY, AMQPValue::LongInt(max.into()));
    }
    let quorum = config.kind == QueueKind::Quorum;
    if quorum && let Some(timeout) = config.ack_timeout {
        spec = spec.with(ARG_CONSUMER_TIMEOUT, millis(timeout));
    }
    if quorum && let Some(limit) = config.redelivery_limit {
        let limit = i64::from(limit) * i64::from(DELIVERY_LIMIT_FACTOR);
        spec = spec.with(ARG_DELIVERY_LIMIT, AMQPValue::LongLongInt(limit));
    }
    if !config.keeps_expired() {
        return Ok(spec);
    }
    let routed = match config.dead_letter_route() {
        Some((exchange, key)) => {
            spec.clone().dead_lettering_to(key).with(ARG_DEAD_LETTER_EXCHANGE, text(exchange))
        }
        None => spec.clone().dead_lettering_to(&dead_queue_name(&config.name, &options.dead_suffix)),
    };
    if options.dead_letters != DeadLetterMode::Reject || config.dead_letter_queue.is_some() {
        let unrouted = QueueSpec { drawback: Some(DROPS_EXPIRED_JOBS), ..spec };
        let fallback = (!config.requires_dead_route()).then(|| Box::new(unrouted));
        return Ok(QueueSpec { fallback, ..routed });
    }
    // The argument of a queue overrides the operator's policy, so new queues are declared without it.
    let dead_queue = Some(Box::new(dead_queue_spec(&config.name, config.kind, options)?));
    let old = QueueSpec { drawback: Some(KEEPS_OLD_ROUTE), dead_queue, ..routed };
    Ok(QueueSpec { fallback: Some(Box::new(old)), ..spec })
}

/// Returns the spec of a dead-letter queue of the same kind as its work queue. The other kind is the
/// fallback, because the work queue may have changed its kind.
pub(crate) fn dead_queue_spec(queue: &str, kind: QueueKind, options: &RabbitMqOptions) -> Result<QueueSpec> {
    let name = dead_queue_name(queue, &options.dead_suffix);
    let classic = QueueSpec::new(&name, true, QueueKind::Classic)?;
    // Since RabbitMQ 4.0, a quorum queue drops a message after 20 redeliveries, and reading it can count.
    let quorum = QueueSpec::new(&name, true, QueueKind::Quorum)?
        .with(ARG_DELIVERY_LIMIT, AMQPValue::LongLongInt(i32::MAX.into()));
    let (spec, other) = match kind {
        QueueKind::Quorum => (quorum, QueueSpec { drawback: Some(DEAD_LETTERS_ON_ONE_NODE), ..classic }),
        _ => (classic, quorum),
    };
    Ok(QueueSpec { fallback: Some(Box::new(other)), ..spec })
}

/// Returns the spec of a schedule queue of the same kind as its work queue. It is always durable, because the
/// record of each schedule's latest run must survive a broker restart.
pub(crate) fn schedule_queue_spec(config: &QueueConfig) -> Result<QueueSpec> {
    let spec = QueueSpec::new(&schedule_queue_name(&config.name), true, config.kind)?
        .with(ARG_SINGLE_ACTIVE_CONSUMER, AMQPValue::Boolean(true));
    // Every change of leader redelivers all firings.
    let unlimited = AMQPValue::LongLongInt(i32::MAX.into());
    Ok(if config.kind == QueueKind::Quorum { spec.with(ARG_DELIVERY_LIMIT, unlimited) } else { spec })
}

/// Returns the specs of the shards of a queue, each with the queue that keeps its latest state.
pub(crate) fn shard_specs(config: &QueueConfig, options: &RabbitMqOptions) -> Result<Vec<QueueSpec>> {
    // Every handover redelivers all prefetched jobs, so only workers can apply a limit.
    let unlimited = || AMQPValue::LongLongInt(i32::MAX.into());
    let mut specs = Vec::new();
    for name in config.shard_names() {
        let state = QueueSpec::new(&shard_state_name(&name), true, QueueKind::Quorum)?
            .with("x-max-length", AMQPValue::LongLongInt(1))
            .with(ARG_OVERFLOW, text("drop-head"));
        let shard =
            QueueSpec { name: short_name(&name)?, fallback: None, ..work_queue_spec(config, options)? }
                .with(ARG_SINGLE_ACTIVE_CONSUMER, AMQPValue::Boolean(true));
        specs.extend([state, shard].map(|spec| spec.with(ARG_DELIVERY_LIMIT, unlimited())));
    }
    Ok(specs)
}

/// Returns the spec of a subscription's intake queue. One worker at a time moves its messages, which keeps their order.
pub(super) fn intake_spec(intake: &queuey_core::backend::Intake) -> Result<QueueSpec> {
    let spec = QueueSpec::new(&intake.name, true, intake.queue.kind)?
        .with(ARG_SINGLE_ACTIVE_CONSUMER, AMQPValue::Boolean(true));
    Ok(match intake.queue.kind {
        QueueKind::Quorum => spec.with(ARG_DELIVERY_LIMIT, AMQPValue::LongLongInt(i32::MAX.into())),
        _ => spec,
    })
}

/// Maximum number of messages in a record of shard counts. Readers merge them into one.
pub(crate) const MAX_COUNT_MESSAGES: u16 = 1_000;

/// Returns the spec of the queue that records the shard counts of `queue`. Each read requeues its message.
pub(crate) fn shard_counts_spec(queue: &str) -> Result<QueueSpec> {
    Ok(QueueSpec::new(&shard_counts_name(queue), true, QueueKind::Quorum)?
        .with("x-max-length", AMQPValue::LongLongInt(MAX_COUNT_MESSAGES.into()))
        .with(ARG_OVERFLOW, text("reject-publish"))
        .with(ARG_DELIVERY_LIMIT, AMQPValue::LongLongInt(i32::MAX.into())))
}

/// Time without consumers after which the broker deletes a permit queue. The broker refuses a change of it.
pub(crate) const PERMIT_QUEUE_EXPIRY: Duration = Duration::from_secs(2 * 60 * 60);

/// Warning for a classic permit queue although `replicated_permits` is set.
const PERMITS_ON_ONE_NODE: &str =
    "the permit queue is classic despite `replicated_permits`; delete it once all workers have the option";

/// Returns the spec of a permit queue, which elects a leader and stores records as a schedule queue does. For a
/// classic work queue, the other kind is the fallback, because workers may differ in `replicated_permits`.
pub(crate) fn permit_queue_spec(config: &QueueConfig, options: &RabbitMqOptions) -> Result<QueueSpec> {
    let of_kind = |kind| -> Result<QueueSpec> {
        let name = short_name(&format!("{}{PERMIT_QUEUE_SUFFIX}", config.name))?;
        let spec = QueueSpec { name, ..schedule_queue_spec(&config.clone().kind(kind))? };
        Ok(spec.with(ARG_EXPIRES, millis(PERMIT_QUEUE_EXPIRY)))
    };
    let quorum = of_kind(QueueKind::Quorum)?;
    let classic = of_kind(QueueKind::Classic)?;
    let (spec, other) = match config.kind {
        QueueKind::Quorum => return Ok(quorum),
        _ if options.replicated_permits => {
            (quorum, QueueSpec { drawback: Some(PERMITS_ON_ONE_NODE), ..classic })
        }
        _ => (classic, quorum),
    };
    Ok(QueueSpec { fallback: Some(Box::new(other)), ..spec })
}

/// Returns the arguments of a consumer of a permit queue. A policy's shorter timeout would cancel the leader.
pub(crate) fn permit_consumer_arguments(spec: &QueueSpec) -> FieldTable {
    let mut arguments = FieldTable::default();
    if spec.is_quorum() {
        arguments.insert(ARG_CONSUMER_TIMEOUT.into(), millis(DEFAULT_ACK_TIMEOUT));
    }
    arguments
}

/// Returns the spec of a queue that matters only by its existence, and expires `time` after its last declare.
pub(crate) fn announcement_spec(queue: &str, time: Duration) -> Result<QueueSpec> {
    let spec = QueueSpec::new(queue, true, QueueKind::Classic)?.with(ARG_EXPIRES, millis(time));
    Ok(spec.with("x-max-length", AMQPValue::LongLongInt(0)))
}

/// Approximate size limit of a control log: a few thousand messages, each with the full control state.
const MAX_CONTROL_LOG_BYTES: i64 = 1_000_000;

/// Returns the spec of a control log, a stream that discards its oldest segment when it is full.
pub(crate) fn control_log_spec(log: &str) -> Result<QueueSpec> {
    Ok(QueueSpec::of_type(log, true, "stream")?
        .with(ARG_MAX_LENGTH_BYTES, AMQPValue::LongLongInt(MAX_CONTROL_LOG_BYTES))
        .with(ARG_SEGMENT_BYTES, AMQPValue::LongLongInt(MAX_CONTROL_LOG_BYTES / 4)))
}

/// Size of the files of a cancel log's stream. The broker removes expired messages only in whole files.
const CANCEL_SEGMENT_BYTES: i64 = 5_000_000;

/// Returns the spec of a stream of a cancel log.
pub(crate) fn cancel_stream_spec(stream: &str) -> Result<QueueSpec> {
    Ok(QueueSpec::of_type(stream, true, "stream")?
        .with("x-max-age", text(&format!("{}D", CANCEL_RETENTION.as_secs() / 86_400)))
        .with(ARG_SEGMENT_BYTES, AMQPValue::LongLongInt(CANCEL_SEGMENT_BYTES)))
}

/// Returns the spec of a delay level's queue. It keeps a job until the next queue confirms it, and rejects
/// publishes when it is full.
pub(crate) fn level_queue_spec(queue: &str, level: u8) -> Result<QueueSpec> {
    let spec = level_without_route(&delay_level_name(queue, level), level)?;
    Ok(match level.checked_sub(1) {
        Some(next) => spec.with(ARG_DEAD_LETTER_EXCHANGE, text(&delay_level_name(queue, next))),
        None => spec.dead_lettering_to(queue),
    })
}

/// Returns the spec of level 0 for jobs with a key. It keeps their routing keys, which name their shards.
pub(crate) fn keyed_level_spec(queue: &str) -> Result<QueueSpec> {
    let name = keyed_level_name(queue);
    Ok(level_without_route(&name, 0)?.with(ARG_DEAD_LETTER_EXCHANGE, text(&name)))
}

fn level_without_route(name: &str, level: u8) -> Result<QueueSpec> {
    Ok(QueueSpec::new(name, true, QueueKind::Quorum)?
        .with(ARG_MESSAGE_TTL, AMQPValue::LongLongInt(1_000 << level))
        .with(ARG_OVERFLOW, text("reject-publish"))
        .with(ARG_DEAD_LETTER_STRATEGY, text("at-least-once")))
}

/// Returns the spec of the hold queue for `ttl_ms`. The name determines the arguments, so all programs agree
/// on them. The queue is classic, because a redeclare doesn't reset the expiry of a quorum queue.
pub(crate) fn hold_queue_spec(
    config: &QueueConfig,
    ttl_ms: u32,
    options: &RabbitMqOptions,
) -> Result<QueueSpec> {
    let name = deferred_queue_name(&config.name, &options.deferred_suffix, ttl_ms);
    let spec = QueueSpec::new(&name, config.durable, QueueKind::Classic)?
        .with(ARG_MESSAGE_TTL, AMQPValue::LongLongInt(ttl_ms.into()))
        .with(ARG_EXPIRES, AMQPValue::LongLongInt(i64::from(ttl_ms) * 2));
    Ok(spec.dead_lettering_to(&config.name))
}

fn text(value: &str) -> AMQPValue {
    AMQPValue::LongString(value.into())
}

fn millis(duration: Duration) -> AMQPValue {
    let millis = duration.as_nanos().div_ceil(1_000_000);
    AMQPValue::LongLongInt(i64::try_from(millis).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use queuey_core::Error;

    use super::*;

    fn format_spec(spec: Result<QueueSpec>) -> String {
        let spec = spec.expect("a shape");
        let names = spec.arguments.inner().keys();
        let arguments: Vec<String> =
            names.map(|name| format!("{name}={}", spec.value_of(name.as_str()))).collect();
        let durable = if spec.durable { "durable" } else { "transient" };
        format!("{} {durable} {}", spec.name, arguments.join(" "))
    }

    #[test]
    fn the_arguments_are_these_and_no_others() {
        let options = RabbitMqOptions::default();
        let plain = QueueConfig::new("q").kind(QueueKind::Classic);
        let work = |config: &QueueConfig| format_spec(work_queue_spec(config, &options));
        assert_eq!(work(&plain), "q durable x-max-priority=10 x-queue-type=classic");
        assert_eq!(work(&plain.clone().max_priority(0).durable(false)), "q transient x-queue-type=classic");
        assert_eq!(
            work(&plain.clone().message_ttl(Duration::from_micros(1_500)).dead_letter_expired(true)),
            "q durable x-dead-letter-exchange= x-dead-letter-routing-key=q.dead x-max-priority=10 x-message-ttl=2 x-queue-type=classic"
        );
        assert_eq!(
            work(&plain.clone().kind(QueueKind::Quorum).ack_timeout(Duration::from_secs(60))),
            "q durable x-consumer-timeout=60000 x-dead-letter-exchange= x-dead-letter-routing-key=q.dead x-delivery-limit=40 x-queue-type=quorum"
        );
        assert_eq!(
            format_spec(dead_queue_spec("q", QueueKind::Classic, &options)),
            "q.dead durable x-queue-type=classic"
        );
        assert_eq!(
            format_spec(dead_queue_spec("q", QueueKind::Quorum, &options)),
            "q.dead durable x-delivery-limit=2147483647 x-queue-type=quorum"
        );
        assert_eq!(
            format_spec(level_queue_spec("q", 0)),
            "q.delay.00 durable x-dead-letter-exchange= x-dead-letter-routing-key=q x-dead-letter-strategy=at-least-once x-message-ttl=1000 x-overflow=reject-publish x-queue-type=quorum"
        );
        assert_eq!(
            format_spec(level_queue_spec("q", 24)),
            "q.delay.24 durable x-dead-letter-exchange=q.delay.23 x-dead-letter-strategy=at-least-once x-message-ttl=16777216000 x-overflow=reject-publish x-queue-type=quorum"
        );
        assert_eq!(
            format_spec(hold_queue_spec(&plain.clone().durable(false), 2_147_483_647, &options)),
            "q.deferred.2147483647 transient x-dead-letter-exchange= x-dead-letter-routing-key=q x-expires=4294967294 x-message-ttl=2147483647 x-queue-type=classic"
        );
        assert_eq!(
            format_spec(hold_queue_spec(&plain.kind(QueueKind::Quorum), 1_000, &options)),
            "q.deferred.1000 durable x-dead-letter-exchange= x-dead-letter-routing-key=q x-expires=2000 x-message-ttl=1000 x-queue-type=classic"
        );
    }

    #[test]
    fn reject_mode_declares_no_dead_letter_route() {
        let options = RabbitMqOptions::default().dead_letters(DeadLetterMode::Reject);
        let config = QueueConfig::new("q").kind(QueueKind::Quorum).dead_letter_expired(true);
        let spec = work_queue_spec(&config, &options);
        let old = spec.as_ref().expect("a shape").fallback.clone().expect("an older version has made others");
        assert_eq!(format_spec(spec), "q durable x-delivery-limit=40 x-queue-type=quorum");
        let with_defaults = work_queue_spec(&config, &RabbitMqOptions::default()).expect("a shape");
        assert_eq!((&old.arguments, old.drawback.is_some()), (&with_defaults.arguments, true));
        // The broker drops what is rejected if the old route leads nowhere.
        assert_eq!(old.dead_queue.map(|dead| dead.name), Some("q.dead".into()));
    }

    #[test]
    fn a_value_is_written_as_the_broker_does() {
        let spec =
            work_queue_spec(&QueueConfig::new("q").kind(QueueKind::Classic), &RabbitMqOptions::default())
                .expect("a shape");
        for (argument, value) in [
            ("durable", "true"),
            (ARG_MAX_PRIORITY, "10"),
            (ARG_QUEUE_TYPE, "classic"),
            (ARG_EXPIRES, "none"),
        ] {
            assert_eq!(spec.value_of(argument), value);
        }
    }

    #[test]
    fn a_consumer_names_its_timeout_where_the_queue_has_one() {
        let quorum = QueueConfig::new("q").kind(QueueKind::Quorum);
        let timeout = |config: &QueueConfig| {
            let arguments = job_consumer_arguments(config);
            arguments.inner().get(ARG_CONSUMER_TIMEOUT).cloned()
        };
        assert_eq!(timeout(&QueueConfig::new("q").kind(QueueKind::Classic)), None);
        assert_eq!(timeout(&quorum), Some(AMQPValue::LongLongInt(86_400_000)));
        let short_name = quorum.ack_timeout(Duration::from_secs(60));
        assert_eq!(timeout(&short_name), Some(AMQPValue::LongLongInt(60_000)));
    }

    #[test]
    fn a_name_that_does_not_fit_is_refused() {
        let long = QueueConfig::new("q".repeat(256));
        assert!(matches!(
            work_queue_spec(&long, &RabbitMqOptions::default()),
            Err(Error::InvalidQueue { .. })
        ));
    }
}
