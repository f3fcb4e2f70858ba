//! The macros of queuey: typed queues, jobs, handlers and events.
//!
//! Use them through the `queuey` crate, which re-exports them.
//!
//! Each macro has three stages, one file each: `parse` reads the attributes, `check` validates them, and
//! `expand` generates code. The generated code passes only the keys that are set to the runtime's hidden
//! `__private` module. The runtime supplies the defaults.

mod duration;
mod errors;
mod event;
mod fallback;
#[cfg(test)]
mod golden;
mod handler;
mod job;
mod key_fields;
mod keys;
mod paths;
mod priority;
mod queues;
mod retry;
mod routing;
#[cfg(test)]
mod sizes;
mod value;

use proc_macro::TokenStream;
use syn::DeriveInput;

/// Derives `QueueSet` for a fieldless enum, with one queue per variant.
///
/// The enum must also implement `Clone` and `Copy`.
///
#[cfg_attr(not(doctest), doc = include_str!("../doc/queues.md"))]
///
/// # `#[queues(…)]` on the enum
///
/// | key | default | meaning |
/// |---|---|---|
/// | `prefix = "myapp"` | none | prefix of all queue names; a dot is added after it |
/// | `defaults = "production"` | | only spells the default |
/// | `drains_prefix = "old"` | none | previous prefix; workers also drain the queues with that prefix |
/// | `crate = "path"` | found in `Cargo.toml` | path to queuey for the generated code |
///
/// # `#[queue(…)]` on a variant
///
/// | key | default | meaning |
/// |---|---|---|
/// | `name = "img"` | the variant in snake_case (`IPv4` is `i_pv4`) | queue name after the prefix |
/// | `prefetch = 10` | `"auto"` | unacknowledged deliveries per consumer, 1 to 65535, or `"auto"` |
/// | `concurrency = 4` | the prefetch, 16 for `"auto"` | the most slots that the queue takes in a worker |
/// | `durable = false` | `true` | the queue and its messages survive a broker restart |
/// | `message_ttl = "30s"` | none | time until a waiting job becomes a dead letter, at most 4294967295 ms |
/// | `max_priority = 5` | 10 | the highest priority: 1 to 10; on a classic queue up to 255, or 0 for none |
/// | `priority = 5` | 0 | the priority of the queue's jobs, unless their type or their enqueue has one |
/// | `kind = "classic"` | `"quorum"` | RabbitMQ queue type |
/// | `redelivery_limit = 5` | 20 | maximum redeliveries of an unacknowledged job; 0 is no limit |
/// | `dead_letter_expired = true` | `true` for a new queue with `message_ttl` | a classic queue keeps the messages that the broker drops as dead letters |
/// | `dead_letter_queue = "dlq"` | `{queue}.dead` | an existing queue for the dead letters |
/// | `dead_letter_exchange = "dlx"`, `dead_letter_key = "k"` | none | an existing exchange that leads to that queue, and the routing key |
/// | `ack_timeout = "2h"` | a day on RabbitMQ 4.3, otherwise 30 min | time limit to ack a delivery; quorum only. Without it, queuey's own limits assume 30 min |
/// | `max_deferrals = 50` | 1,000 | maximum deferrals before a job is dead-lettered |
/// | `shards = 8` | no order | number of shards of a quorum queue whose jobs run in order per `key` |
/// | `on_retry = "overtake"` | `"wait"` | lets later jobs of a key run while a job waits for its retry |
/// | `drains_shards = 4` | none | former number of shards, whose jobs run first |
/// | `rate = "100/s"` | no limit | limit on job starts in a period of up to a day: `/s`, `/m`, `/15m`, `/h` or `/d` |
/// | `rate_over = "all workers"` | required with `rate` | the workers whose starts count towards `rate` |
/// | `drains = "img"` | none | previous `name`; workers also drain that queue |
/// | `retry(…)` | 40 attempts in about five hours | retry policy for jobs without their own |
/// | `retry_keeps_priority = false` | `true` | a retry has the priority of its enqueue, instead of that of its type |
/// | `deferral_keeps_priority = true` | `false` | a deferred job returns with that priority, instead of the top one |
/// | `start_within = "30s"` | none | health and metrics report the queue as behind if due jobs wait longer |
///
/// A quorum queue is always durable, and needs a `redelivery_limit` of at least 1. With `shards`, it takes no
/// `max_priority`.
///
/// # `retry(…)`
///
/// The key replaces the whole policy, so it needs `max_attempts` or `give_up_after`. With exponential backoff, the k-th delay is min(`max`, `base` ·
/// `factor`^(k-1)).
///
/// | key | default | meaning |
/// |---|---|---|
/// | `max_attempts = 5` | no limit | total attempts including the first, at least 1 |
/// | `backoff = "fixed"` | `"exponential"` | `"none"`, `"fixed"`, `"exponential"` or `"steps"` |
/// | `delay = "30s"` | required | fixed only: delay before each retry |
/// | `base = "1s"` | `"1s"` | exponential only: first delay |
/// | `factor = 2.0` | 2.0 | exponential only: multiplier from one delay to the next, above 0 |
/// | `max = "5m"` | `"5m"`, or `base` if longer | exponential only: longest delay, at least `base` |
/// | `delays = ["1s", "1m"]` | required | steps only: delays in order; the last delay repeats |
/// | `jitter = 0.2` | `true` if exponential, else `false` | `true`, `false` or a fraction from 0.0 to 1.0 |
/// | `give_up_after = "30m"` | none | job age after which a failure is final |
///
/// `jitter = true` picks a random time between zero and the delay. `jitter = 0.2` varies the delay by up to
/// 20% in either direction. The maximum delay, including jitter, is 2147483647 ms (24d 20h 31m 23s 647ms).
///
/// # Keys, numbers and durations
///
/// Separate keys with commas, or spread them over several attributes of the same name. Numbers are literals
/// without a type suffix. A `priority` may also be a `u8` constant, as in `priority = URGENT`.
///
/// A duration is a string of integers with a unit of `ms`, `s`, `m`, `h` or `d` (`"500ms"`, `"2 m"`,
/// `"1h 30m"`), or a bare number of seconds. It must be above zero.
///
/// # Compile errors
///
/// Each error points at the invalid token and suggests a fix. All errors of an item are reported in one run,
/// without follow-up errors at the uses of the item. Among other mistakes, all macros reject:
///
/// - unknown keys, with the likely spelling or the attribute that accepts the key
/// - duplicate keys, keys without a value, and values of the wrong type or out of range
/// - durations of zero or with an unknown unit
/// - misplaced attributes
///
/// `Queues` also rejects, for example:
///
/// - structs, unions, and enums with fields, with generic parameters or without variants
/// - a name or prefix that is blank, contains a control character or starts with `amq.`
/// - a prefix that ends in a dot, and a full queue name longer than 235 bytes
/// - a name that collides with another queue of the set, or with its dead-letter, hold, schedule or pause
///   marker queue
/// - `ack_timeout`, `shards` or `drains_shards` on a classic queue
/// - `shards` with `message_ttl`, `on_retry` without `shards`, and only one of `rate` and `rate_over`
/// - a queue named `{prefix}.control`, and `retry(…)` without `max_attempts` or `give_up_after`
/// - `durable = false`, an unsupported `max_priority` or `redelivery_limit = 0` on a quorum queue
/// - in `retry(…)`: a `base` longer than `max`, a key of another backoff, `"fixed"` without `delay`, and
///   `"steps"` without `delays`
///
/// # Generated code
///
/// All macros refer to the library by one absolute path, which they find in `Cargo.toml`. The
/// dependency may be renamed, inherited from the workspace, target-specific or a dev-dependency. A dependency
/// on `queuey-jobs-core` (the library `queuey_core`) is enough. If you use queuey only through another crate,
/// set `crate = "other::queuey"` on each macro.
///
/// The generated code compiles without a prelude, under strict lints, and if your crate shadows `Result`,
/// `Option`, `String` or `u8`. It supports variants under `#[cfg]`, items generated by `macro_rules!` and raw
/// identifiers. The `r#` is removed from names.
#[proc_macro_derive(Queues, attributes(queues, queue))]
pub fn derive_queues(item: TokenStream) -> TokenStream {
    expand_with(item, queues::derive)
}

/// Derives `Job` for a struct or an enum, and registers the type under its job name.
///
/// The type must also implement `Serialize` and `Deserialize`.
///
#[cfg_attr(not(doctest), doc = include_str!("../doc/job.md"))]
///
/// # `#[job(…)]` on the type
///
/// | key | default | meaning |
/// |---|---|---|
/// | `queue = AppQueues::Emails` | required | the queue set and its variant |
/// | `name = "emails.send"` | required | job name in the message; selects the handler |
/// | `alias = "send_email"` | none | former name, or a list of them; workers also run the jobs with those names |
/// | `ignores = "coupon"` | none | removed field that workers may drop, or a list of them |
/// | `retry(…)` | the queue's | retry policy, with the same keys as in [`Queues`] |
/// | `timeout = "30s"` | the worker's | time limit of one attempt |
/// | `expires_after = "1m"` | none | time after which a due job that has yet to start is dropped |
/// | `max_deferrals = 10` | the queue's | maximum deferrals before the job is dead-lettered |
/// | `rate = "10/m"` | no limit | limit on starts of this job type, over all workers |
/// | `rate_by = customer` | none | field with `Display`; `rate` applies to each of its values |
/// | `breaker_by = customer` | the `rate_by` | field with `Display`; each of its values has its own circuit breaker |
/// | `concurrency = 2` | no limit | jobs of this type that run at once over all workers, 1 to 10000; implies `tracked` |
/// | `concurrency_by = customer` | none | field with `Display`; `concurrency` applies to each of its values |
/// | `concurrency_group = "account"` | the job's name | job types with the same group share their keys |
/// | `priority = 9` | the queue's | the priority of each job, unless its enqueue has one; a number or a `u8` constant |
/// | `unique`, `unique = "until_started"` | | one job for each key, until it ends or starts; needs `store.enqueue(&job)` or `store.on(transaction).enqueue(&job)` |
/// | `unique_by = account` | the payload | the field that is the unique key |
/// | `key = customer` | none | field with `Display`; jobs with equal keys run in order on a queue with `shards` |
/// | `answer = Quote` | none | type that the handler returns to `Producer::ask` |
/// | `signal = Approval` | none | type of the value for which the handler can wait, with `queuey_sqlx::Signals`; implies `tracked` |
/// | `tracked` | off | store each job's status, with `queuey_sqlx::Tracker` |
/// | `on(…)` | none | events of other services that become this job; may repeat |
/// | `crate = "path"` | found in `Cargo.toml` | path to queuey for the generated code |
///
/// See [`Queues`] for the syntax of durations and for details of the generated code.
///
/// # Keys of several fields
///
/// `unique_by`, `concurrency_by`, `rate_by`, `breaker_by`, `key` and `id` also take a tuple, as in `unique_by = (shop, day)`. The key is
/// the texts of these fields, joined with `:`. A `:` or `\` inside a field gets a `\` before it.
///
/// # Several queues
///
/// With `queue = [AppQueues::Arm, AppQueues::Mips]` on a job `Build`, the macro also generates the enum `BuildQueue`
/// with these variants, and the method `on`: `producer.enqueue(&build.on(BuildQueue::Mips))`. A job without `on`
/// goes to the first queue. One handler serves all of them, with the settings of each queue.
///
/// # Events of other services
///
/// With `on(exchange = "events", key = "user.created")`, each such message becomes a job. Its body is the job's
/// JSON. Its intake queue and its ids derive from the job's `name`.
///
/// | key | default | meaning |
/// |---|---|---|
/// | `exchange = "events"` | required | the exchange to subscribe to |
/// | `key = "user.*"` | required, unless `declare = "fanout"` | routing key or topic pattern, or a list of them |
/// | `declare = "topic"` | the exchange must exist | creates it as `"topic"`, `"direct"` or `"fanout"` |
/// | `any_key = true` | `false` | also runs events with other keys, from `BCC` or an operator's binding |
/// | `id = event_id` | the property `message-id` | field with `Display` from which the job id derives; one per job |
///
/// In a pattern, `*` matches one word between dots, and `#` any number of words. A fanout exchange takes `key = ""`.
///
/// During a deploy that adds a routing key, its events wait for the new release. On an ordered queue, they delay their order keys,
/// unless a new worker takes the subscription over within eight seconds. So run the worker right after `build()`, which binds the key.
///
/// # Recurring jobs
///
/// Each `#[job(…)]` may contain one schedule. A schedule enqueues the type's default value, so the type must
/// implement `Default`.
///
/// | key | default | meaning |
/// |---|---|---|
/// | `every = "15m"` | | runs at each multiple of this interval |
/// | `cron = "30 2 * * mon-fri"` | | minute, hour, day, month, weekday; optionally seconds first |
/// | `zone = "Europe/Berlin"` | `"UTC"` | time zone of `cron` |
/// | `missed = "skip"` | `"latest"` | missed runs to catch up: `"skip"` (none), `"latest"` or `"all"` |
/// | `catch_up = "1h"` | no limit | maximum age of a missed run that is caught up |
/// | `overlap = false` | `true` | skips a run while an earlier run of the job is running in any worker |
/// | `schedule = "reports.daily"` | the job's name | name under which the last run is stored; keeps a schedule when its job is renamed |
///
/// # Compile errors
///
/// In addition to the invalid keys listed for [`Queues`], the macro rejects, for example:
///
/// - unions and generic types
/// - a missing `queue`, or a variant without its queue set
/// - a `name` that is missing or blank, or contains a control character
/// - an invalid cron expression or time zone, and conflicting schedule keys
/// - `on(…)` with an `answer`, and the same exchange and key twice
/// - in `on(…)`: an empty exchange, a name over 255 bytes, two kinds for one exchange, `declare` for `amq.*`, and a
///   wildcard inside a word or on a direct exchange
///
/// The compiler reports an unknown variant, and a job that is used with another queue set. It reports
/// `can't leak private type` if the job is more visible than its queue set. Make the set as visible as the
/// job to fix that error.
#[proc_macro_derive(Job, attributes(job))]
pub fn derive_job(item: TokenStream) -> TokenStream {
    expand_with(item, job::derive)
}

/// Derives `Event` for a struct or an enum, which `Producer::publish` sends to other services as plain JSON.
///
/// The type must also implement `Serialize`. It may have lifetimes and generic parameters.
///
#[cfg_attr(not(doctest), doc = include_str!("../doc/event.md"))]
///
/// # `#[event(…)]` on the type
///
/// | key | default | meaning |
/// |---|---|---|
/// | `exchange = "events"` | required | the exchange; `""` sends to the queue that `key` names |
/// | `key = "order.shipped"` | required | the routing key; `""` for a fanout exchange |
/// | `name = "OrderShipped"` | the type's name | the message's property `type` |
/// | `order = field` | no order | the outbox publishes the events with one value of this field, or of a tuple of fields, in order |
/// | `allow_no_subscriber = true` | `false` | an event that reaches no queue counts as published |
/// | `crate = "path"` | found in `Cargo.toml` | path to queuey for the generated code |
///
/// In the key of a struct, `{region}` or `{0}` is the value of that field, which needs `Display`. A dot in the value
/// starts a new word for topic patterns, and the first such publish logs a warning. `{{` and `}}` are the braces themselves.
///
/// # Compile errors
///
/// In addition to the invalid keys listed for [`Queues`], the macro rejects, for example:
///
/// - unions, a missing `exchange` or `key`, a blank `name`, and any of the three over 255 bytes
/// - in `key`: the wildcards `*` and `#`, unbalanced braces, an unknown field, and any field of an enum
#[proc_macro_derive(Event, attributes(event))]
pub fn derive_event(item: TokenStream) -> TokenStream {
    expand_with(item, event::derive)
}

/// Registers an async function as a job handler, for `WorkerBuilder::discover_handlers`.
///
/// The first parameter is the job. Any number of `JobContext` and `State<T>` parameters may follow, in any
/// order. Each attempt gets a clone of the value passed to `WorkerBuilder::state`. The function is unchanged,
/// so you can still call it directly. The macro works on free functions, not inside `impl` blocks.
///
/// A `NextJob<J>` parameter gives access to the next job of a chain. The handler of a job with
/// `#[job(answer = T)]` returns `T` in place of `()`.
///
#[cfg_attr(not(doctest), doc = include_str!("../doc/handler.md"))]
///
/// The function returns `()`, `Result<(), JobError>` or `Result<(), E>`. `E` must convert to a boxed error,
/// as `anyhow::Error` does. Such an error is retryable unless its source chain contains a `Fatal`.
///
/// With `batch`, the first parameter is a `JobBatch<J>`, and only `State<T>` parameters may follow. `timeout`
/// and `concurrency` then apply to calls, and the default concurrency is 1.
///
/// If the handlers are in another crate, reference it once (`use my_jobs as _;`). Otherwise the crate isn't
/// linked.
///
/// | key | default | meaning |
/// |---|---|---|
/// | `concurrency = 4` | the worker's | maximum concurrent jobs of this type per worker, at least 1 |
/// | `timeout = "30s"` | the job's, then the worker's | time limit of one attempt |
/// | `batch = 200` | single jobs | maximum number of jobs in one call, 1 to 32767: a number or a `usize` constant |
/// | `within = "2s"` | 500 ms | maximum time that a job waits for its batch to fill; needs `batch` |
/// | `breaker`, `breaker(failures = 3, max_pause = "5m", at_once)` | none | circuit breaker, which pauses the job type while its jobs keep failing |
/// | `crate = "path"` | found in `Cargo.toml` | path to queuey for the generated code |
///
/// See [`Queues`] for the syntax of durations and for details of the generated code.
///
/// # Compile errors
///
/// In addition to the invalid keys listed for [`Queues`], the macro rejects, for example:
///
/// - items other than async functions
/// - `unsafe`, `extern` and generic functions
/// - a function without a job as its first parameter
/// - `self`, `impl Trait`, references and `#[cfg]` in parameters
///
/// The compiler reports further parameters other than `JobContext`, `State<T>`, `NextJob<J>`,
/// `queuey_sqlx::Progress` and `queuey_sqlx::Signals<J>`, an unsupported return type, and a future that isn't `Send`.
#[proc_macro_attribute]
pub fn handler(keys: TokenStream, item: TokenStream) -> TokenStream {
    handler::attribute(keys.into(), &item.into()).into()
}

/// Parses `item` and runs `derive` on it. A parse error becomes a `compile_error!`.
fn expand_with(item: TokenStream, derive: fn(&DeriveInput) -> proc_macro2::TokenStream) -> TokenStream {
    match syn::parse(item) {
        Ok(item) => derive(&item),
        Err(error) => error.to_compile_error(),
    }
    .into()
}
