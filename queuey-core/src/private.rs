//! Items for the expansions of queuey-macros and for the other crates of this project. They may change in any
//! release.

pub use crate::backend::resize::{Resize, Resizes};
pub use crate::backend::spill::{BodyPlace, Spill};
pub use core::{
    assert,
    clone::Clone,
    cmp::{Eq, PartialEq},
    column, concat, file,
    fmt::Debug,
    hash::Hash,
    line,
    marker::Copy,
    module_path,
    option::Option,
    panic,
    primitive::{bool, f64, str, u8, u16, u32, u64, usize},
};
pub use std::{format, string::String, time::Duration};

pub use inventory;
pub use serde::Serialize;

pub use crate::{
    __assert_free_function as assert_free_function, __path as path,
    envelope::{attempt_errors::set_raw_attempt_errors, import::mark_imported},
    fleet::{
        former_names::FormerNames,
        recurring::{Missed, Schedule, ScheduleRegistration},
    },
    handler::{
        answer::{IntoAnswer, JobKind, PlainJob, recorded_answer, run_then},
        batch::call_batch,
        breaker::Breaker,
        extract::{BatchArg, IntoJobResult},
        job_error::{
            JobResult,
            classify::{Classifier, Found},
        },
    },
    job::{
        Job, Question,
        binding::{Binding, Event, ExchangeKind},
        compound_key::compound_key,
        concurrency::Concurrency,
        const_text::ConstText,
        on_queue::{OnQueue, on_queue},
        priority::{job_priority_error, priority_error},
        signal_type::SignalType,
        signals::{Signalled, assert_own_signals},
        uniqueness::Uniqueness,
        unraw::Unraw,
    },
    queue::{
        OnRetry, QueueConfig, QueueKind, QueueSet,
        rate::{Rate, RateLimiter, RateOver},
    },
    registration::JobRegistration,
    retry::{RetryKeys, RetryPolicy},
    status::Tracked,
    store::*,
    worker::{DiscoveredHandler, HandlerBuilder, HandlerRegistration, hostname, run_with_timeout},
};

#[cfg(feature = "by-name")]
pub use crate::registration::by_name::JobReader;

/// Returns the derived job types that have a queue whose name `matches`.
#[cfg(feature = "by-name")]
pub fn job_readers(matches: impl Fn(&str) -> bool) -> Vec<JobReader> {
    let jobs = inventory::iter::<JobRegistration>().filter(|job| job.find_queue(&matches).is_some());
    jobs.map(|job| job.reader).collect()
}

/// Returns the queues of each derived job in this program.
pub fn registered_queues() -> Vec<QueueConfig> {
    inventory::iter::<JobRegistration>().flat_map(|job| (job.queues)()).map(|(_, config)| config).collect()
}

/// Gives the context of a unit test the payload of its job.
pub fn with_payload(mut ctx: crate::JobContext, job: &crate::Envelope) -> crate::JobContext {
    ctx.payload = Some(job.payload.get().into());
    ctx
}

/// Fails to compile for a handler in an `impl` block. `$marker` is a constant beside the handler, with the value `false`.
/// An associated constant is out of scope, so its name becomes a binding, which matches any value.
#[doc(hidden)]
#[macro_export]
macro_rules! __assert_free_function {
    ($marker:ident) => {
        const _: () = $crate::__private::assert!(
            !::core::matches!(true, $marker),
            "a handler must be a free function: move it out of the `impl` block"
        );
    };
}

/// Returns the compile error for the job type at `path`, which has no `name`.
pub const fn missing_name_error(path: &str) -> ConstText {
    let advice =
        "\"` to `#[job(…)]` if jobs of this type are waiting, and otherwise any name that you can keep";
    ConstText::EMPTY.text("a job needs a name: add `name = \"").text(path).text(advice)
}

/// Completes the policy of a job whose only retry key is `give_up_after`.
pub fn retry_until_age<J: Job>(policy: RetryPolicy) -> RetryPolicy {
    crate::job::named_queues::<J>().iter().fold(policy, |policy, (_, queue)| queue.retry_until_age(policy))
}

/// Converts milliseconds to a duration.
pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Collects the schedules of a job into a `Vec`.
pub fn schedules<const COUNT: usize>(schedules: [Schedule; COUNT]) -> Vec<Schedule> {
    schedules.into()
}

/// A type that the field in `key`, `rate_by` or `concurrency_by` can have.
#[diagnostic::on_unimplemented(
    message = "the field of a key has the type `{Self}`, which lacks `Display`",
    label = "expected a field such as a `String`, a number or a `Uuid`",
    note = "for an optional key, give the field a type of your own that implements `Display`"
)]
pub trait KeyField: std::fmt::Display {}

#[diagnostic::do_not_recommend]
impl<T: std::fmt::Display + ?Sized> KeyField for T {}

/// Formats the field that is a job's key.
pub fn order_key(field: &impl KeyField) -> Option<String> {
    Some(field.to_string())
}

/// Returns the key of a binding, and makes the compiler warn of it.
#[deprecated(note = "RabbitMQ 4.3 refuses a binding with more than two `#`")]
pub const fn too_many_wildcards(key: &'static str) -> &'static str {
    key
}

/// Parses a rate. Panics if `text` is invalid, which the macro has checked.
pub fn rate(text: &str) -> Rate {
    text.parse().unwrap_or_else(|error| unreachable!("{error}"))
}

/// Returns the queue of `Q` with this name, or `None` if there is none.
pub fn by_name<Q: QueueSet>(name: &str) -> Option<Q> {
    Q::all().iter().copied().find(|queue| queue.name() == name)
}

/// The queue set of a job if `#[job]` can't parse its queue. `ERROR` contains the compile error, so that the
/// compiler reports no other errors about the set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct UnknownSet<const ERROR: bool>;

impl<const ERROR: bool> QueueSet for UnknownSet<ERROR> {
    fn all() -> &'static [Self] {
        &[]
    }

    fn name(&self) -> &'static str {
        ""
    }

    fn config(&self) -> QueueConfig {
        QueueConfig::new("")
    }

    fn from_name(_: &str) -> Option<Self> {
        None
    }
}
