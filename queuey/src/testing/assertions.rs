//! Assertions on a memory backend, and their failure messages.

use std::{any::type_name, fmt, sync::Arc};

use crate::{
    __private::{is_name_of, queues_of},
    Envelope, Job, MemoryBackend,
    backend::AckKind,
};

/// The outcome of a delivery, for [`assert_settled!`](crate::assert_settled).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settled {
    /// The handler succeeded.
    Succeeded,
    /// An attempt failed and the next one was scheduled.
    Retried,
    /// The job deferred itself.
    Deferred,
    /// The job was dropped without a dead letter.
    Discarded,
    /// The job was dead-lettered.
    Dead,
}

/// Returns the ready and delayed jobs of type `J`.
///
/// # Panics
///
/// Panics if the job's queue was never declared on this backend, or if a payload doesn't fit `J`.
#[track_caller]
pub fn enqueued<J: Job>(backend: &MemoryBackend) -> Vec<J> {
    let mut jobs = Vec::new();
    for queue in queues_of::<J>() {
        jobs.extend(backend.pending(queue).into_iter().chain(backend.deferred(queue)));
    }
    decode_jobs(jobs)
}

/// Returns the jobs of type `J` with the outcome `how`, oldest first.
///
/// # Panics
///
/// Panics if the job's queue was never declared on this backend, or if a payload doesn't fit `J`.
#[track_caller]
pub fn settled<J: Job>(backend: &MemoryBackend, how: Settled) -> Vec<J> {
    let kind = match how {
        Settled::Succeeded => AckKind::Succeeded,
        Settled::Retried => AckKind::Retried,
        Settled::Deferred => AckKind::Deferred,
        Settled::Discarded => AckKind::Discarded,
        Settled::Dead => {
            let mut jobs = Vec::new();
            for queue in queues_of::<J>() {
                jobs.extend(backend.dead_letters(queue).into_iter().map(|(dead, _)| dead));
            }
            return decode_jobs(jobs);
        }
    };
    // Called only to panic on an undeclared queue, which the history of all queues can't detect.
    backend.unsettled(J::QUEUE);
    decode_jobs(
        backend.settled().into_iter().filter(|(_, settled)| *settled == kind).map(|(envelope, _)| envelope),
    )
}

/// Decodes the envelopes of type `J`. Panics if a payload doesn't fit.
#[track_caller]
fn decode_jobs<J: Job>(envelopes: impl IntoIterator<Item = Envelope>) -> Vec<J> {
    let mut jobs = Vec::new();
    for envelope in envelopes.into_iter().filter(|envelope| is_name_of::<J>(&envelope.job_type)) {
        match envelope.decode() {
            Ok(job) => jobs.push(job),
            Err(error) => panic!(
                "cannot decode a job `{}` as `{}`: {error}; its payload is {}",
                envelope.job_type,
                type_name::<J>(),
                envelope.payload
            ),
        }
    }
    jobs
}

/// Panics with the backend's contents unless `found` satisfies `wanted`.
#[doc(hidden)]
#[track_caller]
pub fn check<J: Job>(backend: &MemoryBackend, what: &str, found: &[J], wanted: &Wanted<'_, J>) {
    let (matches, holds) = match wanted {
        Wanted::Any => (found.len(), !found.is_empty()),
        Wanted::Count(count) => (found.len(), found.len() == *count),
        Wanted::Matching(predicate) => {
            let matching = found.iter().filter(|job| predicate(job)).count();
            (matching, matching > 0)
        }
    };
    let hint = if what == "enqueued" { outbox_hint::<J>() } else { String::new() };
    assert!(
        holds,
        "expected {wanted} `{}` {what}, found {matches}; the backend contains {}{hint}",
        J::NAME,
        BackendDump(backend)
    );
}

fn outbox_hint<J>() -> String {
    let job = type_name::<J>().rsplit("::").next().unwrap_or_default();
    format!(
        "\nwith a store, call `store.enqueued::<{job}>(&backend)`, because this macro doesn't read the outbox"
    )
}

/// The expectation of an assertion: any job, an exact count, or at least one matching job.
#[doc(hidden)]
pub enum Wanted<'a, J> {
    Any,
    Count(usize),
    Matching(&'a dyn Fn(&J) -> bool),
}

impl<J> fmt::Display for Wanted<'_, J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Wanted::Any => f.write_str("a job"),
            Wanted::Count(count) => write!(f, "{count} of job"),
            Wanted::Matching(_) => f.write_str("a matching job"),
        }
    }
}

impl<J> fmt::Debug for Wanted<'_, J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Formatter that lists the ready, delayed, dead and settled jobs of a backend, one per line.
pub(super) struct BackendDump<'a>(pub(super) &'a MemoryBackend);

impl fmt::Display for BackendDump<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = Vec::new();
        let line = |state: &str, envelope: &Envelope| {
            format!("{state}: {} (attempt {}) {}", envelope.job_type, envelope.attempt, envelope.payload)
        };
        for queue in self.0.queue_names() {
            lines.extend(self.0.pending(&queue).iter().map(|envelope| line("ready", envelope)));
            lines.extend(self.0.deferred(&queue).iter().map(|envelope| line("held", envelope)));
            lines.extend(
                self.0
                    .dead_letters(&queue)
                    .iter()
                    .map(|(dead, reason)| format!("{}: {reason}", line("dead", dead))),
            );
        }
        lines.extend(self.0.settled().iter().map(|(envelope, kind)| line(&format!("{kind:?}"), envelope)));
        if lines.is_empty() {
            f.write_str("no jobs")
        } else {
            write!(f, "these jobs:\n  {}", lines.join("\n  "))
        }
    }
}

/// Access to a `MemoryBackend` through references and `Arc`s, for the assertion macros.
#[doc(hidden)]
#[diagnostic::on_unimplemented(
    message = "cannot inspect the jobs of `{Self}`",
    label = "expected a `MemoryBackend`",
    note = "make the backend with `Arc::new(MemoryBackend::new())`: `connect` returns a `dyn Backend`"
)]
pub trait AsMemory {
    fn as_memory(&self) -> &MemoryBackend;
}

impl AsMemory for MemoryBackend {
    fn as_memory(&self) -> &MemoryBackend {
        self
    }
}

impl<T: AsMemory + ?Sized> AsMemory for Arc<T> {
    fn as_memory(&self) -> &MemoryBackend {
        T::as_memory(self)
    }
}

impl<T: AsMemory + ?Sized> AsMemory for &T {
    fn as_memory(&self) -> &MemoryBackend {
        T::as_memory(self)
    }
}

/// Asserts that a job is on its queue, ready or delayed.
///
/// - `assert_enqueued!(backend, SendEmail)` expects at least one job.
/// - `assert_enqueued!(backend, SendEmail, 2)` expects exactly two.
/// - `assert_enqueued!(backend, SendEmail, |job| job.to == "ada")` expects at least one match.
///
/// The panic message lists the backend's jobs.
///
/// The macro doesn't read an outbox. With a store, call `store.enqueued::<SendEmail>(&backend)` instead.
#[macro_export]
macro_rules! assert_enqueued {
    ($backend:expr, $job:ty,) => {
        $crate::testing::assert_enqueued!($backend, $job)
    };
    ($backend:expr, $job:ty $(, $($wanted:tt)+)?) => {
        // `match` keeps temporaries in `$backend` alive during the check.
        match $crate::testing::AsMemory::as_memory(&$backend) {
            backend => {
                let found = $crate::testing::enqueued::<$job>(backend);
                $crate::testing::check(backend, "enqueued", &found, &$crate::__wanted!($job $(, $($wanted)+)?));
            }
        }
    };
}

/// Asserts that a job had the given [`Settled`](crate::testing::Settled) outcome:
/// `assert_settled!(backend, SendEmail, Succeeded)`.
///
/// A count or a closure may follow, as in [`assert_enqueued!`](crate::assert_enqueued). The panic message
/// lists the backend's jobs.
///
/// The backend remembers all dead letters, and the last 10,000 acknowledged runs up to 64 MiB. The assertion
/// can't find older runs.
#[macro_export]
macro_rules! assert_settled {
    ($backend:expr, $job:ty, $how:ident,) => {
        $crate::testing::assert_settled!($backend, $job, $how)
    };
    ($backend:expr, $job:ty, $how:ident $(, $($wanted:tt)+)?) => {
        match $crate::testing::AsMemory::as_memory(&$backend) {
            backend => {
                let found = $crate::testing::settled::<$job>(backend, $crate::testing::Settled::$how);
                $crate::testing::check(backend, stringify!($how), &found, &$crate::__wanted!($job $(, $($wanted)+)?));
            }
        }
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __wanted {
    ($job:ty) => {
        $crate::testing::Wanted::Any
    };
    ($job:ty, |$name:ident: $of:ty| $body:expr $(,)?) => {
        $crate::testing::Wanted::Matching(&|$name: $of| $body)
    };
    ($job:ty, |$name:pat_param| $body:expr $(,)?) => {
        $crate::testing::Wanted::Matching(&|$name: &$job| $body)
    };
    ($job:ty, $count:expr $(,)?) => {
        $crate::testing::Wanted::Count($count)
    };
}
