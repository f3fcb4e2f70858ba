//! Jobs: typed values with a name and a queue.

use std::{
    any::{TypeId, type_name},
    iter,
    time::Duration,
};

use serde::{Serialize, de::DeserializeOwned};

use crate::{QueueConfig, QueueSet, Rate, RetryPolicy};
use binding::Binding;
use concurrency::Concurrency;
use signal_type::SignalType;
use uniqueness::Uniqueness;

pub(crate) mod arguments;
pub(crate) mod binding;
pub(crate) mod compound_key;
pub(crate) mod concurrency;
pub(crate) mod const_text;
pub(crate) mod payload;
#[cfg(feature = "contract")]
pub(crate) mod payload_type;
pub(crate) mod on_queue;
pub(crate) mod priority;
pub(crate) mod signal_type;
pub(crate) mod signals;
pub(crate) mod uniqueness;
pub(crate) mod unraw;

/// A serializable unit of work with a name and a queue. Usually implemented with `#[derive(Job)]`.
///
/// It can be implemented by hand:
///
/// ```
/// # use queuey::{Job, QueueConfig, QueueSet};
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
/// # enum AppQueues { Emails }
/// # impl QueueSet for AppQueues {
/// #     fn all() -> &'static [Self] { &[Self::Emails] }
/// #     fn name(&self) -> &'static str { "emails" }
/// #     fn config(&self) -> QueueConfig { QueueConfig::new("emails") }
/// #     fn from_name(name: &str) -> Option<Self> { (name == "emails").then_some(Self::Emails) }
/// # }
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct SendEmail { to: String }
///
/// impl Job for SendEmail {
///     type Queue = AppQueues;
///     const NAME: &'static str = "emails.send";
///     const QUEUE: AppQueues = AppQueues::Emails;
/// }
/// ```
///
/// # JSON round-trip check
///
/// Some types serialize certain values to JSON that they can't deserialize, or that they deserialize to a
/// different value. To detect this before a worker does, the producer deserializes the payload, serializes it
/// again and compares both texts. If that fails or they differ, the enqueue returns
/// [`Error::Serde`](crate::Error::Serde) with the affected field.
///
/// | cause | fix |
/// |---|---|
/// | a field omitted by `skip_serializing_if` or `skip_serializing` | add `#[serde(default)]` |
/// | `rename(serialize = "…")` or `rename_all(serialize = "…")` | use one name in both directions |
/// | a NaN or infinite float, which becomes `null` | use finite floats |
/// | a 128-bit number or numeric map key in a tagged, untagged or flattened type | use a string |
/// | a float in such a type, if any crate turns on serde_json's `arbitrary_precision` | use `serde_json::Number` |
/// | `deny_unknown_fields` with `flatten` or `skip_deserializing` | remove one of the attributes |
/// | a variant of an untagged enum that also matches an earlier variant | put the larger variant first |
/// | `Some(None)`, `Some(())` or `Some(Value::Null)`, which become `None` | use an enum, or a `deserialize_with` that keeps the `Some` |
///
/// The comparison ignores the order of keys and array elements, duplicate array elements and the last digits
/// of floats. In strings it ignores case, white space and punctuation.
///
/// The check runs for the first job of each type in a process, and for each job with a new shape: for example
/// an empty list, a `null`, another variant or another set of fields. So `Deserialize` also runs in the
/// producer, which drops the result. The cost for other jobs is small.
///
/// A type with dynamic field names, such as a flattened map, has unlimited shapes. After 4,096 distinct shape
/// features or 64 MiB of checked payloads per type, only non-finite floats, `Some(None)` and nesting depth are still
/// checked.
///
/// The check can't detect:
///
/// - an untagged variant that has the same JSON as the value it turns into
/// - data that a `serialize_with` function omits, such as a password
/// - an invalid value after a job of the same shape has passed, for example if `Deserialize` checks a range
/// - a misnamed variant of an enum with `tag`, after a variant with the same fields has passed
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a job",
    label = "expected a job",
    note = "put `#[derive(Job)]` on it, and name its queue with `#[job(queue = ...)]`",
    note = "for a type of another crate, such as a `Vec`, derive it on a wrapper with the same JSON: `struct Rows(Vec<Row>);`"
)]
pub trait Job: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The queue set the job belongs to.
    type Queue: QueueSet;

    /// The name by which workers find the job's handler. Keep it stable, because enqueued jobs contain it.
    const NAME: &'static str;

    /// Former names. Workers run the jobs with these names as this type, too. Default: none.
    const ALIASES: &'static [&'static str] = &[];

    /// The fields that a worker may drop from a payload, at any depth, because the type no longer has them. A job with any
    /// other unknown field that isn't `null` waits for a worker that knows the field. Default: none.
    const IGNORED_FIELDS: &'static [&'static str] = &[];

    /// The queue the job is enqueued to, unless [`queue_of`](Self::queue_of) chooses another.
    const QUEUE: Self::Queue;

    /// Further queues that [`queue_of`](Self::queue_of) may choose. The job's rate and order apply to each queue
    /// separately. Default: none.
    const OTHER_QUEUES: &'static [Self::Queue] = &[];

    /// `true` if [`order_key`](Self::order_key) returns a key for every job. A queue without shards is then
    /// reported at the start. Default: `false`.
    const HAS_ORDER_KEY: bool = false;

    /// `true` if each job has a stored [status](crate::status::Status). Producers and workers then need a tracker.
    /// Default: `false`.
    const IS_TRACKED: bool = false;

    /// The limit on the jobs of this type that run at once, over all workers. Such a job is tracked, whatever
    /// [`IS_TRACKED`](Self::IS_TRACKED) says. Default: `None`, no limit.
    const JOB_CONCURRENCY: Option<Concurrency> = None;

    /// The type of the [signal](crate::Signalled) for which a job can wait. Such a job is tracked, whatever
    /// [`IS_TRACKED`](Self::IS_TRACKED) says. Default: `None`.
    const JOB_SIGNAL: Option<SignalType> = None;

    /// The function that returns the key of a job's [`Breaker`](crate::Breaker), such as its customer. Each key then has its own
    /// breaker, with the default settings unless the handler has others. Default: `None`, the [rate key](Self::job_rate_key).
    const JOB_BREAKER_KEY: Option<fn(&Self) -> Option<String>> = None;

    /// The priority of a job whose enqueue sets none. Default: `None`, the [priority of its queue](QueueSet::default_job_priority).
    const JOB_PRIORITY: Option<u8> = None;

    /// The time for which a job keeps further jobs with its [key](Self::job_unique_key) from being enqueued. Only a store
    /// takes such a job, as in `store.enqueue(&job)`. Default: `None`, each enqueue adds a job.
    const JOB_UNIQUE: Option<Uniqueness> = None;

    /// The events of other services that become this job. Their body is its JSON. Default: none.
    const BINDINGS: &'static [Binding] = &[];

    /// Returns the value from which the id of a job derives if the job comes from another service. Default: `None`,
    /// which uses the property `message-id`.
    fn job_event_id(job: &Self) -> Option<String> {
        let _ = job;
        None
    }

    /// Returns the queue of a job: [`QUEUE`](Self::QUEUE), which is the default, or one of
    /// [`OTHER_QUEUES`](Self::OTHER_QUEUES).
    fn queue_of(job: &Self) -> Self::Queue {
        let _ = job;
        Self::QUEUE
    }

    /// Returns the retry policy of this job type. Default: `None`, which uses the queue's policy.
    fn retry_policy() -> Option<RetryPolicy> {
        None
    }

    /// Returns the timeout of one run. Default: `None`, which uses the worker's timeout.
    fn timeout() -> Option<Duration> {
        None
    }

    /// Returns the time after which a due job that has yet to start is dropped. Default: `None`, no limit.
    fn expires_after() -> Option<Duration> {
        None
    }

    /// Returns the maximum number of deferrals of a job. Default: `None`, which uses the queue's limit.
    fn max_deferrals() -> Option<u32> {
        None
    }

    /// Returns the maximum rate at which all workers together start jobs of this type that have the same
    /// [key](Self::job_rate_key). Default: `None`, no limit.
    ///
    /// Statistics count each delay of a job above its rate as `deferred`.
    fn job_rate() -> Option<Rate> {
        None
    }

    /// Returns the key under which a job counts towards [`job_rate`](Self::job_rate), such as its customer.
    /// Default: `None`. All jobs without a key share one limit.
    fn job_rate_key(job: &Self) -> Option<String> {
        let _ = job;
        None
    }

    /// Returns the key under which a job counts towards a [`JOB_CONCURRENCY`](Self::JOB_CONCURRENCY) that applies
    /// [by key](Concurrency::by_key). Default: `None`. All jobs without a key share one limit.
    fn job_concurrency_key(job: &Self) -> Option<String> {
        let _ = job;
        None
    }

    /// Returns the key of a job with [`JOB_UNIQUE`](Self::JOB_UNIQUE). Default: `None`, which stands for the whole payload.
    fn job_unique_key(job: &Self) -> Option<String> {
        let _ = job;
        None
    }

    /// Returns the key of a job. Jobs with equal keys run one at a time and in order, even if their types
    /// differ. The queue needs [`shards`](crate::QueueConfig::shards). Default: `None`, no order.
    ///
    /// On a queue without shards, `build()` refuses the handler of a job with a key, and its enqueue fails.
    /// If a message lacks the key, a worker with the job's handler reads it from the payload.
    fn order_key(job: &Self) -> Option<String> {
        let _ = job;
        None
    }
}

/// A job whose handler returns an answer to [`Producer::ask`](crate::Producer::ask). Usually implemented with
/// `#[job(answer = Type)]`.
#[diagnostic::on_unimplemented(
    message = "the job `{Self}` has no answer",
    label = "expected a job with an answer",
    note = "name the type of its answer with `#[job(answer = ...)]`"
)]
pub trait Question: Job {
    /// The value that the asker receives, as JSON.
    type Answer: Serialize + DeserializeOwned + Send + 'static;
}

/// A bound that requires `Self` to be the queue set `Q`. A job of another set causes a compile error that
/// names both sets.
#[diagnostic::on_unimplemented(
    message = "this job belongs to the queue set `{Self}`, not to `{Q}`",
    label = "a job of `{Self}`, where one of `{Q}` is expected"
)]
pub trait SameSet<Q>: QueueSet {}

impl<Q: QueueSet> SameSet<Q> for Q {}

/// Id and name of a job's Rust type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobType {
    id: fn() -> TypeId,
    name: fn() -> &'static str,
}

impl JobType {
    pub(crate) const fn of<J: Job>() -> Self {
        JobType { id: TypeId::of::<J>, name: type_name::<J> }
    }

    /// Returns the path of the type, for messages.
    pub(crate) fn path(self) -> &'static str {
        (self.name)()
    }
}

impl PartialEq for JobType {
    fn eq(&self, other: &Self) -> bool {
        (self.id)() == (other.id)()
    }
}

/// The result of `QueueSet::name`, and the configuration of that queue.
pub(crate) type NamedQueue = (&'static str, QueueConfig);

/// Returns all queues of a job type, the default first.
pub fn queues_of<J: Job>() -> impl Iterator<Item = J::Queue> {
    iter::once(J::QUEUE)
        .chain(J::OTHER_QUEUES.iter().copied().filter(|queue| queue.name() != J::QUEUE.name()))
}

pub(crate) fn named_queues<J: Job>() -> Vec<NamedQueue> {
    let mut queues = name_queues(&[J::QUEUE]);
    for queue in J::OTHER_QUEUES {
        if queue.name() != J::QUEUE.name() {
            queues.push((queue.name(), queue.config()));
        }
    }
    queues
}

/// Returns the name and the configuration of each queue.
pub(crate) fn name_queues<Q: QueueSet>(queues: &[Q]) -> Vec<NamedQueue> {
    // Iterator adapters and `collect` would be compiled again for each queue set.
    let mut named = Vec::new();
    for queue in queues {
        named.push((queue.name(), queue.config()));
    }
    named
}

/// Returns `true` if `name` is the name of `J` or one of its aliases.
pub fn is_name_of<J: Job>(name: &str) -> bool {
    name == J::NAME || J::ALIASES.contains(&name)
}
