//! Items for the expansions of queuey-macros and for the other crates of this project. They may change in any release.

pub use core::{
    column, concat, file, line, module_path,
    option::Option,
    primitive::{bool, f64, str, u8, u16, u32, u64, usize},
};
pub use std::time::Duration;

pub use inventory;

use crate::BoxFuture;
pub use crate::{
    __path as path,
    clock::now_ms,
    extract::{HandlerArg, IntoJobResult, Source, States},
    job::{Job, JobRegistration},
    job_error::JobResult,
    queue::{QueueConfig, QueueKind, QueueSet},
    rate::{Rate, RateLimiter},
    recurring::{Missed, Schedule, ScheduleRegistration},
    retry::{RetryKeys, RetryPolicy},
    unraw::Unraw,
    worker::{DiscoveredHandler, HandlerBuilder, HandlerRegistration, hostname, run_with_timeout},
};

/// Milliseconds as a duration.
pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// The schedules of a job.
pub fn schedules<const COUNT: usize>(schedules: [Schedule; COUNT]) -> Vec<Schedule> {
    schedules.into()
}

/// So many a second, a minute or an hour: the macro has read them.
pub fn rate(count: u32, unit: char) -> Rate {
    format!("{count}/{unit}").parse().unwrap_or_else(|error| unreachable!("{error}"))
}

/// The queue of a set with this name.
pub fn by_name<Q: QueueSet>(name: &str) -> Option<Q> {
    Q::all().iter().copied().find(|queue| queue.name() == name)
}

/// A run of a handler. Boxed in a call of its own, which is where rustc tells that it can't go between threads.
pub fn run(run: impl Future<Output = JobResult> + Send + 'static) -> BoxFuture<'static, JobResult> {
    Box::pin(run)
}

/// What a handler answered, as a worker judges it.
pub fn answer<R: IntoJobResult>(result: R) -> JobResult {
    result.into_job_result()
}

/// The queue set of a job if `#[job]` can't parse its queue. `ERROR` contains the compile error, so that the compiler
/// reports no other errors about the set.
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
