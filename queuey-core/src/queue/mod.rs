//! Queue sets and queue configurations.

use std::{fmt::Debug, hash::Hash, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{Rate, RateOver, RetryPolicy};

/// Default `max_priority` of a queue.
pub const DEFAULT_MAX_PRIORITY: u8 = 10;

/// The longest delay of a retry, and of any job in a hold queue: 2^31 - 1 ms (24d 20h 31m 23.647s). Delay levels
/// support up to 388 days.
pub const MAX_DELAY: Duration = Duration::from_millis(queuey_syntax::retry::MAX_DELAY_MS);

pub(crate) mod identity;
pub(crate) mod application;
pub(crate) mod rate;
mod prefetch;
pub(crate) mod pause;
mod defaults;
mod keys;
mod validate;
mod dead_letters;
pub(crate) mod arguments;
mod name;
mod sets;
mod shards;

pub use name::QueueName;
pub use prefetch::Prefetch;
pub use queuey_syntax::queue::{PAUSE_MARKER_SUFFIX, SCHEDULE_QUEUE_SUFFIX};
pub use sets::QueueSets;
pub use validate::{QueueSuffixes, validate_queues};

/// A fixed set of queues, usually an enum with `#[derive(Queues)]`.
///
/// In a manual implementation, `name()` must equal `config().name` and be unique within the set. This one reads its
/// queue from a file:
///
/// ```
/// use std::sync::LazyLock;
/// use queuey::{QueueConfig, QueueSet};
///
/// static MAILS: LazyLock<QueueConfig> = LazyLock::new(|| {
///     let file = r#"{"name": "shop.mails", "retry": {"max_attempts": 5}}"#;
///     serde_json::from_str(file).expect("a valid queue")
/// });
///
/// #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
/// enum Shop { Mails }
///
/// impl QueueSet for Shop {
///     const QUEUE_PREFIX: &'static str = "shop"; // keeps the set's limits apart in a shared database
///
///     fn all() -> &'static [Self] { &[Shop::Mails] }
///     fn name(&self) -> &'static str { &MAILS.name }
///     fn config(&self) -> QueueConfig { MAILS.clone() }
///     fn from_name(name: &str) -> Option<Self> { (name == MAILS.name).then_some(Shop::Mails) }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a queue set",
    label = "expected an enum of queues",
    note = "put `#[derive(Queues)]` on a fieldless enum"
)]
pub trait QueueSet: Copy + Send + Sync + 'static {
    /// Has no effect, because each job needs a `name`.
    const REQUIRES_JOB_NAMES: bool = true;

    /// The set's `prefix`, which keeps the keys of its [`Concurrency`](crate::Concurrency) limits apart from those of
    /// other sets in the same database. Default: empty.
    const QUEUE_PREFIX: &'static str = "";

    /// The set's `drains_prefix`, which may have named its control log.
    #[doc(hidden)]
    const FORMER_PREFIX: Option<&'static str> = None;

    /// The name of each variant with the highest priority of its queue, for the checks of `#[derive(Job)]`.
    #[doc(hidden)]
    const HIGHEST_PRIORITIES: &'static [(&'static str, u8)] = &[];

    /// Returns the priority of a queue's jobs, unless their type or their enqueue has one. Default: 0.
    fn default_job_priority(queue: &Self) -> u8 {
        let _ = queue;
        0
    }

    /// Returns all queues of the set, in declaration order.
    fn all() -> &'static [Self];

    /// Returns the queue's name on the broker.
    fn name(&self) -> &'static str;

    /// Returns the queue's settings and the defaults for its jobs.
    fn config(&self) -> QueueConfig;

    /// Returns the queue with this name on the broker, or `None` if the set has no such queue.
    fn from_name(name: &str) -> Option<Self>;
}

/// The type of a queue on the broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum QueueKind {
    /// A queue on a single node, with a configurable number of priorities.
    Classic,
    /// A replicated queue. It is always durable, and the broker determines its priority levels.
    #[default]
    Quorum,
}

impl QueueKind {
    /// Returns the broker's name of this type: `classic` or `quorum`.
    pub const fn as_str(self) -> &'static str {
        match self {
            QueueKind::Classic => "classic",
            QueueKind::Quorum => "quorum",
        }
    }
}

/// Behaviour of a key's later jobs while an earlier job waits for its retry or deferral.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum OnRetry {
    /// The later jobs wait, so the key keeps its order.
    #[default]
    Wait,
    /// The later jobs run, still one at a time.
    Overtake,
}

/// The settings of a queue and the defaults for its jobs.
///
/// ```
/// use std::time::Duration;
/// use queuey::{QueueConfig, RetryPolicy, queue_settings::QueueKind};
///
/// let emails = QueueConfig::new("myapp.emails")
///     .prefetch(50)
///     .retry(RetryPolicy::fixed(5, Duration::from_secs(30)));
/// assert_eq!(emails.kind, QueueKind::Quorum);
/// ```
///
/// With serde, durations are strings such as `"30s"`. Only `name` is required, and unknown keys are an error.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct QueueConfig {
    /// The name on the broker.
    pub name: String,
    /// Maximum number of unacknowledged deliveries per consumer, 1 to 65535. Default: 16, with `auto_prefetch`.
    pub prefetch: u16,
    /// If true, each worker [chooses the prefetch](Self::auto_prefetch()), and `prefetch` only counts towards the
    /// default concurrency. Default: true.
    pub auto_prefetch: bool,
    /// Maximum number of [slots](Self::concurrency()) that the queue takes in a worker. Default: `None`.
    pub concurrency: Option<usize>,
    /// If true, the queue and its messages survive a broker restart. Default: true.
    pub durable: bool,
    /// Time that a job may wait on the queue before it becomes a dead letter, at most 2^32 - 1 ms. Default:
    /// `None`, no limit.
    pub message_ttl: Option<Duration>,
    /// The highest priority. On a classic queue, `None` disables priorities, and the default is 10. On a quorum queue,
    /// the default is `None`, which means 10.
    pub max_priority: Option<u8>,
    /// The queue type. Default: quorum.
    pub kind: QueueKind,
    /// Maximum number of redeliveries before a job is dead-lettered. `None` means no limit. Default: 20.
    pub redelivery_limit: Option<u32>,
    /// The [choice](Self::dead_letter_expired()) between keeping and dropping the expired and rejected messages of a
    /// classic queue. Default: `None`, which keeps them if the queue has a `message_ttl`.
    pub dead_letter_expired: Option<bool>,
    /// An existing queue that stores the dead letters. Default: `None`, queuey's own `{name}.dead`.
    pub dead_letter_queue: Option<String>,
    /// An existing exchange that leads to `dead_letter_queue`. Default: `None`, the default exchange.
    pub dead_letter_exchange: Option<String>,
    /// The routing key for `dead_letter_exchange`. Default: `None`, the name of `dead_letter_queue`.
    pub dead_letter_key: Option<String>,
    /// Time that a delivery may stay unacknowledged. Quorum queues only. Default: `None`, which uses the
    /// broker's timeout (24 hours on RabbitMQ 4.3).
    pub ack_timeout: Option<Duration>,
    /// Maximum number of deferrals before a job is dead-lettered. `None` means no limit. Default: 1,000.
    pub max_deferrals: Option<u32>,
    /// Maximum rate at which jobs of this queue start. Default: `None`, no limit.
    pub rate: Option<Rate>,
    /// The workers whose starts count towards `rate`. A worker refuses a `rate` without it. Default: `None`.
    pub rate_over: Option<RateOver>,
    /// Retry policy for jobs without their own. Default: 40 attempts in about five hours.
    pub retry: RetryPolicy,
    /// Name of an old queue that this queue replaces. Workers consume both while the old queue exists.
    /// Default: `None`.
    pub drains: Option<String>,
    /// Number of shards of an ordered queue. Default: `None`, no order.
    pub shards: Option<u16>,
    /// Former number of shards, whose jobs run first. Default: `None`.
    pub drains_shards: Option<u16>,
    /// Behaviour of a key while one of its jobs waits for a retry. Default: [`OnRetry::Wait`].
    pub on_retry: OnRetry,
    /// If true, a retry has the priority with which its job was enqueued, instead of that of its type. Default: true.
    pub retry_keeps_priority: bool,
    /// If true, a deferred job returns with the priority of its enqueue, instead of the top priority. Default: false.
    pub deferral_keeps_priority: bool,
    /// Time within which a due job should start. Default: none.
    pub start_within: Option<Duration>,
}

impl QueueConfig {
    /// Sets the maximum number of unacknowledged deliveries per consumer, 1 to 65535. Default: [automatic](Self::auto_prefetch()).
    #[must_use]
    pub fn prefetch(self, prefetch: u16) -> Self {
        Self { prefetch, auto_prefetch: false, ..self }
    }

    /// Lets each worker choose the prefetch from its concurrency, the speed of the jobs and the round trip to the
    /// broker. This is the default.
    #[must_use]
    pub fn auto_prefetch(self) -> Self {
        Self { auto_prefetch: true, ..self }
    }

    /// Sets the maximum number of slots that the queue takes in a worker, at least 1. A worker without a
    /// [`concurrency`](crate::WorkerBuilder::concurrency) of its own has that many slots for the queue. Default: the
    /// prefetch, or 16 for an automatic one.
    #[must_use]
    pub fn concurrency(self, slots: usize) -> Self {
        Self { concurrency: Some(slots), ..self }
    }

    pub(crate) fn with_prefetch(self, prefetch: Prefetch) -> Self {
        match prefetch {
            Prefetch::Auto => self.auto_prefetch(),
            Prefetch::Fixed(jobs) => self.prefetch(jobs),
        }
    }

    /// Sets whether the queue and its messages survive a broker restart. Default: true.
    #[must_use]
    pub fn durable(self, durable: bool) -> Self {
        Self { durable, ..self }
    }

    /// Sets the time that a job may wait on the queue before it becomes a dead letter. Default: no limit.
    #[must_use]
    pub fn message_ttl(self, ttl: Duration) -> Self {
        Self { message_ttl: Some(ttl), ..self }
    }

    /// Sets the highest priority of a job. On a classic queue, 0 disables priorities. Default: 10.
    ///
    /// A quorum queue takes 1 to 10. Its arguments on the broker stay the same.
    #[must_use]
    pub fn max_priority(self, max: u8) -> Self {
        Self { max_priority: (max > 0).then_some(max), ..self }
    }

    /// Sets the queue type, and resets `max_priority`, so call it first. Default: quorum.
    #[must_use]
    pub fn kind(self, kind: QueueKind) -> Self {
        let max_priority = match kind {
            QueueKind::Quorum => None,
            QueueKind::Classic if self.kind != kind => Some(DEFAULT_MAX_PRIORITY),
            QueueKind::Classic => self.max_priority,
        };
        Self { kind, max_priority, ..self }
    }

    /// Sets the maximum number of redeliveries before a job is dead-lettered. 0 means no limit, which only
    /// classic queues allow. Default: 20.
    ///
    /// On a quorum queue, a crash also counts for prefetched jobs. During an isolation, the worker therefore
    /// stops consuming the queue and republishes its other suspected poison jobs.
    #[must_use]
    pub fn redelivery_limit(self, limit: u32) -> Self {
        Self { redelivery_limit: (limit > 0).then_some(limit), ..self }
    }

    /// Sets whether a classic queue keeps its expired and rejected messages as dead letters, as a quorum queue does.
    ///
    /// By default, a queue with a [`message_ttl`](Self::message_ttl()) keeps them, unless it already exists without
    /// that argument.
    ///
    /// The route for these messages is a fixed argument. With `true`, an existing queue must have it, and with `false` must lack
    /// it. The keys of the dead-letter queue can change only on a queue without that route.
    #[must_use]
    pub fn dead_letter_expired(self, keep: bool) -> Self {
        Self { dead_letter_expired: Some(keep), ..self }
    }

    /// Sets the time that a delivery may stay unacknowledged. Quorum queues only. Default: the broker's
    /// timeout.
    #[must_use]
    pub fn ack_timeout(self, timeout: Duration) -> Self {
        Self { ack_timeout: Some(timeout), ..self }
    }

    /// Sets the maximum number of deferrals before a job is dead-lettered. Default: 1,000.
    #[must_use]
    pub fn max_deferrals(self, max: u32) -> Self {
        Self { max_deferrals: Some(max), ..self }
    }

    /// Sets the maximum rate at which jobs start. The quota of 100 ms may start in one burst.
    /// A worker also needs [`rate_over`](Self::rate_over()). Default: no limit.
    #[must_use]
    pub fn rate(self, rate: Rate) -> Self {
        Self { rate: Some(rate), ..self }
    }

    /// Sets whether the [`rate`](Self::rate()) applies to each worker or to all workers together.
    #[must_use]
    pub fn rate_over(self, rate_over: RateOver) -> Self {
        Self { rate_over: Some(rate_over), ..self }
    }

    /// Returns the rate if all workers share it, otherwise `None`.
    pub(crate) fn shared_rate(&self) -> Option<Rate> {
        if self.rate_over == Some(RateOver::AllWorkers) { self.rate } else { None }
    }

    /// Sets the retry policy for jobs without their own. Default: 40 attempts in about five hours.
    #[must_use]
    pub fn retry(self, policy: RetryPolicy) -> Self {
        Self { retry: policy, ..self }
    }

    /// Sets whether a retry has the priority with which its job was enqueued, instead of that of its type or
    /// queue. Default: true.
    ///
    /// With this option or with [`deferral_keeps_priority`](Self::deferral_keeps_priority()), a replay has that priority too.
    /// Otherwise it has the priority of its last attempt, or 0 if it was ever deferred.
    #[must_use]
    pub fn retry_keeps_priority(self, keeps: bool) -> Self {
        Self { retry_keeps_priority: keeps, ..self }
    }

    /// Sets whether a deferred job returns with the priority of its enqueue, behind the ready jobs of that priority.
    /// Default: false, which puts it ahead of all other jobs.
    ///
    /// Set it on a queue that has both urgent jobs and bulk jobs that defer. Otherwise an urgent job waits for all
    /// deferred jobs that are due.
    #[must_use]
    pub fn deferral_keeps_priority(self, keeps: bool) -> Self {
        Self { deferral_keeps_priority: keeps, ..self }
    }

    /// Sets the time within which a due job should start. It must be above zero. Default: none.
    ///
    /// A queue whose jobs wait longer is *behind*, which degrades its health check and shows in the metrics. The target
    /// changes neither the order of jobs nor the queue's arguments. Without it, only the operators' tools warn, from 15 minutes on.
    #[must_use]
    pub fn start_within(self, target: Duration) -> Self {
        Self { start_within: Some(target), ..self }
    }

    /// Names an old queue that this queue replaces. Default: none.
    ///
    /// Workers consume both queues, but never create or change the old queue. Retries, deferrals and dead
    /// letters of the old queue's jobs belong to the new queue. It also keeps the old queue's cancellations, pauses, events and
    /// schedules.
    ///
    /// A pause or a resume of either name applies to both, and workers follow the marker queues of both names. After the removal
    /// of this key, the new name keeps the pause, and only its marker counts.
    ///
    /// To empty the old queue sooner, pause the new one, run `queuey queue move OLD NEW --holds`, and resume.
    #[must_use]
    pub fn drains(self, queue: impl Into<String>) -> Self {
        Self { drains: Some(queue.into()), ..self }
    }

    /// Returns `true` if a job of this queue needs the priority of its enqueue for its later runs.
    pub(crate) fn records_own_priority(&self) -> bool {
        self.retry_keeps_priority || self.deferral_keeps_priority
    }

    /// Returns the top priority: `max_priority` on a classic queue, 0 if priorities are disabled, and 10 on a quorum queue.
    /// Deferred jobs have it, unless they [keep their own](Self::deferral_keeps_priority()).
    pub fn deferral_priority(&self) -> u8 {
        match self.kind {
            QueueKind::Quorum => DEFAULT_MAX_PRIORITY,
            QueueKind::Classic => self.max_priority.unwrap_or(0),
        }
    }

    /// Returns the highest [priority](crate::EnqueueOptions::priority) of a job, or `None` if the queue has none.
    pub(crate) fn highest_priority(&self) -> Option<u8> {
        match self.kind {
            QueueKind::Quorum if self.shards.is_some() => None,
            QueueKind::Quorum => self.max_priority.or(Some(DEFAULT_MAX_PRIORITY)),
            QueueKind::Classic => self.max_priority,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_disables_priorities_and_the_redelivery_limit() {
        let config = QueueConfig::new("q").max_priority(0).redelivery_limit(0);
        assert_eq!((config.max_priority, config.redelivery_limit), (None, None));
    }

    #[test]
    fn a_deferral_has_the_highest_priority_there_is() {
        let classic = || QueueConfig::new("q").kind(QueueKind::Classic);
        assert_eq!(classic().deferral_priority(), 10);
        assert_eq!(classic().max_priority(3).deferral_priority(), 3);
        assert_eq!(classic().max_priority(0).deferral_priority(), 0);
        assert_eq!(QueueConfig::new("q").max_priority(3).deferral_priority(), 10);
    }

    #[test]
    fn the_serde_form_keeps_every_key() {
        let config = QueueConfig::new("q")
            .kind(QueueKind::Classic)
            .retry_keeps_priority(false)
            .prefetch(3)
            .durable(false)
            .message_ttl(Duration::from_millis(1500))
            .max_priority(0)
            .redelivery_limit(0)
            .dead_letter_expired(true)
            .max_deferrals(7)
            .deferral_keeps_priority(true)
            .start_within(Duration::from_secs(30))
            .rate("100/m".parse().unwrap())
            .rate_over(RateOver::AllWorkers)
            .retry(RetryPolicy::exponential(4));
        let text = serde_json::to_string(&config).unwrap();
        assert!(text.contains(r#""message_ttl":"1s 500ms""#), "{text}");
        assert_eq!(serde_json::from_str::<QueueConfig>(&text).unwrap(), config);
        assert_eq!(serde_json::from_str::<QueueConfig>(r#"{"name":"q"}"#).unwrap(), QueueConfig::new("q"));
    }

    #[test]
    fn a_configuration_error_names_the_queue_and_the_key() {
        let read = |text: &str| serde_json::from_str::<QueueConfig>(text).unwrap_err().to_string();
        for (text, said) in [
            (
                r#"{"name":"q","prefech":1}"#,
                "queue `q`: `prefech`: unknown key; the keys are name, defaults, prefetch,",
            ),
            (
                r#"{"name":"q","prefetch":"many"}"#,
                "queue `q`: `prefetch`: \"many\" is not a prefetch; write \"auto\", or a number",
            ),
            (
                r#"{"name":"q","retry":{"delay":"5 sec"}}"#,
                "queue `q`: `retry`: `delay`: `5 sec` is not a duration:",
            ),
            (
                r#"{"name":"q","retry":{"backoff":"fixed"}}"#,
                "queue `q`: `retry`: backoff \"fixed\" needs a `delay` at line 1 column",
            ),
            (
                r#"{"retry":{"max_attempts":0},"name":"q"}"#,
                "`retry`: `max_attempts` counts the first run too",
            ),
            (r#"{"name":"q","name":"r"}"#, "queue `q`: `name`: duplicate key"),
            ("{}", "a queue needs a `name`"),
            ("5", "invalid type: integer `5`, expected the keys of a queue"),
        ] {
            let why = read(text);
            assert!(why.starts_with(said), "{why}");
        }
    }
}
